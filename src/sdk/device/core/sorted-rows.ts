/**
 * Keeps arrays in order, for the indexes and the live queries of a device (device/database/query-table.ts, query-search.ts).
 *
 *     [a c d f]   without d, with [e b]   ──►   [a b c e f]
 *
 * An array never changes, so a query can read one over several time slices while edits go on. A copy of 50,000 pointers takes
 * far less time than the comparisons of texts, so the functions save comparisons and not copies. Long work is a generator, which
 * yields wherever the page may draw.
 */

export type InterruptibleWork<Result> = Generator<undefined, Result, undefined>;

/** Gives 0 only for one and the same row. */
export type RowComparator<Row> = (a: Row, b: Row) => number;

/** A browser takes as long to read the time as to test dozens of rows. */
export const rowsPerStep = 256;
/** The engine's own sort is fast, and cannot be interrupted. */
const sortedAtOnceMax = 512;
/** Up to here, moving the pointers for each change is faster than looking at each row. */
const splicesMax = 16;

/** The position of the first row for which `isBefore` is false. It has to be true for a beginning of the rows, and only for that. */
export function partitionPoint<Row>(
  rows: readonly Row[],
  isBefore: (row: Row) => boolean,
  from = 0,
  to = rows.length,
): number {
  let low = from;
  for (let high = to; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(rows[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param removed may have rows that `sorted` lacks @param added in any order */
export function* updateSortedRows<Row>(
  sorted: readonly Row[],
  { added, removed = new Set() }: { readonly added: readonly Row[]; readonly removed?: ReadonlySet<Row> },
  compare: RowComparator<Row>,
): InterruptibleWork<readonly Row[]> {
  const changes = added.length + removed.size;
  if (changes === 0) return sorted;
  if (changes > splicesMax) {
    const kept = removed.size > 0 ? sorted.filter((row) => !removed.has(row)) : sorted;
    return yield* merge(kept, yield* sort(added, compare), compare);
  }
  const rows = sorted.slice();
  for (const row of removed) {
    const at = rows.indexOf(row);
    if (at >= 0) rows.splice(at, 1);
  }
  for (const row of added) {
    const at = partitionPoint(rows, (each) => compare(each, row) < 0);
    rows.splice(at, 0, row);
  }
  return rows;
}

function* sort<Row>(rows: readonly Row[], compare: RowComparator<Row>): InterruptibleWork<readonly Row[]> {
  if (rows.length > rowsPerStep) yield;
  if (rows.length <= sortedAtOnceMax) return rows.toSorted(compare);
  const half = rows.length >>> 1;
  return yield* merge(yield* sort(rows.slice(0, half), compare), yield* sort(rows.slice(half), compare), compare);
}

/** Gallops through `rows`, so a few added rows cost a binary search each, and many cost a comparison or two. */
function* merge<Row>(
  rows: readonly Row[],
  added: readonly Row[],
  compare: RowComparator<Row>,
): InterruptibleWork<readonly Row[]> {
  if (rows.length === 0 || added.length === 0) return rows.length === 0 ? added : rows;
  const all = rows.concat(added);
  let copied = 0;
  for (let at = 0; at < added.length; at++) {
    const row = added[at]!;
    let [low, high] = [copied, copied];
    for (let step = 1; high < rows.length && compare(rows[high]!, row) < 0; step *= 2) {
      low = high + 1;
      high += step;
    }
    const end = partitionPoint(rows, (each) => compare(each, row) < 0, low, Math.min(high, rows.length));
    for (; copied < end; copied++) all[copied + at] = rows[copied]!;
    all[end + at] = row;
    if ((at + 1) % rowsPerStep === 0) yield;
  }
  for (; copied < rows.length; copied++) all[copied + added.length] = rows[copied]!;
  return all;
}
