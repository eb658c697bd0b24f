/** `_revs_diff` and `_missing_revs`: the revisions of a replication source that this database does not have. */

import { limits } from '../../config.ts';
import type { Database } from '../../database/database.ts';
import type { RevisionDifference } from '../../database/model.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { revisionLists } from './settings.ts';

export async function revisionsDifference(exchange: Exchange, database: Database): Promise<void> {
  const differences = await difference(exchange, database);
  const rows = [...differences].map(([id, { missing, possibleAncestors }]) => [
    id,
    possibleAncestors.length === 0 ? { missing } : { missing, possible_ancestors: possibleAncestors },
  ]);
  sendJson(exchange, 200, Object.fromEntries(rows));
}

export async function missingRevisions(exchange: Exchange, database: Database): Promise<void> {
  const differences = await difference(exchange, database);
  const rows = [...differences].map(([id, { missing }]) => [id, missing]);
  sendJson(exchange, 200, { missing_revs: Object.fromEntries(rows) });
}

async function difference(
  exchange: Exchange,
  database: Database,
): Promise<ReadonlyMap<string, RevisionDifference>> {
  const wanted = revisionLists(await readJsonObject(exchange), limits.comparedRevisionsMax);
  const differences = new Map<string, RevisionDifference>();
  for (const [id, revisions] of wanted) {
    const found = database.revisionsDifference(new Map([[id, revisions]]), { waysBack: true }).get(id);
    if (found !== undefined) differences.set(id, found);
    const turn = yieldIfDue(exchange.tenant);
    if (turn !== undefined) await turn;
  }
  return differences;
}
