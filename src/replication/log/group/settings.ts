/** The timeouts and log retention limits of a Raft group, with the defaults that `openRaftGroup` applies. */

import { leaderWaitTimeoutMs } from '../../../core/config/config.ts';
import { diskStallMsMax } from '../../../storage/store/disk-stall-monitor.ts';
import { type RaftOptions, raftDefaults } from './raft/state.ts';

/** Milliseconds in a tick of the core. The time for acknowledgements is counted in ticks. */
const groupTickMs = 50;

export interface RaftGroupSettings {
  readonly tickMs: number;
  readonly raft: RaftOptions;
  /** How long a linearizable read waits for a leader to confirm it. */
  readonly readMsMax: number;
  /** How long closing waits for another node to take leadership over. */
  readonly handOverMsMax: number;
  /** How long a new member has to say who it is. */
  readonly helloWaitMsMax: number;
  /** How long a second voter waits for a third node that does not answer. Writes have one disk meanwhile. */
  readonly absentThirdMsMax: number;
  /** The pause between two attempts to found a group, to join one, or to come back after a failed disk. */
  readonly retryMs: number;
  /** A node without a leader asks this often whether it is still a member. It waits as long before the first request. */
  readonly removalCheckIntervalMs: number;
  /**
   * The number of entries that stay in the log although all members have them. No member needs them: they only save the store a
   * write for each entry. If they are few, LevelDB drops entries in its first merge instead of carrying them from level to level.
   */
  readonly logEntriesKept: number;
  /** The most entries that are kept for members that are away. A member that lacks more fetches a snapshot. */
  readonly logEntriesMax: number;
  /** The limits `logEntriesKept` and `logEntriesMax` in bytes, because the log is in memory. */
  readonly logBytesKept: number;
  readonly logBytesMax: number;
  /** The two maxima for a member that is fetching a snapshot, or the entries after it. */
  readonly catchUpEntriesMax: number;
  readonly catchUpBytesMax: number;
}

export const raftGroupDefaults: RaftGroupSettings = {
  tickMs: groupTickMs,
  raft: {
    ...raftDefaults,
    // One to one and a half seconds. The others need not wait that long for a process that has ended. A busy process, for example
    // one with a large request, is no reason for an election.
    electionTicksMin: 20,
    electionTicksMax: 30,
    diskSilenceTicksMax: diskStallMsMax / groupTickMs,
  },
  readMsMax: leaderWaitTimeoutMs,
  handOverMsMax: 5_000,
  absentThirdMsMax: 300_000,
  helloWaitMsMax: 5_000,
  retryMs: 200,
  removalCheckIntervalMs: 2_000,
  logEntriesKept: 2_000,
  logEntriesMax: 200_000,
  logBytesKept: 2_000_000,
  logBytesMax: 256_000_000,
  catchUpEntriesMax: 1_000_000,
  catchUpBytesMax: 512_000_000,
};
