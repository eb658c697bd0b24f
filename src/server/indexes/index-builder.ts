/**
 * Brings view and Mango indexes up to date for index-manager.ts. It reads the changes feed of a database, and sends the
 * changed documents to the index worker thread in batches.
 *
 *     query ─► open ─► changes since then ─► take ─► take ─► … ─► rows
 *                       (200 documents or 1 MB at a time, three under way)
 */

import { renderDocumentParts } from '../../core/document/document.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { didRequestKillWorkerThread } from '../../core/runtime/thread.ts';
import type {
  IndexBuildProgress,
  IndexDefinition,
  IndexUpdateMode,
  ReduceFunctionSource,
} from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import {
  hasIndexReachedPosition,
  type IndexerChangesFeed,
  type IndexerFeedChange,
  type IndexerFeedPosition,
} from '../../storage/database/feed/index-feed.ts';
import { type MapFunctionFailedRevision, requireUnderMapFailureLimit } from './map-failures.ts';
import { type IndexThreadClient, indexedReplicaIdentityOf } from './thread-client.ts';
import {
  type DocumentToIndex,
  type IndexBuildState,
  type IndexThreadRequest,
  type IndexThreadRequestOf,
  isCustomReduceFunction,
  revisionOfDocumentToIndex,
} from './thread-messages.ts';

const batchDocumentsMax = 200;
const batchTextLengthMax = 1_000_000;
const batchesInFlightMax = 3;
const statesMax = 100;
/** After an update with so many changes, reductions are computed before a query needs them. */
const reducedAheadMin = 10_000;

type Task = { -readonly [name in keyof IndexBuildProgress]: IndexBuildProgress[name] };

interface IndexTarget {
  readonly definition: IndexDefinition;
  readonly reduce: ReduceFunctionSource | undefined;
  /** The changes that the index must have. */
  readonly wanted: IndexerFeedPosition;
}

export class IndexBuilder {
  readonly #thread: IndexThreadClient;
  readonly #clock: Clock;
  readonly #onBuilt: (database: Database) => void;
  /** By database and definition. */
  readonly #building = new Map<string, { readonly task: Task; readonly done: Promise<IndexBuildState> }>();
  /** By database and definition: the latest state of an index that the thread has open. Most queries find nothing new to add. */
  readonly #states = new Map<string, IndexBuildState>();
  /** By index: documents for which a function did not return, with their revisions. */
  readonly #blamed = new Map<string, Map<string, string>>();

  constructor(thread: IndexThreadClient, clock: Clock, onBuilt: (database: Database) => void) {
    this.#thread = thread;
    this.#clock = clock;
    this.#onBuilt = onBuilt;
  }

