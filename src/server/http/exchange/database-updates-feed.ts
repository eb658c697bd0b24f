/**
 * The in-memory log behind the HTTP endpoint `_db_updates`: which databases were created, updated or deleted. Like
 * CouchDB, the log keeps only the latest update of each database. It lasts as long as the process, so a sequence of an
 * earlier process starts from the beginning.
 */

import type { RandomSource } from '../../../core/runtime/ports.ts';
import { watchDeviceMergeRules } from '../../../storage/database/conflicts/device-merge-rules.ts';
import type { Databases } from '../../../storage/database/databases.ts';

/** Deleted databases stay in the log too, so they need a limit of their own. */
const deletedMax = 100_000;

export interface DatabaseUpdatesFeedEntry {
  readonly name: string;
  readonly kind: 'created' | 'updated' | 'deleted';
  readonly number: number;
}

export class DatabaseUpdatesFeed {
  readonly #process: string;
  readonly #latest = new Map<string, DatabaseUpdatesFeedEntry>();
  /** In the order of their numbers. Updates that later ones have replaced stay until the list is long enough to be tidied. */
  #ordered: DatabaseUpdatesFeedEntry[] = [];
  #compactedLength = 0;
  readonly #listeners = new Set<() => void>();
  readonly #watchers = new Map<string, Set<(name: string) => void>>();
  readonly #stops: readonly (() => void)[];
  #last = 0;

  constructor(databases: Databases, random: RandomSource) {
    this.#process = random.hex(6);
    for (const name of databases.names()) this.#record(name, 'created');
    this.#stops = [
      databases.onUpdate(({ name, kind }) => this.#record(name, kind)),
      watchDeviceMergeRules(databases, (name) => this.#tellWatchers(name)),
    ];
  }

  close(): void {
    for (const stop of this.#stops) stop();
  }

  lastSequence(): string {
    return this.#sequence(this.#last);
  }

  sequenceOf(update: DatabaseUpdatesFeedEntry): string {
    return this.#sequence(update.number);
  }

  /** Oldest first. There are none after `now`, and a sequence of another process counts as the beginning. */
  after(since: string): DatabaseUpdatesFeedEntry[] {
    const from = this.numberOf(since);
    const start = this.#ordered.findLastIndex((update) => update.number <= from) + 1;
    return this.#ordered.slice(start).filter((update) => this.#latest.get(update.name) === update);
  }

  numberOf(since: string): number {
    if (since === 'now') return this.#last;
    const [number, process] = since.split('-');
    return process === this.#process ? Number(number) : 0;
  }

  /** Resolves at the next update or when `signal` aborts. */
  next(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.#listeners.delete(done);
        signal.removeEventListener('abort', done);
        resolve();
      };
      if (signal.aborted) return resolve();
      this.#listeners.add(done);
      signal.addEventListener('abort', done, { once: true });
    });
  }

  /** Calls back for each update of one database, and when its rules for merges change. The returned function stops that. */
  watch(name: string, watcher: (name: string) => void): () => void {
    const watchers = this.#watchers.get(name) ?? new Set();
    this.#watchers.set(name, watchers.add(watcher));
    return () => {
      watchers.delete(watcher);
      if (watchers.size === 0) this.#watchers.delete(name);
    };
  }

  #record(name: string, kind: DatabaseUpdatesFeedEntry['kind']): void {
    this.#last += 1;
    const update = { name, kind, number: this.#last };
    this.#latest.set(name, update);
    if (this.#ordered.push(update) > 2 * this.#compactedLength + 100) this.#compact();
    for (const listener of [...this.#listeners]) listener();
    this.#tellWatchers(name);
  }

  #tellWatchers(name: string): void {
    for (const watcher of this.#watchers.get(name) ?? []) watcher(name);
  }

  #compact(): void {
    const deleted = this.after('0').filter(({ kind }) => kind === 'deleted');
    for (const { name } of deleted.slice(0, -deletedMax)) this.#latest.delete(name);
    this.#ordered = this.after('0');
    this.#compactedLength = this.#ordered.length;
  }

  #sequence(number: number): string {
    return `${number}-${this.#process}`;
  }
}
