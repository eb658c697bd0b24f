/** HTTP handlers (routes.ts) of `_revs_diff` and `_missing_revs`: tell a replicator which revisions are missing. */

import { limits } from '../../../core/config/config.ts';
import { keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevsDiffResult } from '../../../storage/database/model.ts';
import { checkRequestParameterSize } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonListInSlices } from '../exchange/streamed-response.ts';
import { parseRevisionsByDocumentId } from './settings.ts';

export async function handleRevsDiff(exchange: HttpExchange, database: Database): Promise<void> {
  const fields = await differences(exchange, database, ({ missing, possibleAncestors }) =>
    possibleAncestors.length === 0 ? { missing } : { missing, possible_ancestors: possibleAncestors },
  );
  await sendJsonListInSlices(exchange, { around: ['{', '}'] }, fields, String);
}

export async function handleMissingRevs(exchange: HttpExchange, database: Database): Promise<void> {
  const fields = await differences(exchange, database, ({ missing }) => missing);
  await sendJsonListInSlices(exchange, { around: ['{"missing_revs":{', '}}'] }, fields, String);
}

/** The fields of the response as texts, because an object with 100,000 fields takes long to build and to write. */
async function differences(
  exchange: HttpExchange,
  database: Database,
  toJson: (difference: RevsDiffResult) => unknown,
): Promise<readonly string[]> {
  const body = await readJsonObjectBody(exchange);
  const { comparedRevisionsMax } = limits;
  // The revisions of one document are compared in one step.
  const ofDocumentMax = exchange.principal.isAdmin ? comparedRevisionsMax : limits.clusterRevisionsMax;
  const fields: string[] = [];
  let count = 0;
  for (const id of keysInSourceOrder(body)) {
    const revisions = body[id];
    count += 1 + (Array.isArray(revisions) ? revisions.length : 0);
    if (count > comparedRevisionsMax) {
      const reason = `The request names more than ${comparedRevisionsMax} revisions.`;
      throw failure('too_large', reason, { limit: 'comparedRevisionsMax' });
    }
    const wanted = parseRevisionsByDocumentId({ [checkRequestParameterSize(id)]: revisions }, ofDocumentMax);
    const found = database.revisionsDifference(wanted, { includesUnknownTombstones: true }).get(id);
    if (found !== undefined) fields.push(`${JSON.stringify(id)}:${JSON.stringify(toJson(found))}`);
    const pause = yieldIfTimeSliceOver(exchange.tenant);
    if (pause !== undefined) await pause;
  }
  return fields;
}
