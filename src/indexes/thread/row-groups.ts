/** Reduces the rows of a range to groups, for row-index.ts. A stretch that lies within one group gives its stored reduction. */

import type { ReducedRow, Reducer } from '../../query/built-in-reduces.ts';
import { coversRange, intersectRanges, type RowKeys, type RowRange } from './row-keys.ts';
import { rowOf, type StoredRows, type StretchList } from './row-summaries.ts';

export interface GroupOptions {
  readonly descending: boolean;
  /** Number of array elements that form a group. 0: all rows together; undefined: the whole key. */
  readonly level: number | undefined;
  readonly reducer: Reducer;
}

export interface Group {
  /** The key of its first row. */
  readonly key: unknown;
  readonly value: unknown;
}

/** A group whose rows are being read. */
interface OpenGroup {
  readonly key: unknown;
  readonly range: RowRange;
  readonly rows: ReducedRow[];
  readonly reductions: unknown[];
}

/** An index as it was at one time. */
interface IndexSnapshot {
  readonly keys: RowKeys;
  readonly stretches: StretchList;
  /** Reads in the direction of the query. */
  readonly scan: (range: RowRange) => StoredRows;
}

/** Groups in the order of their keys, or in reverse. Rows are reduced in the order of their keys in both cases. */
export async function* reduceToGroups(
  { keys, scan, stretches }: IndexSnapshot,
  range: RowRange,
  { descending, level, reducer }: GroupOptions,
): AsyncIterable<Group> {
  const ascending = <Item>(items: Item[]) => (descending ? items.reverse() : items);
  const reduceRows = ({ reductions, rows }: OpenGroup) => {
    if (rows.length > 0) reductions.push(reducer.reduce(ascending(rows.splice(0))));
  };
  const closed = (group: OpenGroup): Group => {
    reduceRows(group);
    const { key, reductions } = group;
    return { key, value: reductions.length === 1 ? reductions[0] : reducer.rereduce(ascending(reductions)) };
  };
  let group: OpenGroup | undefined;
  for (const [{ summary }, bounds] of stretches.within(range, descending)) {
    if (group && summary && coversRange(range, bounds) && coversRange(group.range, bounds)) {
      if (summary.count === 0) continue;
      reduceRows(group);
      group.reductions.push(summary.reductions[reducer.name]);
      continue;
    }
    for await (const [key, text] of scan(intersectRanges(range, bounds))) {
      const row = rowOf(text);
      if (group === undefined || !isWithin(key, group.range)) {
        if (group !== undefined) yield closed(group);
        group = { key: row.key, range: keys.groupRange(key, level), rows: [row], reductions: [] };
      } else group.rows.push(row);
    }
  }
  if (group !== undefined) yield closed(group);
}

function isWithin(key: Buffer, { from, to }: RowRange): boolean {
  return Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0;
}
