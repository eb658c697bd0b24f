/**
 * Stores the rows of one view or Mango index in LevelDB, in the order of their keys. In the index worker thread,
 * index-batch-job.ts writes them and query-pager.ts reads them.
 *
 * Spans (row-spans.ts) are a cache over the rows. A change of a row makes its span stale, and the next query that needs
 * a reduction or a number of rows refreshes it.
 *
 * 1. A batch changes rows, the lists of their documents, stale spans and the header together, so a crash leaves a
 *    consistent index.
 * 2. An index has one caller at a time, because the thread answers one request at a time.
 * 3. A reader that goes on in a later request keeps the snapshot and the list of spans with which it began.
 */

import type { ViewReducer } from '../../../core/query/built-in-reduces.ts';
import { compareCollatedWithTieBreak } from '../../../core/query/collation.ts';
import type { SortKeyEncoder } from '../../../core/query/sort-key.ts';
import type { IndexScanQuery } from '../../../replication/services/indexes.ts';
import type { IndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import type { LevelDbSnapshot } from '../../../storage/store/leveldb-cursor.ts';
import type { StoreOperation } from '../../../storage/store/store.ts';
import { CachedIndexRows, IndexRowCache } from './row-cache.ts';
import { type KeyGroupReduction, type ReduceGroupingOptions, reduceRowsByGroup } from './row-groups.ts';
import {
  IndexKeyLayout,
  type IndexRowKeyRange,
  intersectKeyRanges,
  keyRangeEnclosesRange,
  keyRangeOfWholeIndex,
  replaceIndexKeyKind,
} from './row-keys.ts';
import {
  type IndexRowSpan,
  IndexRowSpanList,
  type IndexRowStream,
  indexSpanBytesMax,
  indexSpanRowsMax,
  summarizeRowSpans,
} from './row-spans.ts';

/** A longer page is read in one scan, which is quicker than many reads for the cache. */
const shortPageSpansMax = 6;
/** So few values are read quicker in this thread than through LevelDB's own threads. */
const directReadsMax = 32;

export interface EmittedViewRow {
  readonly key: unknown;
  readonly value: unknown;
}

/** All rows that a document has from now on. */
export interface DocumentIndexRows {
  readonly id: string;
  readonly rows: readonly EmittedViewRow[];
}

interface StoredHeader<Header> {
  readonly rows: number;
  readonly about: Header | undefined;
}

export class IndexRowStore<Header> {
  readonly keys: IndexKeyLayout;
  readonly #level: IndexLevelDb;
  readonly #number: number;
  readonly #cached: CachedIndexRows;
  #header: StoredHeader<Header> | undefined;
  #spans: IndexRowSpanList;

  private constructor(level: IndexLevelDb, number: number, sortKeys: SortKeyEncoder, cache: IndexRowCache) {
    this.keys = new IndexKeyLayout(number, sortKeys);
    this.#level = level;
    this.#number = number;
    this.#cached = new CachedIndexRows(cache, this.keys.rows, (range, descending) => this.#scan(range, descending));
    this.#spans = new IndexRowSpanList([], this.keys.rows);
  }

  static async open<Header>(
    level: IndexLevelDb,
    number: number,
    sortKeys: SortKeyEncoder,
    cache = new IndexRowCache(),
  ): Promise<IndexRowStore<Header>> {
    const index = new IndexRowStore<Header>(level, number, sortKeys, cache);
    const stored = level.get(index.keys.header);
    index.#header = stored && (JSON.parse(stored.toString()) as StoredHeader<Header>);
    const found: IndexRowSpan[] = [];
    for await (const [key, value] of index.#scan(index.keys.spans))
      found.push({
        from: replaceIndexKeyKind(key, 'row'),
        summary: value.length === 0 ? undefined : JSON.parse(value),
      });
    index.#spans = new IndexRowSpanList(found, index.keys.rows);
    return index;
  }

  /** Undefined: the index is still empty. */
  get header(): Header | undefined {
    return this.#header?.about;
  }

  get rowCount(): number {
    return this.#header?.rows ?? 0;
  }

  /**
   * Replaces the rows of documents.
   * @param changed if a document occurs twice, its last entry counts
   * @param header undefined: the index still counts as empty
   * @param options.areNew none of these documents has rows yet
   */
  async apply(
    changed: readonly DocumentIndexRows[],
    header: Header | undefined,
    { areNew = false }: { readonly areNew?: boolean } = {},
  ): Promise<void> {
    const documents = [...new Map(changed.map((one) => [one.id, one])).values()];
    const batch: StoreOperation[] = [];
    const written: (readonly [rowKey: Buffer, text?: string])[] = [];
    let count = this.rowCount;
    const documentKeys = documents.map(({ id }) => this.keys.ofDocument(id));
    const former = areNew ? [] : await this.#valuesOf(documentKeys);
    documents.forEach(({ id, rows }, position) => {
      for (const rowKey of this.keys.unpackKeys(former[position])) {
        batch.push(deletion(rowKey));
        count -= 1;
        written.push([rowKey]);
      }
      const ordered = inOrder(rows);
      const rowKeys = rows.length > 0 ? this.keys.ofRows(id, ordered) : [];
      rowKeys.forEach((rowKey, at) => {
        const text = rowText(id, ordered[at]!);
        batch.push(put(rowKey, Buffer.from(text)));
        written.push([rowKey, text]);
      });
      count += rows.length;
      if (rows.length > 0) batch.push(put(documentKeys[position]!, this.keys.packKeys(rowKeys)));
      else if (former[position] !== undefined) batch.push(deletion(documentKeys[position]!));
    });
    const stale = new Set(written.map(([rowKey]) => this.#spans.positionOf(rowKey)));
    const spans = this.#spans.all.map((span, position) => {
      if (span.summary === undefined || !stale.has(position)) return span;
      batch.push(put(replaceIndexKeyKind(span.from, 'span'), Buffer.alloc(0)));
      return { from: span.from, summary: undefined };
    });
    const stored = { rows: count, about: header };
    batch.push(put(this.keys.header, Buffer.from(JSON.stringify(stored))));
    await this.#level.write(batch);
    for (const [rowKey, text] of written) this.#cached.write(rowKey, text);
    this.#header = stored;
    this.#spans = new IndexRowSpanList(spans, this.keys.rows);
  }

  async #valuesOf(keys: Buffer[]): Promise<(Buffer | undefined)[]> {
    return keys.length > directReadsMax ? this.#level.getMany(keys) : keys.map((key) => this.#level.get(key));
  }

  /** The texts of rows, in order. @param options.skip leaves out so many rows at the beginning */
  async *rows(
    range: IndexRowKeyRange,
    { descending, skip = 0 }: { readonly descending: boolean; readonly skip?: number },
  ): AsyncIterable<string> {
    const rest = skip === 0 ? range : await this.#rangeAfterSkip(range, { descending, skip });
    for await (const [, text] of this.#scan(rest, descending)) yield text;
  }

  /** The texts of rows as of the first read, and undefined after each range, because many may be empty. */
  async *rowsOfRanges({ after, descending, ranges, rowsAtFirst }: IndexScanQuery): AsyncGenerator<string | undefined> {
    const [snapshot, header] = [this.#level.openSnapshot(this.keys.rows), this.#header];
    try {
      for (const { high, low } of descending ? ranges.toReversed() : ranges) {
        const [start, end] = (descending ? [high, low] : [low, high]).map((key) => ({ key, isPrefix: true }));
        const rangeAfter = (row: typeof after) =>
          this.keys.rangeOf({ after: row, descending, end, inclusiveEnd: true, start });
        // The cache shows the present rows, and each change of rows replaces the header.
        const cached =
          this.#header === header
            ? await this.shortPage(rangeAfter(after), { descending, limit: rowsAtFirst })
            : undefined;
        yield* cached ?? [];
        if (cached === undefined || cached.length === rowsAtFirst) {
          const rest = rangeAfter(cached === undefined ? after : JSON.parse(cached.at(-1)!));
          for await (const [, text] of this.#scan(rest, descending, snapshot)) yield text;
        }
        yield undefined;
      }
    } finally {
      this.#level.closeSnapshot(snapshot);
    }
  }

  /**
   * The texts of the first rows of a range, through the cache. Undefined: they are many or large, so
   * that {@link rows} has to read them.
   */
  async shortPage(
    range: IndexRowKeyRange,
    { descending, limit }: { readonly descending: boolean; readonly limit: number },
  ): Promise<string[] | undefined> {
    const spanned = this.#spans.positionOf(range.to) - this.#spans.positionOf(range.from);
    if (Math.min(spanned, limit / indexSpanRowsMax) >= shortPageSpansMax) return undefined;
    return this.#cached.read(range, { descending, limit, bytesMax: indexSpanBytesMax });
  }

  /** The part of a range behind its first rows. Spans whose rows are counted are passed over as a whole. */
  async #rangeAfterSkip(
    range: IndexRowKeyRange,
    { descending, skip }: { readonly descending: boolean; readonly skip: number },
  ): Promise<IndexRowKeyRange> {
    let left = skip;
    for (const [{ summary }, bounds] of this.#spans.overlapping(range, descending)) {
      if (summary !== undefined && summary.count <= left && keyRangeEnclosesRange(range, bounds)) {
        left -= summary.count;
        continue;
      }
      for await (const [key] of this.#scan(intersectKeyRanges(range, bounds), descending)) {
        if (left-- > 0) continue;
        // With a zero at its end, a key becomes the first one behind itself.
        return descending ? { ...range, to: Buffer.concat([key, Buffer.of(0)]) } : { ...range, from: key };
      }
    }
    return { from: range.to, to: range.to };
  }

  async count(range: IndexRowKeyRange): Promise<number> {
    await this.refresh(undefined);
    const spans = this.#spans;
    const [first, last] = [spans.positionOf(range.from), spans.positionOf(range.to)];
    let sum = 0;
    // Only the rows of spans that are not within the range as a whole are counted one by one.
    for (let at = first; at <= last; at++) {
      const span = spans.all[at]!;
      if ((at > first && at < last) || keyRangeEnclosesRange(range, spans.boundsAt(at))) sum += span.summary!.count;
      else sum += (await this.#cached.read(intersectKeyRanges(range, spans.boundsAt(at))))!.length;
    }
    return sum;
  }

  async *groups(range: IndexRowKeyRange, options: ReduceGroupingOptions): AsyncIterable<KeyGroupReduction> {
    await this.refresh(options.reducer);
    const snapshot = this.#level.openSnapshot(range);
    const scan = (part: IndexRowKeyRange) => this.#scan(part, options.descending, snapshot);
    try {
      yield* reduceRowsByGroup({ keys: this.keys, scan, spans: this.#spans }, range, options);
    } finally {
      this.#level.closeSnapshot(snapshot);
    }
  }

  /**
   * Refreshes stale spans, and those that lack this reducer's reduction. Long ones are split, and empty ones removed.
   * @param rowsMax stops after about this many rows, and leaves the rest stale
   * @param endsAt stops likewise after this time of `performance.now()`
   * @returns whether all spans are fresh
   */
  async refresh(
    reducer: ViewReducer | undefined,
    rowsMax = Number.POSITIVE_INFINITY,
    endsAt = Number.POSITIVE_INFINITY,
  ): Promise<boolean> {
    const isFresh = ({ summary }: IndexRowSpan) =>
      summary !== undefined && (reducer === undefined || summary.count === 0 || reducer.name in summary.reductions);
    const { all } = this.#spans;
    if (all.every(isFresh)) return true;
    const batch: StoreOperation[] = [];
    const refreshed: IndexRowSpan[] = [];
    let rows = 0;
    const isEnough = () => rows >= rowsMax || (rows > 0 && performance.now() > endsAt);
    for (let at = 0; at < all.length;) {
      const span = all[at]!;
      if (isFresh(span) || isEnough()) {
        refreshed.push(span);
        at += 1;
        continue;
      }
      const begins = at;
      while (at < all.length && !isFresh(all[at]!)) at += 1;
      const run = all.slice(begins, at);
      const stored = this.#scan({ from: span.from, to: this.#spans.boundsAt(at - 1).to });
      for await (const { from, place, summary } of summarizeRowSpans(run, stored, reducer)) {
        const before = run[place]!;
        if (isEnough()) {
          // A later call refreshes the rest, which may begin in the middle of a long span.
          const isBegun = from !== before.from;
          if (isBegun) batch.push(put(replaceIndexKeyKind(from, 'span'), Buffer.alloc(0)));
          refreshed.push(isBegun ? { from, summary: undefined } : before, ...run.slice(place + 1));
          break;
        }
        if (from === before.from) batch.push(deletion(replaceIndexKeyKind(from, 'span')));
        if (summary.count === 0 && refreshed.length > 0) continue;
        batch.push(put(replaceIndexKeyKind(from, 'span'), Buffer.from(JSON.stringify(summary))));
        refreshed.push({ from, summary });
        rows += summary.count;
      }
    }
    await this.#level.write(batch);
    this.#spans = new IndexRowSpanList(refreshed, this.keys.rows);
    return refreshed.every(isFresh);
  }

  /** A span is stored under the key of a row, also after that row has gone. Such a span joins the one before it. */
  async mergeSpansOfRemovedRows(): Promise<void> {
    // The cache has such keys too, as the ends of its blocks.
    this.#cached.clear();
    const [first, ...others] = this.#spans.all;
    const exists = await this.#level.hasMany(others.map(({ from }) => from));
    const batch: StoreOperation[] = [];
    const spans = [first!];
    for (const [at, span] of others.entries()) {
      if (exists[at]) {
        spans.push(span);
        continue;
      }
      const before = spans.pop()!;
      batch.push(deletion(replaceIndexKeyKind(span.from, 'span')));
      batch.push(put(replaceIndexKeyKind(before.from, 'span'), Buffer.alloc(0)));
      spans.push({ from: before.from, summary: undefined });
    }
    await this.#level.write(batch);
    this.#spans = new IndexRowSpanList(spans, this.keys.rows);
  }

  async clear(): Promise<void> {
    this.#cached.clear();
    await this.#level.clear(keyRangeOfWholeIndex(this.#number));
    this.#header = undefined;
    this.#spans = new IndexRowSpanList([], this.keys.rows);
  }

  #scan(range: IndexRowKeyRange, reverse = false, snapshot?: LevelDbSnapshot): IndexRowStream {
    return this.#level.scan(range, { values: 'text', reverse, snapshot });
  }
}

function put(key: Buffer, value: Buffer): StoreOperation {
  return { kind: 'put', key, value };
}

function deletion(key: Buffer): StoreOperation {
  return { kind: 'delete', key };
}

/** Sorts the rows of one document with the same key by their values. */
function inOrder(rows: readonly EmittedViewRow[]): readonly EmittedViewRow[] {
  return rows.length < 2 ? rows : rows.toSorted((a, b) => compareCollatedWithTieBreak(a.value, b.value));
}

function rowText(id: string, { key, value }: EmittedViewRow): string {
  return `{"id":${JSON.stringify(id)},"key":${JSON.stringify(key)},"value":${JSON.stringify(value)}}`;
}
