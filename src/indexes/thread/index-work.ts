/**
 * The indexes of a node, inside of their thread: the catalog of indexes, the rows that documents produce, and the reads of
 * queries.
 *
 *     store: 0 0 0 0 │ database, incarnation, digest of the definition   → number of the index
 *            number  │ its rows: row-index.ts
 */

import { createHash, randomInt } from 'node:crypto';
import type { IndexedPlace } from '../../database/feed/index-feed.ts';
import { parseFieldPath, valueAt } from '../../document/json/field-paths.ts';
import { isJsonObject } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';
import { type Engine, loadEngine } from '../../functions/engine.ts';
import { FunctionFault, type FunctionLimits, reasonLengthMax, Sandbox } from '../../functions/sandbox.ts';
import { supplementsFor } from '../../functions/supplements.ts';
import { builtInReducer, type Reducer } from '../../query/built-in-reduces.ts';
import { compileSelector } from '../../query/selector.ts';
import { SortKeys } from '../../query/sort-key.ts';
import { TextOrder } from '../../query/text-order.ts';
import { interruptible } from '../../runtime/safepoints.ts';
import type {
  IndexDefinition,
  IndexFigures,
  IndexReduce,
  ReducedGroup,
  RowQuery,
} from '../../services/indexes.ts';
import { openPlainLevel, type PlainLevel } from '../../store/plain-level.ts';
import {
  type ChangedDocument,
  type DocumentFailure,
  type IndexedDatabase,
  type IndexQuestion,
  type IndexState,
  isRunning,
  type Page,
  requireRunning,
  revisionIn,
  type StoredDocument,
} from '../questions.ts';
import { readCollation } from './collation.ts';
import { IndexSizes } from './index-sizes.ts';
import { RowCache } from './row-cache.ts';
import { type EmittedRow, type IndexedDocument, RowIndex, type RowRange, u32 } from './row-index.ts';
import { isOverflow, userReducer } from './user-reducer.ts';

/** A longer key is nearly always a mistake. */
const keyBytesMax = 32_768;
const rowsPerDocumentMax = 10_000;
/** The rows of one document together. The main thread passes each row on in one piece. */
const emittedLengthMax = 16_000_000;
/** After this time a question ends at its next chance, so that other databases have their turn. */
const turnMs = 150;
/** A longer reduction leaves the thread as text, because the main thread would take long to build its objects. */
const builtLengthMax = 10_000;
const pageBytes = 262_144;
const pageItemsMax = 2_000;
/** Rows that are reduced at once. After that other questions get their answers. */
const reducedAtOnce = 20_000;
const writtenAtOnce = 20_000;
/** Limits memory: open indexes keep functions and a list of their stretches. */
const openIndexesMax = 100;

interface Header extends IndexedPlace {
  readonly failures: number;
  readonly lastFailure?: DocumentFailure | undefined;
  readonly overLimit?: readonly StoredDocument[];
}

type GiveSign = (sign: unknown) => void;
type Mapped = readonly EmittedRow[] | Failed;

interface Mapper {
  /** Yields the rows of each document, or the reason why it has none. `pause` stands between them, after long work without a result. */
  readonly map: (
    documents: readonly ChangedDocument[],
    how: { readonly isCareful: boolean; readonly giveSign: GiveSign },
  ) => Iterable<Mapped | 'pause'>;
  readonly close: () => void;
}

interface Failed {
  readonly error: string;
  readonly isOverLimit?: boolean;
}

const endless: Failed = { error: 'it does not come to an end, or takes too much memory', isOverLimit: true };

interface Opened {
  readonly rows: RowIndex<Header>;
  readonly mapper: Mapper;
  readonly reducers: Map<string, Reducer>;
  /** Sandboxes of the reducers. */
  readonly sandboxes: Sandbox[];
  /** The batch that is being taken. */
  taking?: Taking | undefined;
}

