/** Parses and checks the query parameters of a map/reduce view, with CouchDB's errors, for the HTTP view endpoint. */

import { limits } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import { compareCollated } from '../../../core/query/collation.ts';
import { SortKeyEncoder } from '../../../core/query/sort-key.ts';
import type { IndexRowQuery, IndexUpdateMode } from '../../../replication/services/indexes.ts';
import type { AllDocsQuery } from './all-docs-query.ts';
import {
  booleanQueryParameter,
  booleanQueryParameterDefaultTrue,
  integerQueryParameter,
  jsonQueryParameter,
  keyRangeParameterNames,
  type QueryParameters,
} from './query-parameters.ts';

export interface ViewQuery extends Omit<AllDocsQuery, 'keys' | 'range'> {
  /** One range for each key of the request, or a single range. */
  readonly ranges: readonly IndexRowQuery[];
  readonly update: IndexUpdateMode;
  /** Undefined: the answer has rows, not reductions. `exact`: one group for each key. */
  readonly groupLevel: number | 'exact' | undefined;
}

/** @throws TercetError `query_parse_error` */
export function parseViewQuery(
  query: QueryParameters,
  { hasReduce, isRaw }: { readonly hasReduce: boolean; readonly isRaw: boolean },
): ViewQuery {
  const isReduced = query.has('reduce') ? booleanQueryParameter(query, 'reduce') : hasReduce;
  if (isReduced && !hasReduce) throw queryParseError('Reduce is invalid for map-only views.');
  const groupLevel = groupLevelOf(query);
  if (!isReduced && groupLevel !== 0) throw queryParseError('Invalid use of grouping on a map view.');
  const includeDocuments = booleanQueryParameter(query, 'include_docs');
  const conflicts = booleanQueryParameter(query, 'conflicts');
  if (isReduced && includeDocuments) throw queryParseError('`include_docs` is invalid for reduce');
  if (isReduced && conflicts) throw queryParseError('`conflicts` is invalid for reduce views.');
  for (const name of ['sorted', 'stable', 'att_encoding_info']) booleanQueryParameter(query, name);
  if (query.has('partition')) throw queryParseError('`partition` parameter is not supported in this design doc');
  const keys = keysOf(query);
  if (isReduced && keys !== undefined && keys.length !== 1 && groupLevel !== 'exact')
    throw queryParseError('Multi-key fetches for reduce views must use `group=true`');
  const ranges = rangesOf(query, keys, isRaw ? compareRaw : compareCollated);
  return {
    // As in CouchDB, `descending` turns the keys round for rows, and leaves them in their order for reductions.
    ranges: booleanQueryParameter(query, 'descending') && !isReduced ? ranges.toReversed() : ranges,
    skip: integerQueryParameter(query, 'skip') ?? 0,
    limit: integerQueryParameter(query, 'limit') ?? Number.MAX_SAFE_INTEGER,
    update: updateOf(query),
    showsSequence: booleanQueryParameter(query, 'update_seq'),
    includeDocuments,
    conflicts,
    attachments: booleanQueryParameter(query, 'attachments'),
    groupLevel: isReduced ? groupLevel : undefined,
  };
}

function groupLevelOf(query: QueryParameters): number | 'exact' {
  const level = integerQueryParameter(query, 'group_level');
  const isGrouped = query.has('group') ? booleanQueryParameter(query, 'group') : undefined;
  if (level === undefined) return isGrouped === true ? 'exact' : 0;
  if (isGrouped === false && level > 0)
    throw queryParseError("Can't specify group=false and group_level>0 at the same time");
  return level;
}

function updateOf(query: QueryParameters): IndexUpdateMode {
  const stale = query.get('stale');
  if (stale !== undefined) {
    if (stale === 'ok') return 'false';
    if (stale === 'update_after') return 'lazy';
    throw queryParseError('Invalid value for `stale`.');
  }
  const update = query.get('update') ?? 'true';
  if (update === 'true' || update === 'false' || update === 'lazy') return update;
  throw queryParseError('Invalid value for `update`.');
}

function keysOf(query: QueryParameters): readonly unknown[] | undefined {
  const keys = jsonQueryParameter(query, 'keys');
  if (keys === undefined) return undefined;
  if (!Array.isArray(keys)) throw queryParseError('`keys` must be an array of strings.');
  if (keys.length > limits.bulkDocumentsMax) throw queryParseError('`keys` has too many items.');
  return keys;
}

type Compare = (a: unknown, b: unknown) => number;

function compareRaw(a: unknown, b: unknown): number {
  const keys = new SortKeyEncoder('raw');
  return Buffer.compare(keys.encode(a), keys.encode(b));
}

function rangesOf(
  query: QueryParameters,
  keys: readonly unknown[] | undefined,
  compare: Compare,
): readonly IndexRowQuery[] {
  const descending = booleanQueryParameter(query, 'descending');
  const inclusiveEnd = booleanQueryParameterDefaultTrue(query, 'inclusive_end');
  // An id without a key has no effect: it only tells apart rows with the same key.
  const rangeOf = ({ end, start }: KeyBounds): IndexRowQuery => ({
    start: start && { ...start, id: query.get('startkey_docid') ?? query.get('start_key_doc_id') },
    end: end && { ...end, id: query.get('endkey_docid') ?? query.get('end_key_doc_id') },
    inclusiveEnd,
    descending,
  });
  const { end, start } = keyBoundsOf(query);
  const order = start === undefined || end === undefined ? 0 : compare(start.key, end.key);
  if (descending ? order < 0 : order > 0) {
    throw queryParseError(
      `No rows can match your key range, reverse your start_key and end_key or set {descending=${!descending}}`,
    );
  }
  if (keys === undefined) return [rangeOf({ start, end })];
  const isBound = start !== undefined || end !== undefined;
  const isSame = keys.length === 1 && [start, end].every((one) => one && compare(one.key, keys[0]) === 0);
  if (keys.length > 0 && isBound && !isSame)
    throw queryParseError('`keys` is incompatible with `key`, `start_key` and `end_key`');
  return keys.map((key) => rangeOf({ start: { key }, end: { key } }));
}

type KeyBounds = Record<'start' | 'end', { readonly key: unknown } | undefined>;

/** If several names set the same end, the last one wins. `key` sets both. */
function keyBoundsOf(query: QueryParameters): KeyBounds {
  const bounds: KeyBounds = { start: undefined, end: undefined };
  for (const name of query.keys()) {
    if (!keyRangeParameterNames.includes(name)) continue;
    const named = { key: jsonQueryParameter(query, name) };
    if (!name.startsWith('end')) bounds.start = named;
    if (!name.startsWith('start')) bounds.end = named;
  }
  return bounds;
}

function queryParseError(reason: string) {
  return failure('query_parse_error', reason);
}