  activeTasks(): readonly IndexBuildProgress[] {
    return [...this.#building.values()].map(({ task }) => task);
  }

  forgetStates(): void {
    this.#states.clear();
  }

  /** The state of the index for a query, after the update that the query asks for. */
  async current(database: Database, update: IndexUpdateMode, target: IndexTarget): Promise<IndexBuildState> {
    if (update === 'true') return this.#catchUp(database, target);
    const known = this.#states.get(nameOf(database, target.definition));
    const state = known ?? (await this.#openState(database, target.definition));
    // If this fails, a query that waits for the index gets the same error.
    if (update === 'lazy') this.#catchUp(database, target).catch(() => undefined);
    return state;
  }

  /**
   * Resolves when the index has reached `wanted`. One caller at a time updates an index; others wait and check again.
   */
  async #catchUp(database: Database, { definition, reduce, wanted }: IndexTarget): Promise<IndexBuildState> {
    const name = nameOf(database, definition);
    const known = this.#states.get(name);
    if (known !== undefined && database.feed.hasAll(known.at)) return known;
    for (let building = this.#building.get(name); building; building = this.#building.get(name)) {
      building.task.waiting += 1;
      const state = await building.done;
      if (hasIndexReachedPosition(state.at, wanted)) return state;
    }
    const task = {
      database: database.name,
      definition,
      startedAtMs: this.#clock.now(),
      changesDone: 0,
      changesTotal: 0,
      waiting: 1,
    };
    const done = this.#build(database, name, task)
      .then(
        (state) => this.#remember(name, state),
        (error: unknown) => {
          // The update may have written some batches, so the next one asks the thread for the state.
          this.#states.delete(name);
          throw error;
        },
      )
      .finally(() => {
        this.#building.delete(name);
        this.#onBuilt(database);
      });
    this.#building.set(name, { task, done });
    const state = await done;
    if (task.changesDone >= reducedAheadMin) this.#reduceAhead(database, state.index, reduce);
    return state;
  }

  #remember(name: string, state: IndexBuildState): IndexBuildState {
    this.#states.delete(name);
    this.#states.set(name, state);
    const [oldest] = this.#states.keys();
    if (oldest !== undefined && this.#states.size > statesMax) this.#states.delete(oldest);
    return state;
  }

  async #build(database: Database, name: string, task: Task): Promise<IndexBuildState> {
    const { definition } = task;
    const known = this.#thread.isRunning ? this.#states.get(name) : undefined;
    let state = known ?? (await this.#openState(database, definition));
    let changed = changedSince(database, state.overLimit);
    if (changed.length === 0) requireUnderMapFailureLimit(state);
    if (database.feed.hasAll(state.at)) return state;
    const { index } = state;
    const bytesMax = await database.admission.indexBytesMax({ isAnew: state.at === undefined });
    const feed = database.feed.indexFeed(state.at);
    const inFlight: Promise<IndexBuildState>[] = [];
    const send = (take: () => Promise<IndexBuildState>) => {
      // A batch may need several time slices, and the next one begins where it ends.
      const taking = inFlight.at(-1)?.then(take) ?? take();
      // A batch may fail while the next documents are read. The error is reported when the batch is awaited.
      taking.catch(() => undefined);
      inFlight.push(taking);
    };
    task.changesTotal = feed.end.place - feed.from;
    // A crash may have left some rows of a batch that was written in parts.
    const hasRemains = state.at === undefined && state.rowCount > 0;
    // A feed that starts at the beginning names each document once.
    const areNew = feed.from === 0 && (feed.isAnew || state.at === undefined);
    if (feed.isAnew || hasRemains) send(() => this.#thread.request(database, { kind: 'clear', index }));
    let after = feed.from;
    const size = bytesMax === undefined ? undefined : { database: indexedReplicaIdentityOf(database).number, bytesMax };
    for await (const { documents, through } of batchesOf(feed, definition)) {
      const batch = { kind: 'take', index, documents, areNew, after, through, changed, size } as const;
      send(() => this.#indexBatch(database, name, batch));
      changed = [];
      after = through.place;
      task.changesDone = after - feed.from;
      if (inFlight.length > batchesInFlightMax) state = await inFlight.shift()!;
    }
    while (inFlight.length > 0) state = await inFlight.shift()!;
    return state;
  }

  /** Indexes a batch. A function that does not stop at its limit ends the thread; its document is left out from then on. */
  async #indexBatch(
    database: Database,
    name: string,
    batch: Omit<IndexThreadRequestOf<'take'>, 'blamed'>,
  ): Promise<IndexBuildState> {
    const blamed = this.#blamed.get(name);
    try {
      let request: IndexThreadRequest = { ...batch, blamed };
      for (; ; request = { kind: 'resume', index: batch.index }) {
        const state = await this.#thread.request<IndexBuildState | undefined>(database, request);
        if (state !== undefined) return state;
      }
    } catch (error) {
      if (didRequestKillWorkerThread(error)) {
        const named = batch.documents.filter(({ id }) => id === error.lastSign);
        const newlyBlamed = named.map((one) => [one.id, revisionOfDocumentToIndex(one)] as const);
        this.#blamed.set(name, new Map([...(blamed ?? []), ...newlyBlamed]));
      }
      throw error;
    }
  }

  async #openState(database: Database, definition: IndexDefinition): Promise<IndexBuildState> {
    // Loading the thread may take long on a slow machine, so that time does not count for the function's limit.
    if (!this.#thread.isRunning) await this.#thread.begin();
    const request = { kind: 'open', database: indexedReplicaIdentityOf(database), definition } as const;
    return this.#thread.request<IndexBuildState>(database, request).catch((error: unknown) => {
      if (!didRequestKillWorkerThread(error)) throw error;
      throw failure(
        'compilation_error',
        'The function does not come to an end, or takes too much memory, before it sees a document.',
      );
    });
  }

  /** Reduces after a long update, so that the next query does not wait for it. Users' functions run only for their queries. */
  #reduceAhead(database: Database, index: number, reduce: ReduceFunctionSource | undefined): void {
    // A query that needs these reductions computes what is missing, or gets the same error.
    this.#thread
      .computeReductions(database, index, isCustomReduceFunction(reduce) ? undefined : reduce)
      .catch(() => undefined);
  }
}

function nameOf(database: Database, definition: IndexDefinition): string {
  return JSON.stringify([indexedReplicaIdentityOf(database), definition]);
}

/** Documents that have another revision now, or none. */
function changedSince(database: Database, documents: readonly MapFunctionFailedRevision[]): readonly string[] {
  const isChanged = ({ id, revision }: MapFunctionFailedRevision) => {
    const outcome = database.read(id);
    return outcome.kind !== 'found' || outcome.document.revision !== revision;
  };
  return documents.filter(isChanged).map(({ id }) => id);
}

type Batch = Pick<IndexThreadRequestOf<'take'>, 'documents' | 'through'>;

/** Groups changes into batches that are limited in number and length. The last batch ends where the feed ends. */
async function* batchesOf({ changes, end }: IndexerChangesFeed, definition: IndexDefinition): AsyncIterable<Batch> {
  let documents: DocumentToIndex[] = [];
  let length = 0;
  for await (const change of changes) {
    const changed = changedDocument(change, definition);
    documents.push(changed);
    length += changed.text?.length ?? 0;
    if (documents.length < batchDocumentsMax && length < batchTextLengthMax) continue;
    yield { documents, through: change.through };
    documents = [];
    length = 0;
  }
  yield { documents, through: end };
}

/** Design documents control a database and are not part of its content, so only a view that asks for them gets them. */
function changedDocument({ document, id, through }: IndexerFeedChange, definition: IndexDefinition): DocumentToIndex {
  const { includesDesigns = false, showsPlace = false } = definition.kind === 'map' ? definition : {};
  if (document === undefined || (id.startsWith('_design/') && !includesDesigns)) return { id, text: undefined };
  const { head, rest } = renderDocumentParts(document);
  const text = head + Buffer.from(rest.buffer, rest.byteOffset, rest.byteLength).toString();
  return { id, text: showsPlace ? `${text.slice(0, -1)},"_local_seq":${through.place}}` : text };
}
