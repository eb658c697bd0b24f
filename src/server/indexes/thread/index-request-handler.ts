/**
 * Handles the requests (thread-messages.ts) that the index worker thread receives: it opens, updates, queries and
 * removes view and Mango indexes. index-thread.ts calls it. It keeps the recently used indexes open.
 */

import { failure } from '../../../core/errors/errors.ts';
import { findBuiltInReducer, type ViewReducer } from '../../../core/query/built-in-reduces.ts';
import { SortKeyEncoder } from '../../../core/query/sort-key.ts';
import { TextCollationEncoder } from '../../../core/query/text-collation.ts';
import type { IndexDefinition, IndexStats, ReduceFunctionSource } from '../../../replication/services/indexes.ts';
import { type IndexLevelDb, openIndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import { loadQuickJsEngine, type QuickJsEngine } from '../../functions/quickjs-engine.ts';
import { JavaScriptSandbox, SandboxFault, type SandboxLimits } from '../../functions/sandbox.ts';
import {
  type IndexBuildState,
  type IndexedReplicaIdentity,
  IndexNotOpenError,
  type IndexProgressCallback,
  type IndexThreadRequest,
  indexTimeSliceMs,
  isCustomReduceFunction,
} from '../thread-messages.ts';
import { loadCollationTable } from './collation.ts';
import { IndexBatchJob, type StoredIndexHeader } from './index-batch-job.ts';
import { reduceFunctionDigest, StoredIndexList } from './index-catalog.ts';
import { IndexSizeTracker } from './index-size-tracker.ts';
import { createMangoIndexMapper, createViewMapper, type IndexRowMapper } from './mappers.ts';
import { IndexQueryPager } from './query-pager.ts';
import { IndexRowCache } from './row-cache.ts';
import { keyRangeOfWholeIndex } from './row-keys.ts';
import { IndexRowStore } from './row-store.ts';
import { type CompiledSandboxFunction, createCustomReducer } from './user-reducer.ts';

/** Rows that are reduced at once. After that other requests are handled. */
const reducedAtOnce = 20_000;
/** Limits memory: open indexes keep functions and a list of their spans. */
const openIndexesMax = 100;

interface OpenedIndex {
  readonly rows: IndexRowStore<StoredIndexHeader>;
  readonly mapper: IndexRowMapper;
  /** Users' reduce functions, by the name of their reductions. */
  readonly reducers: Map<string, CompiledSandboxFunction>;
  batchJob?: IndexBatchJob | undefined;
}

export interface IndexThreadOptions {
  /** Undefined: the indexes are in memory. */
  readonly directory: string | undefined;
  readonly limits: SandboxLimits;
}

export class IndexThreadDispatcher {
  readonly #level: IndexLevelDb;
  readonly #engine: QuickJsEngine;
  readonly #limits: SandboxLimits;
  readonly #catalog: StoredIndexList;
  readonly #sizes: IndexSizeTracker;
  readonly #collation = new TextCollationEncoder(loadCollationTable());
  readonly #sortKeys = new SortKeyEncoder(this.#collation);
  readonly #opened = new Map<number, OpenedIndex>();
  readonly #pages = new IndexQueryPager();
  readonly #cache = new IndexRowCache();
  #rewriting: AsyncGenerator<undefined, void> | undefined;

  private constructor(level: IndexLevelDb, engine: QuickJsEngine, limits: SandboxLimits) {
    this.#level = level;
    this.#engine = engine;
    this.#limits = limits;
    this.#catalog = new StoredIndexList(level, (index) => this.#close(index));
    this.#sizes = new IndexSizeTracker(level, this.#catalog);
  }

  static async begin({ directory, limits }: IndexThreadOptions): Promise<IndexThreadDispatcher> {
    const [level, engine] = await Promise.all([openIndexLevelDb(directory), loadQuickJsEngine(limits.engineBytesMax)]);
    return new IndexThreadDispatcher(level, engine, limits);
  }

  close(): Promise<void> {
    return this.#level.close();
  }

  get isQueryBeingRead(): boolean {
    return !this.#pages.isIdle;
  }

  /** Returns the dispatcher that takes the place of this one. */
  async reopen({ directory }: IndexThreadOptions): Promise<IndexThreadDispatcher> {
    for (const number of this.#opened.keys()) this.#close(number);
    await this.close();
    return new IndexThreadDispatcher(await openIndexLevelDb(directory), this.#engine, this.#limits);
  }

  /** @param reportProgress called with the document that a function is about to process, when documents are processed one by one */
  async handle(
    request: Exclude<IndexThreadRequest, { kind: 'reopen' }>,
    reportProgress: IndexProgressCallback,
  ): Promise<unknown> {
    switch (request.kind) {
      case 'begin':
        return undefined;
      case 'open':
        return this.#open(request.database, request.definition);
      case 'take': {
        const opened = this.#indexOf(request.index);
        opened.batchJob = new IndexBatchJob(request, opened.rows, opened.mapper, this.#sizes);
        return this.#continueBatch(request.index, reportProgress);
      }
      case 'resume':
        return this.#continueBatch(request.index, reportProgress);
      case 'bytes':
        return this.#sizes.bytes(request.database, request);
      case 'clear':
        await this.#indexOf(request.index).rows.clear();
        return this.#stateOf(request.index);
      case 'reduce': {
        const reducer = request.reduce && this.#reducer(request.index, request.reduce, reportProgress);
        return this.#indexOf(request.index).rows.refresh(reducer, reducedAtOnce, performance.now() + indexTimeSliceMs);
      }
      case 'offset': {
        const { rows } = this.#indexOf(request.index);
        if (!(await rows.refresh(undefined, reducedAtOnce))) return undefined;
        const { from, to } = rows.keys.rangeOf(request.query);
        const all = rows.keys.rows;
        return rows.count(request.query.descending ? { ...all, from: to } : { ...all, to: from });
      }
      case 'rows':
        return this.#pages.rows(this.#indexOf(request.index).rows, request);
      case 'scan':
        return this.#pages.scan(this.#indexOf(request.index).rows, request);
      case 'groups': {
        const reducer = this.#reducer(request.index, request.reduce, reportProgress);
        return this.#pages.groups(this.#indexOf(request.index).rows, request, reducer);
      }
      case 'next':
        return this.#pages.next(request.cursor);
      case 'leave':
        return Promise.all(request.cursors.map((cursor) => this.#pages.leave(cursor)));
      case 'keep':
        return this.#catalog.keep(request);
      case 'keepDatabases':
        return this.#catalog.keepDatabases(new Set(request.numbers));
      case 'erase':
        return this.#erase(request.database);
      case 'isRewriteDue':
        return (await this.#catalog.dueRewrites()).indexes.length > 0;
      case 'rewrite': {
        const steps = this.#rewriting ?? this.#rewrite();
        this.#rewriting = undefined;
        if ((await steps.next()).done !== true) this.#rewriting = steps;
        return this.#rewriting === undefined;
      }
      case 'describe':
        return Promise.all(request.definitions.map((one) => this.#describe(request.database, one)));
    }
  }

  async #open(database: IndexedReplicaIdentity, definition: IndexDefinition): Promise<IndexBuildState> {
    const known = this.#catalog.find(database, definition);
    const number = known ?? (await this.#catalog.nextNumber());
    if (!this.#opened.has(number)) this.#opened.set(number, await this.#openIndex(number, definition));
    this.#indexOf(number);
    this.#closeOthers();
    if (known === undefined) await this.#catalog.add(database, definition, number);
    return this.#stateOf(number);
  }

  async #openIndex(number: number, definition: IndexDefinition): Promise<OpenedIndex> {
    const mapper =
      definition.kind === 'fields'
        ? createMangoIndexMapper(definition)
        : createViewMapper(() => this.#compile(definition));
    const sortKeys = this.#sortKeysOf(definition);
    const rows = await IndexRowStore.open<StoredIndexHeader>(this.#level, number, sortKeys, this.#cache);
    return { rows, mapper, reducers: new Map() };
  }

  #sortKeysOf(definition: IndexDefinition): SortKeyEncoder {
    if (definition.kind === 'map') return definition.collation === 'raw' ? new SortKeyEncoder('raw') : this.#sortKeys;
    return definition.idPlace === undefined ? this.#sortKeys : new SortKeyEncoder(this.#collation, definition.idPlace);
  }

  /** Closes the least recently used indexes, as each takes memory of the engine. Indexes that a query is reading stay open. */
  #closeOthers(): void {
    for (const [number, { batchJob }] of this.#opened) {
      if (this.#opened.size <= openIndexesMax) return;
      if (!this.#pages.isReading(number) && batchJob === undefined) this.#close(number);
    }
  }

  #close(number: number): void {
    const opened = this.#opened.get(number);
    this.#opened.delete(number);
    opened?.mapper.close?.();
    for (const { sandbox } of opened?.reducers.values() ?? []) sandbox.close();
  }

  #indexOf(number: number): OpenedIndex {
    const opened = this.#opened.get(number);
    if (opened === undefined) throw new IndexNotOpenError();
    // Moves the index to the end, so that the least recently used one is closed first.
    this.#opened.delete(number);
    this.#opened.set(number, opened);
    return opened;
  }

  #stateOf(index: number): IndexBuildState {
    const { header, rowCount } = this.#indexOf(index).rows;
    const { failures = 0, lastFailure, overLimit = [] } = header ?? {};
    const at = header && { place: header.place, purged: header.purged, chapter: header.chapter };
    return { index, at, rowCount, failures, lastFailure, overLimit };
  }

  async #describe(database: IndexedReplicaIdentity, definition: IndexDefinition): Promise<IndexStats | undefined> {
    const number = this.#catalog.find(database, definition);
    if (number === undefined) return undefined;
    const { failures = 0, lastFailure, place = 0 } = (await this.#rowsOf(number)).header ?? {};
    return {
      place,
      failures,
      lastFailure,
      fileBytes: await this.#level.approximateBytes(keyRangeOfWholeIndex(number)),
    };
  }

  /** The rows of an index that need not be open, for the present request. */
  async #rowsOf(number: number): Promise<IndexRowStore<StoredIndexHeader>> {
    return this.#opened.get(number)?.rows ?? IndexRowStore.open(this.#level, number, this.#sortKeys);
  }

  async #erase(database: number): Promise<void> {
    for (const number of await this.#catalog.indexesOf(database)) {
      const rows = await this.#rowsOf(number);
      await rows.mergeSpansOfRemovedRows();
      // The error of a function may quote a document.
      if (rows.header?.lastFailure !== undefined) await rows.apply([], { ...rows.header, lastFailure: undefined });
      await this.#catalog.noteRewrite(number, 'erased');
    }
  }

  async *#rewrite(): AsyncGenerator<undefined, void> {
    const { finish, indexes } = await this.#catalog.dueRewrites();
    yield* this.#level.rewrite(indexes.map(keyRangeOfWholeIndex));
    await finish();
  }

  /** Undefined: the batch needs another time slice. */
  async #continueBatch(index: number, reportProgress: IndexProgressCallback): Promise<IndexBuildState | undefined> {
    const opened = this.#indexOf(index);
    const { batchJob } = opened;
    if (batchJob === undefined) throw new IndexNotOpenError();
    opened.batchJob = undefined;
    if (await batchJob.runTimeSlice(reportProgress)) return this.#stateOf(index);
    opened.batchJob = batchJob;
    return undefined;
  }

  #reducer(index: number, reduce: ReduceFunctionSource, reportProgress: IndexProgressCallback): ViewReducer {
    if (!isCustomReduceFunction(reduce)) {
      const builtIn = findBuiltInReducer(reduce.source);
      if (builtIn !== undefined) return builtIn;
      throw failure('compilation_error', `There is no reduce function ${reduce.source}.`);
    }
    const { reducers } = this.#indexOf(index);
    const name = reduceFunctionDigest(reduce);
    if (!reducers.has(name)) reducers.set(name, this.#compile(reduce));
    return createCustomReducer(name, reducers.get(name)!, reportProgress);
  }

  #compile({ library, source }: { readonly source: string; readonly library: unknown }): CompiledSandboxFunction {
    const sandbox = new JavaScriptSandbox(this.#engine, { limits: this.#limits, library });
    try {
      return { sandbox, number: sandbox.compile(source) };
    } catch (error) {
      if (!(error instanceof SandboxFault)) throw error;
      sandbox.close();
      throw failure('compilation_error', `${error.message}: ${source}`);
    }
  }
}
