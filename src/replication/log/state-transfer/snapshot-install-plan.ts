/**
 * Plans which local databases are replaced, dropped or set aside when a snapshot of the cluster's Raft group is installed.
 * SnapshotFetcher asks for the plan once all records have arrived.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../../core/runtime/time-slices.ts';
import type { Databases, DatabaseToSwapIn } from '../../../storage/database/databases.ts';
import { DatabaseKeyBuilder } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { CatalogStateMachine } from '../catalog/catalog-state-machine.ts';
import {
  buildLogDivergenceWrites,
  findLastCommonLogPosition,
  type LogDivergenceRecord,
} from '../catalog/diverged-log.ts';
import { databaseIdentityAtCreationOf } from '../catalog/feed-lineage.ts';
import { prepareSetAsideAsNodeLocalDatabase } from '../catalog/node-local-databases.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { clusterWideDatabaseIdentityOf } from '../catalog/replication-choice.ts';
import {
  findLocalPreSwitchDatabase,
  type PreparedPostSwitchReplica,
  preparePostSwitchReplica,
  putNeedsBootstrapMarker,
} from '../catalog/switch-cutover.ts';
import type { RaftSnapshotMetadata } from '../group/raft/log-entry.ts';
import type { RaftGroup, SnapshotFetchRequest } from '../group/raft-group.ts';
import type { SnapshotKeyValue, SnapshotManifestEntry } from './snapshot-codec.ts';
import { readDatabaseCounters } from './snapshot-delta.ts';

export interface ReceivedSnapshotDatabase {
  readonly offered: SnapshotManifestEntry;
  readonly number: number;
  /** The name of the database here whose content stays. */
  readonly kept: string | undefined;
  /** Records that wait in memory. Those of a database that comes in full are on the disk already. */
  readonly records: readonly SnapshotKeyValue[];
}

export interface ReceivedSnapshot {
  readonly scope: SnapshotFetchRequest['scope'];
  /** The end of the log in the snapshot. */
  readonly point: RaftSnapshotMetadata;
  readonly databases: readonly ReceivedSnapshotDatabase[];
  /** The references of the databases that are here as the group has them. They stay open. */
  readonly unchanged: ReadonlySet<DatabaseRaftRef>;
}

export interface SnapshotInstallPlan {
  readonly placed: readonly DatabaseToSwapIn[];
  readonly dropped: readonly string[];
  /** Further operations for the batch that exchanges the databases. They follow the fetched records. */
  operations(): readonly StoreOperation[];
  /** Called once the databases are exchanged. */
  installed(): void;
}

export interface SnapshotInstallPlanContext {
  readonly self: string;
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: CatalogStateMachine;
  readonly group: () => Pick<RaftGroup, 'snapshotMetadataAt' | 'status'>;
  readonly log: Logger;
}

/** No entry is applied from this call until the snapshot is installed. */
export async function planClusterSnapshotInstall(
  context: SnapshotInstallPlanContext,
  { databases: received, point, scope, unchanged }: ReceivedSnapshot,
): Promise<SnapshotInstallPlan> {
  const { catalog, databases, log, store } = context;
  const switched: ReceivedSnapshotDatabase[] = [];
  const others: ReceivedSnapshotDatabase[] = [];
  await mapInTimeSlices(allDatabasesTenant, received, (database) =>
    (findLocalPreSwitchDatabase(databases, database.offered) === undefined ? others : switched).push(database),
  );
  const successors: SuccessorReplica[] = [];
  for (const database of switched) successors.push(await prepareSuccessor(context, database));
  const staying = new Set([...others.map(({ kept }) => kept), ...switched.map(({ offered }) => offered.name)]);
  for (const reference of unchanged) staying.add(catalog.nameOf(reference));
  await freeNames(context, scope, received, staying);
  const diverged = scope === 'whole' ? describeDivergedLog(context, point) : undefined;
  const nodeLocal =
    diverged === undefined
      ? await keepDroppedWithWrites(context, staying)
      : await keepDatabasesWithLostWrites(context, received, diverged);
  const placed = [
    ...(await mapInTimeSlices(allDatabasesTenant, others, (database) => toReplacementDatabase(context, database))),
    ...successors.flatMap((successor) => successor.placed),
    ...nodeLocal,
  ];
  // The log of a region brings a database from its creation on, but not the records with which a switch began it.
  const needingBootstrap = others.filter(({ kept, offered }) => {
    const isNewHere = kept === undefined && offered.choice.past !== undefined;
    return isNewHere && catalog.createOptions(offered).replication.region !== undefined;
  });
  const names = new Set(placed.map(({ name }) => name));
  return {
    placed,
    dropped: [...catalog.names()]
      .filter(([reference, name]) => !unchanged.has(reference) && databases.has(name) && !names.has(name))
      .map(([, name]) => name),
    operations: () => [
      ...successors.flatMap((successor) => successor.operations()),
      ...needingBootstrap.map(({ number }) => putNeedsBootstrapMarker(number)),
      ...(diverged === undefined ? [] : buildLogDivergenceWrites(store, diverged)),
    ],
    installed: () => {
      // A successor may have kept records of its own. Numbers that are in use are not swept.
      for (const { number } of switched) databases.sweepLater(number);
      for (const { name } of nodeLocal)
        log.warn({ name }, 'the group lacks writes of a database: this node keeps its copy under this name');
    },
  };
}

