/**
 * Converts a node's own replicas of multi-leader databases into those of its region's Raft group, and back.
 * `RegionManager` and the group call it when the node founds, joins or leaves a region.
 *
 *     founds the region   n1's replicas become those of the region, as they are
 *     joins it            n2 gets the region's replicas. Its own ones stay aside until their documents are in the region, too
 *     leaves it           n2's replicas go on by themselves, with everything that the region had
 *
 * One batch changes all replicas. Readers of their feeds begin again after it, because the replicas then count differently.
 */

import { usesPullReplication } from '../../../core/config/strategies.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { RandomSource } from '../../../core/runtime/ports.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../../core/runtime/time-slices.ts';
import type { Databases, DatabaseToSwapIn } from '../../../storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../../storage/database/model.ts';
import {
  appliedLogPositionKey,
  DatabaseKeyBuilder,
  databaseKeyKinds,
  ownRegionRecordKey,
  raftGroupRecordKey,
  raftLogPeriodsKey,
} from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import { AppliedLogIndexTracker } from '../../log/catalog/applied-index-tracker.ts';
import type { CatalogStateMachine } from '../../log/catalog/catalog-state-machine.ts';
import { CommittedWriteApplier, isDatabaseContentCommand } from '../../log/catalog/committed-write-applier.ts';
import { deriveReplicaIncarnation } from '../../log/catalog/incarnation.ts';
import { nodeLocalDatabaseNameOf } from '../../log/catalog/node-local-databases.ts';
import { type DatabaseRaftRef, decodeRaftCommand } from '../../log/catalog/raft-commands.ts';
import { buildLastAppliedEntryReset } from '../../log/catalog/switch-cutover.ts';
import { snapshotIndexOfPreRaftData } from '../../log/group/founding.ts';
import { regionRaftGroupNumber } from '../../log/group/group-numbers.ts';
import { decodeStoredLogEntry, raftLogKeyRange } from '../../log/group/log-storage.ts';
import { asRaftTerm, type RaftLogEntry } from '../../log/group/raft/log-entry.ts';
import { toStateMachineEntries } from '../../log/group/replica.ts';
import type { ReceivedSnapshot, SnapshotInstallPlan } from '../../log/state-transfer/snapshot-install-plan.ts';
import { hasLocalDocumentsToMove } from '../../replicator/move-local-documents.ts';
import { buildRegionMembershipStoreWrite, type RegionMembershipRecord } from './region-record.ts';
import { RegionStateMachine } from './region-state-machine.ts';

export interface RegionReplicasContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: CatalogStateMachine;
}

type PulledReplication = Extract<
  DatabaseReplicationConfig,
  { readonly strategy: 'multi-leader'; readonly identity: string }
>;

/** The cluster's multi-leader databases on this node. */
async function replicasHere({ catalog, databases }: Pick<RegionReplicasContext, 'catalog' | 'databases'>) {
  const replicas = await mapInTimeSlices(allDatabasesTenant, catalog.names(), ([reference, name]) => {
    const replication = databases.replication(name);
    const isShared = usesPullReplication(replication) && 'identity' in replication;
    return isShared ? { reference, name, replication: replication as PulledReplication } : undefined;
  });
  return replicas.filter((replica) => replica !== undefined);
}

/** Makes the replicas of this node those of a region that it founds. */
export function createRegionFromOwnReplicas(
  context: RegionReplicasContext,
  { applied, record }: { readonly applied: AppliedLogIndexTracker; readonly record: RegionMembershipRecord },
): Promise<void> {
  const { catalog, databases, store } = context;
  const { group: region } = record;
  return catalog.log.runExclusive(async () => {
    const placed = await mapInTimeSlices(allDatabasesTenant, await replicasHere(context), ({ name, replication }) => ({
      name,
      number: databases.numberOf(name),
      incarnation: deriveReplicaIncarnation(replication, { identity: replication.identity, diskOrRegion: region }),
      replication: { ...replication, region },
    }));
    const begin = { index: snapshotIndexOfPreRaftData, term: asRaftTerm(0) };
    await databases.exchange({ placed, dropped: [] }, async (operations) => {
      const counted = placed.flatMap(({ number }) => buildLastAppliedEntryReset(store, number));
      await store.commit([
        ...operations,
        ...counted,
        buildRegionMembershipStoreWrite(record),
        applied.operation(begin),
      ]);
      return true;
    });
  });
}

