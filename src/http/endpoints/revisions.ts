/** `_revs_diff` and `_missing_revs`: the revisions of a replication source that this database does not have. */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import type { RevisionDifference } from '../../database/model.ts';
import { namesInOrder } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendList } from '../exchange/streamed-answer.ts';
import { short } from '../input/json-guard.ts';
import { revisionLists } from './settings.ts';

export async function revisionsDifference(exchange: Exchange, database: Database): Promise<void> {
  const members = await differences(exchange, database, ({ missing, possibleAncestors }) =>
    possibleAncestors.length === 0 ? { missing } : { missing, possible_ancestors: possibleAncestors },
  );
  await sendList(exchange, { around: ['{', '}'] }, members, String);
}

export async function missingRevisions(exchange: Exchange, database: Database): Promise<void> {
  const members = await differences(exchange, database, ({ missing }) => missing);
  await sendList(exchange, { around: ['{"missing_revs":{', '}}'] }, members, String);
}

/** The members of the answer as text, written one by one: an object with 100,000 members takes long to build and to write. */
async function differences(
  exchange: Exchange,
  database: Database,
  shown: (difference: RevisionDifference) => unknown,
): Promise<readonly string[]> {
  const body = await readJsonObject(exchange);
  const { comparedRevisionsMax } = limits;
  // The revisions of one document are compared in one step.
  const ofDocumentMax = exchange.principal.isAdmin ? comparedRevisionsMax : limits.clusterRevisionsMax;
  const members: string[] = [];
  let count = 0;
  for (const id of namesInOrder(body)) {
    const revisions = body[id];
    count += 1 + (Array.isArray(revisions) ? revisions.length : 0);
    if (count > comparedRevisionsMax) {
      const reason = `The request names more than ${comparedRevisionsMax} revisions.`;
      throw failure('too_large', reason, { limit: 'comparedRevisionsMax' });
    }
    const wanted = revisionLists({ [short(id)]: revisions }, ofDocumentMax);
    const found = database.revisionsDifference(wanted, { waysBack: true }).get(id);
    if (found !== undefined) members.push(`${JSON.stringify(id)}:${JSON.stringify(shown(found))}`);
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  return members;
}