interface Taking {
  readonly steps: AsyncGenerator<undefined, IndexState>;
  readonly turn: Turn;
}

/** The question in which a batch goes on. */
interface Turn {
  giveSign: GiveSign;
  endsAt: number;
}

interface Cursor {
  readonly index: number;
  readonly items: AsyncIterator<unknown>;
}

export interface IndexWorkOptions {
  /** Undefined: the indexes are in memory. */
  readonly directory: string | undefined;
  readonly limits: FunctionLimits;
}

export class IndexWork {
  readonly #level: PlainLevel;
  readonly #engine: Engine;
  readonly #sortKeys: SortKeys;
  readonly #limits: FunctionLimits;
  readonly #opened = new Map<number, Opened>();
  readonly #cursors = new Map<number, Cursor>();
  readonly #cache = new RowCache();
  readonly #sizes: IndexSizes;
  /** A query may still have a cursor of an earlier thread, which must not name another query's rows. */
  #lastCursor = randomInt(2 ** 47);

  private constructor(
    level: PlainLevel,
    engine: Engine,
    { limits, sortKeys }: { readonly sortKeys: SortKeys; readonly limits: FunctionLimits },
  ) {
    this.#level = level;
    this.#engine = engine;
    this.#sortKeys = sortKeys;
    this.#limits = limits;
    this.#sizes = new IndexSizes(level, async (database) => {
      const range = { gte: databasePrefix(database), lt: databasePrefix(database + 1) };
      return (await level.values(range).all()).map((value) => entryIn(value).number);
    });
  }

  static async begin({ directory, limits }: IndexWorkOptions): Promise<IndexWork> {
    const [level, engine] = await Promise.all([openPlainLevel(directory), loadEngine(limits.engineBytesMax)]);
    return new IndexWork(level, engine, { limits, sortKeys: new SortKeys(new TextOrder(readCollation())) });
  }

  close(): Promise<void> {
    return this.#level.close();
  }

  /** @param giveSign called with the document that a function is about to process, when documents are processed one by one */
  async answer(question: IndexQuestion, giveSign: GiveSign): Promise<unknown> {
    switch (question.kind) {
      case 'begin':
        return undefined;
      case 'open':
        return this.#open(question.database, question.definition);
      case 'take': {
        const turn = { giveSign, endsAt: 0 };
        this.#indexOf(question.index).taking = { steps: this.#take(question, turn), turn };
        return this.#takeOn(question.index, giveSign);
      }
      case 'takeOn':
        return this.#takeOn(question.index, giveSign);
      case 'bytes':
        return this.#sizes.bytes(question.database, question);
      case 'clear':
        await this.#indexOf(question.index).rows.clear();
        return this.#stateOf(question.index);
      case 'reduce': {
        const { rows } = this.#indexOf(question.index);
        const reducer = question.reduce && this.#reducer(question.index, question.reduce);
        return rows.refresh(
          reducer && withSigns(reducer, giveSign),
          reducedAtOnce,
          performance.now() + turnMs,
        );
      }
      case 'offset': {
        const { rows } = this.#indexOf(question.index);
        if (!(await rows.refresh(undefined, reducedAtOnce))) return undefined;
        const { from, to } = rangeOf(rows, question.query);
        return rows.count(
          question.query.descending ? ((to && { from: to }) ?? nothing) : ((from && { to: from }) ?? nothing),
        );
      }
      case 'rows': {
        const { rows } = this.#indexOf(question.index);
        const { descending, limit, skip = 0 } = question.query;
        const range = rangeOf(rows, question.query);
        const items = skip === 0 ? await rows.shortPage(range, { descending, limit }) : undefined;
        const shown = question.query.namesDocuments === true ? withNamedDocument : (row: string) => row;
        if (items !== undefined) return { items: items.map(shown), cursor: undefined };
        const texts = rows.rows(range, { descending, skip });
        return this.#page({ index: question.index, items: textsOf(texts, shown, limit) });
      }
      case 'groups':
        return this.#groups(question, giveSign);
      case 'next': {
        const cursor = this.#cursors.get(question.cursor);
        if (cursor === undefined)
          throw failure('service_unavailable', 'The query was interrupted: ask again.');
        this.#cursors.delete(question.cursor);
        return this.#page(cursor);
      }
      case 'leave':
        await this.#cursors.get(question.cursor)?.items.return?.();
        this.#cursors.delete(question.cursor);
        return undefined;
      case 'keep':
        return this.#keep(question);
      case 'keepDatabases':
        return this.#keepDatabases(new Set(question.numbers));
      case 'describe':
        return Promise.all(question.definitions.map((one) => this.#describe(question.database, one)));
    }
  }

  async #open(database: IndexedDatabase, definition: IndexDefinition): Promise<IndexState> {
    const key = catalogKey(database, definition);
    const known = await this.#level.get(key);
    const number = known?.readUInt32BE() ?? (await this.#nextNumber());
    if (!this.#opened.has(number)) this.#opened.set(number, await this.#openIndex(number, definition));
    this.#indexOf(number);
    this.#closeOthers();
    if (known === undefined) await this.#level.put(key, u32(number));
    return this.#stateOf(number);
  }

  async #openIndex(number: number, definition: IndexDefinition): Promise<Opened> {
    const mapper = definition.kind === 'fields' ? fieldMapper(definition) : this.#functionMapper(definition);
    const isRaw = definition.kind === 'map' && definition.collation === 'raw';
    const rows = await RowIndex.open<Header>(
      this.#level,
      number,
      isRaw ? new SortKeys('raw') : this.#sortKeys,
      this.#cache,
    );
    return { rows, mapper, reducers: new Map(), sandboxes: [] };
  }

  /** Closes the least recently used indexes, as each takes memory of the engine. Indexes that a query is reading stay open. */
  #closeOthers(): void {
    const inUse = new Set([...this.#cursors.values()].map(({ index }) => index));
    for (const [number, { taking }] of this.#opened) {
      if (this.#opened.size <= openIndexesMax) return;
      if (!inUse.has(number) && taking === undefined) this.#close(number);
    }
  }

  #close(number: number): void {
    const opened = this.#opened.get(number);
    this.#opened.delete(number);
    opened?.mapper.close();
    for (const sandbox of opened?.sandboxes ?? []) sandbox.close();
  }

  async #nextNumber(): Promise<number> {
    const last = await this.#level.get(lastNumberKey);
    const number = (last?.readUInt32BE() ?? 0) + 1;
    await this.#level.put(lastNumberKey, u32(number));
    return number;
  }

  #indexOf(number: number): Opened {
    const opened = this.#opened.get(number);
    if (opened === undefined) throw new IndexClosed();
    // Moves the index to the end, so that the least recently used one is closed first.
    this.#opened.delete(number);
    this.#opened.set(number, opened);
    return opened;
  }

  #stateOf(index: number): IndexState {
    const { rows } = this.#indexOf(index);
    return { index, ...statusOf(rows) };
  }

  async #describe(database: IndexedDatabase, definition: IndexDefinition): Promise<IndexFigures | undefined> {
    const known = await this.#level.get(catalogKey(database, definition));
    if (known === undefined) return undefined;
    const number = known.readUInt32BE();
    const rows =
      this.#opened.get(number)?.rows ?? (await RowIndex.open<Header>(this.#level, number, this.#sortKeys));
    const { at, failures, lastFailure } = statusOf(rows);
    return { place: at?.place ?? 0, failures, lastFailure, fileBytes: await rows.fileBytes() };
  }

  /** Undefined: the batch needs another turn. */
  async #takeOn(index: number, giveSign: GiveSign): Promise<IndexState | undefined> {
    const opened = this.#indexOf(index);
    const { taking } = opened;
    if (taking === undefined) throw new IndexClosed();
    opened.taking = undefined;
    Object.assign(taking.turn, { giveSign, endsAt: performance.now() + turnMs });
    const { done, value } = await taking.steps.next();
    if (done !== true) opened.taking = taking;
    return value;
  }

  /** Pauses only while it maps documents, so queries in between see no part of the batch. */
  async *#take(
    {
      after,
      areNew,
      changed,
      documents,
      index,
      isCareful,
      size,
      through,
    }: Extract<IndexQuestion, { kind: 'take' }>,
    turn: Turn,
  ): AsyncGenerator<undefined, IndexState> {
    const giveSign: GiveSign = (sign) => turn.giveSign(sign);
    const { mapper, rows } = this.#indexOf(index);
    const { header } = rows;
    if ((header?.place ?? 0) !== after) throw new IndexClosed();
    let { failures = 0, lastFailure } = header ?? {};
    const known = (header?.overLimit ?? []).filter(({ id }) => !changed.includes(id));
    requireRunning({ lastFailure, overLimit: known });
    const isKnown = (document: ChangedDocument) =>
      known.some(({ id, revision }) => id === document.id && revision === revisionIn(document));
    const others = documents.filter((document) => !isKnown(document));
    const overLimit = known.filter(({ id }) => !others.some((document) => document.id === id));
    const mapped = mapper.map(others, { isCareful, giveSign })[Symbol.iterator]();
    const taken: IndexedDocument[] = [];
    for (const document of documents) {
      const { id } = document;
      let next: Mapped | 'pause' = isKnown(document) ? [] : 'pause';
      while (next === 'pause') {
        if (performance.now() > turn.endsAt) yield;
        next = mapped.next().value;
      }
      const found = checked(next);
      taken.push({ id, rows: 'error' in found ? [] : found });
      if (!('error' in found)) continue;
      failures += 1;
      lastFailure = { id, reason: found.error.slice(0, reasonLengthMax) };
      if (found.isOverLimit !== true) continue;
      overLimit.push({ id, revision: revisionIn(document) });
      if (isRunning({ overLimit })) continue;
      // The batch is taken again once some of these documents have changed.
      const before = header ?? { place: 0, purged: through.purged };
      await rows.apply([], { ...before, failures, lastFailure, overLimit });
      requireRunning({ lastFailure, overLimit });
    }
    if (size !== undefined) await this.#sizes.admit(taken, size);
    const parts = partsOf(taken);
    for (const part of parts.slice(0, -1)) await rows.apply(part, rows.header, { areNew });
    await rows.apply(parts.at(-1) ?? [], { ...through, failures, lastFailure, overLimit }, { areNew });
    return this.#stateOf(index);
  }

  // --- functions

  #functionMapper({ library, source }: Extract<IndexDefinition, { kind: 'map' }>): Mapper {
    const open = () => this.#compiled({ library, source });
    let { number, sandbox } = open();
    const mapTexts = (texts: readonly string[]): readonly Mapped[] | FunctionFault => {
      if (texts.length === 0) return [];
      try {
        const text = sandbox.call(
          'map',
          number,
          `[${texts.join(',')}]`,
          rowsPerDocumentMax,
          emittedLengthMax,
        );
        const found = JSON.parse(text) as readonly (readonly [unknown, unknown][] | Failed)[];
        return found.map((rows) => ('error' in rows ? rows : rows.map(([key, value]) => ({ key, value }))));
      } catch (error) {
        if (!(error instanceof FunctionFault)) throw error;
        // The failed function may have left the sandbox in any state, so a new one is opened.
        sandbox.close();
        ({ number, sandbox } = open());
        return error;
      }
    };
    const mapAlone = ({ id, isBlamed, text }: ChangedDocument, giveSign: GiveSign): Mapped => {
      if (text === undefined) return [];
      if (isBlamed === true) return endless;
      giveSign(id);
      const mapped = mapTexts([text]);
      return mapped instanceof FunctionFault ? { error: mapped.message, isOverLimit: true } : mapped[0]!;
    };
    function* map(
      documents: readonly ChangedDocument[],
      { giveSign, isCareful }: Parameters<Mapper['map']>[1],
    ): Generator<Mapped | 'pause'> {
      const texts = documents.flatMap(({ text }) => (text === undefined ? [] : [text]));
      const mapped = isCareful ? undefined : mapTexts(texts);
      if (mapped instanceof FunctionFault) yield 'pause';
      let place = 0;
      for (const document of documents) {
        // One document of the batch failed. Mapping them one by one gives the others their rows.
        if (mapped === undefined || mapped instanceof FunctionFault) yield mapAlone(document, giveSign);
        else yield document.text === undefined ? [] : mapped[place++]!;
      }
    }
    return { map, close: () => sandbox.close() };
  }

  #reducer(index: number, reduce: IndexReduce): Reducer {
    const { reducers, sandboxes } = this.#indexOf(index);
    const name = reduce.source.startsWith('_') ? reduce.source : digestOf(withEdition(reduce));
    const known = reducers.get(name);
    if (known !== undefined) return known;
    const builtIn = builtInReducer(name);
    if (builtIn === undefined && reduce.source.startsWith('_'))
      throw failure('compilation_error', `There is no reduce function ${reduce.source}.`);
    const reducer = builtIn ?? userReducer(name, this.#functionOf(reduce, sandboxes));
    reducers.set(name, reducer);
    return reducer;
  }

  #functionOf(reduce: IndexReduce, sandboxes: Sandbox[]) {
    const compiled = this.#compiled(reduce);
    sandboxes.push(compiled.sandbox);
    return compiled;
  }

  #compiled({ library, source }: { readonly source: string; readonly library: unknown }) {
    const sandbox = new Sandbox(this.#engine, { limits: this.#limits, library });
    try {
      return { sandbox, number: sandbox.compile(source) };
    } catch (error) {
      if (!(error instanceof FunctionFault)) throw error;
      sandbox.close();
      throw failure('compilation_error', `${error.message}: ${source}`);
    }
  }

  // --- answers in pages

  #groups(
    { index, level, query, reduce }: Extract<IndexQuestion, { kind: 'groups' }>,
    giveSign: GiveSign,
  ): Promise<Page<unknown>> {
    const { rows } = this.#indexOf(index);
    const reducer = withSigns(this.#reducer(index, reduce), giveSign);
    const { finish } = reducer;
    async function* finished(): AsyncGenerator<ReducedGroup> {
      const { descending } = query;
      for await (const { key, value } of rows.groups(rangeOf(rows, query), { descending, level, reducer }))
        yield isOverflow(value)
          ? { key: null, error: 'reduce_overflow_error', reason: value.reduce_overflow_error }
          : shownGroup(key, finish === undefined ? value : finish(value));
    }
    return this.#page({ index, items: finished() });
  }

  async #page(cursor: Cursor): Promise<Page<unknown>> {
    const { items } = cursor;
    const page: unknown[] = [];
    const endsAt = performance.now() + turnMs;
    let bytes = 0;
    while (bytes < pageBytes && page.length < pageItemsMax) {
      const { done, value } = await items.next();
      if (done === true) return { items: page, cursor: undefined };
      page.push(value);
      bytes += typeof value === 'string' ? value.length : JSON.stringify(value).length;
      if (performance.now() > endsAt) break;
    }
    this.#lastCursor += 1;
    this.#cursors.set(this.#lastCursor, cursor);
    return { items: page, cursor: this.#lastCursor };
  }

  // --- upkeep

  async #keep({
    database,
    definitions,
    nowMs,
    unusedMsMax,
  }: Extract<IndexQuestion, { kind: 'keep' }>): Promise<void> {
    const kept = new Set(
      definitions.map((definition) => catalogKey(database, definition).toString('latin1')),
    );
    const range = { gte: databasePrefix(database.number), lt: databasePrefix(database.number + 1) };
    for (const [key, value] of await this.#level.iterator(range).all()) {
      const { number, unusedSinceMs } = entryIn(value);
      const isUsed = kept.has(key.toString('latin1'));
      if (isUsed && unusedSinceMs !== undefined) await this.#level.put(key, entry({ number }));
      if (isUsed) continue;
      if (nowMs - (unusedSinceMs ?? nowMs) >= unusedMsMax) await this.#remove(key, number);
      else if (unusedSinceMs === undefined)
        await this.#level.put(key, entry({ number, unusedSinceMs: nowMs }));
    }
  }

  async #keepDatabases(numbers: ReadonlySet<number>): Promise<void> {
    const range = { gte: databasePrefix(0), lt: Buffer.of(0, 0, 0, 0, 2) };
    for (const [key, value] of await this.#level.iterator(range).all()) {
      if (!numbers.has(databaseNumberIn(key))) await this.#remove(key, entryIn(value).number);
    }
  }

  async #remove(key: Buffer, number: number): Promise<void> {
    this.#close(number);
    const rows = await RowIndex.open<Header>(this.#level, number, this.#sortKeys);
    await rows.clear();
    await this.#level.del(key);
  }
}

