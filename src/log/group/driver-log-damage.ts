/**
 * Decides whether a replica may go on after the disk changed some entries of its group's log.
 *
 *     entries  4 5 ✗ 7 8 9      applied through 7      the log begins after 7: the effect of 6 is in the applied state
 *     entries  4 5 6 7 ✗ 9      applied through 7      8 may be promised to others, and this node does not know it any more
 *
 * A replica goes on if the applied state has everything that was lost. Members that lack older entries then get a state instead.
 * A replica must not go on if it lost its vote, or an entry that it had acknowledged: it could help to elect a leader that lacks
 * committed entries. The same is true if the lost entry may have begun an epoch or changed the membership.
 */

import { failure, type TercetError } from '../../errors/errors.ts';
import type { Entry as StoredPair } from '../../store/store.ts';
import { entryIn, type ReadLog, readLog } from './driver-log.ts';
import type { Entry, LogPosition, StatePoint } from './raft/entry.ts';
import { epochsIn } from './raft/epochs.ts';
import type { LogWrite } from './raft/events.ts';
import { membershipsIn } from './raft/log-changes.ts';

export interface ShortenedLog {
  /** The bounds of the log as it was before. */
  readonly found: ReadLog['found'];
  /** The write after which the log begins behind everything that is applied. */
  readonly write: LogWrite;
}

/**
 * @param sound the parts of the log that can be read, in the order of their keys
 * @param lost the parts that the disk changed, as it gives them
 * @throws TercetError `damaged_data` where this replica must not go on
 */
export function shortenedLog(
  sound: readonly StoredPair[],
  lost: readonly StoredPair[],
  applied: LogPosition | undefined,
): ShortenedLog {
  const entries = sound.flatMap((pair) => entryIn(pair) ?? []);
  const { durable, found } = readLog(sound.filter((pair) => entryIn(pair) === undefined));
  if (durable === undefined || applied === undefined) throw forgotten();
  for (const pair of lost) {
    const entry = changedEntry(pair);
    if (entry?.body.kind !== 'data' || entry.index > applied.index) throw forgotten();
    const before = entries.findLast(({ index }) => index < entry.index) ?? durable.start;
    // The first entry of a term begins an epoch.
    if (entry.term !== before.term) throw forgotten();
  }
  const before = entries.filter(({ index }) => index <= applied.index);
  const start: StatePoint = {
    index: applied.index,
    term: applied.term,
    membership: membershipsIn(before).at(-1)?.membership ?? durable.start.membership,
    epochs: [...durable.start.epochs, ...epochsIn(before)],
  };
  const last = Math.max(found.start, applied.index, ...entries.map(({ index }) => index));
  return {
    found: { start: found.start, last: last as typeof found.last },
    write: { hardState: undefined, reset: false, truncateFrom: undefined, entries: [], start },
  };
}

/** Undefined if the bytes are no entry any more. */
function changedEntry(pair: StoredPair): Entry | undefined {
  try {
    return entryIn(pair);
  } catch {
    return undefined;
  }
}

function forgotten(): TercetError {
  return failure(
    'damaged_data',
    "The disk changed what this node had promised to its group: a vote, or a part of the group's log. It could help to lose " +
      'writes, so it does not start. Move its data directory away and start it with an empty one: it catches up from its peers. ' +
      'A node without peers needs a backup.',
  );
}
