/**
 * Decides which node founds a new Raft group, and stores and reads the group's record on disk. The group's maintenance task calls
 * it until the node knows a group, and RaftInstanceSupervisor reads the record when it starts a replica.
 *
 * Nodes of a new cluster start in any order and ask each other. The first node by name founds the group, once all others have
 * said that there is none. It writes down the founders, disk by disk, and the others learn of them when they ask again.
 *
 *     n1  hello? ─► n2: n2#bb, none   n3: n3#cc, none      → founds { n1#aa, n2#bb, n3#cc }, durably
 *     n2  hello? ─► n1: founders { n1#aa, n2#bb, n3#cc }    → it is one of them: a voter with an empty log
 *     n3  with a new disk, n3#dd, hears the same            → not one of them: waits to be taken in
 *
 * 1. A founder that comes late is like one that was cut off from the start: it holds nothing and has promised nothing.
 * 2. No node founds a group while a peer is silent, because that peer may know a group.
 * 3. The nodes must agree on the list of nodes, or two of them could each be the first.
 *
 *   F group    the store's record: { founders, isJoining, was, disk }
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { appliedLogPositionKey, raftGroupRecordKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreEntry, StoreOperation } from '../../../storage/store/store.ts';
import { planDamagedLogRepair } from './log-damage.ts';
import {
  decodeRaftLog,
  RaftLogWriter,
  type RaftStorageWrite,
  raftLogKeyRange,
  type SnapshotInstallWrite,
  type StoredRaftLogBounds,
} from './log-storage.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import type { RaftLogWrite } from './raft/events.ts';
import type { LogPosition, RaftMember, RaftMemberKind, RaftMembership } from './raft/log-entry.ts';
import { asLogIndex, asRaftTerm } from './raft/log-entry.ts';
import { initialRaftDurableState } from './raft/raft.ts';
import type { RaftGroupOptions } from './raft-group.ts';
import type { RaftLogWithDurableState } from './replica.ts';
import type { RaftHelloResponse } from './rpc-messages.ts';

/** The index that stands for data from before the log. The log begins behind it, so every other member fetches a snapshot. */
export const snapshotIndexOfPreRaftData = asLogIndex(1);

export interface RaftGroupKeyspace {
  readonly store: KeyValueStore;
  readonly group: number;
}

export interface RaftGroupFoundingRecord {
  readonly founders: readonly NodeId[];
  /** This node came after the founding, and waits to be taken in. */
  readonly isJoining: boolean;
  /** The kind of member that it was before others went on without it. */
  readonly was?: RaftMemberKind;
  /**
   * Replaces the disk's uuid in the id of this member. The disk lost writes that it had synced, so the node is taken in again as
   * with a new disk.
   */
  readonly disk?: string;
}

export function toJoinedGroupRecord({ disk, founders }: RaftGroupFoundingRecord): RaftGroupFoundingRecord {
  return { founders, isJoining: false, ...(disk !== undefined && { disk }) };
}

export interface StoredRaftGroup {
  readonly record: RaftGroupFoundingRecord;
  readonly log: RaftLogWithDurableState;
}

/** Undefined: this disk knows no group. */
export async function readStoredRaftGroup(keyspace: RaftGroupKeyspace): Promise<StoredRaftGroup | undefined> {
  const { lost, pairs } = await scanLog(keyspace);
  if (lost.length > 0) await repairLog(keyspace, pairs, lost);
  const log = decodeRaftLog(lost.length > 0 ? (await scanLog(keyspace)).pairs : pairs);
  const record = keyspace.store.get(raftGroupRecordKey(keyspace.group));
  if (log.durable === undefined || record === undefined) return undefined;
  return {
    record: JSON.parse(new TextDecoder().decode(record)) as RaftGroupFoundingRecord,
    log: { ...log, durable: log.durable },
  };
}

async function scanLog({ group, store }: RaftGroupKeyspace) {
  const [pairs, lost]: [StoreEntry[], StoreEntry[]] = [[], []];
  const scan = store.scan(raftLogKeyRange(group), { onLost: (pair) => lost.push(pair) });
  for await (const chunk of scan) pairs.push(...chunk);
  return { pairs, lost };
}

/** @throws TercetError `damaged_data` if this disk must not take part any more */
async function repairLog(
  keyspace: RaftGroupKeyspace,
  pairs: readonly StoreEntry[],
  lost: readonly StoreEntry[],
): Promise<void> {
  const applied = keyspace.store.get(appliedLogPositionKey(keyspace.group));
  const position = applied && (JSON.parse(new TextDecoder().decode(applied)) as LogPosition);
  const { bounds, write } = planDamagedLogRepair(pairs, lost, position);
  await persistWrites(keyspace, bounds, [write]);
}

