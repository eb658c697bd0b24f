/**
 * Completes a database's switch of replication strategy on this node: one batch retires the old database and begins its successor
 * of the same name. The catalog calls it for the log entry `succeed`, and the snapshot installation for a switch that was missed.
 *
 *     entry 12: create "notes", identity 7f3a…     entry 90: succeed     "notes" is database 90, identity 5c1d…
 *
 * Entries of logs and frames between replicas name a reference or an identity, so nothing that was meant for the old database
 * reaches the new one. replication/post-switch-replica.ts decides on which records the new one begins.
 *
 * A node that took no part in the switch has neither the base nor a copy. It joined later, or was removed and has returned:
 *
 *     the successor has no log     the old records stay as its replica, and the usual copying or comparing goes both ways
 *     it has a log                 the replica is flagged `needsBootstrap` until damaged-replica-refetcher.ts has fetched it
 *
 * An old replica that does not stay, and may have writes that the base never got, is set aside. Its documents are then copied
 * into the successor.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { planReplicaAfterStrategySwitch } from '../../../core/replication/post-switch-replica.ts';
import type { PreSwitchFeed } from '../../../core/replication/pre-switch-feeds.ts';
import { isReplicaHolder, type SwitchCutoverCommand } from '../../../core/replication/switch-state.ts';
import type { Databases, DatabaseToSwapIn } from '../../../storage/database/databases.ts';
import { continueFeedAfterStrategySwitch } from '../../../storage/database/feed/pre-switch-history.ts';
import { identityForInstanceStartTime } from '../../../storage/database/instance-start-time.ts';
import type { ActiveStrategySwitch, EndedStrategySwitch, PreSwitchDatabase } from '../../../storage/database/model.ts';
import {
  adminsOnlySecurity,
  databaseSettingsFromResolver,
  decodeDatabaseSettings,
  encodeDatabaseSettings,
} from '../../../storage/database/settings.ts';
import { strategySwitchedError } from '../../../storage/database/write-gate.ts';
import type { DatabaseCounters } from '../../../storage/database/writing/write-batch.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { CatalogStateMachine } from './catalog-state-machine.ts';
import { findStrategySwitchCopy } from './caught-up-copies.ts';
import { databaseIdentityAtCreationOf } from './feed-lineage.ts';
import type { CatalogDatabaseDescriptor } from './group-databases.ts';
import { nodeLocalDatabaseNameOf } from './node-local-databases.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';
import { clusterWideDatabaseIdentityOf } from './replication-choice.ts';

/** Late writes to a database that has switched more often than this do not find it. */
const pastMax = 16;

export interface StrategySwitchCutoverContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: Pick<CatalogStateMachine, 'createOptions' | 'nodeLocalIncarnation' | 'baseSequences'>;
  readonly self: string;
}

export interface StrategySwitchCutover {
  readonly name: string;
  /** Those of the successor. */
  readonly reference: DatabaseRaftRef;
  readonly identity: string;
  readonly switching: ActiveStrategySwitch;
  readonly ended: EndedStrategySwitch;
  readonly step: SwitchCutoverCommand;
  readonly feeds: readonly PreSwitchFeed[];
}

/** @param extraOperations operations that become durable in the same batch */
export async function applyStrategySwitchCutover(
  context: StrategySwitchCutoverContext,
  cutover: StrategySwitchCutover,
  extraOperations: readonly StoreOperation[],
): Promise<void> {
  const { databases, store } = context;
  const { ended, feeds, identity, name, reference, step, switching } = cutover;
  const choice = { ...switching.to, lastSwitch: ended, past: pastOf(databases, name, step) };
  const successor = { name, reference, identity, choice };
  const { number, operations, placed } = await preparePostSwitchReplica(context, successor, { feeds });
  const from = databases.numberOf(name);
  await databases.exchange({ placed, dropped: [], refusal: strategySwitchedError() }, async (exchanging) => {
    await store.commit([
      ...exchanging,
      ...operations(),
      copySettingsOperation(store, { from, to: number }, switching),
      ...extraOperations,
    ]);
    return true;
  });
}

