/** HTTP handler of `GET /{db}/{doc}?revisions=graph`, called by document-reading.ts: a document's revision graph. */

import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';
import { requireDatabaseAccessLevel } from '../request/access-control.ts';
import { revisionOriginToJson } from './conflicts.ts';

const revisionsDefault = 100;
const revisionsMax = 10_000;

/** No hook checks what this tells, so it needs the right to list documents. @throws TercetError `not_found`, `forbidden` */
export function handleGetRevisionGraph(exchange: HttpExchange, database: Database, id: string): void {
  requireDatabaseAccessLevel(exchange, database, 'list');
  const limit = Math.min(integerQueryParameter(exchange.query, 'limit') ?? revisionsDefault, revisionsMax);
  const history = (exchange.handling.documents ?? database).history(id, limit);
  if (history === undefined) throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 200, {
    id,
    rev: history.winner,
    total: history.count,
    revisions: history.revisions.map(({ deleted, isLeaf, parents, revision, stamp, stored }) => ({
      rev: revision,
      parents,
      available: stored,
      ...(isLeaf && { leaf: true }),
      ...(deleted && { deleted }),
      ...(stamp && revisionOriginToJson(exchange, stamp)),
    })),
  });
}
