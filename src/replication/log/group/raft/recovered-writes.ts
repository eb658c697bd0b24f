/**
 * Hands over the entries that a Raft follower is about to truncate, so that acknowledged writes among them can be recovered.
 * log-changes.ts calls it whenever the core cuts off or resets the end of its log.
 *
 * A leader that was cut off may hold entries that the next leader never saw; some of them it acknowledged (async). When it
 * becomes a follower, Raft lets it truncate them. Here the driver gets them first, grouped by the epoch in which they were
 * written. They come back as branches, with a record of that epoch:
 *
 *     before   1:1  2:1  3:1 (x)  4:1 (y)          n1 led term 1 alone at last
 *     append       2:1, then 3:2                   n2 leads term 2
 *     recovered  epoch 1: [3:1 (x), 4:1 (y)], then truncate from 3
 *
 * It does no harm to hand over too much: a revision that the leader has already changes nothing.
 */

import type { RaftNotice } from './events.ts';
import { leaderEpochAtIndex } from './leader-epochs.ts';
import type { LeaderEpoch, RaftLogEntry } from './log-entry.ts';

/** Notices that hand over the data among `entries`, one for each epoch. */
export function noticesForTruncatedEntries(
  entries: readonly RaftLogEntry[],
  epochs: readonly LeaderEpoch[],
): RaftNotice[] {
  const byEpoch = new Map<LeaderEpoch | undefined, RaftLogEntry[]>();
  for (const entry of entries) {
    if (entry.body.kind !== 'data') continue;
    const epoch = leaderEpochAtIndex(epochs, entry.index);
    const group = byEpoch.get(epoch);
    if (group === undefined) byEpoch.set(epoch, [entry]);
    else group.push(entry);
  }
  return [...byEpoch].map(([epoch, group]) => ({ kind: 'recovered', epoch, entries: group }));
}
