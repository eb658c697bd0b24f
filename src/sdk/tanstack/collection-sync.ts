/**
 * Fills a TanStack DB collection from its start to its cleanup, for `tercet/tanstack`. It follows each database of the source, and
 * decides the collection's status: ready once all of them have answered and loaded, and empty with an error when one fails.
 */

import type { SyncConfig } from '@tanstack/db';
import { invalidCallError } from '../client/client-errors.ts';
import type { AnyCollectionRow, CollectionSource } from './collection-source.ts';
import { type CollectionRowChange, FollowedDatabase, type WrittenRow } from './followed-database.ts';

type SyncPort = Parameters<SyncConfig<AnyCollectionRow, string>['sync']>[0];

/** The mutations of a transaction name their collections, and this tells where they are stored. */
export const syncByCollection = new WeakMap<object, CollectionSync>();

export class CollectionSync {
  error: Error | undefined;
  readonly source: CollectionSource;
  readonly #port: SyncPort;
  readonly #databases = new Map<string | undefined, FollowedDatabase>();
  /** Databases that a list has had. Only a list makes the collection follow them again. */
  readonly #everListed = new Set<string | undefined>();
  #running = new AbortController();
  #hasList = false;

  constructor(source: CollectionSource, port: SyncPort) {
    this.source = source;
    this.#port = port;
    syncByCollection.set(port.collection, this);
    this.#start();
  }

  retry(): void {
    if (!this.error) return;
    this.error = undefined;
    this.#running = new AbortController();
    this.#start();
  }

  /** The app may write to a database that it has just made or joined, before the list has it. */
  async shown(database: string | undefined, written: WrittenRow): Promise<void> {
    const isLost = this.#everListed.has(database) && !this.#databases.has(database);
    if (!this.#running.signal.aborted && !isLost) await this.#follow(database).shown(written);
  }

  close(): void {
    this.error = undefined;
    this.#stop();
  }

  #start(): void {
    const { shared } = this.source;
    this.#hasList = !shared;
    if (shared) this.#failWith(this.#followList(shared(this.#running.signal), this.#running.signal));
    else this.#follow(undefined);
  }

  async #followList(lists: ReturnType<NonNullable<CollectionSource['shared']>>, signal: AbortSignal): Promise<void> {
    for await (const list of lists) {
      if (signal.aborted) return;
      const names = new Set<string | undefined>(list.filter(({ right }) => right !== 'none').map(({ name }) => name));
      const lost = [...this.#databases.keys()].filter((name) => this.#everListed.has(name) && !names.has(name));
      for (const name of names) {
        this.#everListed.add(name);
        this.#follow(name);
      }
      this.#hasList = true;
      this.#publish(this.#drop(lost));
    }
    throw invalidCallError('The device is closed.', 'closed');
  }

  #follow(name: string | undefined): FollowedDatabase {
    let database = this.#databases.get(name);
    if (!database) {
      database = new FollowedDatabase(this.source, name, (changes) => this.#publish(changes));
      this.#databases.set(name, database);
      this.#failWith(database.follow());
    }
    return database;
  }

  #drop(names: readonly (string | undefined)[]): CollectionRowChange[] {
    return names.flatMap((name) => {
      const database = this.#databases.get(name)!;
      this.#databases.delete(name);
      return database.stop();
    });
  }

  #stop(): CollectionRowChange[] {
    this.#running.abort();
    return this.#drop([...this.#databases.keys()]);
  }

  #publish(changes: readonly CollectionRowChange[]): void {
    const { begin, collection, commit, markReady, write } = this.#port;
    if (changes.length > 0) {
      begin();
      for (const change of changes) write(change);
      commit();
    }
    if (collection.status === 'ready' || !this.#hasList || this.#running.signal.aborted) return;
    if ([...this.#databases.values()].every(({ isReady }) => isReady)) markReady();
  }

  /** The rows go too: they would be out of date, and the person may have signed out. */
  #failWith(work: Promise<void>): void {
    const { signal } = this.#running;
    work.catch((error) => {
      if (signal.aborted) return;
      this.error = error;
      this.#publish(this.#stop());
      this.#port.markError(error);
    });
  }
}
