/**
 * Tells the storage quota which tombstones are young enough to count. Tombstones stay for good and users may not purge,
 * so a quota that counted all of them would fill an empty database. A quota that counted none would let a user fill the disk.
 *
 * Many tombstones have no time, or one that a client chose. So each replica stores where its changes feed stood at the first
 * change of each day, in the batch with that change. Snapshots and switches keep the places, and copy the record with them.
 *
 * A bootstrap and a restore bring tombstones of unknown age, so they begin no day. These tombstones do not count, and neither
 * do those from before the quota or from before the loss of the record.
 */

import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../storage/records.ts';
import { isDbLockedByRestore } from '../unfinished-restores.ts';

const dayMs = 86_400_000;
export const deletionCountsDays = 30;

interface FeedDay {
  readonly beganAtMs: number;
  /** The end of the changes feed before the day. */
  readonly after: number;
}

export class RecentDeletions {
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  /** The latest day that was read from the store. It spares most batches the read. */
  #latest: FeedDay | undefined;

  constructor(context: ServerDatabaseContext, database: Database) {
    this.#context = context;
    this.#database = database;
  }

  /** The operation for the next batch with changes. Undefined while the present day goes on. */
  beginDay(): StoreOperation | undefined {
    const { clock, isBootstrapping, keys, name } = this.#context;
    if (this.#isWithin(1, this.#latest)) return undefined;
    if (isBootstrapping?.(name) || isDbLockedByRestore(this.#database.applySettings().security)) return undefined;
    const days = this.#countedDays();
    this.#latest = days.at(-1);
    if (this.#isWithin(1, this.#latest)) return undefined;
    const today: FeedDay = { beganAtMs: clock.now(), after: this.#database.place };
    return putJsonRecordOperation(keys.single(databaseKeyKinds.feedDays), [...days, today]);
  }

  /** Tombstones after this place of the feed count. */
  countedAfter(): number {
    return this.#countedDays()[0]?.after ?? Number.POSITIVE_INFINITY;
  }

  #countedDays(): readonly FeedDay[] {
    const { keys, store } = this.#context;
    const record = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.feedDays)));
    const days = record === undefined ? [] : decodeJsonRecord<readonly FeedDay[]>(record);
    return days.filter((day) => this.#isWithin(deletionCountsDays, day));
  }

  /** A day lies in the future when a wrong clock was set back. It must not count until the clock gets there. */
  #isWithin(days: number, day: FeedDay | undefined): boolean {
    return day !== undefined && Math.abs(this.#context.clock.now() - day.beganAtMs) < days * dayMs;
  }
}