/** Splits a batch into parts whose rows are written at once, since a batch may have millions of rows. */
function partsOf(documents: readonly IndexedDocument[]): readonly (readonly IndexedDocument[])[] {
  const parts: IndexedDocument[][] = [];
  let rows = Number.POSITIVE_INFINITY;
  for (const document of documents) {
    if (rows >= writtenAtOnce) {
      parts.push([]);
      rows = 0;
    }
    parts.at(-1)!.push(document);
    rows += document.rows.length;
  }
  return parts;
}

/** The index has to be opened before this question: the thread is new, or the index was removed. */
export class IndexClosed extends Error {}

/** A user's function may never return, so each call is announced first. */
function withSigns(reducer: Reducer, giveSign: GiveSign): Reducer {
  if (reducer.name.startsWith('_')) return reducer;
  const signed = <Input, Output>(work: (input: Input) => Output) => {
    return (input: Input) => {
      giveSign('reduce');
      return work(input);
    };
  };
  return { ...reducer, reduce: signed(reducer.reduce), rereduce: signed(reducer.rereduce) };
}

function statusOf(rows: RowIndex<Header>): Omit<IndexState, 'index'> {
  const { chapter, failures = 0, lastFailure, overLimit = [], place, purged } = rows.header ?? {};
  const at = place === undefined || purged === undefined ? undefined : { place, purged, chapter };
  return { at, rowCount: rows.rowCount, failures, lastFailure, overLimit };
}

