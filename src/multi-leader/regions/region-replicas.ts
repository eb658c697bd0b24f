/**
 * Turns a node's own replicas of multi-leader databases into those of its region, and back.
 *
 *     founds the region   n1's replicas become those of the region, as they are
 *     joins it            n2 gets the region's replicas. Its own ones stay aside until their documents are in the region, too
 *     leaves it           n2's replicas go on by themselves, with everything that the region had
 *
 * One batch changes all replicas. Readers of their feeds begin again after it, because the replicas then count differently.
 */

import { isPulled } from '../../config/strategies.ts';
import type { Databases, PlacedDatabase } from '../../database/databases.ts';
import type { Replication } from '../../database/model.ts';
import { TercetError } from '../../errors/errors.ts';
import { AppliedLog } from '../../log/catalog/applied-log.ts';
import type { Catalog } from '../../log/catalog/catalog.ts';
import { type DatabaseRef, decodeCommand } from '../../log/catalog/commands.ts';
import { incarnationOf } from '../../log/catalog/incarnation.ts';
import { isContent, LogTurns } from '../../log/catalog/log-turns.ts';
import { nameAside } from '../../log/catalog/set-aside.ts';
import { withoutEntry } from '../../log/catalog/succession.ts';
import { entryIn, logRange } from '../../log/group/driver-log.ts';
import { stateBeforeLog } from '../../log/group/founding.ts';
import { regionGroup } from '../../log/group/kinds.ts';
import { asTerm, type Entry } from '../../log/group/raft/entry.ts';
import { committedEntry } from '../../log/group/replica.ts';
import type { Arrangement, Arrival, ArrivedDatabase } from '../../log/state-transfer/arrangement.ts';
import type { Random } from '../../runtime/ports.ts';
import { appliedKeyOf, DatabaseKeys, groupKey, keyKinds, regionKey } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import { RegionContent } from './region-content.ts';
import { type RegionRecord, regionOperation } from './region-record.ts';

export interface ReplicasContext {
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: Catalog;
}

type PulledReplication = Extract<Replication, { readonly strategy: 'multi-leader'; readonly identity: string }>;

/** The cluster's multi-leader databases on this node. */
function replicasHere({ catalog, databases }: Pick<ReplicasContext, 'catalog' | 'databases'>) {
  return [...catalog.names()].flatMap(([reference, name]) => {
    const replication = databases.replication(name);
    const isShared = isPulled(replication) && 'identity' in replication;
    return isShared ? [{ reference, name, replication: replication as PulledReplication }] : [];
  });
}

/** Makes the replicas of this node those of a region that it founds. */
export function foundRegion(
  context: ReplicasContext,
  { applied, record }: { readonly applied: AppliedLog; readonly record: RegionRecord },
): Promise<void> {
  const { catalog, databases, store } = context;
  const { group: region } = record;
  return catalog.log.alone(async () => {
    const placed = replicasHere(context).map(({ name, replication }) => ({
      name,
      number: databases.numberOf(name),
      incarnation: incarnationOf(replication, { identity: replication.identity, place: region }),
      replication: { ...replication, region },
    }));
    const begin = { index: stateBeforeLog, term: asTerm(0) };
    await databases.exchange({ placed, dropped: [] }, async (operations) => {
      const counted = placed.flatMap(({ number }) => withoutEntry(store, number));
      await store.commit([...operations, ...counted, regionOperation(record), applied.operation(begin)]);
      return true;
    });
  });
}

/** Lets the replicas go on by themselves. The group must be closed. */
export async function leaveRegion(
  context: ReplicasContext,
  { group, random }: { readonly group: number; readonly random: Random },
): Promise<void> {
  const { catalog, databases, store } = context;
  await applyRest(context, group);
  return catalog.log.alone(async () => {
    const placed = replicasHere(context)
      .filter(({ replication }) => replication.region !== undefined)
      .map(({ name, replication: { region: _, ...replication } }) => ({
        name,
        number: databases.numberOf(name),
        // The region goes on counting under the former incarnation.
        incarnation: random.hex(8),
        replication,
      }));
    const keys = [regionKey, appliedKeyOf(group), groupKey(group)];
    for await (const entries of store.scan(logRange(group), { keysOnly: true }))
      keys.push(...entries.map(({ key }) => key));
    await databases.exchange({ placed, dropped: [] }, async (operations) => {
      const counted = placed.flatMap(({ number }) => withoutEntry(store, number));
      const kinds = [keyKinds.chapters, keyKinds.lacking];
      const ofRegion = placed.flatMap(({ number }) => kinds.map((kind) => new DatabaseKeys(number).single(kind)));
      const gone = [...keys, ...ofRegion].map((key): Operation => ({ kind: 'delete', key }));
      await store.commit([...operations, ...counted, ...gone]);
      return true;
    });
  });
}

/**
 * Whether entries that the node has in its log only write to a database that is not here. Either it was deleted, or the cluster's log
 * has not brought it here yet.
 */
