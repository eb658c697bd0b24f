/**
 * Decides how much of the beginning of a Raft log may be compacted away: the entries that every member has, less a few, so that
 * the log is not truncated for each new one. The group's maintenance task calls it on the leader.
 *
 *     members have    n1 900   n2 880   n3 (away) 120   → through 120, less what is kept
 *
 * Only the leader knows how far each member is, so it tells the others. The log is kept for a member that is away, up to a limit.
 * A member that comes back later than that, or with a new disk, fetches a snapshot (log/state-transfer/snapshot-fetcher.ts). The
 * log is in memory and entries are of any size. So each limit is given in entries and in bytes, and the smaller one counts.
 *
 * A member that is catching up has higher limits. Otherwise steady writes would cut off the entries after its snapshot before it
 * has them, and it would fetch one snapshot after the other.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import type { InMemoryRaftLog } from './raft/in-memory-log.ts';
import type { RaftLogEntry } from './raft/log-entry.ts';
import type { RaftState } from './raft/state.ts';
import type { RaftGroupSettings } from './settings.ts';

const indexBytes = 6;

type LogRetentionLimits = Pick<
  RaftGroupSettings,
  `${'log' | 'catchUp'}${'Entries' | 'Bytes'}Max` | 'logEntriesKept' | 'logBytesKept'
>;

/** Undefined: it is not worth a write yet, or this node does not lead. */
export function findLogTruncationIndex(
  raft: RaftState,
  appliedIndex: number,
  limits: LogRetentionLimits,
  meter: RaftLogSizeMeter,
  servedSnapshotIndexOf: (member: NodeId) => number | undefined = () => undefined,
): number | undefined {
  if (raft.role.kind !== 'leader') return undefined;
  meter.measure(raft.role, raft.log);
  const { catchUpBytesMax, catchUpEntriesMax, logBytesKept, logBytesMax, logEntriesKept, logEntriesMax } = limits;
  const start = raft.log.start.index;
  let [everywhere, advancing] = [appliedIndex, appliedIndex];
  for (const [id, { heardAt, match, mode }] of raft.role.progress) {
    const served = match < start ? servedSnapshotIndexOf(id) : undefined;
    const reached = served ?? match;
    const isFollowing = mode !== 'state_transfer' && raft.now - heardAt < raft.options.electionTicksMax;
    everywhere = Math.min(everywhere, reached);
    if (reached >= start && (served !== undefined || isFollowing)) advancing = Math.min(advancing, reached);
  }
  const through = Math.max(
    beforeTail(meter, start, everywhere, { entries: logEntriesKept, bytes: logBytesKept }),
    Math.min(advancing, beforeTail(meter, start, appliedIndex, { entries: logEntriesMax, bytes: logBytesMax })),
    beforeTail(meter, start, appliedIndex, { entries: catchUpEntriesMax, bytes: catchUpBytesMax }),
  );
  if (through <= start) return undefined;
  const isWorthIt = through - start >= logEntriesKept || meter.bytesBetween(start, through) >= logBytesKept;
  return isWorthIt ? through : undefined;
}

/**
 * Adds up the size of a leader's entries while the log grows. The log may be long and is looked at several times a second, so the
 * beginning of its tail is found by bisection.
 */
export class RaftLogSizeMeter {
  /** Each leadership has an object of its own. During one, the log only grows at its end and shrinks at its start. */
  #leadership: object | undefined;
  #first = 0;
  /** Bytes of the entries after `#first` through each index. */
  #sums: number[] = [0];

  measure(leadership: object, { entries, start }: InMemoryRaftLog): void {
    const passed = start.index - this.#first;
    if (leadership !== this.#leadership || passed >= this.#sums.length) {
      this.#leadership = leadership;
      this.#first = start.index;
      this.#sums = [0];
    } else if (passed > this.#sums.length / 2) {
      this.#sums = this.#sums.slice(passed);
      this.#first = start.index;
    }
    const measured = this.#first + this.#sums.length - 1 - start.index;
    for (let at = measured; at < entries.length; at += 1) {
      this.#sums.push((this.#sums.at(-1) ?? 0) + entryBytes(entries[at]));
    }
  }

  /** The size of the entries after one index through another. Both are in the log, or are its start. */
  bytesBetween(after: number, through: number): number {
    return (this.#sums[through - this.#first] ?? 0) - (this.#sums[after - this.#first] ?? 0);
  }
}

/** The first index after which the entries through `index` stay within both limits. */
function beforeTail(
  meter: RaftLogSizeMeter,
  start: number,
  index: number,
  tail: { readonly entries: number; readonly bytes: number },
): number {
  let low = Math.max(Math.min(start, index), index - tail.entries);
  let high = index;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (meter.bytesBetween(middle, index) <= tail.bytes) high = middle;
    else low = middle + 1;
  }
  return low;
}

function entryBytes(entry: RaftLogEntry | undefined): number {
  return entry?.body.kind === 'data' ? entry.body.data.length : 0;
}

export function encodeLogTruncationIndex(index: number): Uint8Array {
  return new ByteWriter(indexBytes).u48(index).written();
}

/** @throws MalformedMessageError */
export function decodeLogTruncationIndex(bytes: Uint8Array): number {
  if (bytes.length !== indexBytes) throw new MalformedMessageError('not an index');
  return new ByteReader(bytes).u48();
}
