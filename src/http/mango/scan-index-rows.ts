/**
 * Reads the ranges of a Mango index for a query (scan-candidates.ts), and gives each document at most once.
 *
 * A query makes several short reads, between which another query may update the index. An edited document can thus move ahead of
 * the scan, and be met again. So the scan remembers its ids. When they are too many, it takes the rest in one read, which sees one moment.
 */

import { TercetError } from '../../errors/errors.ts';
import type { IndexKeyRange } from '../../query/mango/key-ranges.ts';
import type { IndexRowQuery, IndexSnapshot } from '../../services/indexes.ts';

/** Most rows that are read of an index at once. A page needs few, unless the selector is much narrower than the index. */
export const indexRowsAtOnceMax = 4_000;
/** Ranges that are read at once: each is a request to another thread, and the requests need not wait for each other. */
const rangesAtOnce = 16;
const rememberedIdsMax = 100_000;

interface Row {
  readonly id: string;
  readonly key: readonly unknown[];
}

interface RowScanOptions {
  readonly ranges: readonly IndexKeyRange[];
  readonly descending: boolean;
  readonly after: Row | undefined;
  /** Rows of a range that are read at first. If they are not enough, each further read asks for more. */
  readonly first: number;
}

/** May also give rows between the ranges. */
export async function* scanIndexRows(
  index: IndexSnapshot,
  options: RowScanOptions,
  idsMax = rememberedIdsMax,
): AsyncGenerator<Row> {
  const seen = new Set<string>();
  for await (const row of rowsInShortReads(index, options)) {
    if (seen.has(row.id)) continue;
    yield row;
    if (seen.add(row.id).size < idsMax) continue;
    for await (const later of rowsInOneRead(index, { ...options, after: row })) if (!seen.has(later.id)) yield later;
    return;
  }
}

async function* rowsInOneRead(index: IndexSnapshot, options: RowScanOptions): AsyncGenerator<Row> {
  const { after, descending, ranges } = options;
  const bounds = boundsOf({ low: ranges[0]!.low, high: ranges.at(-1)!.high }, descending);
  let last = after;
  try {
    for await (const texts of index.rows({ ...bounds, after })) {
      for (const text of texts) {
        last = JSON.parse(text) as Row;
        yield last;
      }
    }
  } catch (error) {
    // The read ends with the thread of indexes, which the function of any view can bring down. The query outlasts that.
    if (last === after || !(error instanceof TercetError) || error.code !== 'service_unavailable') throw error;
    yield* rowsInOneRead(index, { ...options, after: last });
  }
}

async function* rowsInShortReads(
  index: IndexSnapshot,
  { after, descending, first, ranges }: RowScanOptions,
): AsyncGenerator<Row> {
  const waiting = descending ? ranges.toReversed() : [...ranges];
  const begun: { readonly range: IndexKeyRange; readonly rows: Promise<readonly Row[]> }[] = [];
  for (;;) {
    for (const range of waiting.splice(0, rangesAtOnce - begun.length)) {
      const rows = readRows(index, range, { after, descending, limit: first });
      // The error reaches the caller when it awaits these rows. If it never does, the error does not matter.
      rows.catch(() => undefined);
      begun.push({ range, rows });
    }
    const next = begun.shift();
    if (next === undefined) return;
    let rows = await next.rows;
    yield* rows;
    for (let limit = first; rows.length === limit; ) {
      limit = Math.min(limit * 4, indexRowsAtOnceMax);
      rows = await readRows(index, next.range, { after: rows.at(-1), descending, limit });
      yield* rows;
    }
  }
}

async function readRows(
  index: IndexSnapshot,
  range: IndexKeyRange,
  part: { readonly after: Row | undefined; readonly descending: boolean; readonly limit: number },
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for await (const texts of index.rows({ ...boundsOf(range, part.descending), ...part }))
    for (const text of texts) rows.push(JSON.parse(text) as Row);
  return rows;
}

function boundsOf({ high, low }: IndexKeyRange, descending: boolean): IndexRowQuery {
  const [start, end] = descending ? [high, low] : [low, high];
  return { start: { key: start, isPrefix: true }, end: { key: end, isPrefix: true }, inclusiveEnd: true, descending };
}
