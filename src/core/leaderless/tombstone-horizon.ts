/**
 * Decides which tombstones a leaderless replica may forget. `TombstoneCollector` asks after each round of anti-entropy.
 *
 * A tombstone protects against a replica or client that was away during the deletion and still has the document: without the
 * tombstone its copy would look new to everyone. So a tombstone is forgotten only when it is old, and when every replica and
 * every registered checkpoint is known to be past it. The last such position in the feed is the horizon.
 *
 *     own sequence      40 ─────── 57 ───────── 73 ──────── 80
 *     n2 has all of it  ───────────────────────── 73
 *     n3                ─────────── 57                          horizon 57: deletions up to here may go
 *     checkpoint phone  ───────────────────────── 73
 *
 * Another replica has everything up to the sequence at which a successful round of anti-entropy with it began.
 * Sequences are positions in this replica's changes feed, so no clock decides. A clock matters only for checkpoints
 * that have not moved for `horizonMs`, which are not waited for any more, and for readers without a checkpoint:
 * tombstones are kept for `horizonMs` for them. A live revision from a reader that comes back later goes to quarantine.
 *
 * A forgotten document leaves a grave, which decides on revisions that arrive afterwards: core/leaderless/graves.ts.
 */

export interface FeedReaderCheckpoint {
  /** Position in the feed up to which the reader has everything. */
  readonly through: number;
  /** Wall-clock milliseconds of its last movement. */
  readonly movedAtMs: number;
}

/** Wall-clock milliseconds, and how long a tombstone is kept for readers without a checkpoint. */
export interface TombstoneExpiryInput {
  readonly nowMs: number;
  readonly horizonMs: number;
}

export interface TombstoneHorizonInput extends TombstoneExpiryInput {
  /** The last position in this replica's changes feed. */
  readonly sequence: number;
  /**
   * For every other owner the position up to which it has everything; undefined until it was compared. Owners are few
   * and known, so there is no limit to how long they are waited for.
   */
  readonly owners: readonly (number | undefined)[];
  readonly checkpoints: readonly FeedReaderCheckpoint[];
}

/** The last position in the feed up to which tombstones may be forgotten. */
export function computeTombstoneHorizon({
  checkpoints,
  horizonMs,
  nowMs,
  owners,
  sequence,
}: TombstoneHorizonInput): number {
  const awaited = checkpoints.filter(({ movedAtMs }) => nowMs - movedAtMs <= horizonMs);
  const positions = [...owners.map((through = 0) => through), ...awaited.map(({ through }) => through)];
  return Math.min(sequence, ...positions);
}

export interface TombstoneFeedEntry {
  /** Its position in this replica's changes feed. */
  readonly sequence: number;
  /**
   * Wall-clock milliseconds of the last deletion, by the clock of the node that made it. Undefined: the time is unknown, so the
   * tombstone never counts as old.
   */
  readonly deletedAtMs: number | undefined;
}

/**
 * Chooses the tombstones that are old enough, and the position from which the next round has to look again. `found` are
 * the tombstones below the horizon, in the order of the feed.
 */
export function selectExpiredTombstones<Found extends TombstoneFeedEntry>(
  found: { readonly dead: readonly Found[]; readonly through: number },
  { horizonMs, nowMs }: TombstoneExpiryInput,
): { readonly due: readonly Found[]; readonly through: number } {
  const timed = found.dead.filter(({ deletedAtMs }) => deletedAtMs !== undefined);
  const young = timed.findIndex(({ deletedAtMs = nowMs }) => nowMs - deletedAtMs <= horizonMs);
  // Later tombstones are mostly younger still, so the next round starts at the first young one.
  if (young >= 0) return { due: timed.slice(0, young), through: timed[young]!.sequence - 1 };
  return { due: timed, through: found.through };
}

/** The time at which the next of these deletions, or movements of checkpoints, becomes old. Infinity when all are old. */
export function nextTombstoneCheckAtMs(
  timestampsMs: readonly number[],
  { horizonMs, nowMs }: TombstoneExpiryInput,
): number {
  return timestampsMs
    .filter((ms) => nowMs - ms <= horizonMs)
    .reduce((first, ms) => Math.min(first, ms + horizonMs + 1), Number.POSITIVE_INFINITY);
}
