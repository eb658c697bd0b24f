/** Answers the requests (questions.ts) that index-thread.ts receives, and keeps the indexes open that they have used lately. */

import { failure } from '../../errors/errors.ts';
import { type Engine, loadEngine } from '../../functions/engine.ts';
import { FunctionFault, type FunctionLimits, Sandbox } from '../../functions/sandbox.ts';
import { builtInReducer, type Reducer } from '../../query/built-in-reduces.ts';
import { SortKeys } from '../../query/sort-key.ts';
import { TextOrder } from '../../query/text-order.ts';
import type { IndexDefinition, IndexFigures, IndexReduce } from '../../services/indexes.ts';
import { openPlainLevel, type PlainLevel } from '../../store/plain-level.ts';
import {
  type GiveSign,
  IndexClosed,
  type IndexedDatabase,
  type IndexQuestion,
  type IndexState,
  isUserReduce,
  turnMs,
} from '../questions.ts';
import { BatchIndexing, type Header } from './batch-indexing.ts';
import { readCollation } from './collation.ts';
import { IndexCatalog, reductionNameOf } from './index-catalog.ts';
import { IndexSizes } from './index-sizes.ts';
import { fieldMapper, functionMapper, type Mapper } from './mappers.ts';
import { QueryPages } from './query-pages.ts';
import { RowCache } from './row-cache.ts';
import { RowIndex } from './row-index.ts';
import { indexKeyRange } from './row-keys.ts';
import { type CompiledFunction, userReducer } from './user-reducer.ts';

/** Rows that are reduced at once. After that other questions get their answers. */
const reducedAtOnce = 20_000;
/** Limits memory: open indexes keep functions and a list of their stretches. */
const openIndexesMax = 100;

interface Opened {
  readonly rows: RowIndex<Header>;
  readonly mapper: Mapper;
  /** Users' reduce functions, by the name of their reductions. */
  readonly reducers: Map<string, CompiledFunction>;
  /** The batch that is being taken. */
  taking?: BatchIndexing | undefined;
}

export interface IndexWorkOptions {
  /** Undefined: the indexes are in memory. */
  readonly directory: string | undefined;
  readonly limits: FunctionLimits;
}

export class IndexWork {
  readonly #level: PlainLevel;
  readonly #engine: Engine;
  readonly #limits: FunctionLimits;
  readonly #catalog: IndexCatalog;
  readonly #sizes: IndexSizes;
  readonly #sortKeys = new SortKeys(new TextOrder(readCollation()));
  readonly #opened = new Map<number, Opened>();
  readonly #pages = new QueryPages();
  readonly #cache = new RowCache();

  private constructor(level: PlainLevel, engine: Engine, limits: FunctionLimits) {
    this.#level = level;
    this.#engine = engine;
    this.#limits = limits;
    this.#catalog = new IndexCatalog(level, (index) => this.#close(index));
    this.#sizes = new IndexSizes(level, this.#catalog);
  }