type SuccessorReplica = Pick<PreparedPostSwitchReplica, 'operations' | 'placed'>;

/** The replica of a database that was switched while this node was away. The settings of the snapshot count for it. */
async function prepareSuccessor(
  context: SnapshotInstallPlanContext,
  { number, offered, records }: ReceivedSnapshotDatabase,
): Promise<SuccessorReplica> {
  const successor = await preparePostSwitchReplica(context, offered, {
    snapshotNumber: offered.scope === 'whole' ? number : undefined,
  });
  const keys = new DatabaseKeyBuilder(successor.number);
  const settings = records.map(
    ({ suffix, value }): StoreOperation => ({ kind: 'put', key: keys.ofSuffix(suffix), value }),
  );
  return { placed: successor.placed, operations: () => [...successor.operations(), ...settings] };
}

/**
 * Frees the names of the databases that arrive. A group that went on without this node may never have known some databases here.
 * The log does not carry the content of multi-leader and leaderless ones, so these are kept as node-local databases.
 */
async function freeNames(
  { catalog, databases }: SnapshotInstallPlanContext,
  scope: SnapshotFetchRequest['scope'],
  received: readonly ReceivedSnapshotDatabase[],
  kept: ReadonlySet<string | undefined>,
): Promise<void> {
  for (const { offered } of received)
    if (!kept.has(offered.name) && databases.has(offered.name)) await catalog.freeName(offered.name);
  if (scope === 'changes') return;
  for (const name of catalog.names().values()) {
    if (!usesLogReplication(databases.replication(name)) && !kept.has(name)) await catalog.renameToNodeLocal(name);
  }
}

/** Sets databases aside that the group has dropped, if this node may have acknowledged writes to them since. */
async function keepDroppedWithWrites(
  { catalog }: SnapshotInstallPlanContext,
  kept: ReadonlySet<string | undefined>,
): Promise<DatabaseToSwapIn[]> {
  const nodeLocal: DatabaseToSwapIn[] = [];
  for (const name of catalog.names().values()) {
    const dropped = kept.has(name) ? undefined : await catalog.keepDroppedIfNeeded(name);
    if (dropped !== undefined) nodeLocal.push(dropped);
  }
  return nodeLocal;
}

/**
 * Sets single-leader databases aside that have writes the group cannot get. The group may have another database of the same name,
 * so this is part of the exchange.
 */
async function keepDatabasesWithLostWrites(
  context: SnapshotInstallPlanContext,
  received: readonly ReceivedSnapshotDatabase[],
  { databases, through }: LogDivergenceRecord,
): Promise<DatabaseToSwapIn[]> {
  const identities = new Set(received.map(({ offered }) => databaseIdentityAtCreationOf(offered.identity)));
  const past = received.flatMap(({ offered }) => offered.choice.past ?? []);
  const ended = new Set(past.map(({ identity }) => databaseIdentityAtCreationOf(identity)));
  const nodeLocal: DatabaseToSwapIn[] = [];
  for (const [reference, { identity, name }] of databases) {
    if (ended.has(databaseIdentityAtCreationOf(identity))) continue;
    // The group once had a database from before the two logs parted. If the group lacks it now, it was dropped, and is not kept.
    const isLost = identities.has(databaseIdentityAtCreationOf(identity))
      ? isOlderThanLog(context, name, through.index)
      : reference > through.index;
    if (isLost) nodeLocal.push(await prepareSetAsideAsNodeLocalDatabase(context, name));
  }
  return nodeLocal;
}

function describeDivergedLog(
  { catalog, databases, group }: SnapshotInstallPlanContext,
  { epochs, index, membership }: RaftSnapshotMetadata,
): LogDivergenceRecord {
  return {
    lineage: membership?.lineage ?? 0,
    through: findLastCommonLogPosition(group().status(), { epochs, lastIndex: index }),
    databases: [...catalog.loggedNames()].map(([reference, name]) => [
      reference,
      { name, identity: clusterWideDatabaseIdentityOf(databases, name) },
    ]),
  };
}

/** Whether the log has forgotten some of the writes that only this side has. These cannot be brought to the group. */
function isOlderThanLog(
  { databases, group, store }: SnapshotInstallPlanContext,
  name: string,
  common: number,
): boolean {
  if (group().snapshotMetadataAt(common) !== undefined) return false;
  const { lastEntry, lastSequence } = readDatabaseCounters(store, new DatabaseKeyBuilder(databases.numberOf(name)));
  return lastEntry === undefined ? lastSequence > 0 : lastEntry > common;
}

function toReplacementDatabase(
  { catalog, databases }: SnapshotInstallPlanContext,
  { kept, number, offered }: ReceivedSnapshotDatabase,
): DatabaseToSwapIn {
  const { incarnation, replication } = catalog.createOptions(offered);
  // Replicas of a single-leader database share the leader's incarnation, which a forced membership may have changed.
  const isShared = kept === undefined || usesLogReplication(replication);
  const own = isShared ? incarnation : databases.get(kept).incarnation;
  return { name: offered.name, number, incarnation: own, replication };
}
