/**
 * The rows of one index, in the order of their keys, and reductions of stretches, which are runs of neighbouring rows.
 *
 *     index 7 │ h                 header: the place in the changes feed that the index has reached
 *             │ d id              keys of the rows that a document has
 *             │ r key id* place   one row, as it is sent: {"id":…,"key":…,"value":…}
 *             │ s key             a stretch of rows from that key on: their number and their reductions
 *
 * Stretches are a cache over the rows. A change of a row makes its stretch stale, and the next query that needs a reduction or
 * a number of rows refreshes it. So a query over a million rows reads about fifteen thousand stretches, and single rows only at
 * its ends.
 *
 * 1. A batch changes rows, the lists of their documents, stale stretches and the header together, so a crash leaves a
 *    consistent index.
 * 2. A reader keeps the snapshot and the list of stretches with which it began.
 */

import type { ReducedRow, Reducer } from '../../query/built-in-reduces.ts';
import { compareValues } from '../../query/collation.ts';
import { groupPrefixEnd, type SortKeys } from '../../query/sort-key.ts';
import type { PlainLevel, PlainSnapshot } from '../../store/plain-level.ts';
import { RowCache, StretchRows } from './row-cache.ts';

/** Rows in a stretch. More rows make the ends of a query slower, and fewer make more stretches. */
const stretchRows = 64;
/** Stretches of rows with large values are shorter, because their rows are reduced together. */
const stretchBytes = 262_144;
/** Entries that are read at once: few at first, since most queries want a page. */
const entriesAtFirst = 125;
const entriesAtOnceMax = 2_000;
const bytesAtOnceMax = 131_072;
/** A longer page is read in one scan, which is quicker than many reads of stretches. */
const shortPageStretchesMax = 6;
const kindAt = 4;
const kinds = { header: 0x68, ofDocument: 0x64, row: 0x72, stretch: 0x73 } as const;

export interface EmittedRow {
  readonly key: unknown;
  readonly value: unknown;
}

/** All rows that a document has from now on. */
export interface IndexedDocument {
  readonly id: string;
  readonly rows: readonly EmittedRow[];
}

/** Rows from one key up to but not including another. {@link RowIndex.boundOf} makes the keys. */
export interface RowRange {
  readonly from?: Buffer;
  readonly to?: Buffer;
}

interface Stretch {
  /** The key of its first row, or a lower one. */
  readonly from: Buffer;
  /** Undefined: stale. */
  readonly summary: Summary | undefined;
}

interface Summary {
  readonly count: number;
  readonly reductions: Readonly<Record<string, unknown>>;
}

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

interface StoredHeader<Header> {
  readonly rows: number;
  readonly about: Header | undefined;
}

export class RowIndex<Header> {
  readonly #level: PlainLevel;
  readonly #sortKeys: SortKeys;
  readonly #cache: RowCache;
  readonly #prefix: Buffer;
  #header: StoredHeader<Header> | undefined;
  #stretches: readonly Stretch[] = [];
  /** A write that is under way. Until it ends, stretches and rows may differ. */
  #writing: Promise<void> | undefined;

  private constructor(level: PlainLevel, number: number, sortKeys: SortKeys, cache: RowCache) {
    this.#cache = cache;
    this.#level = level;
    this.#sortKeys = sortKeys;
    this.#prefix = u32(number);
  }