export interface PreparedPostSwitchReplica {
  /** The number of the successor's records. */
  readonly number: number;
  /** The successor, and the old replica if that is set aside. */
  readonly placed: readonly DatabaseToSwapIn[];
  /** For the batch of the exchange. The old replica must be retired by then. */
  operations(): readonly StoreOperation[];
}

/** The database here that has the name of this one, if one or more switches have led from it to this one. */
export function findLocalPreSwitchDatabase(
  databases: Databases,
  { choice, name }: CatalogDatabaseDescriptor,
): PreSwitchDatabase | undefined {
  if (!databases.has(name) || databases.replication(name).reference === undefined) return undefined;
  const local = databaseIdentityAtCreationOf(clusterWideDatabaseIdentityOf(databases, name));
  return choice.past?.find(({ identity }) => databaseIdentityAtCreationOf(identity) === local);
}

/**
 * Decides what takes the place of the predecessor here.
 * @param feeds those that ended with the last switch; without them, their readers begin again
 * @param snapshotNumber the number under which a snapshot has brought all records of the successor
 */
export async function preparePostSwitchReplica(
  context: StrategySwitchCutoverContext,
  successor: CatalogDatabaseDescriptor,
  {
    feeds,
    snapshotNumber,
  }: { readonly feeds?: readonly PreSwitchFeed[]; readonly snapshotNumber?: number | undefined },
): Promise<PreparedPostSwitchReplica> {
  const { catalog, databases, self, store } = context;
  const { choice, name } = successor;
  const [old, former] = [databases.get(name), databases.replication(name)];
  const predecessor = findLocalPreSwitchDatabase(databases, successor)!;
  const { at } = predecessor;
  const copy = former.switching && findStrategySwitchCopy(store, former.switching.prepared, at);
  const own = { incarnation: old.needsBootstrap ? '' : old.incarnation, place: old.place };
  const holds = isReplicaHolder(choice, self);
  const decided = planReplicaAfterStrategySwitch({ own, copy: copy && at, isHolder: holds }, predecessor);
  const options = catalog.createOptions(successor);
  const hasLog = usesLogReplication(choice) || options.replication.region !== undefined;
  const isDirect = predecessor === choice.past?.at(-1);
  const isEqual = isDirect && decided.takes !== 'nothing' && snapshotNumber === undefined;
  if (isEqual || (holds && !hasLog)) {
    const number = copy?.number ?? databases.numberOf(name);
    if (isEqual) catalog.baseSequences.set(number, at.place);
    const operations = () => [
      ...(copy?.operations ?? []),
      ...buildLastAppliedEntryReset(store, number),
      deleteNeedsBootstrapMarker(number),
      ...(isEqual ? continueReplicaOperations(store, number, successor, feeds) : []),
    ];
    return { number, placed: [{ name, number, ...options }], operations };
  }
  const number = snapshotNumber ?? (await databases.reserve());
  const needsBootstrap = hasLog && snapshotNumber === undefined;
  // A replica whose gate is not frozen may be taking a write at this moment.
  const takesNoWrites = usesLogReplication(former) || old.gate.isFrozen;
  const movesIn = !takesNoWrites || ('old' in decided && decided.old === 'moves_in');
  const nodeLocal = movesIn ? [keepReplacedReplica(context, successor, predecessor)] : [];
  return {
    number,
    placed: [{ name, number, ...options }, ...nodeLocal],
    operations: () => [
      ...(needsBootstrap ? [putNeedsBootstrapMarker(number)] : []),
      ...nodeLocal.map((each) => putAdminsOnlySettings(each.number)),
    ],
  };
}

function singleKeyOf(number: number, kind: 'needsBootstrap' | 'settings' | 'counters'): Uint8Array {
  return new DatabaseKeyBuilder(number).single(databaseKeyKinds[kind]);
}

