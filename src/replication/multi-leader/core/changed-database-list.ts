/**
 * Lists in memory which multi-leader databases of this node have changed since a position. `MultiLeaderStreamServer` answers
 * from it when another leader asks for updates. The list knows nothing of its readers.
 *
 *     number     1   2   3   4   5   6   7
 *     database   a   b   c   d   b   e   b
 *                        └─ told ─┘            the next answer names e and b as changed, and a as an older one
 *
 * A reader without a position, or with one of another run of the node, begins at the end. It gets new changes from there on, and
 * beside them all other databases, the latest change first. So a node that was away hears first of the databases that it missed.
 *
 * 1. Each database has one latest entry, and a change gives it a number above all others.
 * 2. A reader has been told of each database whose latest entry lies within its position, after that entry was made.
 */

import type { ChangedDatabasesCursor } from './stream-model.ts';

interface Entry {
  readonly number: number;
  readonly database: string;
  /** The places of the database's feed before and after the change. */
  readonly after: number;
  readonly place: number;
}

export interface ChangedDatabasesPage {
  readonly position: ChangedDatabasesCursor;
  /** For each database, the place after which its changes are probably new to the reader; undefined for an older database. */
  readonly databases: ReadonlyMap<string, number | undefined>;
  readonly hasMore: boolean;
}

export class ChangedDatabaseList {
  readonly #run: string;
  readonly #recentMax: number;
  readonly #latest = new Map<string, Entry>();
  #entries: Entry[] = [];
  #newest = 0;

  /**
   * @param run a name that no other list has
   * @param recentMax so many of the last entries stay although their databases have changed again
   */
  constructor(run: string, recentMax = 4_096) {
    this.#run = run;
    this.#recentMax = recentMax;
  }

  /** Records that a database has appeared or changed. Its feed now ends at `place`. */
  recordChange(database: string, place: number): void {
    this.#newest += 1;
    const after = this.#latest.get(database)?.place ?? place;
    const entry = { number: this.#newest, database, after, place };
    this.#latest.set(database, entry);
    this.#entries.push(entry);
    if (this.#entries.length <= 2 * (this.#latest.size + this.#recentMax)) return;
    const recent = this.#newest - this.#recentMax;
    this.#entries = this.#entries.filter((each) => each.number > recent || this.#isLatest(each));
  }

  forget(database: string): void {
    this.#latest.delete(database);
  }

  /** The position of a reader that has been told everything. */
  get end(): ChangedDatabasesCursor {
    return { run: this.#run, after: 0, through: this.#newest };
  }

  hasChangesSince(position: ChangedDatabasesCursor | undefined): boolean {
    return position?.run !== this.#run || position.after > 0 || position.through < this.#newest;
  }

  /** Names at most `countMax` changed databases, and as many older ones. */
  since(known: ChangedDatabasesCursor | undefined, countMax: number): ChangedDatabasesPage {
    const { after, through } = known?.run === this.#run ? known : { after: this.#newest, through: this.#newest };
    const databases = new Map<string, number | undefined>();
    const entries = this.#entries;
    let next = this.#countThrough(through);
    for (; next < entries.length && databases.size < countMax; next += 1) {
      const entry = entries[next]!;
      if (this.#latest.has(entry.database) && !databases.has(entry.database))
        databases.set(entry.database, entry.after);
    }
    let older = this.#countThrough(after) - 1;
    for (const sizeMax = databases.size + countMax; older >= 0 && databases.size < sizeMax; older -= 1) {
      const entry = entries[older]!;
      if (this.#isLatest(entry)) databases.set(entry.database, undefined);
    }
    const position = {
      run: this.#run,
      after: entries[older]?.number ?? 0,
      through: (entries[next]?.number ?? this.#newest + 1) - 1,
    };
    return { position, databases, hasMore: this.hasChangesSince(position) };
  }

  #isLatest(entry: Entry): boolean {
    return this.#latest.get(entry.database) === entry;
  }

  /** The count of entries up to this number. */
  #countThrough(number: number): number {
    let [low, high] = [0, this.#entries.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#entries[middle]!.number <= number) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
