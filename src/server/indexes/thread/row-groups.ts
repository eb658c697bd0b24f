/**
 * Reduces the rows of a view query to groups (`group`, `group_level`), for row-store.ts. A span (run of neighbouring
 * rows) that lies within one group gives its stored reduction, so its rows are not read.
 */

import type { ReduceInputRow, ViewReducer } from '../../../core/query/built-in-reduces.ts';
import { type IndexKeyLayout, type IndexRowKeyRange, intersectKeyRanges, keyRangeEnclosesRange } from './row-keys.ts';
import { type IndexRowSpanList, type IndexRowStream, parseIndexRow } from './row-spans.ts';

export interface ReduceGroupingOptions {
  readonly descending: boolean;
  /** Number of array elements that form a group. 0: all rows together; undefined: the whole key. */
  readonly level: number | undefined;
  readonly reducer: ViewReducer;
}

export interface KeyGroupReduction {
  /** The key of its first row. */
  readonly key: unknown;
  readonly value: unknown;
}

interface OpenGroup {
  readonly key: unknown;
  readonly range: IndexRowKeyRange;
  readonly rows: ReduceInputRow[];
  readonly reductions: unknown[];
}

/** An index as it was at one time. */
interface IndexSnapshot {
  readonly keys: IndexKeyLayout;
  readonly spans: IndexRowSpanList;
  /** Reads in the direction of the query. */
  readonly scan: (range: IndexRowKeyRange) => IndexRowStream;
}

/** Groups in the order of their keys, or in reverse. Rows are reduced in the order of their keys in both cases. */
export async function* reduceRowsByGroup(
  { keys, scan, spans }: IndexSnapshot,
  range: IndexRowKeyRange,
  { descending, level, reducer }: ReduceGroupingOptions,
): AsyncIterable<KeyGroupReduction> {
  const ascending = <Item>(items: Item[]) => (descending ? items.reverse() : items);
  const reduceRows = ({ reductions, rows }: OpenGroup) => {
    if (rows.length > 0) reductions.push(reducer.reduce(ascending(rows.splice(0))));
  };
  const finishGroup = (group: OpenGroup): KeyGroupReduction => {
    reduceRows(group);
    const { key, reductions } = group;
    return { key, value: reductions.length === 1 ? reductions[0] : reducer.rereduce(ascending(reductions)) };
  };
  let group: OpenGroup | undefined;
  for (const [{ summary }, bounds] of spans.overlapping(range, descending)) {
    if (group && summary && keyRangeEnclosesRange(range, bounds) && keyRangeEnclosesRange(group.range, bounds)) {
      if (summary.count === 0) continue;
      reduceRows(group);
      group.reductions.push(summary.reductions[reducer.name]);
      continue;
    }
    for await (const [key, text] of scan(intersectKeyRanges(range, bounds))) {
      const row = parseIndexRow(text);
      if (group === undefined || !isWithin(key, group.range)) {
        if (group !== undefined) yield finishGroup(group);
        group = { key: row.key, range: keys.groupRange(key, level), rows: [row], reductions: [] };
      } else group.rows.push(row);
    }
  }
  if (group !== undefined) yield finishGroup(group);
}

function isWithin(key: Buffer, { from, to }: IndexRowKeyRange): boolean {
  return Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0;
}
