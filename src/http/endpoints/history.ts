/** `GET /{db}/{doc}?revisions=graph`: all branches of a document, and all parents of its merges. */

import type { Database } from '../../database/database.ts';
import { failure } from '../../errors/errors.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { count } from '../input/query.ts';
import { requireDatabaseLevel } from '../request/gate.ts';
import { shownOrigin } from './conflicts.ts';

const revisionsDefault = 100;
const revisionsMax = 10_000;

/** No hook checks what this tells, so it needs the right to list documents. @throws TercetError `not_found`, `forbidden` */
export function showHistory(exchange: Exchange, database: Database, id: string): void {
  requireDatabaseLevel(exchange, database, 'list');
  const limit = Math.min(count(exchange.query, 'limit') ?? revisionsDefault, revisionsMax);
  const history = (exchange.terms.documents ?? database).history(id, limit);
  if (history === undefined) throw failure('not_found', 'missing');
  sendJson(exchange, 200, {
    id,
    rev: history.winner,
    total: history.count,
    revisions: history.revisions.map(({ deleted, isLeaf, parents, revision, stamp, stored }) => ({
      rev: revision,
      parents,
      available: stored,
      ...(isLeaf && { leaf: true }),
      ...(deleted && { deleted }),
      ...(stamp && shownOrigin(exchange, stamp)),
    })),
  });
}
