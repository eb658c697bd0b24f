/**
 * Follows one database's live query for a TanStack DB collection (collection-sync.ts), and passes on only the rows that differ.
 *
 * It also tells when the rows have a write of the app. Mostly a result brings the written revision. But the document may be outside
 * the selector, or may have changed again. Then the query begins anew, because its first result has all earlier writes.
 */

import type { ChangeMessageOrDeleteKeyMessage } from '@tanstack/db';
import type { Doc, LiveResult } from '../client/client.ts';
import { hasHttpStatus, invalidCallError } from '../client/client-errors.ts';
import { abortableSleep } from '../client/requests/waiting.ts';
import {
  type AnyCollectionRow,
  type CollectionDatabase,
  type CollectionSource,
  keyOfCollectionRow,
} from './collection-source.ts';
import { isEqualAsJson } from './row-mutations.ts';

export type CollectionRowChange = ChangeMessageOrDeleteKeyMessage<AnyCollectionRow, string>;

/** A deletion has neither revision. */
export interface WrittenRow {
  readonly id: string;
  /** The row that the app has changed. */
  readonly original: object;
  readonly rev?: string | undefined;
  /** A transaction does not tell its revisions. Its database has one line of them, so any later one than this has the write. */
  readonly replacedRev?: string;
}

interface AwaitedWrite extends WrittenRow {
  /** Also those of the document's earlier writes. */
  readonly resolvers: readonly (() => void)[];
}

/** The rows that queries have given, unlike optimistic ones. */
const queriedRows = new WeakSet<object>();
const revisionWaitMs = 500;
const deniedRetryMs = 1_000;

export class FollowedDatabase {
  readonly #source: CollectionSource;
  readonly #name: string | undefined;
  readonly #publish: (changes: readonly CollectionRowChange[]) => void;
  readonly #stopped = new AbortController();
  readonly #awaited = new Map<string, AwaitedWrite>();
  #shown = new Map<string, { document: Doc<object>; readonly row: AnyCollectionRow }>();
  #query = new AbortController();
  #hasQueryAnswered = false;
  #hasResult = false;
  #isLoading = false;
  /** The device has stopped waiting for its first sync. */
  #isOverdue = false;
  #cancelRestart: (() => void) | undefined;

  constructor(
    source: CollectionSource,
    name: string | undefined,
    publish: (changes: readonly CollectionRowChange[]) => void,
  ) {
    this.#source = source;
    this.#name = name;
    this.#publish = publish;
  }

  /** Whether the rows are all that the collection should wait for. */
  get isReady(): boolean {
    return this.#hasResult && (!this.#isLoading || this.#isOverdue);
  }

  /** Runs until `stop`, or rejects. */
  async follow(): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      try {
        await this.#runQuery();
      } catch (error) {
        if (signal.aborted) return;
        // The list drops a lost database a moment later, unless the person has joined again.
        if (!this.#source.shared || !hasHttpStatus(error, 403, 404)) throw error;
        this.#show([], new Set(this.#awaited.values()));
        // Only `stop` rejects the sleep, and that ends the loop.
        await Promise.allSettled([abortableSleep(deniedRetryMs, signal)]);
      }
    }
  }

  /** Resolves when the collection has been given this write or a later one, and at `stop`. */
  shown(written: WrittenRow): Promise<void> {
    return new Promise((resolve) => {
      const resolvers = [...(this.#awaited.get(written.id)?.resolvers ?? []), resolve];
      const awaited = { ...written, resolvers };
      this.#awaited.set(written.id, awaited);
      if (this.#has(written)) this.#release(awaited);
      this.#planRestart();
    });
  }

  /** Gives the changes that remove its rows. */
  stop(): CollectionRowChange[] {
    this.#stopped.abort();
    this.#query.abort();
    for (const awaited of this.#awaited.values()) this.#release(awaited);
    this.#planRestart();
    return this.#changesTo([]);
  }

  async #runQuery(): Promise<void> {
    this.#query = new AbortController();
    this.#hasQueryAnswered = false;
    const { signal } = this.#query;
    const earlier = new Set(this.#awaited.values());
    const database = this.#source.open(this.#name);
    // The query fails for the same reasons, and reports them.
    void Promise.allSettled([this.#noteOverdue(database, signal)]);
    for await (const documents of database.live(this.#source.query, { signal, includeLoading: 'ready' in database })) {
      if (signal.aborted) return;
      this.#hasQueryAnswered = true;
      this.#show(documents, earlier);
    }
    // A query ends when the app closes its database. `open` then opens it again, unless the whole device is closed.
    if (!this.#hasQueryAnswered) throw invalidCallError('The device is closed.', 'closed');
  }

  /** When a first sync ends, the query tells it together with the last rows. Only a sync that stalls needs this. */
  async #noteOverdue(database: CollectionDatabase, signal: AbortSignal): Promise<void> {
    await database.ready?.({ signal, deadlineMs: Infinity });
    if (!database.sync?.isLoading) return;
    this.#isOverdue = true;
    this.#publish([]);
  }

  /** @param earlier writes from before the query */
  #show(documents: LiveResult<object>, earlier: ReadonlySet<AwaitedWrite>): void {
    this.#hasResult = true;
    this.#isLoading = documents.isLoading ?? false;
    this.#publish(this.#changesTo(documents));
    for (const awaited of this.#awaited.values())
      if (earlier.has(awaited) || this.#has(awaited)) this.#release(awaited);
    this.#planRestart();
  }

  /** A query keeps the objects of unchanged documents, so only a new query has its documents compared. */
  #changesTo(documents: readonly Doc<object>[]): CollectionRowChange[] {
    const changes: CollectionRowChange[] = [];
    const before = this.#shown;
    this.#shown = new Map();
    for (const document of documents) {
      let shown = before.get(document._id);
      if (shown?.document !== document) {
        const row: AnyCollectionRow = { ...document, ...(this.#name !== undefined && { _database: this.#name }) };
        queriedRows.add(row);
        if (shown?.row._rev === row._rev && isEqualAsJson(shown!.row, row)) shown!.document = document;
        else {
          changes.push({ type: shown ? 'update' : 'insert', value: row });
          shown = { document, row };
        }
      }
      this.#shown.set(document._id, shown!);
    }
    for (const id of before.keys())
      if (!this.#shown.has(id)) changes.push({ type: 'delete', key: keyOfCollectionRow(this.#name, id) });
    return changes;
  }

  #has({ id, original, replacedRev, rev }: WrittenRow): boolean {
    const shownRev = this.#shown.get(id)?.document._rev;
    // A query had the row before this write, so a result without the row is a later one.
    if (shownRev === undefined) return queriedRows.has(original);
    return replacedRev ? Number.parseInt(shownRev, 10) > Number.parseInt(replacedRev, 10) : shownRev === rev;
  }

  #release({ id, resolvers }: AwaitedWrite): void {
    this.#awaited.delete(id);
    for (const resolve of resolvers) resolve();
  }

  /** A query that has not answered yet goes on, or a stream of writes could keep it from ever answering. */
  #planRestart(): void {
    if (this.#awaited.size === 0 || !this.#hasQueryAnswered) {
      this.#cancelRestart?.();
      this.#cancelRestart = undefined;
    } else if (!this.#cancelRestart) void this.#restartLater();
  }

  async #restartLater(): Promise<void> {
    let own: unknown;
    await abortableSleep(revisionWaitMs, undefined, (wake) => {
      own = wake;
      this.#cancelRestart = wake;
    });
    if (own !== this.#cancelRestart) return;
    this.#cancelRestart = undefined;
    if (this.#hasQueryAnswered) this.#query.abort();
  }
}
