/** The field `live` in the answer of `_find?live=true`, from which a client's live query follows the changes of its result. */

import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { idPlaceInIndex, type QueryPlan } from '../../../core/query/mango/planner.ts';
import type { LiveQueryStart, QueryOrder } from '../../../core/sync/change-batches.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { MangoFindRequest } from './find-request.ts';

/** Call it before the query reads anything, and its result after the last row. */
export function beginLiveQuery(database: Database, request: MangoFindRequest): (plan: QueryPlan) => LiveQueryStart {
  const seq = database.currentSequence();
  const purges = database.counters.purgeSequence;
  return (plan) => ({ seq, purges, through: database.feed.visiblePosition().through, order: orderOf(request, plan) });
}

function orderOf(request: MangoFindRequest, plan: QueryPlan): QueryOrder | undefined {
  const { bookmark, conflicts, fields, r, skip, update, wanted } = request;
  const index = plan.kind === 'index' ? plan.index : undefined;
  const isPlain = !bookmark && !conflicts && !fields && r === 1 && skip === 0 && update && !index?.filter;
  if (!isPlain || plan.kind === 'nothing') return undefined;
  const paths = index?.fields.map(parseFieldPath) ?? [];
  // Clients collate the named fields, and then compare ids by code units. They cannot be told of a field behind the id.
  const idPlace = index && idPlaceInIndex(index);
  if (idPlace !== undefined && idPlace < paths.length - 1) return undefined;
  return { fields: paths.slice(0, idPlace), descending: wanted.descending };
}
