/**
 * Tells the storage quota which tombstones are young enough to count. Tombstones stay for good and users may not purge,
 * so a quota that counted all of them would fill an empty database. A quota that counted none would let a user fill the disk.
 *
 * Many tombstones have no time, or one that a client chose. So the node notes where the changes feed stood at the first
 * write of each day that it decides on. The notes are in memory: tombstones from before a start never count, and neither
 * do those that came with a restore or a bootstrap. An error is thus always in favour of the user.
 */

const dayMs = 86_400_000;
export const deletionCountsDays = 30;

export class RecentDeletions {
  #days: readonly { readonly beganAtMs: number; readonly place: number }[] = [];

  /** @param place the end of the changes feed before the write */
  noteWrite(nowMs: number, place: number): void {
    const last = this.#days.at(-1);
    if (last === undefined || nowMs - last.beganAtMs >= dayMs)
      this.#days = [...this.#countedDays(nowMs), { beganAtMs: nowMs, place }];
  }

  /** Tombstones after this place of the feed count. */
  countedAfter(nowMs: number): number {
    return this.#countedDays(nowMs)[0]?.place ?? Number.POSITIVE_INFINITY;
  }

  #countedDays(nowMs: number) {
    return this.#days.filter(({ beganAtMs }) => nowMs - beganAtMs < deletionCountsDays * dayMs);
  }
}
