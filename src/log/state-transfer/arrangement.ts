/** Decides which databases take the place of those that are here, when a fetched state of the cluster's group arrives. */

import { isLogged } from '../../config/strategies.ts';
import type { Databases, PlacedDatabase } from '../../database/databases.ts';
import type { Log } from '../../runtime/log.ts';
import { DatabaseKeys } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import type { Catalog } from '../catalog/catalog.ts';
import { originOf } from '../catalog/feed-lineage.ts';
import { commonEnd, type FormerLog, formerLogOperations } from '../catalog/former-log.ts';
import { identityOf } from '../catalog/replication-choice.ts';
import { placedAside } from '../catalog/set-aside.ts';
import { type Inheritance, inherit, markLacking, predecessorHere } from '../catalog/succession.ts';
import type { Group, StateNeed } from '../group/group.ts';
import type { StatePoint } from '../group/raft/entry.ts';
import { countersOf } from './changes.ts';
import type { OfferedDatabase, StateRecord } from './codec.ts';

/** A database of a fetched state, and where its records are or will be. */
export interface ArrivedDatabase {
  readonly offered: OfferedDatabase;
  readonly number: number;
  /** The name of the database here whose content stays. */
  readonly kept: string | undefined;
  /** Records that wait in memory. Those of a database that comes whole are on the disk already. */
  readonly records: readonly StateRecord[];
}

export interface Arrival {
  readonly scope: StateNeed['scope'];
  /** The end of the log in the fetched state. */
  readonly point: StatePoint;
  readonly databases: readonly ArrivedDatabase[];
}

export interface Arrangement {
  readonly placed: readonly PlacedDatabase[];
  readonly dropped: readonly string[];
  /** Further operations for the batch that exchanges the databases. They follow the fetched records. */
  operations(): readonly Operation[];
  /** Called once the databases are exchanged. */
  installed(): void;
}

export interface ArrangementContext {
  readonly self: string;
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: Catalog;
  readonly group: () => Pick<Group, 'statePoint' | 'status'>;
  readonly log: Log;
}

/** Arranges a state of the cluster's group. No entry is applied until it is installed. */
export async function arrangeCluster(
  context: ArrangementContext,
  { databases: arrived, point, scope }: Arrival,
): Promise<Arrangement> {
  const { catalog, databases, log, store } = context;
  const switched = arrived.filter(({ offered }) => predecessorHere(databases, offered) !== undefined);
  const others = arrived.filter((database) => !switched.includes(database));
  const heirs: Heir[] = [];
  for (const database of switched) heirs.push(await heirOf(context, database));
  const staying = new Set([...others.map(({ kept }) => kept), ...switched.map(({ offered }) => offered.name)]);
  await makeRoom(context, scope, arrived, staying);
  const former = scope === 'whole' ? formerLog(context, point) : undefined;
  const aside =
    former === undefined ? await droppedWithWrites(context, staying) : await lostWrites(context, arrived, former);
  const placed = [
    ...others.map((database) => placedOf(context, database)),
    ...heirs.flatMap((heir) => heir.placed),
    ...aside,
  ];
  // The log of a region brings a database from its creation on, but not the records with which a switch began it.
  const lacking = others.filter(({ kept, offered }) => {
    const isNewHere = kept === undefined && offered.choice.past !== undefined;
    return isNewHere && catalog.createOptions(offered).replication.region !== undefined;
  });
  const names = new Set(placed.map(({ name }) => name));
  return {
    placed,
    dropped: [...catalog.names().values()].filter((name) => databases.has(name) && !names.has(name)),
    operations: () => [
      ...heirs.flatMap((heir) => heir.operations()),
      ...lacking.map(({ number }) => markLacking(number)),
      ...(former === undefined ? [] : formerLogOperations(store, former)),
    ],
    installed: () => {
      // An heir may have kept records of its own. Numbers that are in use are not swept.
      for (const { number } of switched) databases.sweepLater(number);
      for (const { name } of aside)
        log.warn({ name }, 'the group lacks writes of a database: this node keeps its copy under this name');
    },
  };
}

type Heir = Pick<Inheritance, 'operations' | 'placed'>;

