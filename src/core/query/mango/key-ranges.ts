/**
 * Computes for the Mango query planner the key ranges to scan in a compound index, from the intervals of each field:
 *
 *     fields      kind     year             ranges      ["book",2000] … ["book"]
 *     intervals   "book"   2000 …                       ["map",2000] … ["map"]
 *                 "map"
 *
 * An end has as many fields as are bounded, and covers all keys that begin with them.
 */

import {
  areIntervalsUnbounded,
  type FieldValueInterval,
  type FieldValueIntervals,
  isPointInterval,
} from './intervals.ts';

export interface IndexKeyRange {
  readonly low: readonly unknown[];
  readonly high: readonly unknown[];
}

/** If there were more ranges, a single one that covers them all is read. */
const rangesMax = 10_000;

const wholeIndex: IndexKeyRange = { low: [], high: [] };

/** In order. Empty: no document can match. */
export function buildIndexKeyRanges([first, ...others]: readonly FieldValueIntervals[]): readonly IndexKeyRange[] {
  if (first === undefined) return [wholeIndex];
  const below = buildIndexKeyRanges(others);
  if (below.length === 0) return [];
  // If a field accepts any value, the fields after it cannot limit the range.
  if (areIntervalsUnbounded(first)) return [wholeIndex];
  const around: IndexKeyRange = { low: below[0]!.low, high: below.at(-1)!.high };
  const points = first.filter(isPointInterval).length;
  const isTooMuch = points * below.length + first.length - points > rangesMax;
  const ranges = first.flatMap((interval) =>
    (isPointInterval(interval) && !isTooMuch ? below : [around]).map((range) => prependInterval(interval, range)),
  );
  return ranges.length > rangesMax ? [{ low: ranges[0]!.low, high: ranges.at(-1)!.high }] : ranges;
}

function prependInterval({ high, low }: FieldValueInterval, range: IndexKeyRange): IndexKeyRange {
  return { low: [low, ...range.low], high: high === undefined ? [] : [high, ...range.high] };
}