const nothing: RowRange = { from: Buffer.alloc(0), to: Buffer.alloc(0) };

function rangeOf(rows: RowIndex<Header>, query: RowQuery): RowRange {
  const { after, descending, end, inclusiveEnd, start } = query;
  const [low, high] = descending ? [end, start] : [start, end];
  const isLowIn = descending ? inclusiveEnd : true;
  const isHighIn = descending ? true : inclusiveEnd;
  const from = low && rows.boundOf(low.key, { ...low, behind: !isLowIn });
  const to = high && rows.boundOf(high.key, { ...high, behind: isHighIn });
  const last = after && rows.boundOf(after.key, { id: after.id, behind: !descending });
  const isFurther = (bound: Buffer | undefined, sign: 1 | -1) =>
    last !== undefined && (bound === undefined || sign * Buffer.compare(last, bound) > 0);
  const first = !descending && isFurther(from, 1) ? last : from;
  const behind = descending && isFurther(to, -1) ? last : to;
  return { ...(first && { from: first }), ...(behind && { to: behind }) };
}

/** See {@link RowQuery.namesDocuments}. */
function withNamedDocument(row: string): string {
  const { id, value } = JSON.parse(row) as { readonly id: string; readonly value: unknown };
  const { _id, _rev } = isJsonObject(value) ? value : {};
  const named = { id: typeof _id === 'string' ? _id : id, ...(typeof _rev === 'string' && { rev: _rev }) };
  return `${JSON.stringify(named)}\n${row}`;
}

