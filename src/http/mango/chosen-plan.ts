/** Chooses the plan for a request from the indexes of its database, its bookmark and the index that it names. */

import { failure, type TercetError } from '../../errors/errors.ts';
import { type FieldIndex, type IndexName, isNamed, type Plan } from '../../query/mango/planner.ts';
import type { FindRequest } from './find-request.ts';

/** @throws TercetError `no_usable_index`, `invalid_index`, `invalid_bookmark` */
export async function chosenPlan(
  database: string,
  request: FindRequest,
  indexes: readonly FieldIndex[],
): Promise<Plan> {
  const { allowFallback, bookmark, selector, wanted } = request;
  if (bookmark !== undefined) return continuedPlan(request, indexes);
  const plan = await selector.plan(wanted, indexes);
  if (plan === undefined) throw await missingSortIndex(database, request);
  if (allowFallback || plan.kind === 'nothing') return plan;
  if (wanted.useIndex !== undefined && !usesNamed(plan, wanted.useIndex)) {
    const reason = `${shownName(wanted.useIndex)} specified by \`use_index\` could not be found or it is not suitable.`;
    throw failure('invalid_index', reason);
  }
  if (plan.kind === 'documents') {
    throw failure('invalid_index', 'You must specify an index with the `use_index` parameter.');
  }
  return plan;
}

/** A further page keeps the order of the previous one, even if another index would be chosen by now. */
async function continuedPlan(
  { bookmark, selector, wanted }: FindRequest,
  indexes: readonly FieldIndex[],
): Promise<Plan> {
  const row = bookmark?.row;
  if (row === undefined) {
    const plan = await selector.plan(wanted, indexes);
    const isById = plan !== undefined && plan.kind !== 'index';
    const again = isById ? plan : await selector.plan({ ...wanted, useIndex: undefined }, []);
    if (again !== undefined) return again;
  } else {
    const plan = await selector.plan(
      { ...wanted, useIndex: row },
      indexes.filter((index) => isNamed(index, row)),
    );
    if (plan?.kind === 'index' || plan?.kind === 'nothing') return plan;
  }
  const reason = 'The bookmark belongs to another query, or its index is gone: begin without a bookmark.';
  throw failure('invalid_bookmark', reason);
}

export function usesNamed(plan: Plan, name: IndexName): boolean {
  return plan.kind === 'index' && isNamed(plan.index, name);
}

/** The name in CouchDB's messages: `_design/books, by-year`. */
export function shownName({ design, name }: IndexName): string {
  return name === undefined ? design : `${design}, ${name}`;
}

async function missingSortIndex(database: string, { selector, wanted }: FindRequest): Promise<TercetError> {
  const [fields] = await selector.missingIndexes(wanted.sort);
  const request = fields && creation(database, fields);
  const reason = 'No index exists for this sort, try indexing by the sort fields.';
  const remedy = request && ` Only an admin of the database or the server adds one. Create it with ${request}`;
  return failure('no_usable_index', reason + (remedy ?? ''));
}

/** The request that would create an index, for messages. */
export function creation(database: string, fields: readonly string[]): string {
  return `POST /${encodeURIComponent(database)}/_index ${JSON.stringify({ index: { fields } })}`;
}

/** The requests that would create the indexes for a query that reads all documents. */
export async function missingCreations(
  database: string,
  { selector, wanted }: FindRequest,
  plan: Plan,
): Promise<readonly string[]> {
  const missing = plan.kind === 'documents' ? await selector.missingIndexes(wanted.sort) : [];
  return missing.map((fields) => creation(database, fields));
}