/** Lets the replicas go on by themselves. The group must be closed. */
export async function detachReplicasFromRegion(context: RegionReplicasContext, random: RandomSource): Promise<void> {
  const { catalog, databases, store } = context;
  const group = regionRaftGroupNumber;
  await applyRegionLogTail(context);
  return catalog.log.runExclusive(async () => {
    const placed = (await replicasHere(context))
      .filter(({ replication }) => replication.region !== undefined)
      .map(({ name, replication: { region: _, ...replication } }) => ({
        name,
        number: databases.numberOf(name),
        // The region goes on counting under the former incarnation.
        incarnation: random.hex(8),
        replication,
      }));
    const keys = [
      ownRegionRecordKey,
      appliedLogPositionKey(group),
      raftGroupRecordKey(group),
      raftLogPeriodsKey(group),
    ];
    for await (const entries of store.scan(raftLogKeyRange(group), { keysOnly: true }))
      keys.push(...entries.map(({ key }) => key));
    await databases.exchange({ placed, dropped: [] }, async (operations) => {
      const counted = placed.flatMap(({ number }) => buildLastAppliedEntryReset(store, number));
      const kinds = [databaseKeyKinds.chapters, databaseKeyKinds.needsBootstrap];
      const ofRegion = placed.flatMap(({ number }) => kinds.map((kind) => new DatabaseKeyBuilder(number).single(kind)));
      const gone = [...keys, ...ofRegion].map((key): StoreOperation => ({ kind: 'delete', key }));
      await store.commit([...operations, ...counted, ...gone]);
      return true;
    });
  });
}

/**
 * Whether entries that the node has in its log only write to a database that is not here. Either it was deleted, or the cluster's log
 * has not brought it here yet.
 */
export async function regionLogHasUnknownDatabases({ catalog, store }: RegionReplicasContext): Promise<boolean> {
  const tail = await readUnappliedEntries(store, new AppliedLogIndexTracker({ store, group: regionRaftGroupNumber }));
  return tail.flatMap(toStateMachineEntries).some(({ data }) => {
    const command = decodeRaftCommand(data);
    return isDatabaseContentCommand(command) && !catalog.names().has(command.database);
  });
}

/**
 * Applies the entries that the node has in its log only. Their writes may have been acknowledged, and the log goes with the region.
 * Entries that were not committed do no harm: other replicas take them as changes of this one.
 */
async function applyRegionLogTail({ catalog, databases, store }: RegionReplicasContext): Promise<void> {
  const log = new AppliedLogIndexTracker({ store, group: regionRaftGroupNumber });
  const tail = await readUnappliedEntries(store, log);
  const last = tail.at(-1);
  if (last === undefined) return;
  const content = new RegionStateMachine({ store, databases, catalog, log, clusterApplied: async () => {} });
  await content.apply(tail.flatMap(toStateMachineEntries), last, () => true);
}

/**
 * Applies the writes to a dropped database that the node has in the region's log only, before the database is set aside. The leader
 * acknowledges a write before it applies it, and the region's log skips a database that is gone.
 */
export async function applyRegionLogTailToDatabase(
  { databases, store }: Omit<RegionReplicasContext, 'catalog'>,
  name: string,
): Promise<void> {
  const replication = databases.replication(name);
  if (replication.region === undefined) return;
  const log = new AppliedLogIndexTracker({ store, group: regionRaftGroupNumber });
  const batches = new CommittedWriteApplier({
    store,
    log,
    database: () => databases.get(name),
    tracksAppliedIndex: () => true,
  });
  for (const { data, index } of (await readUnappliedEntries(store, log)).flatMap(toStateMachineEntries)) {
    const command = decodeRaftCommand(data);
    if ('identity' in command && command.identity === replication.identity) await batches.take(index, command);
  }
  await batches.whenBlobsStored();
  await batches.flushAll();
}