  static async begin({ directory, limits }: IndexWorkOptions): Promise<IndexWork> {
    const [level, engine] = await Promise.all([openPlainLevel(directory), loadEngine(limits.engineBytesMax)]);
    return new IndexWork(level, engine, limits);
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
        const opened = this.#indexOf(question.index);
        opened.taking = new BatchIndexing(question, opened.rows, opened.mapper, this.#sizes);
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
        const reducer = question.reduce && this.#reducer(question.index, question.reduce, giveSign);
        return this.#indexOf(question.index).rows.refresh(reducer, reducedAtOnce, performance.now() + turnMs);
      }
      case 'offset': {
        const { rows } = this.#indexOf(question.index);
        if (!(await rows.refresh(undefined, reducedAtOnce))) return undefined;
        const { from, to } = rows.keys.rangeOf(question.query);
        const all = rows.keys.rows;
        return rows.count(question.query.descending ? { ...all, from: to } : { ...all, to: from });
      }
      case 'rows':
        return this.#pages.rows(this.#indexOf(question.index).rows, question);
      case 'groups': {
        const reducer = this.#reducer(question.index, question.reduce, giveSign);
        return this.#pages.groups(this.#indexOf(question.index).rows, question, reducer);
      }
      case 'next':
        return this.#pages.next(question.cursor);
      case 'leave':
        return this.#pages.leave(question.cursor);
      case 'keep':
        return this.#catalog.keep(question);
      case 'keepDatabases':
        return this.#catalog.keepDatabases(new Set(question.numbers));
      case 'describe':
        return Promise.all(question.definitions.map((one) => this.#describe(question.database, one)));
    }
  }

  async #open(database: IndexedDatabase, definition: IndexDefinition): Promise<IndexState> {
    const known = await this.#catalog.find(database, definition);
    const number = known ?? (await this.#catalog.nextNumber());
    if (!this.#opened.has(number)) this.#opened.set(number, await this.#openIndex(number, definition));
    this.#indexOf(number);
    this.#closeOthers();
    if (known === undefined) await this.#catalog.add(database, definition, number);
    return this.#stateOf(number);
  }

  async #openIndex(number: number, definition: IndexDefinition): Promise<Opened> {
    const mapper =
      definition.kind === 'fields' ? fieldMapper(definition) : functionMapper(() => this.#compiled(definition));
    const isRaw = definition.kind === 'map' && definition.collation === 'raw';
    const sortKeys = isRaw ? new SortKeys('raw') : this.#sortKeys;
    const rows = await RowIndex.open<Header>(this.#level, number, sortKeys, this.#cache);
    return { rows, mapper, reducers: new Map() };
  }

  /** Closes the least recently used indexes, as each takes memory of the engine. Indexes that a query is reading stay open. */
  #closeOthers(): void {
    for (const [number, { taking }] of this.#opened) {
      if (this.#opened.size <= openIndexesMax) return;
      if (!this.#pages.isReading(number) && taking === undefined) this.#close(number);
    }
  }

  #close(number: number): void {
    const opened = this.#opened.get(number);
    this.#opened.delete(number);
    opened?.mapper.close?.();
    for (const { sandbox } of opened?.reducers.values() ?? []) sandbox.close();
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
    const { header, rowCount } = this.#indexOf(index).rows;
    const { failures = 0, lastFailure, overLimit = [] } = header ?? {};
    const at = header && { place: header.place, purged: header.purged, chapter: header.chapter };
    return { index, at, rowCount, failures, lastFailure, overLimit };
  }

  async #describe(database: IndexedDatabase, definition: IndexDefinition): Promise<IndexFigures | undefined> {
    const number = await this.#catalog.find(database, definition);
    if (number === undefined) return undefined;
    const rows = this.#opened.get(number)?.rows ?? (await RowIndex.open<Header>(this.#level, number, this.#sortKeys));
    const { failures = 0, lastFailure, place = 0 } = rows.header ?? {};
    const { gte, lt } = indexKeyRange(number);
    return { place, failures, lastFailure, fileBytes: await this.#level.approximateSize(gte, lt) };
  }

  /** Undefined: the batch needs another turn. */
  async #takeOn(index: number, giveSign: GiveSign): Promise<IndexState | undefined> {
    const opened = this.#indexOf(index);
    const { taking } = opened;
    if (taking === undefined) throw new IndexClosed();
    opened.taking = undefined;
    if (await taking.goOn(giveSign)) return this.#stateOf(index);
    opened.taking = taking;
    return undefined;
  }

  #reducer(index: number, reduce: IndexReduce, giveSign: GiveSign): Reducer {
    if (!isUserReduce(reduce)) {
      const builtIn = builtInReducer(reduce.source);
      if (builtIn !== undefined) return builtIn;
      throw failure('compilation_error', `There is no reduce function ${reduce.source}.`);
    }
    const { reducers } = this.#indexOf(index);
    const name = reductionNameOf(reduce);
    if (!reducers.has(name)) reducers.set(name, this.#compiled(reduce));
    return userReducer(name, reducers.get(name)!, giveSign);
  }

  #compiled({ library, source }: { readonly source: string; readonly library: unknown }): CompiledFunction {
    const sandbox = new Sandbox(this.#engine, { limits: this.#limits, library });
    try {
      return { sandbox, number: sandbox.compile(source) };
    } catch (error) {
      if (!(error instanceof FunctionFault)) throw error;
      sandbox.close();
      throw failure('compilation_error', `${error.message}: ${source}`);
    }
  }
}