/** The replica of a database that was switched while this node was away. The settings of the fetched state count for it. */
async function heirOf(context: ArrangementContext, { number, offered, records }: ArrivedDatabase): Promise<Heir> {
  const heir = await inherit(context, offered, { whole: offered.scope === 'whole' ? number : undefined });
  const keys = new DatabaseKeys(heir.number);
  const settings = records.map(({ suffix, value }): Operation => ({ kind: 'put', key: keys.ofSuffix(suffix), value }));
  return { placed: heir.placed, operations: () => [...heir.operations(), ...settings] };
}

/**
 * Makes room for the databases that arrive. A group that went on without this node may never have known some databases here. The
 * log does not carry the content of multi-leader and leaderless ones, so these are kept as databases of this node alone.
 */
async function makeRoom(
  { catalog, databases }: ArrangementContext,
  scope: StateNeed['scope'],
  arrived: readonly ArrivedDatabase[],
  kept: ReadonlySet<string | undefined>,
): Promise<void> {
  for (const { offered } of arrived) if (!kept.has(offered.name)) await catalog.makeRoom(offered.name);
  if (scope === 'changes') return;
  for (const name of catalog.names().values()) {
    if (!isLogged(databases.replication(name)) && !kept.has(name)) await catalog.setAside(name);
  }
}

/** Sets databases aside that the group has dropped, if this node may have acknowledged writes to them since. */
async function droppedWithWrites(
  { catalog }: ArrangementContext,
  kept: ReadonlySet<string | undefined>,
): Promise<PlacedDatabase[]> {
  const aside: PlacedDatabase[] = [];
  for (const name of catalog.names().values()) {
    const remains = kept.has(name) ? undefined : await catalog.remainsOf(name);
    if (remains !== undefined) aside.push(remains);
  }
  return aside;
}

/**
 * Sets single-leader databases aside that have writes the group cannot get. The group may have another database in the place of
 * each, so this is part of the exchange.
 */
async function lostWrites(
  context: ArrangementContext,
  arrived: readonly ArrivedDatabase[],
  { databases, through }: FormerLog,
): Promise<PlacedDatabase[]> {
  const identities = new Set(arrived.map(({ offered }) => originOf(offered.identity)));
  const ended = new Set(
    arrived.flatMap(({ offered }) => offered.choice.past ?? []).map(({ identity }) => originOf(identity)),
  );
  const aside: PlacedDatabase[] = [];
  for (const [reference, { identity, name }] of databases) {
    if (ended.has(originOf(identity))) continue;
    // The group once had a database from before the two logs parted. If the group lacks it now, it was dropped, and is not kept.
    const isLost = identities.has(originOf(identity))
      ? isOlderThanLog(context, name, through.index)
      : reference > through.index;
    if (isLost) aside.push(await placedAside(context, name));
  }
  return aside;
}

function formerLog(
  { catalog, databases, group }: ArrangementContext,
  { epochs, index, membership }: StatePoint,
): FormerLog {
  return {
    lineage: membership?.lineage ?? 0,
    through: commonEnd(group().status(), { epochs, lastIndex: index }),
    databases: [...catalog.loggedNames()].map(([reference, name]) => [
      reference,
      { name, identity: identityOf(databases, name) },
    ]),
  };
}

/** Whether the log has forgotten some of the writes that only this side has. These cannot be brought to the group. */
function isOlderThanLog({ databases, group, store }: ArrangementContext, name: string, common: number): boolean {
  if (group().statePoint(common) !== undefined) return false;
  const { lastEntry, lastSequence } = countersOf(store, new DatabaseKeys(databases.numberOf(name)));
  return lastEntry === undefined ? lastSequence > 0 : lastEntry > common;
}

function placedOf(
  { catalog, databases }: ArrangementContext,
  { kept, number, offered }: ArrivedDatabase,
): PlacedDatabase {
  const { incarnation, replication } = catalog.createOptions(offered);
  // Replicas of a single-leader database count alike. Its incarnation may have changed with a forced membership, so it comes from
  // the leader.
  const isShared = kept === undefined || isLogged(replication);
  const own = isShared ? incarnation : databases.get(kept).incarnation;
  return { name: offered.name, number, incarnation: own, replication };
}
