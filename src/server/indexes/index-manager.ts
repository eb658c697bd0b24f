/**
 * The secondary indexes of a node, as views and Mango queries use them (services/indexes.ts): it opens, updates,
 * queries and removes them. The files of this folder run on the main thread and read the changes feed. Those of thread/
 * run in a worker thread, which turns changes into rows and answers queries.
 *
 * 1. An index has the changes committed on this node, in the order of the changes feed, and knows its place in the feed.
 * 2. A query for the present state waits until the index has every write from before the query.
 * 3. The thread may end at any moment. A new thread continues from the last batch on its disk.
 * 4. Databases share the thread fairly. A long batch is indexed in several time slices.
 */

import { existsSync } from 'node:fs';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { didRequestKillWorkerThread } from '../../core/runtime/thread.ts';
import type {
  IndexBuildProgress,
  IndexDefinition,
  IndexOpenOptions,
  IndexScanQuery,
  IndexService,
  IndexSnapshot,
  IndexStats,
  IndexUpdateMode,
  ReducedViewRow,
  ReduceFunctionSource,
  ScannedIndexRow,
} from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { defaultSandboxLimits, type SandboxLimits } from '../functions/sandbox.ts';
import { IndexCleanupSchedule } from './cleanup-schedule.ts';
import { DesignDocumentIndexUpdater } from './design-index-updater.ts';
import { IndexBuilder } from './index-builder.ts';
import { IndexThreadClient, indexedReplicaIdentityOf } from './thread-client.ts';
import type { IndexResultPage, IndexThreadRequest } from './thread-messages.ts';

/** A query that skips fewer rows reads them. For more, the rows of the index are counted first, which makes later queries fast. */
const skipCountedMin = 1_000;
const cleanupIntervalMs = 3_600_000;
/** If a design document is changed by mistake, and changed back within this time, its index is still there. */
const unusedMsMax = 24 * 3_600_000;
/** An erasure waits so long for a moment in which no query is being read. Then it interrupts the queries. */
const reopenWaitSecondsMax = 600;

export interface IndexManagerOptions {
  readonly directory: string | undefined;
  readonly databases: Databases;
  readonly clock: Clock;
  readonly limits?: SandboxLimits;
  readonly onDefect?: (error: unknown) => void;
  /** The indexes that a database's design documents define. Without it, unused indexes go only on request. */
  readonly usedIn?: (database: Database) => Promise<readonly IndexDefinition[]>;
}

