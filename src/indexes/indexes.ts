/**
 * The node's side of indexes: it reads changes, and a separate thread turns them into rows and answers queries.
 *
 *     query ─► open ─► changes since then ─► take ─► take ─► … ─► rows
 *                       (200 documents or 1 MB at a time, three under way)
 *
 * 1. An index has the changes committed on this node, in the order of the changes feed, and knows its place in the feed.
 * 2. A query for the present state waits until the index has every write from before the query.
 * 3. The thread may end at any moment. A new thread continues from the last batch on its disk.
 * 4. Databases take turns in the thread. A long batch is taken in several turns.
 */

import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import {
  hasReached,
  type IndexChange,
  type IndexedPlace,
  type IndexFeed,
} from '../database/feed/index-feed.ts';
import { documentParts } from '../document/document.ts';
import { failure, isErrorCode } from '../errors/errors.ts';
import { type FunctionLimits, functionLimits } from '../functions/sandbox.ts';
import { BackgroundTask } from '../runtime/background-task.ts';
import type { Clock } from '../runtime/ports.ts';
import { isToBlame, Thread, ThreadEnded } from '../runtime/thread.ts';
import { ThreadQueue } from '../runtime/thread-queue.ts';
import type {
  IndexDefinition,
  IndexerTask,
  Indexes,
  IndexFigures,
  IndexReduce,
  IndexUpdate,
  IndexUse,
  OpenIndex,
  ReducedGroup,
} from '../services/indexes.ts';
import { DesignUpdates } from './design-updates.ts';
import { DueCleanups } from './due-cleanups.ts';
import {
  type ChangedDocument,
  type IndexedDatabase,
  type IndexQuestion,
  type IndexState,
  type Page,
  requireRunning,
  revisionIn,
  type StoredDocument,
  type ToldError,
} from './questions.ts';

/**
 * A function stops itself at its limit. If it does not, the thread is ended after this extra time, which also allows for a slow
 * disk.
 */
const graceMs = 2_000;
const documentsAtOnce = 200;
const textAtOnce = 1_000_000;
const batchesUnderWay = 3;
const heapMegabytesMax = 512;
/** A query that skips fewer rows reads them. For more, the rows of the index are counted first, which makes later queries fast. */
const skipCountedMin = 1_000;
const statesMax = 100;
/** After an update with so many changes, reductions are computed before a query needs them. */
const reducedAheadMin = 10_000;
const lookEveryMs = 3_600_000;
/** If a design document is changed by mistake, and changed back within this time, its index is still there. */
const unusedMsMax = 24 * 3_600_000;
/** A query is tried again when the thread ended during it. Each time one more faulty document is known. */
const attemptsMax = 25;

export interface NodeIndexesOptions {
  readonly directory: string | undefined;
  readonly databases: Databases;
  readonly clock: Clock;
  /** Limits of users' functions. */
  readonly limits?: FunctionLimits;
  readonly onDefect?: (error: unknown) => void;
  /**
   * The indexes that the design documents of a database define. Without it, unused indexes stay until they are cleaned up by
   * request.
   */
  readonly usedIn?: (database: Database) => Promise<readonly IndexDefinition[]>;
}

type Task = { -readonly [name in keyof IndexerTask]: IndexerTask[name] };

interface IndexWish {
  readonly definition: IndexDefinition;
  readonly reduce: IndexReduce | undefined;
  /** The changes that the index must have. */
  readonly wanted: IndexedPlace;
}

interface Building {
  readonly task: Task;
  readonly done: Promise<IndexState>;
}

