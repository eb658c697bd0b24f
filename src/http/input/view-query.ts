/** Reads the parameters of a view, with CouchDB's messages for those that contradict each other. */

import { limits } from '../../config/config.ts';
import { failure } from '../../errors/errors.ts';
import { compareCollated } from '../../query/collation.ts';
import { SortKeys } from '../../query/sort-key.ts';
import type { IndexUpdate, RowQuery } from '../../services/indexes.ts';
import { boundNames, count, flag, flagUnlessFalse, json, type Query } from './query.ts';

export interface ViewQuery {
  /** One range for each key of the request, or a single range. */
  readonly ranges: readonly RowQuery[];
  readonly skip: number;
  readonly limit: number;
  readonly update: IndexUpdate;
  readonly showsSequence: boolean;
  readonly includeDocuments: boolean;
  readonly conflicts: boolean;
  readonly attachments: boolean;
  /** Undefined: the answer has rows, not reductions. `exact`: one group for each key. */
  readonly groupLevel: number | 'exact' | undefined;
}

/** @throws TercetError `query_parse_error` */
export function viewQuery(
  query: Query,
  { hasReduce, isRaw }: { readonly hasReduce: boolean; readonly isRaw: boolean },
): ViewQuery {
  const isReduced = query.has('reduce') ? flag(query, 'reduce') : hasReduce;
  if (isReduced && !hasReduce) throw wrong('Reduce is invalid for map-only views.');
  const groupLevel = groupLevelOf(query);
  if (!isReduced && groupLevel !== 0) throw wrong('Invalid use of grouping on a map view.');
  const includeDocuments = flag(query, 'include_docs');
  const conflicts = flag(query, 'conflicts');
  if (isReduced && includeDocuments) throw wrong('`include_docs` is invalid for reduce');
  if (isReduced && conflicts) throw wrong('`conflicts` is invalid for reduce views.');
  for (const name of ['sorted', 'stable', 'att_encoding_info']) flag(query, name);
  if (query.has('partition')) throw wrong('`partition` parameter is not supported in this design doc');
  const keys = keysOf(query);
  if (isReduced && keys !== undefined && keys.length !== 1 && groupLevel !== 'exact')
    throw wrong('Multi-key fetches for reduce views must use `group=true`');
  const ranges = rangesOf(query, keys, isRaw ? compareRaw : compareCollated);
  return {
    // As in CouchDB, `descending` turns the keys round for rows, and leaves them in their order for reductions.
    ranges: flag(query, 'descending') && !isReduced ? ranges.toReversed() : ranges,
    skip: count(query, 'skip') ?? 0,
    limit: count(query, 'limit') ?? Number.MAX_SAFE_INTEGER,
    update: updateOf(query),
    showsSequence: flag(query, 'update_seq'),
    includeDocuments,
    conflicts,
    attachments: flag(query, 'attachments'),
    groupLevel: isReduced ? groupLevel : undefined,
  };
}

function groupLevelOf(query: Query): number | 'exact' {
  const level = count(query, 'group_level');
  const isGrouped = query.has('group') ? flag(query, 'group') : undefined;
  if (level === undefined) return isGrouped === true ? 'exact' : 0;
  if (isGrouped === false && level > 0) throw wrong("Can't specify group=false and group_level>0 at the same time");
  return level;
}

function updateOf(query: Query): IndexUpdate {
  const stale = query.get('stale');
  if (stale !== undefined) {
    if (stale === 'ok') return 'false';
    if (stale === 'update_after') return 'lazy';
    throw wrong('Invalid value for `stale`.');
  }
  const update = query.get('update') ?? 'true';
  if (update === 'true' || update === 'false' || update === 'lazy') return update;
  throw wrong('Invalid value for `update`.');
}

function keysOf(query: Query): readonly unknown[] | undefined {
  const keys = json(query, 'keys');
  if (keys === undefined) return undefined;
  if (!Array.isArray(keys)) throw wrong('`keys` must be an array of strings.');
  if (keys.length > limits.bulkDocumentsMax) throw wrong('`keys` has too many items.');
  return keys;
}

type Compare = (a: unknown, b: unknown) => number;

function compareRaw(a: unknown, b: unknown): number {
  const keys = new SortKeys('raw');
  return Buffer.compare(keys.of(a), keys.of(b));
}

function rangesOf(query: Query, keys: readonly unknown[] | undefined, compare: Compare): readonly RowQuery[] {
  const descending = flag(query, 'descending');
  const inclusiveEnd = flagUnlessFalse(query, 'inclusive_end');
  // An id without a key has no effect: it only tells apart rows with the same key.
  const rangeOf = ({ end, start }: Ends): RowQuery => ({
    start: start && { ...start, id: query.get('startkey_docid') ?? query.get('start_key_doc_id') },
    end: end && { ...end, id: query.get('endkey_docid') ?? query.get('end_key_doc_id') },
    inclusiveEnd,
    descending,
  });
  const { end, start } = endsOf(query);
  const order = start === undefined || end === undefined ? 0 : compare(start.key, end.key);
  if (descending ? order < 0 : order > 0) {
    throw wrong(
      `No rows can match your key range, reverse your start_key and end_key or set {descending=${!descending}}`,
    );
  }
  if (keys === undefined) return [rangeOf({ start, end })];
  const isBound = start !== undefined || end !== undefined;
  const isSame = keys.length === 1 && [start, end].every((one) => one && compare(one.key, keys[0]) === 0);
  if (keys.length > 0 && isBound && !isSame)
    throw wrong('`keys` is incompatible with `key`, `start_key` and `end_key`');
  return keys.map((key) => rangeOf({ start: { key }, end: { key } }));
}

type Ends = Record<'start' | 'end', { readonly key: unknown } | undefined>;

/** If several names set the same end, the last one wins. `key` sets both. */
function endsOf(query: Query): Ends {
  const ends: Ends = { start: undefined, end: undefined };
  for (const name of query.keys()) {
    if (!boundNames.includes(name)) continue;
    const named = { key: json(query, name) };
    if (!name.startsWith('end')) ends.start = named;
    if (!name.startsWith('start')) ends.end = named;
  }
  return ends;
}

function wrong(reason: string) {
  return failure('query_parse_error', reason);
}
