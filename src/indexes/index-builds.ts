/**
 * Brings indexes up to date for indexes.ts. It reads the changes of a database, and sends them to the index thread in batches.
 *
 *     query ─► open ─► changes since then ─► take ─► take ─► … ─► rows
 *                       (200 documents or 1 MB at a time, three under way)
 */

import type { Database } from '../database/database.ts';
import { hasReached, type IndexChange, type IndexedPlace, type IndexFeed } from '../database/feed/index-feed.ts';
import { documentParts } from '../document/document.ts';
import { failure } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import { isToBlame } from '../runtime/thread.ts';
import type { IndexDefinition, IndexerTask, IndexReduce, IndexUpdate } from '../services/indexes.ts';
import { requireRunning, type StoredDocument } from './map-failures.ts';
import {
  type ChangedDocument,
  type IndexQuestion,
  type IndexRequest,
  type IndexState,
  isUserReduce,
  revisionIn,
} from './questions.ts';
import { type IndexThreadClient, identityOf } from './thread-client.ts';

const documentsAtOnce = 200;
const textAtOnce = 1_000_000;
const batchesUnderWay = 3;
const statesMax = 100;
/** After an update with so many changes, reductions are computed before a query needs them. */
const reducedAheadMin = 10_000;

type Task = { -readonly [name in keyof IndexerTask]: IndexerTask[name] };

interface IndexWish {
  readonly definition: IndexDefinition;
  readonly reduce: IndexReduce | undefined;
  /** The changes that the index must have. */
  readonly wanted: IndexedPlace;
}

export class IndexBuilds {
  readonly #thread: IndexThreadClient;
  readonly #clock: Clock;
  readonly #onBuilt: (database: Database) => void;
  /** By database and definition. */
  readonly #building = new Map<string, { readonly task: Task; readonly done: Promise<IndexState> }>();
  /** By database and definition: the latest state of an index that the thread has open. Most queries find nothing new to add. */
  readonly #states = new Map<string, IndexState>();
  /** By index: documents for which a function did not return, with their revisions. */
  readonly #blamed = new Map<string, Map<string, string>>();

  constructor(thread: IndexThreadClient, clock: Clock, onBuilt: (database: Database) => void) {
    this.#thread = thread;
    this.#clock = clock;
    this.#onBuilt = onBuilt;
  }

  activeTasks(): readonly IndexerTask[] {
    return [...this.#building.values()].map(({ task }) => task);
  }

  forgetStates(): void {
    this.#states.clear();
  }

  /** The state of the index for a query, after the update that the query asks for. */
  async current(database: Database, update: IndexUpdate, wish: IndexWish): Promise<IndexState> {
    if (update === 'true') return this.#bringUp(database, wish);
    const known = this.#states.get(nameOf(database, wish.definition));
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
    const name = nameOf(database, definition);
    const known = this.#states.get(name);
    if (known !== undefined && database.feed.hasAll(known.at)) return known;
    for (let building = this.#building.get(name); building; building = this.#building.get(name)) {
      building.task.waiting += 1;
      const state = await building.done;
      if (hasReached(state.at, wanted)) return state;
    }
    const task = {
      database: database.name,
      definition,
      startedAtMs: this.#clock.now(),
      changesDone: 0,
      changesTotal: 0,
      waiting: 1,
    };
    const done = this.#build(database, name, task).finally(() => {
      this.#building.delete(name);
      this.#onBuilt(database);
    });
    this.#building.set(name, { task, done });
    const state = await done;
    this.#remember(name, state);
    if (task.changesDone >= reducedAheadMin) this.#reduceAhead(database, state.index, reduce);
    return state;
  }

  #remember(name: string, state: IndexState): void {
    this.#states.delete(name);
    this.#states.set(name, state);
    const [oldest] = this.#states.keys();
    if (oldest !== undefined && this.#states.size > statesMax) this.#states.delete(oldest);
  }

  async #build(database: Database, name: string, task: Task): Promise<IndexState> {
    const { definition } = task;
    let state = await this.#openState(database, definition);
    let changed = changedSince(database, state.overLimit);
    if (changed.length === 0) requireRunning(state);
    if (database.feed.hasAll(state.at)) return state;
    const { index } = state;
    const bytesMax = await database.admission.indexBytesMax({ isAnew: state.at === undefined });
    const feed = database.feed.indexFeed(state.at);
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
    if (feed.isAnew || hasRemains) send(() => this.#thread.ask(database, { kind: 'clear', index }));
    let after = feed.from;
    const size = bytesMax === undefined ? undefined : { database: identityOf(database).number, bytesMax };
    for await (const { documents, through } of batchesOf(feed, definition)) {
      const batch = { kind: 'take', index, documents, areNew, after, through, changed, size } as const;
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
  async #take(database: Database, name: string, batch: Omit<IndexRequest<'take'>, 'blamed'>): Promise<IndexState> {
    const blamed = this.#blamed.get(name);
    try {
      let question: IndexQuestion = { ...batch, blamed };
      for (; ; question = { kind: 'takeOn', index: batch.index }) {
        const state = await this.#thread.ask<IndexState | undefined>(database, question);
        if (state !== undefined) return state;
      }
    } catch (error) {
      if (isToBlame(error)) {
        const named = batch.documents.filter(({ id }) => id === error.lastSign);
        const news = named.map((one) => [one.id, revisionIn(one)] as const);
        this.#blamed.set(name, new Map([...(blamed ?? []), ...news]));
      }
      throw error;
    }
  }

  async #openState(database: Database, definition: IndexDefinition): Promise<IndexState> {
    // Loading the thread may take long on a slow machine, so that time does not count for the function's limit.
    if (!this.#thread.isRunning) await this.#thread.begin();
    const question = { kind: 'open', database: identityOf(database), definition } as const;
    return this.#thread.ask<IndexState>(database, question).catch((error: unknown) => {
      if (!isToBlame(error)) throw error;
      throw failure(
        'compilation_error',
        'The function does not come to an end, or takes too much memory, before it sees a document.',
      );
    });
  }

  /** Reduces after a long update, so that the next query does not wait for it. Users' functions run only for their queries. */
  #reduceAhead(database: Database, index: number, reduce: IndexReduce | undefined): void {
    // A query that needs these reductions computes what is missing, or gets the same error.
    this.#thread.reduced(database, index, isUserReduce(reduce) ? undefined : reduce).catch(() => undefined);
  }
}

function nameOf(database: Database, definition: IndexDefinition): string {
  return JSON.stringify([identityOf(database), definition]);
}

/** Documents that have another revision now, or none. */
function changedSince(database: Database, documents: readonly StoredDocument[]): readonly string[] {
  const isChanged = ({ id, revision }: StoredDocument) => {
    const outcome = database.read(id);
    return outcome.kind !== 'found' || outcome.document.revision !== revision;
  };
  return documents.filter(isChanged).map(({ id }) => id);
}

type Batch = Pick<IndexRequest<'take'>, 'documents' | 'through'>;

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
function changedDocument({ document, id, through }: IndexChange, definition: IndexDefinition): ChangedDocument {
  const { includesDesigns = false, showsPlace = false } = definition.kind === 'map' ? definition : {};
  if (document === undefined || (id.startsWith('_design/') && !includesDesigns)) return { id, text: undefined };
  const { head, rest } = documentParts(document);
  const text = head + Buffer.from(rest.buffer, rest.byteOffset, rest.byteLength).toString();
  return { id, text: showsPlace ? `${text.slice(0, -1)},"_local_seq":${through.place}}` : text };
}
