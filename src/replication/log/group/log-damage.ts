/**
 * Decides whether a Raft replica may go on after the disk corrupted entries of its log, and plans the repair. founding.ts calls
 * it when it reads the log at the start of a replica.
 *
 *     entries  4 5 ✗ 7 8 9      applied through 7      the log begins after 7: the effect of 6 is in the applied state
 *     entries  4 5 6 7 ✗ 9      applied through 7      8 may be promised to others, and this node does not know it any more
 *
 * A replica goes on if the applied state has everything that was lost. Members that lack older entries then get a snapshot
 * instead. A replica must not go on if it lost its vote, or an entry that it had acknowledged: it could help to elect a leader
 * that lacks committed entries. The same is true if the lost entry may have begun an epoch or changed the membership.
 */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { StoreEntry } from '../../../storage/store/store.ts';
import { type DecodedRaftLog, decodeRaftLog, decodeStoredLogEntry } from './log-storage.ts';
import type { RaftLogWrite } from './raft/events.ts';
import { leaderEpochsInLogEntries } from './raft/leader-epochs.ts';
import { membershipsInLogEntries } from './raft/log-changes.ts';
import type { LogPosition, RaftLogEntry, RaftSnapshotMetadata } from './raft/log-entry.ts';

export interface DamagedLogRepairPlan {
  /** The bounds of the log as it was before. */
  readonly bounds: DecodedRaftLog['bounds'];
  /** The write after which the log begins behind everything that is applied. */
  readonly write: RaftLogWrite;
}

/**
 * @param intact the parts of the log that can be read, in the order of their keys
 * @param lost the parts that the disk changed, as it gives them
 * @throws TercetError `damaged_data` where this replica must not go on
 */
export function planDamagedLogRepair(
  intact: readonly StoreEntry[],
  lost: readonly StoreEntry[],
  applied: LogPosition | undefined,
): DamagedLogRepairPlan {
  const entries = intact.flatMap((pair) => decodeStoredLogEntry(pair) ?? []);
  const { durable, bounds } = decodeRaftLog(intact.filter((pair) => decodeStoredLogEntry(pair) === undefined));
  if (durable === undefined || applied === undefined) throw lostPromiseError();
  for (const pair of lost) {
    const entry = tryDecodeEntry(pair);
    if (entry?.body.kind !== 'data' || entry.index > applied.index) throw lostPromiseError();
    const before = entries.findLast(({ index }) => index < entry.index) ?? durable.start;
    // The first entry of a term begins an epoch.
    if (entry.term !== before.term) throw lostPromiseError();
  }
  const before = entries.filter(({ index }) => index <= applied.index);
  const start: RaftSnapshotMetadata = {
    index: applied.index,
    term: applied.term,
    membership: membershipsInLogEntries(before).at(-1)?.membership ?? durable.start.membership,
    epochs: [...durable.start.epochs, ...leaderEpochsInLogEntries(before)],
  };
  const last = Math.max(bounds.start, applied.index, ...entries.map(({ index }) => index));
  return {
    bounds: { start: bounds.start, last: last as typeof bounds.last },
    write: { hardState: undefined, reset: false, truncateFrom: undefined, entries: [], start },
  };
}

/** Undefined if the bytes are no entry any more. */
function tryDecodeEntry(pair: StoreEntry): RaftLogEntry | undefined {
  try {
    return decodeStoredLogEntry(pair);
  } catch {
    return undefined;
  }
}

function lostPromiseError(): TercetError {
  return failure(
    'damaged_data',
    "The disk changed what this node had promised to its group: a vote, or a part of the group's log. It could help to lose " +
      'writes, so it does not start. Move its data directory away and start it with an empty one: it catches up from its peers. ' +
      'A node without peers needs a backup.',
  );
}