  static async open<Header>(
    level: PlainLevel,
    number: number,
    sortKeys: SortKeys,
    cache = new RowCache(),
  ): Promise<RowIndex<Header>> {
    const index = new RowIndex<Header>(level, number, sortKeys, cache);
    const stored = await level.get(index.#key(kinds.header));
    index.#header = stored && (JSON.parse(stored.toString()) as StoredHeader<Header>);
    const found: Stretch[] = [];
    for await (const [key, value] of index.#scan({
      gte: index.#key(kinds.stretch),
      lt: index.#end(kinds.stretch),
    })) {
      const summary = value.length === 0 ? undefined : (JSON.parse(value) as Summary);
      found.push({ from: withKind(key, kinds.row), summary });
    }
    index.#stretches = found.length > 0 ? found : [{ from: index.#key(kinds.row), summary: undefined }];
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
   * The start of a key's rows or, with `behind`, of the rows after them. With an id, only that document's rows of the key
   * count.
   * @param options.isPrefix the key is an array, and all arrays with the same beginning count as one key
   */
  boundOf(
    key: unknown,
    {
      behind,
      id,
      isPrefix = false,
    }: { readonly id?: string | undefined; readonly isPrefix?: boolean; readonly behind: boolean },
  ): Buffer {
    const whole = this.#sortKeys.of(key);
    // Without its end mark an array is a prefix of all arrays with the same beginning.
    const sortKey = isPrefix ? whole.subarray(0, -1) : whole;
    const tail = id === undefined ? Buffer.alloc(0) : escapedId(id);
    const end = behind ? Buffer.of(0xff) : Buffer.alloc(0);
    return Buffer.concat([this.#key(kinds.row), sortKey, tail, end]);
  }

  /** Approximate size on the disk. */
  fileBytes(): Promise<number> {
    return this.#level.approximateSize(this.#prefix, this.#next());
  }

  #next(): Buffer {
    return u32(this.#prefix.readUInt32BE() + 1);
  }

  /**
   * Replaces the rows of documents.
   * @param changed if a document occurs twice, its last entry counts
   * @param header undefined: the index still counts as empty
   * @param options.areNew none of these documents has rows yet
   */
  async apply(
    changed: readonly IndexedDocument[],
    header: Header | undefined,
    { areNew = false }: { readonly areNew?: boolean } = {},
  ): Promise<void> {
    const documents = [...new Map(changed.map((one) => [one.id, one])).values()];
    const batch = this.#level.batch();
    const stale = new Set<number>();
    const rowPrefix = this.#key(kinds.row);
    let count = this.rowCount;
    const documentKeys = documents.map(({ id }) => this.#key(kinds.ofDocument, Buffer.from(id)));
    const former = areNew ? [] : await this.#level.getMany(documentKeys);
    documents.forEach(({ id, rows }, place) => {
      for (const key of keysIn(former[place])) {
        const rowKey = this.#key(kinds.row, key);
        batch.del(rowKey);
        count -= 1;
        stale.add(stretchOf(rowKey, this.#stretches));
      }
      const idPart = rows.length > 0 ? escapedId(id) : Buffer.alloc(0);
      const tails = inOrder(rows).map(({ key, value }, at) => {
        const place = Buffer.of(at >>> 8, at & 255);
        const rowKey = Buffer.concat([rowPrefix, this.#sortKeys.of(key), idPart, place]);
        batch.put(rowKey, Buffer.from(rowText({ id, key, value })));
        stale.add(stretchOf(rowKey, this.#stretches));
        return rowKey.subarray(rowPrefix.length);
      });
      count += tails.length;
      const documentKey = documentKeys[place]!;
      if (tails.length > 0) batch.put(documentKey, packed(tails));
      else if (former[place] !== undefined) batch.del(documentKey);
    });
    const stretches = this.#stretches.map((stretch, place) => {
      if (stretch.summary === undefined || !stale.has(place)) return stretch;
      this.#cache.forget(stretch);
      batch.put(withKind(stretch.from, kinds.stretch), Buffer.alloc(0));
      return { from: stretch.from, summary: undefined };
    });
    const stored = { rows: count, about: header };
    batch.put(this.#key(kinds.header), Buffer.from(JSON.stringify(stored)));
    await this.#write(batch, () => {
      this.#header = stored;
      this.#stretches = stretches;
    });
  }

  async #write(batch: ReturnType<PlainLevel['batch']>, done: () => void): Promise<void> {
    this.#writing = batch.write({ sync: false });
    try {
      await this.#writing;
      done();
    } finally {
      this.#writing = undefined;
    }
  }

  /** The texts of rows, in order. @param options.skip leaves out so many rows at the beginning */
  async *rows(
    range: RowRange,
    { descending, skip = 0 }: { readonly descending: boolean; readonly skip?: number },
  ): AsyncIterable<string> {
    const { from: gte, to: lt } = await this.#behind(range, { descending, skip });
    for await (const [, text] of this.#scan({ gte, lt, reverse: descending })) yield text;
  }

  /**
   * The texts of the first rows of a range, through the cache. Undefined: they are many, large or in stale stretches, so that
   * {@link rows} has to read them. Like {@link apply}, it allows one caller at a time.
   */
  async shortPage(
    { from = this.#key(kinds.row), to = this.#end(kinds.row) }: RowRange,
    {
      descending,
      limit = Number.POSITIVE_INFINITY,
    }: { readonly descending: boolean; readonly limit?: number | undefined },
  ): Promise<string[] | undefined> {
    const stretches = this.#stretches;
    const [first, last] = [stretchOf(from, stretches), stretchOf(to, stretches)];
    if (Math.min(last - first, limit / stretchRows) >= shortPageStretchesMax) return undefined;
    const page: string[] = [];
    let bytes = 0;
    for (let passed = 0; passed <= last - first && page.length < limit; passed++) {
      const at = descending ? last - passed : first + passed;
      if (stretches[at]!.summary === undefined || bytes > stretchBytes) return undefined;
      const rows = await this.#rowsOf(stretches, at);
      const texts = rows.between(from, to);
      page.push(...(descending ? texts.reverse() : texts));
      bytes += rows.bytes;
    }
    return page.slice(0, limit);
  }

  /** The rows of a stretch that is not stale. */
  async #rowsOf(stretches: readonly Stretch[], at: number): Promise<StretchRows> {
    const stretch = stretches[at]!;
    const known = this.#cache.get(stretch);
    if (known !== undefined) return known;
    const rows = new StretchRows();
    const lt = stretches[at + 1]?.from ?? this.#end(kinds.row);
    for await (const [key, text] of this.#scan({ gte: stretch.from, lt })) rows.add(key, text);
    this.#cache.keep(stretch, rows);
    return rows;
  }

  /** The part of a range behind its first rows. Stretches whose rows are counted are passed over as a whole. */
  async #behind(
    { from = this.#key(kinds.row), to = this.#end(kinds.row) }: RowRange,
    { descending, skip }: { readonly descending: boolean; readonly skip: number },
  ): Promise<Required<RowRange>> {
    const left = { from, to };
    let rows = skip;
    while (rows > 0 && Buffer.compare(left.from, left.to) < 0) {
      // A range that ends where a stretch begins has no rows of that stretch.
      const at = descending ? stretchBefore(left.to, this.#stretches) : stretchOf(left.from, this.#stretches);
      const { from: begins, summary } = this.#stretches[at]!;
      const ends = this.#stretches[at + 1]?.from ?? this.#end(kinds.row);
      const isWhole = summary !== undefined && summary.count <= rows && covers(left, begins, ends);
      if (isWhole) rows -= summary.count;
      else {
        const gte = Buffer.compare(begins, left.from) < 0 ? left.from : begins;
        const lt = Buffer.compare(ends, left.to) > 0 ? left.to : ends;
        for await (const [key] of this.#scan({ gte, lt, reverse: descending })) {
          if (rows === 0) return descending ? { ...left, to: after(key) } : { ...left, from: key };
          rows -= 1;
        }
      }
      if (descending) left.to = begins;
      else left.from = ends;
    }
    return left;
  }

  /** Number of rows in a range. */
  async count({ from = this.#key(kinds.row), to = this.#end(kinds.row) }: RowRange = {}): Promise<number> {
    await this.refresh(undefined);
    while (this.#writing !== undefined) await this.#writing.catch(() => undefined);
    const stretches = this.#stretches;
    const first = stretchOf(from, stretches);
    const last = stretchOf(to, stretches);
    let sum = 0;
    // Only the rows of stretches that are not within the range as a whole are counted one by one.
    for (let at = first; at <= last; at++) {
      const { from: begins, summary } = stretches[at]!;
      const ends = stretches[at + 1]?.from ?? this.#end(kinds.row);
      const isInside = (at > first && at < last) || covers({ from, to }, begins, ends);
      if (summary !== undefined && isInside) {
        sum += summary.count;
        continue;
      }
      const gte = Buffer.compare(begins, from) < 0 ? from : begins;
      const lt = Buffer.compare(ends, to) > 0 ? to : ends;
      if (Buffer.compare(gte, lt) >= 0) continue;
      if (summary !== undefined) sum += (await this.#rowsOf(stretches, at)).between(gte, lt).length;
      else for await (const _ of this.#scan({ gte, lt })) sum += 1;
    }
    return sum;
  }

  /** Groups in the order of their keys, or in reverse. Rows are reduced in the order of their keys in both cases. */
  async *groups(range: RowRange, { descending, level, reducer }: GroupOptions): AsyncIterable<Group> {
    await this.refresh(reducer);
    let group: OpenGroup | undefined;
    for await (const part of this.#parts(range, { descending, group: () => group?.range })) {
      if (part.kind === 'stretch') {
        if (part.summary.count === 0) continue;
        group?.reduceRows();
        group?.reductions.push(part.summary.reductions[reducer.name]);
        continue;
      }
      const row = rowOf(part.text);
      if (group === undefined || !isWithin(part.key, group.range)) {
        if (group !== undefined) yield group.closed();
        group = new OpenGroup(row, { descending, reducer, range: this.#groupRange(part.key, level) });
      } else group.rows.push(row);
    }
    if (group !== undefined) yield group.closed();
  }

  /**
   * Refreshes stale stretches, and those that lack this reducer's reduction. Long ones are split, and empty ones removed. Like
   * {@link apply}, it allows one caller at a time.
   * @param rowsMax stops after about this many rows, and leaves the rest stale
   * @param endsAt stops likewise after this moment of `performance.now()`
   * @returns whether all stretches are fresh
   */
  async refresh(
    reducer: Reducer | undefined,
    rowsMax = Number.POSITIVE_INFINITY,
    endsAt = Number.POSITIVE_INFINITY,
  ): Promise<boolean> {
    const isFresh = ({ summary }: Stretch) =>
      summary !== undefined &&
      (reducer === undefined || summary.count === 0 || reducer.name in summary.reductions);
    if (this.#stretches.every(isFresh)) return true;
    const batch = this.#level.batch();
    const refreshed: Stretch[] = [];
    let rows = 0;
    let isComplete = true;
    const isEnough = () => rows >= rowsMax || (rows > 0 && performance.now() > endsAt);
    for (let at = 0; at < this.#stretches.length; ) {
      const stretch = this.#stretches[at]!;
      if (isFresh(stretch) || isEnough()) {
        isComplete &&= isFresh(stretch);
        refreshed.push(stretch);
        at += 1;
        continue;
      }
      const begins = at;
      while (at < this.#stretches.length && !isFresh(this.#stretches[at]!)) at += 1;
      const run = this.#stretches.slice(begins, at);
      const to = this.#stretches[at]?.from ?? this.#end(kinds.row);
      for await (const { from, place, summary } of this.#summarised(run, to, reducer)) {
        const before = run[place]!;
        if (isEnough()) {
          // A later call refreshes the rest, which may begin in the middle of a long stretch.
          const isBegun = from !== before.from;
          if (isBegun) batch.put(withKind(from, kinds.stretch), Buffer.alloc(0));
          refreshed.push(isBegun ? { from, summary: undefined } : before, ...run.slice(place + 1));
          isComplete = false;
          break;
        }
        if (from === before.from) batch.del(withKind(from, kinds.stretch));
        if (summary.count === 0 && refreshed.length > 0) continue;
        batch.put(withKind(from, kinds.stretch), Buffer.from(JSON.stringify(summary)));
        refreshed.push({ from, summary });
        rows += summary.count;
      }
    }
    await this.#write(batch, () => {
      this.#stretches = refreshed;
    });
    return isComplete;
  }

  /**
   * Summarises neighbouring stretches in one read. It splits stale ones into stretches of limited length. One that only lacks a
   * reduction keeps its rows and its other reductions.
   * @returns each stretch with the place in `run` from which it comes
   */
  async *#summarised(
    run: readonly Stretch[],
    to: Buffer,
    reducer: Reducer | undefined,
  ): AsyncIterable<{ readonly place: number; readonly from: Buffer; readonly summary: Summary }> {
    let place = 0;
    let { from, summary: former } = run[0]!;
    let texts: string[] = [];
    let bytes = 0;
    const fresh = () => {
      const own = reducer && texts.length > 0 && { [reducer.name]: reducer.reduce(texts.map(rowOf)) };
      return { place, from, summary: { count: texts.length, reductions: { ...former?.reductions, ...own } } };
    };
    const begin = (key: Buffer) => {
      from = key;
      texts = [];
      bytes = 0;
    };
    const beginNext = (next: Stretch) => {
      place += 1;
      former = next.summary;
      begin(next.from);
    };
    for await (const [key, text] of this.#scan({ gte: from, lt: to })) {
      for (let next = run[place + 1]; next && Buffer.compare(next.from, key) <= 0; next = run[place + 1]) {
        yield fresh();
        beginNext(next);
      }
      if (former === undefined && (texts.length === stretchRows || bytes > stretchBytes)) {
        yield fresh();
        begin(key);
      }
      texts.push(text);
      bytes += text.length;
    }
    yield fresh();
    for (let next = run[place + 1]; next; next = run[place + 1]) {
      beginNext(next);
      yield fresh();
    }
  }

  /** Removes all entries, as if the index were new. */
  async clear(): Promise<void> {
    await this.#level.clear({ gte: this.#prefix, lt: this.#next() });
    this.#header = undefined;
    this.#stretches = [{ from: this.#key(kinds.row), summary: undefined }];
  }

  /**
   * Splits a range into whole stretches where possible, and single rows elsewhere.
   * @param group the range of the group that is open: a stretch that reaches beyond it is read as rows
   */
  async *#parts(
    { from = this.#key(kinds.row), to = this.#end(kinds.row) }: RowRange,
    { descending, group }: PartOptions,
  ): AsyncIterable<Part> {
    while (this.#writing !== undefined) await this.#writing.catch(() => undefined);
    const stretches = this.#stretches;
    const snapshot = this.#level.snapshot();
    const first = stretchOf(from, stretches);
    const last = stretchOf(to, stretches);
    try {
      for (let passed = 0; passed <= last - first; passed++) {
        const at = descending ? last - passed : first + passed;
        const { from: begins, summary } = stretches[at]!;
        const ends = stretches[at + 1]?.from ?? this.#end(kinds.row);
        const limits = group();
        const isWhole =
          limits !== undefined && covers({ from, to }, begins, ends) && covers(limits, begins, ends);
        if (summary !== undefined && isWhole) {
          yield { kind: 'stretch', summary };
          continue;
        }
        const range = {
          gte: Buffer.compare(begins, from) < 0 ? from : begins,
          lt: Buffer.compare(ends, to) > 0 ? to : ends,
          reverse: descending,
        };
        for await (const [key, text] of this.#scan(range, snapshot)) yield { kind: 'row', key, text };
      }
    } finally {
      await snapshot.close();
    }
  }

  #groupRange(key: Buffer, level: number | undefined): Required<RowRange> {
    if (level === 0) return { from: this.#key(kinds.row), to: this.#end(kinds.row) };
    const from = key.subarray(0, groupPrefixEnd(key, kindAt + 1, level));
    return { from, to: Buffer.concat([from, Buffer.of(0xff)]) };
  }

  async *#scan(
    range: { readonly gte: Buffer; readonly lt: Buffer; readonly reverse?: boolean },
    snapshot?: PlainSnapshot,
  ): AsyncIterable<readonly [Buffer, string]> {
    // LevelDB returns texts much faster than bytes.
    const options = {
      ...range,
      valueEncoding: 'utf8',
      highWaterMarkBytes: bytesAtOnceMax,
      ...(snapshot && { snapshot }),
    };
    const iterator = this.#level.iterator<Buffer, string>(options);
    try {
      let reading = iterator.nextv(entriesAtFirst);
      for (let size = entriesAtFirst; ; ) {
        const entries = await reading;
        if (entries.length === 0) return;
        size = Math.min(size * 4, entriesAtOnceMax);
        // LevelDB reads in threads of its own, so a long scan lets it read ahead.
        const isLong = size === entriesAtOnceMax;
        if (isLong) {
          reading = iterator.nextv(size);
          // If it fails, the error is thrown when these entries are awaited.
          reading.catch(() => undefined);
        }
        yield* entries;
        if (!isLong) reading = iterator.nextv(size);
      }
    } finally {
      await iterator.close();
    }
  }

  #key(kind: number, tail: Buffer = Buffer.alloc(0)): Buffer {
    return Buffer.concat([this.#prefix, Buffer.of(kind), tail]);
  }

  #end(kind: number): Buffer {
    return this.#key(kind + 1);
  }
}

interface PartOptions {
  readonly descending: boolean;
  readonly group: () => Required<RowRange> | undefined;
}

type Part =
  | { readonly kind: 'stretch'; readonly summary: Summary }
  | { readonly kind: 'row'; readonly key: Buffer; readonly text: string };

/** A group whose rows are being read. */
class OpenGroup {
  readonly range: Required<RowRange>;
  readonly reductions: unknown[] = [];
  rows: ReducedRow[];
  readonly #key: unknown;
  readonly #reducer: Reducer;
  readonly #descending: boolean;

  constructor(
    first: ReducedRow,
    { descending, range, reducer }: Omit<GroupOptions, 'level'> & { readonly range: Required<RowRange> },
  ) {
    this.#key = first.key;
    this.rows = [first];
    this.range = range;
    this.#reducer = reducer;
    this.#descending = descending;
  }

  reduceRows(): void {
    const rows = this.#descending ? this.rows.toReversed() : this.rows;
    if (rows.length > 0) this.reductions.push(this.#reducer.reduce(rows));
    this.rows = [];
  }

  closed(): Group {
    this.reduceRows();
    const reductions = this.#descending ? this.reductions.toReversed() : this.reductions;
    const value = reductions.length === 1 ? reductions[0] : this.#reducer.rereduce(reductions);
    return { key: this.#key, value };
  }
}

function covers({ from, to }: Required<RowRange>, begins: Buffer, ends: Buffer): boolean {
  return Buffer.compare(begins, from) >= 0 && Buffer.compare(ends, to) <= 0;
}

function isWithin(key: Buffer, { from, to }: Required<RowRange>): boolean {
  return Buffer.compare(key, from) >= 0 && Buffer.compare(key, to) < 0;
}

/** Sorts the rows of one document with the same key by their values. */
function inOrder(rows: readonly EmittedRow[]): readonly EmittedRow[] {
  return rows.length < 2 ? rows : rows.toSorted((a, b) => compareValues(a.value, b.value));
}

function rowOf(text: string): ReducedRow {
  return JSON.parse(text) as ReducedRow;
}

function rowText({ id, key, value }: ReducedRow): string {
  return `{"id":${JSON.stringify(id)},"key":${JSON.stringify(key)},"value":${JSON.stringify(value)}}`;
}

/** The stretch of a row: the last one that does not begin after it. */
function stretchOf(key: Buffer, stretches: readonly Stretch[]): number {
  let [low, high] = [0, stretches.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (Buffer.compare(stretches[middle]!.from, key) <= 0) low = middle + 1;
    else high = middle;
  }
  return Math.max(0, low - 1);
}

/** The stretch of the last row before a key. */
function stretchBefore(key: Buffer, stretches: readonly Stretch[]): number {
  const at = stretchOf(key, stretches);
  return at > 0 && Buffer.compare(stretches[at]!.from, key) === 0 ? at - 1 : at;
}

/** The first key behind this one. */
function after(key: Buffer): Buffer {
  return Buffer.concat([key, Buffer.of(0)]);
}

function withKind(key: Buffer, kind: number): Buffer {
  const other = Buffer.from(key);
  other[kindAt] = kind;
  return other;
}

/** An id ends with two zeros, so that no id is a prefix of another. A zero inside of an id is followed by 0xff. */
function escapedId(id: string): Buffer {
  const bytes = Buffer.from(id);
  if (!bytes.includes(0)) return Buffer.concat([bytes, Buffer.of(0, 0)]);
  return Buffer.from([...bytes].flatMap((byte) => (byte === 0 ? [0, 0xff] : [byte])).concat(0, 0));
}

/** Joins keys, each after its length. */
function packed(keys: readonly Buffer[]): Buffer {
  const bytes = Buffer.allocUnsafe(keys.reduce((sum, key) => sum + 4 + key.length, 0));
  let at = 0;
  for (const key of keys) {
    bytes.writeUInt32BE(key.length, at);
    key.copy(bytes, at + 4);
    at += 4 + key.length;
  }
  return bytes;
}

function keysIn(bytes: Buffer | undefined): Buffer[] {
  const keys: Buffer[] = [];
  for (let at = 0; bytes !== undefined && at < bytes.length; ) {
    const length = bytes.readUInt32BE(at);
    keys.push(bytes.subarray(at + 4, at + 4 + length));
    at += 4 + length;
  }
  return keys;
}

export function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