/** Makes this disk one of the group, durably: as a founder, or as one that waits. */
export async function initializeStoredRaftGroup(
  keyspace: RaftGroupKeyspace,
  record: RaftGroupFoundingRecord,
  { hasState = false, urlOf = () => undefined }: Pick<RaftGroupOptions, 'hasState' | 'urlOf'> = {},
): Promise<void> {
  const fresh = initialRaftDurableState(record.isJoining ? undefined : initialMembership(record.founders, urlOf));
  const { hardState } = fresh;
  const beginsAfterSnapshot = hasState && !record.isJoining;
  const start = beginsAfterSnapshot ? { ...fresh.start, index: snapshotIndexOfPreRaftData } : fresh.start;
  const found = { start: start.index, last: start.index };
  const recordWrite: SnapshotInstallWrite = {
    kind: 'state',
    operations: [recordOperation(keyspace, record)],
    durable: () => {},
  };
  const empty: RaftLogWrite = { hardState, reset: false, truncateFrom: undefined, entries: [], start };
  await persistWrites(keyspace, found, [recordWrite, empty]);
}

function persistWrites(
  { group, store }: RaftGroupKeyspace,
  bounds: StoredRaftLogBounds,
  writes: readonly RaftStorageWrite[],
): Promise<void> {
  return new Promise((resolve, reject) => {
    const log = new RaftLogWriter({
      group,
      bounds,
      commit: (operations, onDone) => void store.commit(operations).then(() => onDone(undefined), onDone),
    });
    log.persist(writes, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

export async function writeRaftGroupFoundingRecord(
  keyspace: RaftGroupKeyspace,
  record: RaftGroupFoundingRecord,
): Promise<void> {
  await keyspace.store.commit([recordOperation(keyspace, record)]);
}

function recordOperation({ group }: RaftGroupKeyspace, record: RaftGroupFoundingRecord): StoreOperation {
  return { kind: 'put', key: raftGroupRecordKey(group), value: new TextEncoder().encode(JSON.stringify(record)) };
}

/** Each founder writes down the addresses that it knows. The first change of members makes those of the leader common to all. */
function initialMembership(founders: readonly NodeId[], urlOf: (name: string) => string | undefined): RaftMembership {
  const members = founders.map((id): RaftMember => {
    const url = urlOf(nodeNameOfNodeId(id));
    return { id, kind: 'voter', ...(url !== undefined && { url }) };
  });
  return { members, lineage: asRaftTerm(0) };
}

export interface RaftGroupFoundingInput {
  readonly self: NodeId;
  /** All nodes that this one was told of, itself included, in order. */
  readonly names: readonly string[];
  /** The answers of the nodes that answered. */
  readonly hellos: readonly RaftHelloResponse[];
  readonly mayFound: boolean;
}

export type RaftGroupFoundingDecision =
  | { readonly kind: 'found'; readonly record: RaftGroupFoundingRecord }
  /** There is a group already. */
  | { readonly kind: 'belong'; readonly record: RaftGroupFoundingRecord }
  | { readonly kind: 'wait'; readonly reason: string };

export function decideRaftGroupFounding(input: RaftGroupFoundingInput): RaftGroupFoundingDecision {
  const { self, names, hellos, mayFound } = input;
  const groups = new Map(
    hellos.flatMap(({ founders }) => (founders === undefined ? [] : [[founders.join(), founders]])),
  );
  const [founders] = groups.values();
  if (groups.size > 1) return { kind: 'wait', reason: 'the peers belong to different groups' };
  if (founders !== undefined) return { kind: 'belong', record: { founders, isJoining: !founders.includes(self) } };
  if (!mayFound) return { kind: 'wait', reason: 'none of the nodes that it was told to join knows a group' };
  const silent = names.find(
    (name) => name !== nodeNameOfNodeId(self) && !hellos.some(({ id }) => nodeNameOfNodeId(id) === name),
  );
  if (silent !== undefined) return { kind: 'wait', reason: `${silent} does not answer` };
  const other = hellos.find((hello) => hello.names.join() !== names.join());
  if (other !== undefined)
    return { kind: 'wait', reason: `${nodeNameOfNodeId(other.id)} was told of other nodes: ${other.names.join(', ')}` };
  if (names[0] !== nodeNameOfNodeId(self)) return { kind: 'wait', reason: `${names[0]} founds the group` };
  const ids = [self, ...hellos.map(({ id }) => id)].sort();
  return { kind: 'found', record: { founders: ids, isJoining: false } };
}