export class NodeIndexes implements Indexes {
  readonly #options: NodeIndexesOptions;
  readonly #thread: Thread<IndexQuestion>;
  readonly #queue = new ThreadQueue();
  /** The user who has queried a database last. Its builds count as his. */
  readonly #askers = new WeakMap<Database, string | undefined>();
  /** By database and definition. */
  readonly #building = new Map<string, Building>();
  /** By database and definition: the latest state of an index that the thread has open. Most queries find nothing new to add. */
  readonly #states = new Map<string, IndexState>();
  /**
   * By index: documents for which a function did not return, with their revisions. Such an index processes its documents one by
   * one.
   */
  readonly #blamed = new Map<string, Map<string, string>>();
  readonly #designs = new DesignUpdates((database, definition) =>
    this.#openOne(database, definition, 'true'),
  );
  /** The bytes of a database's indexes, so that its writes do not wait for the thread. */
  readonly #bytes = new WeakMap<Database, number | 'changed'>();
  /** By the name of a database that is being switched: the number of its copy. */
  readonly #copies = new Map<string, number>();
  readonly #cleanups: DueCleanups;
  readonly #answerMsMax: number;
  readonly #task: BackgroundTask;

  constructor(options: NodeIndexesOptions) {
    this.#options = options;
    const { directory, limits = functionLimits } = options;
    const module = new URL('./thread/index-thread', import.meta.url);
    this.#thread = new Thread({ module, data: { directory, limits }, heapMegabytesMax });
    this.#answerMsMax = limits.timeMsMax + graceMs;
    this.#cleanups = new DueCleanups(options.databases, unusedMsMax);
    this.#task = new BackgroundTask({
      clock: options.clock,
      run: () => this.removeUnused(),
      onFailure: (error) => {
        if (!this.#task.isClosed) options.onDefect?.(error);
      },
      pace: { afterMs: lookEveryMs },
    });
    this.#task.start();
  }

  /** Removes indexes of deleted databases, and those that no design document has named for a day. */
  async removeUnused(): Promise<void> {
    const { clock, databases, usedIn } = this.#options;
    // Without a thread no index is in use, and unused ones take only disk space.
    if (usedIn === undefined || !this.#thread.isRunning) return;
    const nowMs = clock.now();
    const due = this.#cleanups.take(nowMs);
    if (due.length === 0) return;
    try {
      for (const name of due) {
        if (!databases.has(name)) continue;
        const database = databases.get(name);
        await this.#keep(database, await usedIn(database), { nowMs, unusedMsMax });
      }
      for (const name of this.#copies.keys())
        if (databases.replication(name).switching === undefined) this.#copies.delete(name);
      const numbers = [
        ...databases.names().map((name) => databases.numberOf(name)),
        ...this.#copies.values(),
      ];
      await this.#ask(undefined, { kind: 'keepDatabases', numbers });
    } catch (error) {
      for (const name of due) this.#cleanups.add(name);
      throw error;
    }
  }

  async close(): Promise<void> {
    // A removal that is under way fails when the thread ends.
    void this.#task.close();
    this.#cleanups.close();
    await this.#thread.close();
  }

  activeTasks(): readonly IndexerTask[] {
    return [...this.#building.values()].map(({ task }) => task);
  }

  async cleanUp(database: Database, definitions: readonly IndexDefinition[]): Promise<void> {
    await this.#keep(database, definitions, { nowMs: this.#options.clock.now(), unusedMsMax: 0 });
  }

  /** @param options.reclaims removes indexes that no design document names, and frees the room of replaced rows */
  async bytesOf(database: Database, { reclaims }: { readonly reclaims: boolean }): Promise<number> {
    const known = this.#bytes.get(database);
    if (known === 0 || (typeof known === 'number' && !reclaims)) return known;
    const used = await this.#options.usedIn?.(database);
    if (reclaims && used !== undefined) await this.cleanUp(database, used);
    const question = { kind: 'bytes', database: this.#identityOf(database).number, reclaims } as const;
    const hasNone = !this.#bytes.has(database) && used?.length === 0;
    const bytes = hasNone ? 0 : await this.#again(() => this.#ask<number>(database, question));
    this.#bytes.set(database, bytes);
    return bytes;
  }

  /** Brings those indexes of a copy up to date that this node has built for the replica, so that no query waits after a switch. */
  async buildLike(copy: Database, replica: Database): Promise<void> {
    const used = (await this.#options.usedIn?.(copy)) ?? [];
    const built = used.length === 0 ? [] : await this.describe(replica, used);
    this.#copies.set(copy.name, this.#identityOf(copy).number);
    await this.#designs.update(
      copy,
      used.filter((_, at) => (built[at]?.place ?? 0) > 0),
    );
  }

  describe(
    database: Database,
    definitions: readonly IndexDefinition[],
  ): Promise<readonly (IndexFigures | undefined)[]> {
    const identity = this.#identityOf(database);
    return this.#again(() => this.#ask(database, { kind: 'describe', database: identity, definitions }));
  }

  async open(
    database: Database,
    definition: IndexDefinition,
    update: IndexUpdate,
    { asker, design = [], reduce }: IndexUse = {},
  ): Promise<OpenIndex> {
    this.#askers.set(database, asker);
    if (design.length < 2 || update === 'false') return this.#openOne(database, definition, update, reduce);
    // The query that builds a new index waits for the whole design document. Other queries wait only for their own index.
    const mayBeNew = update === 'true' && !this.#designs.knows(design);
    const isNew = mayBeNew && ((await this.describe(database, [definition]))[0]?.place ?? 0) === 0;
    const index = await this.#openOne(database, definition, update, reduce);
    const others = this.#designs.update(database, design);
    if (!isNew) return index;
    await others;
    return this.#openOne(database, definition, update, reduce);
  }

  async #openOne(
    database: Database,
    definition: IndexDefinition,
    update: IndexUpdate,
    reduce?: IndexReduce,
  ): Promise<OpenIndex> {
    const wanted = database.indexedNow();
    const current = () => this.#current(database, update, { definition, reduce, wanted });
    let state = await this.#again(current);
    // An index stays open as long as the thread lives. A new thread has it up to the same place or further.
    const ask = <Answer>(question: (index: number) => Promise<Answer>): Promise<Answer> => {
      let isFirst = true;
      return this.#again(async () => {
        if (!isFirst) state = await current();
        isFirst = false;
        return question(state.index);
      });
    };
    return {
      rowCount: state.rowCount,
      sequence: database.sequenceAt(state.at?.place ?? 0),
      rows: (query) =>
        this.#pages<string>({ database }, ask, async (index) => {
          if ((query.skip ?? 0) >= skipCountedMin) await this.#reduced(database, index, undefined);
          return this.#ask(database, { kind: 'rows', index, query });
        }),
      offset: (query) =>
        ask(async (index) => {
          for (;;) {
            const offset = await this.#ask<number | undefined>(database, { kind: 'offset', index, query });
            if (offset !== undefined) return offset;
          }
        }),
      groups: (query, reduce, level) => {
        const timeMsMax = reduce.source.startsWith('_') ? undefined : this.#answerMsMax;
        const first = async (index: number) => {
          await this.#reduced(database, index, reduce);
          return this.#ask<Page<ReducedGroup>>(
            database,
            { kind: 'groups', index, query, reduce, level },
            timeMsMax,
          );
        };
        return this.#pages({ database, timeMsMax }, ask, (index) => first(index).catch(tooSlowReduce));
      },
    };
  }

  /** Asks again if the thread ended, which is mostly the fault of another user's function. */
  async #again<Answer>(ask: () => Promise<Answer>): Promise<Answer> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof ThreadEnded) || this.#task.isClosed || attempt === attemptsMax)
          throw toldFailure(error);
      }
    }
  }

  async #current(database: Database, update: IndexUpdate, wish: IndexWish): Promise<IndexState> {
    if (update === 'true') return this.#bringUp(database, wish);
    const known = this.#states.get(this.#nameOf(database, wish.definition));
    const state = known ?? (await this.#openState(database, wish.definition));
    // If this fails, a query that waits for the index gets the same error.
    if (update === 'lazy') this.#bringUp(database, wish).catch(() => undefined);
    return state;
  }

  /**
   * Resolves when the index has everything up to `wanted`. Each index is updated by one caller at a time; others wait, and
   * check again.
   */
  async #bringUp(database: Database, { definition, reduce, wanted }: IndexWish): Promise<IndexState> {
    const name = this.#nameOf(database, definition);
    const known = this.#states.get(name);
    if (known !== undefined && database.hasAll(known.at)) return known;
    for (;;) {
      const building = this.#building.get(name);
      if (building === undefined) break;
      building.task.waiting += 1;
      const state = await building.done;
      if (hasReached(state.at, wanted)) return state;
    }
    const task = {
      database: database.name,
      definition,
      startedAtMs: this.#options.clock.now(),
      changesDone: 0,
      changesTotal: 0,
      waiting: 1,
    };
    const done = this.#build(database, { definition, name, task }).finally(() => {
      this.#building.delete(name);
      this.#bytes.set(database, 'changed');
    });
    this.#building.set(name, { task, done });
    const state = await done;
    this.#remember(name, state);
    if (task.changesDone >= reducedAheadMin) this.#reduceAhead(database, state.index, reduce);
    return state;
  }

  #nameOf(database: Database, definition: IndexDefinition): string {
    return JSON.stringify([this.#identityOf(database), definition]);
  }

  #remember(name: string, state: IndexState): void {
    this.#states.delete(name);
    this.#states.set(name, state);
    const [oldest] = this.#states.keys();
    if (oldest !== undefined && this.#states.size > statesMax) this.#states.delete(oldest);
  }

  async #build(
    database: Database,
    {
      definition,
      name,
      task,
    }: {
      readonly definition: IndexDefinition;
      readonly name: string;
      readonly task: Task;
    },
  ): Promise<IndexState> {
    let state = await this.#openState(database, definition);
    let changed = changedSince(database, state.overLimit);
    if (changed.length === 0) requireRunning(state);
    if (database.hasAll(state.at)) return state;
    const { index } = state;
    const bytesMax = await database.indexBytesMax({ isAnew: state.at === undefined });
    const feed = database.indexFeed(state.at);
    const underWay: Promise<IndexState>[] = [];
    const send = (take: () => Promise<IndexState>) => {
      // A batch may need several turns, and the next one begins where it ends.
      const taking = underWay.at(-1)?.then(take) ?? take();
      // A batch may fail while the next documents are read. The error is reported when the batch's turn comes.
      taking.catch(() => undefined);
      underWay.push(taking);
    };
    task.changesTotal = feed.end.place - feed.from;
    // A crash may have left some rows of a batch that was written in parts.
    const hasRemains = state.at === undefined && state.rowCount > 0;
    // A feed that starts at the beginning names each document once.
    const areNew = feed.from === 0 && (feed.isAnew || state.at === undefined);
    if (feed.isAnew || hasRemains) send(() => this.#ask(database, { kind: 'clear', index }));
    let after = feed.from;
    const size =
      bytesMax === undefined ? undefined : { database: this.#identityOf(database).number, bytesMax };
    for await (const { documents, through } of batchesOf(feed, definition)) {
      const batch = { index, documents, areNew, after, through, changed, size };
      send(() => this.#take(database, name, batch));
      changed = [];
      after = through.place;
      task.changesDone = after - feed.from;
      if (underWay.length > batchesUnderWay) state = await underWay.shift()!;
    }
    while (underWay.length > 0) state = await underWay.shift()!;
    return state;
  }

  /** Indexes a batch. A function that does not stop at its limit ends the thread; its document is left out from then on. */
  async #take(
    database: Database,
    name: string,
    { documents, ...taken }: Omit<Extract<IndexQuestion, { kind: 'take' }>, 'isCareful' | 'kind'>,
  ): Promise<IndexState> {
    const blamed = this.#blamed.get(name);
    const isCareful = blamed !== undefined;
    const isBlamed = (one: ChangedDocument) => blamed?.has(one.id) && blamed.get(one.id) === revisionIn(one);
    const judged = isCareful
      ? documents.map((one) => (isBlamed(one) ? { ...one, isBlamed: true as const } : one))
      : documents;
    try {
      let question: IndexQuestion = { kind: 'take', ...taken, documents: judged, isCareful };
      for (; ; question = { kind: 'takeOn', index: taken.index }) {
        const state = await this.#ask<IndexState | undefined>(database, question, this.#answerMsMax);
        if (state !== undefined) return state;
      }
    } catch (error) {
      if (isToBlame(error)) {
        const named = documents.filter(({ id }) => id === error.lastSign);
        const news = named.map((one) => [one.id, revisionIn(one)] as const);
        this.#blamed.set(name, new Map([...(blamed ?? []), ...news]));
      }
      throw error;
    }
  }

  /** Starts the thread. If its start fails, it would fail again, so the error is final. */
  async #begin(): Promise<void> {
    await this.#ask(undefined, { kind: 'begin' }).catch((error: unknown) => {
      throw isToBlame(error) ? toldFailure(error) : error;
    });
  }

  async #openState(database: Database, definition: IndexDefinition): Promise<IndexState> {
    // Loading the thread may take long on a slow machine, so that time does not count for the function's limit.
    if (!this.#thread.isRunning) await this.#begin();
    const question = { kind: 'open', database: this.#identityOf(database), definition } as const;
    return this.#ask<IndexState>(database, question, this.#answerMsMax).catch((error: unknown) => {
      if (!isToBlame(error)) throw error;
      throw failure(
        'compilation_error',
        'The function does not come to an end, or takes too much memory, before it sees a document.',
      );
    });
  }

  #identityOf({ firstIncarnation, inTurn }: Database): IndexedDatabase {
    return { incarnation: firstIncarnation, number: inTurn.keys.number };
  }

  /** Reduces in parts, so that other queries are answered in between. */
  async #reduced(database: Database, index: number, reduce: IndexReduce | undefined): Promise<void> {
    const timeMsMax = reduce === undefined || reduce.source.startsWith('_') ? undefined : this.#answerMsMax;
    while (!(await this.#ask<boolean>(database, { kind: 'reduce', index, reduce }, timeMsMax)));
  }

  /** Reduces after a long update, so that the next query does not wait for it. Users' functions run only for their queries. */
  #reduceAhead(database: Database, index: number, reduce: IndexReduce | undefined): void {
    const isBuiltIn = reduce?.source.startsWith('_') === true;
    // A query that needs these reductions computes what is missing, or gets the same error.
    this.#reduced(database, index, isBuiltIn ? reduce : undefined).catch(() => undefined);
  }

  /** Only the first page is tried again: after it the client has a part of the answer, which a new thread cannot continue. */
  async *#pages<Item>(
    { database, timeMsMax }: { readonly database: Database; readonly timeMsMax?: number | undefined },
    ask: (question: (index: number) => Promise<Page<Item>>) => Promise<Page<Item>>,
    first: (index: number) => Promise<Page<Item>>,
  ): AsyncIterable<readonly Item[]> {
    let page: Page<Item> | undefined = await ask(first);
    let { cursor } = page;
    try {
      for (;;) {
        yield page.items;
        if (cursor === undefined) return;
        // Frees the items that were sent before the next page arrives.
        page = undefined;
        page = await this.#ask<Page<Item>>(database, { kind: 'next', cursor }, timeMsMax);
        ({ cursor } = page);
      }
    } catch (error) {
      cursor = undefined;
      throw toldFailure(error);
    } finally {
      if (cursor !== undefined) await this.#ask(database, { kind: 'leave', cursor }).catch(() => undefined);
    }
  }

  async #keep(
    database: Database,
    definitions: readonly IndexDefinition[],
    { nowMs, unusedMsMax }: { readonly nowMs: number; readonly unusedMsMax: number },
  ): Promise<void> {
    const identity = this.#identityOf(database);
    await this.#again(() =>
      this.#ask(database, { kind: 'keep', database: identity, definitions, nowMs, unusedMsMax }),
    );
  }

  /** @param timeMsMax given for the questions that run a function or a selector of a user */
  async #ask<Answer>(
    database: Database | undefined,
    question: IndexQuestion,
    timeMsMax?: number,
  ): Promise<Answer> {
    if (this.#task.isClosed) throw failure('service_unavailable', 'The node is stopping.');
    try {
      const ask = () => this.#thread.ask<Answer>(question, timeMsMax);
      const wish = { isShort: timeMsMax === undefined, asker: database && this.#askers.get(database) };
      return await this.#queue.run(database?.name ?? '', ask, wish);
    } catch (error) {
      const isClosed = (error as ToldError).isClosed === true;
      if (isClosed || error instanceof ThreadEnded) this.#states.clear();
      if (isClosed) throw new ThreadEnded(false, {});
      throw error instanceof ThreadEnded ? error : toldFailure(error);
    }
  }
}

function tooSlowReduce(error: unknown): never {
  if (!isToBlame(error)) throw error;
  throw failure('function_failed', 'The reduce function does not come to an end, or takes too much memory.');
}

/** Turns an error of the thread, or its end, into an error for the client. */
function toldFailure(error: unknown): unknown {
  if (error instanceof ThreadEnded) {
    const why = error.cause instanceof Error ? error.cause.message : 'a function took too long';
    return failure('service_unavailable', `The index could not be read: ${why}. Ask again.`);
  }
  if (error instanceof Error) return error;
  const { code, reason } = error as ToldError;
  return isErrorCode(code) ? failure(code, reason) : new Error(reason);
}

/** Documents that have another revision now, or none. */
function changedSince(database: Database, documents: readonly StoredDocument[]): readonly string[] {
  const isChanged = ({ id, revision }: StoredDocument) => {
    const outcome = database.read(id);
    return outcome.kind !== 'found' || outcome.document.revision !== revision;
  };
  return documents.filter(isChanged).map(({ id }) => id);
}

interface Batch {
  readonly documents: readonly ChangedDocument[];
  /** The place in the feed up to which the batch goes. */
  readonly through: IndexedPlace;
}

/** Groups changes into batches that are limited in number and length. The last batch ends where the feed ends. */
async function* batchesOf({ changes, end }: IndexFeed, definition: IndexDefinition): AsyncIterable<Batch> {
  let documents: ChangedDocument[] = [];
  let length = 0;
  for await (const change of changes) {
    const changed = changedDocument(change, definition);
    documents.push(changed);
    length += changed.text?.length ?? 0;
    if (documents.length < documentsAtOnce && length < textAtOnce) continue;
    yield { documents, through: change.through };
    documents = [];
    length = 0;
  }
  yield { documents, through: end };
}

/** Design documents control a database and are not part of its content, so only a view that asks for them gets them. */
function changedDocument(
  { document, id, through }: IndexChange,
  definition: IndexDefinition,
): ChangedDocument {
  const { includesDesigns = false, showsPlace = false } = definition.kind === 'map' ? definition : {};
  if (document === undefined || (id.startsWith('_design/') && !includesDesigns))
    return { id, text: undefined };
  const { head, rest } = documentParts(document);
  const text = head + Buffer.from(rest.buffer, rest.byteOffset, rest.byteLength).toString();
  return { id, text: showsPlace ? `${text.slice(0, -1)},"_local_seq":${through.place}}` : text };
}
