/** Compiles Mango selectors and sort orders for `find`, `live` and `changes` on the browser's offline replica. */

import { invalidCallError } from '../../client/client-errors.ts';
import type { Query } from '../../client/client-types.ts';
import { checkSelectorIsJson } from '../../client/json-checks.ts';
import { parseFieldPath, valueAtFieldPath } from '../../document/json/field-paths.ts';
import { isJsonObject } from '../../document/json/json-values.ts';
import { compareCodeUnits } from '../../query/code-units.ts';
import { compareCollated } from '../../query/collation.ts';
import { compileSelectorCondition, type DocumentMatcher } from '../../query/conditions.ts';
import { compileRegex } from '../../query/regex.ts';
import { rethrowAsRequestError } from './input-checks.ts';

/** The values by which a document is sorted. The last one is its id. */
export type QuerySortKey = readonly unknown[];

export interface CompiledDeviceQuery {
  compare(a: QuerySortKey, b: QuerySortKey): number;
  /** Undefined for a document outside the result. As in an index, that includes one without a field to sort by. */
  keyOf(document: { readonly _id: string }): QuerySortKey | undefined;
}

export function compileDeviceSelector(selector: object = {}): DocumentMatcher {
  if (!isJsonObject(selector)) throw invalidCallError('Selector error: expected a JSON object');
  checkSelectorIsJson(selector);
  // As on the way to a node, dates become texts and undefined fields vanish.
  const text = JSON.stringify(selector);
  return rethrowAsRequestError(() =>
    compileSelectorCondition(JSON.parse(text), { path: [], negated: false, compileRegex }),
  );
}

export function compileDeviceQuery<Body>(query: Query<Body>, ofView?: object): CompiledDeviceQuery {
  const isInView = compileDeviceSelector(ofView);
  const matches = compileDeviceSelector(query.selector);
  const { compare, keyOf } = rethrowAsRequestError(() => compileOrder(query));
  return { compare, keyOf: (document) => (isInView(document) && matches(document) ? keyOf(document) : undefined) };
}

function compileOrder<Body>({ after, sort = [] }: Query<Body>): CompiledDeviceQuery {
  const named = sort.flatMap((field): [string, unknown][] =>
    typeof field === 'string' ? [[field, 'asc']] : Object.entries(field),
  );
  const fields = [...named, ['_id', named.at(-1)?.[1]] as const].map(([name, direction]) => ({
    path: parseFieldPath(name),
    sign: direction === 'desc' ? -1 : 1,
    order: (name === '_id' ? compareCodeUnits : compareCollated) as typeof compareCollated,
  }));
  const compare = (a: QuerySortKey, b: QuerySortKey) =>
    fields.reduce((found, { order, sign }, at) => found || sign * order(a[at], b[at]), 0);
  const last: QuerySortKey | undefined = after ? JSON.parse(after) : undefined;
  function keyOf(document: unknown): QuerySortKey | undefined {
    const key = fields.map(({ path }) => valueAtFieldPath(document, path));
    return key.includes(undefined) || (last && compare(key, last) <= 0) ? undefined : key;
  }
  return { compare, keyOf };
}