export class IndexManager implements IndexService {
  readonly #options: IndexManagerOptions;
  readonly #thread: IndexThreadClient;
  readonly #builder: IndexBuilder;
  readonly #designs = new DesignDocumentIndexUpdater((database, definition) =>
    this.#openOne(database, definition, 'true'),
  );
  /** The bytes of a database's indexes, so that its writes do not wait for the thread. */
  readonly #bytes = new WeakMap<Database, number | 'changed'>();
  /** By the name of a database that is being switched: the number of its copy. */
  readonly #copies = new Map<string, number>();
  readonly #cleanups: IndexCleanupSchedule;
  readonly #task: BackgroundTask;

  constructor(options: IndexManagerOptions) {
    this.#options = options;
    const { clock, directory, limits = defaultSandboxLimits } = options;
    this.#thread = new IndexThreadClient(directory, limits, clock, () => this.#builder.forgetStates());
    this.#builder = new IndexBuilder(this.#thread, clock, (database) => this.#bytes.set(database, 'changed'));
    this.#cleanups = new IndexCleanupSchedule(options.databases, unusedMsMax);
    this.#task = new BackgroundTask({
      clock,
      run: () => this.removeUnused(),
      onFailure: (error) => {
        if (!this.#task.isClosed) options.onDefect?.(error);
      },
      pace: { afterMs: cleanupIntervalMs },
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
        try {
          const kept = { database: indexedReplicaIdentityOf(database), definitions: await usedIn(database) };
          await this.#request(database, { kind: 'keep', ...kept, nowMs, unusedMsMax });
        } catch (error) {
          // A replica that is being replaced or deleted refuses reads. Its successor becomes due when it opens.
          if (!(error instanceof TercetError && database.isRetired)) throw error;
        }
      }
      await this.#removeOfDeletedDatabases();
    } catch (error) {
      for (const name of due) this.#cleanups.add(name);
      throw error;
    }
  }

  async #removeOfDeletedDatabases(): Promise<void> {
    const { databases } = this.#options;
    for (const name of this.#copies.keys())
      if (databases.replication(name).switching === undefined) this.#copies.delete(name);
    const numbers = [...databases.names().map((name) => databases.numberOf(name)), ...this.#copies.values()];
    await this.#request(undefined, { kind: 'keepDatabases', numbers });
  }

  /** Leaves only rows of the present documents: it updates the indexes of a database, and removes those that it cannot update. */
  async eraseRows(database: Database): Promise<void> {
    if (!this.#mayHaveIndexes) return;
    const used = (await this.#options.usedIn?.(database)) ?? [];
    const built = await this.describe(database, used);
    const kept = new Set(used);
    for (const definition of used.filter((_, at) => built[at] !== undefined))
      await this.#openOne(database, definition, 'true').catch((error: unknown) => {
        if (!(error instanceof TercetError) || database.isRetired) throw error;
        kept.delete(definition);
      });
    await this.cleanUp(database, [...kept]);
    await this.#request(database, { kind: 'erase', database: indexedReplicaIdentityOf(database).number });
  }

  /** Removes the indexes of deleted databases. Then it rewrites the files of removed indexes, and of those of {@link eraseRows}. */
  async eraseFiles(): Promise<void> {
    if (!this.#mayHaveIndexes) return;
    await this.#removeOfDeletedDatabases();
    if (this.#options.directory === undefined || !(await this.#request(undefined, { kind: 'isRewriteDue' }))) return;
    // The snapshot of a query would keep its rows.
    await this.#reopen();
    while (!(await this.#request<boolean>(undefined, { kind: 'rewrite' })));
    // The MANIFEST names keys of the former files, and these keys have what the documents emitted.
    await this.#reopen();
  }

  async #reopen(): Promise<void> {
    for (let seconds = 0; ; seconds += 1) {
      this.#thread.closeLeftCursors();
      if (await this.#request(undefined, { kind: 'reopen', interrupts: seconds >= reopenWaitSecondsMax })) return;
      await this.#task.pause(1_000);
    }
  }

  get #mayHaveIndexes(): boolean {
    const { directory } = this.#options;
    return this.#thread.isRunning || (directory !== undefined && existsSync(directory));
  }

  async close(): Promise<void> {
    // A removal that is under way fails when the thread ends.
    void this.#task.close();
    this.#cleanups.close();
    await this.#thread.close();
  }

  activeTasks(): readonly IndexBuildProgress[] {
    return this.#builder.activeTasks();
  }

  async cleanUp(database: Database, definitions: readonly IndexDefinition[]): Promise<void> {
    const kept = { database: indexedReplicaIdentityOf(database), definitions };
    await this.#request(database, { kind: 'keep', ...kept, nowMs: this.#options.clock.now(), unusedMsMax: 0 });
  }

  /** @param options.reclaims removes indexes that no design document names, and frees the space of replaced rows */
  async bytesOf(database: Database, { reclaims }: { readonly reclaims: boolean }): Promise<number> {
    const known = this.#bytes.get(database);
    if (known === 0 || (typeof known === 'number' && !reclaims)) return known;
    const used = await this.#options.usedIn?.(database);
    if (reclaims && used !== undefined) await this.cleanUp(database, used);
    const request = { kind: 'bytes', database: indexedReplicaIdentityOf(database).number, reclaims } as const;
    const hasNone = !this.#bytes.has(database) && used?.length === 0;
    const bytes = hasNone ? 0 : await this.#request<number>(database, request);
    this.#bytes.set(database, bytes);
    return bytes;
  }

  /** Brings those indexes of a copy up to date that this node has built for the replica, so that no query waits after a switch. */
  async buildLike(copy: Database, replica: Database): Promise<void> {
    const used = (await this.#options.usedIn?.(copy)) ?? [];
    const built = used.length === 0 ? [] : await this.describe(replica, used);
    this.#copies.set(copy.name, indexedReplicaIdentityOf(copy).number);
    await this.#designs.update(
      copy,
      used.filter((_, at) => (built[at]?.place ?? 0) > 0),
    );
  }

  describe(database: Database, definitions: readonly IndexDefinition[]): Promise<readonly (IndexStats | undefined)[]> {
    return this.#request(database, { kind: 'describe', database: indexedReplicaIdentityOf(database), definitions });
  }

  async open(
    database: Database,
    definition: IndexDefinition,
    update: IndexUpdateMode,
    { requester, design = [], reduce }: IndexOpenOptions = {},
  ): Promise<IndexSnapshot> {
    this.#thread.requesters.set(database, requester);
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
    update: IndexUpdateMode,
    reduce?: ReduceFunctionSource,
  ): Promise<IndexSnapshot> {
    const thread = this.#thread;
    const wanted = database.feed.indexedNow();
    const current = () => this.#builder.current(database, update, { definition, reduce, wanted });
    let state = await thread.withRetries(current);
    // An index stays open as long as the thread lives. A new thread has it up to the same place or further.
    const ask = <Result>(request: (index: number) => Promise<Result>): Promise<Result> => {
      let isFirst = true;
      return thread.withRetries(async () => {
        if (!isFirst) state = await current();
        isFirst = false;
        return request(state.index);
      });
    };
    return {
      rowCount: state.rowCount,
      failures: state.failures,
      lastFailedId: state.lastFailure?.id,
      sequence: database.feed.sequenceAt(state.at?.place ?? 0),
      rows: (query) => {
        const first = async (index: number) => {
          if ((query.skip ?? 0) >= skipCountedMin) await thread.computeReductions(database, index, undefined);
          return thread.request<IndexResultPage<string>>(database, { kind: 'rows', index, query });
        };
        return thread.pages(database, () => ask(first));
      },
      scan: (whole, onResumed) =>
        scanAcrossInterruptions(whole, onResumed, (query) =>
          thread.pages(database, () =>
            ask((index) => thread.request<IndexResultPage<string>>(database, { kind: 'scan', index, query })),
          ),
        ),
      offset: (query) =>
        ask(async (index) => {
          for (;;) {
            const offset = await thread.request<number | undefined>(database, { kind: 'offset', index, query });
            if (offset !== undefined) return offset;
          }
        }),
      groups: (query, reduce, level) => {
        const first = async (index: number) => {
          await thread.computeReductions(database, index, reduce);
          return thread.request<IndexResultPage<ReducedViewRow>>(database, {
            kind: 'groups',
            index,
            query,
            reduce,
            level,
          });
        };
        return thread.pages(database, () => ask((index) => first(index).catch(tooSlowReduce)), reduce);
      },
    };
  }

  /** For a request that names no open index, so that a new thread can answer it too. */
  #request<Result>(database: Database | undefined, request: IndexThreadRequest): Promise<Result> {
    return this.#thread.withRetries(() => this.#thread.request<Result>(database, request));
  }
}

/** The function of any view can bring the thread down. A Mango query outlasts that, and goes on behind its last row. */
async function* scanAcrossInterruptions(
  query: IndexScanQuery,
  onResumed: (() => Promise<void>) | undefined,
  read: (query: IndexScanQuery) => AsyncIterable<readonly string[]>,
): AsyncGenerator<readonly ScannedIndexRow[]> {
  let { after } = query;
  for (let isResuming = false; ; isResuming = true) {
    const start = after;
    try {
      for await (const texts of read({ ...query, after })) {
        if (isResuming) await onResumed?.();
        isResuming = false;
        const rows = JSON.parse(`[${texts.join(',')}]`) as ScannedIndexRow[];
        after = rows.at(-1) ?? after;
        yield rows;
      }
      return;
    } catch (error) {
      if (after === start || !(error instanceof TercetError) || error.code !== 'service_unavailable') throw error;
    }
  }
}

function tooSlowReduce(error: unknown): never {
  if (!didRequestKillWorkerThread(error)) throw error;
  throw failure('function_failed', 'The reduce function does not come to an end, or takes too much memory.');
}