function shownGroup(key: unknown, value: unknown): ReducedGroup {
  const valueJson = JSON.stringify(value);
  return valueJson?.length > builtLengthMax ? { key, valueJson } : { key, value };
}

async function* textsOf(
  texts: AsyncIterable<string>,
  shown: (row: string) => string,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<string> {
  let left = limit;
  if (left === 0) return;
  for await (const text of texts) {
    yield shown(text);
    left -= 1;
    if (left === 0) return;
  }
}

function fieldMapper({ fields, filter }: Extract<IndexDefinition, { kind: 'fields' }>): Mapper {
  const paths = fields.map(parseFieldPath);
  const matches = filter === undefined ? () => true : interruptible(() => compileSelector(filter));
  const rowsOf = (text: string): Mapped => {
    const document: unknown = JSON.parse(text);
    const key = paths.map((path) => valueAt(document, path));
    return key.includes(undefined) || !matches(document) ? [] : [{ key, value: null }];
  };
  const map: Mapper['map'] = function* (documents, { giveSign, isCareful }) {
    for (const { id, isBlamed, text } of documents) {
      if (isCareful) giveSign(id);
      yield text === undefined ? [] : isBlamed === true ? endless : interruptible(() => rowsOf(text));
    }
  };
  return { map, close: () => undefined };
}

/** A long key counts as a failure of its document. */
function checked(mapped: Mapped): Mapped {
  if ('error' in mapped) return mapped;
  return mapped.some(({ key }) => isLong(key))
    ? { error: `it emits a key of more than ${keyBytesMax} bytes` }
    : mapped;
}

function isLong(key: unknown): boolean {
  // Most keys are short values, which need no measuring.
  const isShort = typeof key === 'string' ? key.length < keyBytesMax / 8 : typeof key === 'number';
  return !isShort && Buffer.byteLength(JSON.stringify(key)) > keyBytesMax;
}

const lastNumberKey = Buffer.of(0, 0, 0, 0);

function databasePrefix(number: number): Buffer {
  return Buffer.concat([Buffer.of(0, 0, 0, 0, 1), u32(number)]);
}

function catalogKey({ incarnation, number }: IndexedDatabase, definition: IndexDefinition): Buffer {
  const digest = Buffer.from(digestOf([incarnation, withEdition(definition)]), 'hex');
  return Buffer.concat([databasePrefix(number), digest]);
}

/**
 * Rows and reductions are stored under the digest of their definition. A release that gives some definitions other results gives
 * them a new edition, so that they alone are computed again. Edition 2 covers selectors, and functions with dates, languages or
 * `RegExp`.
 */
function withEdition(definition: IndexDefinition | IndexReduce): object {
  const isSecond =
    'source' in definition
      ? supplementsFor(JSON.stringify(definition)).length > 0
      : definition.filter !== undefined;
  return isSecond ? { ...definition, edition: 2 } : definition;
}

function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 32);
}

function databaseNumberIn(key: Buffer): number {
  return key.readUInt32BE(databasePrefix(0).length - 4);
}

/** The entry of an index in the catalog. */
interface CatalogEntry {
  readonly number: number;
  /** The time since which no design document names it. */
  readonly unusedSinceMs?: number;
}

function entry({ number, unusedSinceMs }: CatalogEntry): Buffer {
  if (unusedSinceMs === undefined) return u32(number);
  const since = Buffer.alloc(8);
  since.writeDoubleBE(unusedSinceMs);
  return Buffer.concat([u32(number), since]);
}

function entryIn(value: Buffer): CatalogEntry {
  const number = value.readUInt32BE();
  return value.length === 4 ? { number } : { number, unusedSinceMs: value.readDoubleBE(4) };
}