export async function lacksDatabases({ catalog, store }: ReplicasContext, group: number): Promise<boolean> {
  const rest = await unapplied(store, new AppliedLog({ store, group }));
  return rest.flatMap(committedEntry).some(({ data }) => {
    const command = decodeCommand(data);
    return isContent(command) && !catalog.names().has(command.database);
  });
}

/**
 * Applies the entries that the node has in its log only. Their writes may have been acknowledged, and the log goes with the region.
 * Entries that were not committed do no harm: other replicas take them as changes of this one.
 */
async function applyRest({ catalog, databases, store }: ReplicasContext, group: number): Promise<void> {
  const log = new AppliedLog({ store, group });
  const rest = await unapplied(store, log);
  const last = rest.at(-1);
  if (last === undefined) return;
  const content = new RegionContent({ store, databases, catalog, log, clusterApplied: async () => {} });
  await content.apply(rest.flatMap(committedEntry), last, () => true);
}

/**
 * Applies the writes to a dropped database that the node has in the region's log only, before the database is set aside. The leader
 * acknowledges a write before it applies it, and the region's log skips a database that is gone.
 */
export async function applyRestTo({ databases, store }: Omit<ReplicasContext, 'catalog'>, name: string): Promise<void> {
  const replication = databases.replication(name);
  if (replication.region === undefined) return;
  const log = new AppliedLog({ store, group: regionGroup });
  const turns = new LogTurns({ store, log, database: () => databases.get(name), isCounted: () => true });
  for (const { data, index } of (await unapplied(store, log)).flatMap(committedEntry)) {
    const command = decodeCommand(data);
    if ('identity' in command && command.identity === replication.identity) await turns.take(index, command);
  }
  await turns.contentsDone();
  await turns.runAll();
}

async function unapplied(store: Store, log: AppliedLog): Promise<readonly Entry[]> {
  const rest: Entry[] = [];
  // What the disk damaged ends the log here. The other nodes of the region have the rest.
  for await (const pairs of store.scan(logRange(log.group), { onLost: () => {} })) {
    for (const pair of pairs) {
      const entry = entryIn(pair);
      if (entry?.index === log.index + rest.length + 1) rest.push(entry);
    }
  }
  return rest;
}

/**
 * Arranges a fetched state of the region. Databases of the cluster that the other node did not offer are new ones there or here,
 * and nobody has written to them.
 * @throws Error when the state has databases that the cluster's log has not brought here yet: the caller tries again
 */
export async function arrangeRegion(
  context: ReplicasContext,
  { clusterApplied, region }: { readonly clusterApplied: number; readonly region: string },
  { databases: arrived }: Arrival,
): Promise<Arrangement> {
  const { databases, store } = context;
  const here = new Map(replicasHere(context).map((replica) => [replica.reference, replica]));
  const late = arrived.find(({ offered }) => offered.reference > clusterApplied);
  if (late !== undefined) throw new Error(`the cluster's log has not brought ${late.offered.name} here yet`);
  const isHere = ({ offered }: ArrivedDatabase) =>
    here.get(offered.reference)?.replication.identity === offered.identity;
  const known = arrived.filter(isHere);
  const dropped = arrived.filter((database) => !isHere(database));
  const numbers = new Map<DatabaseRef, number>(known.map(({ number, offered }) => [offered.reference, number]));
  const placed: PlacedDatabase[] = [];
  const settings: Operation[] = [];
  for (const [reference, { name, replication }] of here) {
    const isOwn = replication.region === undefined;
    const before = databases.numberOf(name);
    const number = numbers.get(reference) ?? (isOwn ? await databases.reserve() : before);
    const incarnation = incarnationOf(replication, { identity: replication.identity, place: region });
    placed.push({ name, number, incarnation, replication: { ...replication, region } });
    // An empty one, too: its first write may be on its way to the disk.
    if (isOwn) placed.push(aside(databases, name, replication.identity));
    settings.push(...sameSettings(store, before, number, numbers.has(reference)));
  }
  return {
    placed,
    dropped: [],
    operations: () => settings,
    installed: () => {
      for (const { number } of dropped) databases.sweepLater(number);
    },
  };
}

/** The own replica of a database, under another name, until its documents are in the region's one. */
function aside(databases: Databases, name: string, identity: string): PlacedDatabase {
  const { incarnation } = databases.get(name);
  return {
    name: nameAside(name, incarnation),
    number: databases.numberOf(name),
    incarnation,
    replication: { strategy: 'multi-leader', movesInto: name, movesIntoIdentity: identity },
  };
}

/**
 * The cluster's log says the settings, and this node may have heard more of it than the one that sent the state.
 * @param isOffered whether the state has settings, which count if the disk damaged those that are here
 */
function sameSettings(store: Store, from: number, to: number, isOffered: boolean): readonly Operation[] {
  const key = new DatabaseKeys(to).single(keyKinds.settings);
  try {
    const value = store.get(new DatabaseKeys(from).single(keyKinds.settings));
    return [value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value }];
  } catch (cause) {
    if (isOffered && cause instanceof TercetError && cause.code === 'damaged_data') return [];
    throw cause;
  }
}
