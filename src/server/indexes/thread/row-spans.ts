/**
 * Divides the rows of a view index into spans, which are runs of neighbouring rows. A span has a summary: the number of
 * its rows, and their reductions. So a reduce query over a million rows reads about fifteen thousand summaries, and
 * single rows only at its ends. row-store.ts stores the summaries, and has them computed here when a query needs them.
 */

import type { ReduceInputRow, ViewReducer } from '../../../core/query/built-in-reduces.ts';
import type { IndexRowKeyRange } from './row-keys.ts';

/** Rows in a span. More rows make the ends of a query slower, and fewer make more spans. */
export const indexSpanRowsMax = 64;
/** Spans of rows with large values are shorter, because their rows are reduced together. */
export const indexSpanBytesMax = 262_144;

/** Stored rows with their keys. {@link parseIndexRow} reads a text. */
export type IndexRowStream = AsyncIterable<readonly [key: Buffer, text: string]>;

export interface IndexRowSpan {
  /** The key of its first row, or a lower one. */
  readonly from: Buffer;
  /** Undefined: stale. */
  readonly summary: Summary | undefined;
}

interface Summary {
  readonly count: number;
  readonly reductions: Readonly<Record<string, unknown>>;
}

/** The spans of an index, in order. A list never changes, so a reader can keep it while the index goes on. */
export class IndexRowSpanList {
  readonly all: readonly IndexRowSpan[];
  readonly #end: Buffer;

  /** @param rows the keys that the rows of the index may have */
  constructor(all: readonly IndexRowSpan[], rows: IndexRowKeyRange) {
    this.all = all.length > 0 ? all : [{ from: rows.from, summary: undefined }];
    this.#end = rows.to;
  }

  /** The position of a row's span: the last one that does not begin after the row. */
  positionOf(key: Buffer): number {
    return Math.max(0, binarySearchPartitionPoint(this.all, ({ from }) => Buffer.compare(from, key) <= 0) - 1);
  }

  boundsAt(position: number): IndexRowKeyRange {
    return { from: this.all[position]!.from, to: this.all[position + 1]?.from ?? this.#end };
  }

  /** The spans that may have rows of the range, in the order of reading. */
  *overlapping(
    { from, to }: IndexRowKeyRange,
    descending: boolean,
  ): Iterable<readonly [IndexRowSpan, bounds: IndexRowKeyRange]> {
    const [first, last] = [this.positionOf(from), this.positionOf(to)];
    for (let passed = 0; passed <= last - first; passed++) {
      const at = descending ? last - passed : first + passed;
      yield [this.all[at]!, this.boundsAt(at)];
    }
  }
}

/**
 * Summarises neighbouring spans in one read of their rows. It splits stale ones into spans of limited length. One that
 * only lacks a reduction keeps its rows and its other reductions.
 * @returns each span with the place in `run` from which it comes
 */
export async function* summarizeRowSpans(
  run: readonly IndexRowSpan[],
  rows: IndexRowStream,
  reducer: ViewReducer | undefined,
): AsyncIterable<{ readonly place: number; readonly from: Buffer; readonly summary: Summary }> {
  let place = 0;
  let { from } = run[0]!;
  let texts: string[] = [];
  let bytes = 0;
  /** Ends the span that is being read, and begins the next one at this key. */
  const endAt = (next: Buffer) => {
    const own = reducer && texts.length > 0 && { [reducer.name]: reducer.reduce(texts.map(parseIndexRow)) };
    const reductions = { ...run[place]!.summary?.reductions, ...own };
    const ended = { place, from, summary: { count: texts.length, reductions } };
    [from, texts, bytes] = [next, [], 0];
    return ended;
  };
  for await (const [key, text] of rows) {
    for (; place + 1 < run.length && Buffer.compare(run[place + 1]!.from, key) <= 0; place += 1)
      yield endAt(run[place + 1]!.from);
    const isFull = texts.length === indexSpanRowsMax || bytes > indexSpanBytesMax;
    if (isFull && run[place]!.summary === undefined) yield endAt(key);
    texts.push(text);
    bytes += text.length;
  }
  for (; place < run.length; place += 1) yield endAt(run[place + 1]?.from ?? from);
}

export function parseIndexRow(text: string): ReduceInputRow {
  return JSON.parse(text) as ReduceInputRow;
}

/** The number of items at the beginning of a sorted list that pass the test, found by binary search. */
export function binarySearchPartitionPoint<Item>(items: readonly Item[], passes: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (passes(items[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
