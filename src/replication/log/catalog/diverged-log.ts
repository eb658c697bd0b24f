/**
 * Records where this node's Raft log diverged from the group's, after a forced membership left the node behind. The snapshot
 * installation writes the record, and the recovery of a deposed leader's writes (recovered-write-sender.ts) reads it.
 *
 * The log names a database by the index of the entry that created it, and both sides of a forced membership go on with
 * the same indexes:
 *
 *     here        … 6 │ 7 create "lost"   8 a document of database 7        the group   … 6 │ 7 create "payroll"
 *                 both ┘
 *
 * The node brings its own writes to the group only after it has fetched a snapshot. So before the snapshot replaces its data, the
 * node records the last entry that both logs share, and which databases the old indexes meant.
 */

import { formerRaftLogsKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { RaftGroupLogPosition } from '../../services/node-services.ts';
import type { LeaderEpoch } from '../group/raft/log-entry.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';

/** A database as all its replicas know it, whatever index it has in a log. */
export interface DatabaseNameAndIdentity {
  readonly name: string;
  readonly identity: string;
}

export interface LogDivergenceRecord {
  /** The term in which the membership was forced. This log has entries of earlier terms. */
  readonly lineage: number;
  /**
   * The last entry that the group has, too. It is compared only with entries of its own term: those of other terms may have left
   * the log, and count as not shared.
   */
  readonly through: RaftGroupLogPosition;
  readonly databases: readonly (readonly [DatabaseRaftRef, DatabaseNameAndIdentity])[];
}

/** The operations belong in the batch that installs the snapshot. */
export function buildLogDivergenceWrites(
  store: KeyValueStore,
  diverged: LogDivergenceRecord,
): readonly StoreOperation[] {
  const known = readDivergedLogs(store);
  // The first record of a lineage stays. A later snapshot of the same lineage also replaces entries that came from the group.
  if (diverged.lineage === 0 || known.some(({ lineage }) => lineage === diverged.lineage)) return [];
  return [{ kind: 'put', key: formerRaftLogsKey, value: Buffer.from(JSON.stringify([...known, diverged])) }];
}

/** The log that had entries of this term, if the group went on without some of them. */
export function findLogDivergenceRecord(store: KeyValueStore, term: number): LogDivergenceRecord | undefined {
  const later = readDivergedLogs(store).filter(({ lineage }) => term < lineage);
  return later.toSorted((left, right) => left.lineage - right.lineage)[0];
}

function readDivergedLogs(store: KeyValueStore): readonly LogDivergenceRecord[] {
  const bytes = store.get(formerRaftLogsKey);
  return bytes === undefined ? [] : (JSON.parse(Buffer.from(bytes).toString()) as LogDivergenceRecord[]);
}

export interface LeaderEpochHistory {
  readonly epochs: readonly LeaderEpoch[];
  readonly lastIndex: number;
}

/** Each term has one leader, so two logs are surely equal while both are in the same epoch. */
export function findLastCommonLogPosition(left: LeaderEpochHistory, right: LeaderEpochHistory): RaftGroupLogPosition {
  const isSame = (one: LeaderEpoch, other: LeaderEpoch) =>
    one.term === other.term && one.leader === other.leader && one.firstIndex === other.firstIndex;
  const at = left.epochs.findLastIndex((epoch) => right.epochs.some((other) => isSame(epoch, other)));
  const shared = left.epochs[at];
  if (shared === undefined) return { term: 0, index: 0 };
  const rightAt = right.epochs.findIndex((epoch) => isSame(epoch, shared));
  const index = Math.max(shared.firstIndex, Math.min(lastIndexOfEpoch(left, at), lastIndexOfEpoch(right, rightAt)));
  return { term: shared.term, index };
}

/** The last entry that surely belongs to the epoch. A forced membership may stand one entry before the next epoch. */
function lastIndexOfEpoch({ epochs, lastIndex }: LeaderEpochHistory, at: number): number {
  return (epochs[at + 1]?.firstIndex ?? lastIndex + 1) - 2;
}