export function putNeedsBootstrapMarker(number: number): StoreOperation {
  return { kind: 'put', key: singleKeyOf(number, 'needsBootstrap'), value: new Uint8Array(0) };
}

export function deleteNeedsBootstrapMarker(number: number): StoreOperation {
  return { kind: 'delete', key: singleKeyOf(number, 'needsBootstrap') };
}

function keepReplacedReplica(
  { catalog, databases }: StrategySwitchCutoverContext,
  { identity, name }: CatalogDatabaseDescriptor,
  predecessor: PreSwitchDatabase,
): DatabaseToSwapIn {
  const incarnation = catalog.nodeLocalIncarnation(predecessor.identity);
  const number = databases.numberOf(name);
  const movesAfter = catalog.baseSequences.get(number) ?? 0;
  return {
    name: nodeLocalDatabaseNameOf(name, incarnation),
    number,
    incarnation,
    replication: { strategy: 'multi-leader', movesInto: name, movesIntoIdentity: identity, movesAfter },
  };
}

/** The rights of the old replica may have been taken away since, and its rule for conflicts must not make new revisions. */
function putAdminsOnlySettings(number: number): StoreOperation {
  const value = encodeDatabaseSettings({ ...decodeDatabaseSettings(undefined), security: adminsOnlySecurity });
  return { kind: 'put', key: singleKeyOf(number, 'settings'), value };
}

function pastOf(
  databases: Databases,
  name: string,
  { at, gathered }: SwitchCutoverCommand,
): readonly PreSwitchDatabase[] {
  const replication = databases.replication(name);
  const identity = clusterWideDatabaseIdentityOf(databases, name);
  const ended = {
    reference: replication.reference!,
    identity,
    instance: identityForInstanceStartTime(identity, replication),
    at,
    gathered,
  };
  return [...(replication.past ?? []), ended].slice(-pastMax);
}

/** Makes the records of the base, or of a copy of it, those of a caught-up replica of the successor. */
function continueReplicaOperations(
  store: KeyValueStore,
  number: number,
  { identity }: CatalogDatabaseDescriptor,
  feeds: readonly PreSwitchFeed[] | undefined,
): readonly StoreOperation[] {
  const keys = new DatabaseKeyBuilder(number);
  // All owners count as joined, so an owner without this marker bootstraps before it answers.
  const caughtUp: StoreOperation = {
    kind: 'put',
    key: keys.single(databaseKeyKinds.caughtUp),
    value: Buffer.from(identity),
  };
  return [...(feeds === undefined ? [] : continueFeedAfterStrategySwitch({ keys, store }, feeds)), caughtUp];
}

/** The cluster's log says the settings, so those of this node count, not those of the base. */
function copySettingsOperation(
  store: KeyValueStore,
  numbers: { readonly from: number; readonly to: number },
  { fields, resolver }: ActiveStrategySwitch,
): StoreOperation {
  const present = decodeDatabaseSettings(store.get(singleKeyOf(numbers.from, 'settings')));
  const value = encodeDatabaseSettings({ ...present, ...databaseSettingsFromResolver(resolver, fields) });
  return { kind: 'put', key: singleKeyOf(numbers.to, 'settings'), value };
}

/** Forgets which entry of another log changed the database last. Otherwise it would skip entries of the present one. */
export function buildLastAppliedEntryReset(store: KeyValueStore, number: number): readonly StoreOperation[] {
  const key = singleKeyOf(number, 'counters');
  const bytes = store.get(key);
  if (bytes === undefined) return [];
  const { lastBlobEntry, lastEntry, ...counters } = JSON.parse(Buffer.from(bytes).toString()) as DatabaseCounters;
  return (lastEntry ?? lastBlobEntry) === undefined
    ? []
    : [{ kind: 'put', key, value: Buffer.from(JSON.stringify(counters)) }];
}