async function readUnappliedEntries(
  store: KeyValueStore,
  log: AppliedLogIndexTracker,
): Promise<readonly RaftLogEntry[]> {
  const tail: RaftLogEntry[] = [];
  // What the disk damaged ends the log here. The other nodes of the region have the rest.
  for await (const pairs of store.scan(raftLogKeyRange(log.group), { onLost: () => {} })) {
    for (const pair of pairs) {
      const entry = decodeStoredLogEntry(pair);
      if (entry?.index === log.index + tail.length + 1) tail.push(entry);
    }
  }
  return tail;
}

/**
 * Arranges a fetched snapshot of the region. Databases of the cluster that the other node did not offer are unchanged, or so new
 * that nobody has written to them.
 * @throws Error when the snapshot has databases that the cluster's log has not brought here yet: the caller tries again
 */
export async function planRegionSnapshotInstall(
  context: RegionReplicasContext,
  { clusterApplied, region }: { readonly clusterApplied: number; readonly region: string },
  { databases: arrived }: ReceivedSnapshot,
): Promise<SnapshotInstallPlan> {
  const { catalog, databases, store } = context;
  const late = arrived.find(({ offered }) => offered.reference > clusterApplied);
  if (late !== undefined) throw new Error(`the cluster's log has not brought ${late.offered.name} here yet`);
  const numbers = new Map<DatabaseRaftRef, number>();
  const dropped: number[] = [];
  await mapInTimeSlices(allDatabasesTenant, arrived, ({ number, offered: { identity, reference } }) => {
    const name = catalog.nameOf(reference);
    const replication = name === undefined ? undefined : databases.replication(name);
    const isHere = replication !== undefined && 'identity' in replication && replication.identity === identity;
    if (isHere) numbers.set(reference, number);
    else dropped.push(number);
  });
  const replaced = (await replicasHere(context)).filter(
    ({ reference, replication }) => numbers.has(reference) || replication.region !== region,
  );
  const startsEmpty = ({ reference, replication }: (typeof replaced)[number]) =>
    !numbers.has(reference) && replication.region === undefined;
  let reserved = await databases.reserve(replaced.filter(startsEmpty).length);
  const placed: DatabaseToSwapIn[] = [];
  const settings: StoreOperation[] = [];
  await mapInTimeSlices(allDatabasesTenant, replaced, (replica) => {
    const { name, reference, replication } = replica;
    const before = databases.numberOf(name);
    const number = startsEmpty(replica) ? reserved++ : (numbers.get(reference) ?? before);
    const incarnation = deriveReplicaIncarnation(replication, { identity: replication.identity, diskOrRegion: region });
    placed.push({ name, number, incarnation, replication: { ...replication, region } });
    if (replication.region === undefined) placed.push(renameOwnReplica(databases, name, replication.identity));
    settings.push(...copySettingsOperations(store, before, number, numbers.has(reference)));
  });
  return {
    placed,
    dropped: [],
    operations: () => settings,
    installed: () => {
      for (const number of dropped) databases.sweepLater(number);
    },
  };
}

/** The own replica of a database, under another name, until its documents are in the region's one. */
function renameOwnReplica(databases: Databases, name: string, identity: string): DatabaseToSwapIn {
  const own = databases.get(name);
  const { incarnation } = own;
  return {
    name: nodeLocalDatabaseNameOf(name, incarnation),
    number: databases.numberOf(name),
    incarnation,
    replication: { strategy: 'multi-leader', movesInto: name, movesIntoIdentity: identity },
    // Its first write may be on its way to the disk now. A scan that fails here is repeated by the move, which reports it.
    isWorthKeeping: async () => own.place > 0 || hasLocalDocumentsToMove(own).catch(() => true),
  };
}

/**
 * The cluster's log says the settings, and this node may have heard more of it than the one that sent the snapshot.
 * @param isOffered whether the snapshot has settings, which count if the disk damaged those that are here
 */
function copySettingsOperations(
  store: KeyValueStore,
  from: number,
  to: number,
  isOffered: boolean,
): readonly StoreOperation[] {
  const key = new DatabaseKeyBuilder(to).single(databaseKeyKinds.settings);
  try {
    const value = store.get(new DatabaseKeyBuilder(from).single(databaseKeyKinds.settings));
    return [value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value }];
  } catch (cause) {
    if (isOffered && cause instanceof TercetError && cause.code === 'damaged_data') return [];
    throw cause;
  }
}
