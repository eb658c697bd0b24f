/** Chooses the query plan for `_find` and `_explain`, from the indexes, `use_index` and bookmark. */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import {
  type MangoIndex,
  type MangoIndexName,
  matchesIndexName,
  type QueryPlan,
} from '../../../core/query/mango/planner.ts';
import { isEarlierRelease } from '../../../core/runtime/version.ts';
import type { Caller } from '../caller.ts';
import type { MangoFindRequest } from './find-request.ts';

/** @throws TercetError `no_usable_index`, `invalid_index`, `invalid_bookmark` */
export async function chooseQueryPlan(
  caller: Caller,
  database: string,
  request: MangoFindRequest,
  stored: readonly MangoIndex[],
): Promise<QueryPlan> {
  const { allowFallback, bookmark, selector, wanted } = request;
  const collatesIds = stored.some(({ fields }) => fields.includes('_id')) && !sortsIdsByCodeUnits(caller, request);
  const indexes = collatesIds ? stored.map((index) => ({ ...index, collatesIds })) : stored;
  if (bookmark !== undefined) return planForBookmark(request, indexes);
  const plan = await selector.plan(wanted, indexes);
  if (plan === undefined) throw await missingSortIndexError(database, request);
  if (allowFallback || plan.kind === 'nothing') return plan;
  if (wanted.useIndex !== undefined && !planUsesNamedIndex(plan, wanted.useIndex)) {
    const reason = `${formatMangoIndexName(wanted.useIndex)} specified by \`use_index\` could not be found or it is not suitable.`;
    throw failure('invalid_index', reason);
  }
  if (plan.kind === 'documents') {
    throw failure('invalid_index', 'You must specify an index with the `use_index` parameter.');
  }
  return plan;
}

/** A further page keeps the order of its bookmark. It may come from another member, and one before 0.6.0 lacks this order. */
export function sortsIdsByCodeUnits({ services: { cluster } }: Caller, { bookmark }: MangoFindRequest): boolean {
  if (bookmark !== undefined) return bookmark.hasIdOrder === true;
  const releases = cluster?.status().members.map(({ name }) => cluster.releaseOf(name)) ?? [];
  return !releases.some((release) => release !== undefined && isEarlierRelease(release, '0.6.0'));
}

/** A further page keeps the order of the previous one, even if another index would be chosen by now. */
async function planForBookmark(
  { bookmark, selector, wanted }: MangoFindRequest,
  indexes: readonly MangoIndex[],
): Promise<QueryPlan> {
  const row = bookmark?.row;
  if (row === undefined) {
    const plan = await selector.plan(wanted, indexes);
    const isById = plan !== undefined && plan.kind !== 'index';
    const again = isById ? plan : await selector.plan({ ...wanted, useIndex: undefined }, []);
    if (again !== undefined) return again;
  } else {
    const plan = await selector.plan(
      { ...wanted, useIndex: row },
      indexes.filter((index) => matchesIndexName(index, row)),
    );
    if (plan?.kind === 'index' || plan?.kind === 'nothing') return plan;
  }
  const reason = 'The bookmark belongs to another query, or its index is gone: begin without a bookmark.';
  throw failure('invalid_bookmark', reason);
}

export function planUsesNamedIndex(plan: QueryPlan, name: MangoIndexName): boolean {
  return plan.kind === 'index' && matchesIndexName(plan.index, name);
}

/** The name in CouchDB's messages: `_design/books, by-year`. */
export function formatMangoIndexName({ design, name }: MangoIndexName): string {
  return name === undefined ? design : `${design}, ${name}`;
}

async function missingSortIndexError(database: string, { selector, wanted }: MangoFindRequest): Promise<TercetError> {
  const [fields] = await selector.missingIndexes(wanted.sort);
  const request = fields && formatCreateMangoIndexRequest(database, fields);
  const reason = 'No index exists for this sort, try indexing by the sort fields.';
  const remedy = request && ` Only an admin of the database or the server adds one. Create it with ${request}`;
  return failure('no_usable_index', reason + (remedy ?? ''));
}

export function formatCreateMangoIndexRequest(database: string, fields: readonly string[]): string {
  return `POST /${encodeURIComponent(database)}/_index ${JSON.stringify({ index: { fields } })}`;
}

/** The requests that would create the indexes for a query that reads all documents. */
export async function suggestCreateMangoIndexRequests(
  database: string,
  { selector, wanted }: MangoFindRequest,
  plan: QueryPlan,
): Promise<readonly string[]> {
  const missing = plan.kind === 'documents' ? await selector.missingIndexes(wanted.sort) : [];
  return missing.map((fields) => formatCreateMangoIndexRequest(database, fields));
}
