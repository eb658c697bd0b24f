/**
 * Turns the query parameters `startkey`, `endkey` and `key` into a range of ids, for `_all_docs` and `_all_dbs`. Any
 * JSON may stand there; in CouchDB's collation numbers and booleans sort before every id, arrays and objects after
 * every id. Null leaves an end open.
 */

import {
  booleanQueryParameter,
  booleanQueryParameterDefaultTrue,
  jsonQueryParameter,
  keyRangeParameterNames,
  type QueryParameters,
} from './query-parameters.ts';

export type DocumentIdRange =
  | { readonly kind: 'nothing' }
  | {
      readonly kind: 'range';
      readonly startKey?: string;
      readonly endKey?: string;
      readonly descending: boolean;
      readonly inclusiveEnd: boolean;
    };

/** The position of a JSON value in the order of ids. */
type Bound =
  | { readonly kind: 'none' }
  | { readonly kind: 'id'; readonly id: string }
  | { readonly kind: 'before_all' }
  | { readonly kind: 'after_all' };

/** The parameters of a query that set an end, in their order. */
export function keyRangeParameterNamesIn(query: QueryParameters): readonly string[] {
  return [...query.keys()].filter(
    (name) => keyRangeParameterNames.includes(name) && (name === 'key' || jsonQueryParameter(query, name) !== null),
  );
}

/** @throws TercetError `query_parse_error`, `bad_request` */
export function parseDocumentIdRange(query: QueryParameters): DocumentIdRange {
  const descending = booleanQueryParameter(query, 'descending');
  const inclusiveEnd = booleanQueryParameterDefaultTrue(query, 'inclusive_end');
  const { start, end } = bounds(query);
  // Null, a number, a list or an object never equals an id.
  if (query.has('key') && start === end && start.kind !== 'id') return { kind: 'nothing' };
  // A list that starts after its last id, or ends before its first, is empty.
  const [behind, ahead] = descending ? (['before_all', 'after_all'] as const) : (['after_all', 'before_all'] as const);
  if (start.kind === behind || end.kind === ahead) return { kind: 'nothing' };
  return {
    kind: 'range',
    ...(start.kind === 'id' ? { startKey: start.id } : {}),
    ...(end.kind === 'id' ? { endKey: end.id } : {}),
    descending,
    inclusiveEnd,
  };
}

/** The part of a range that lies from `startKey` up to but not including `endKey`. */
export function clampIdRange(
  range: DocumentIdRange,
  limit: { readonly startKey: string; readonly endKey: string },
): DocumentIdRange {
  if (range.kind === 'nothing') return range;
  const { descending } = range;
  const low = descending ? range.endKey : range.startKey;
  const high = descending ? range.startKey : range.endKey;
  const startsBelow = low === undefined || low < limit.startKey;
  const endsAbove = high === undefined || high >= limit.endKey;
  if ((!startsBelow && low >= limit.endKey) || (!endsAbove && high < limit.startKey)) return { kind: 'nothing' };
  const from = startsBelow ? limit.startKey : low;
  const to = endsAbove ? limit.endKey : high;
  const inclusiveEnd = descending ? startsBelow || range.inclusiveEnd : !endsAbove && range.inclusiveEnd;
  return descending
    ? { kind: 'range', startKey: to, endKey: from, descending, inclusiveEnd }
    : { kind: 'range', startKey: from, endKey: to, descending, inclusiveEnd };
}

/** If several names set the same end, the last one wins. `key` sets both. */
function bounds(query: QueryParameters): { readonly start: Bound; readonly end: Bound } {
  let start = idOf(query, 'startkey_docid', 'start_key_doc_id');
  let end = idOf(query, 'endkey_docid', 'end_key_doc_id');
  for (const name of keyRangeParameterNamesIn(query)) {
    const named = bound(query, name);
    if (!name.startsWith('end')) start = named;
    if (!name.startsWith('start')) end = named;
  }
  return { start, end };
}

/** In views these parameters tell apart rows with one key. Here the keys are ids, so they replace a missing key. */
function idOf(query: QueryParameters, ...names: readonly string[]): Bound {
  const name = names.find((one) => query.has(one));
  return name === undefined ? { kind: 'none' } : { kind: 'id', id: query.get(name) as string };
}

function bound(query: QueryParameters, name: string): Bound {
  const value = jsonQueryParameter(query, name);
  if (typeof value === 'string') return { kind: 'id', id: value };
  return { kind: typeof value === 'object' && value !== null ? 'after_all' : 'before_all' };
}
