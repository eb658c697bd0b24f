/** Decides which databases take the place of those that are here, when a fetched state of the cluster's group arrives. */

import type { Databases, PlacedDatabase } from '../../database/databases.ts';
import type { Log } from '../../runtime/log.ts';
import { DatabaseKeys } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';
import { isLogged } from '../../strategies.ts';
import type { Catalog } from '../catalog/catalog.ts';
import { originOf } from '../catalog/feed-lineage.ts';
import { commonEnd, type FormerLog, formerLogOperations } from '../catalog/former-log.ts';
import { identityOf } from '../catalog/replication-choice.ts';
import { placedAside } from '../catalog/set-aside.ts';
import type { Group, StateNeed } from '../group/group.ts';
import type { StatePoint } from '../group/raft/entry.ts';
import { countersOf } from './changes.ts';
import type { OfferedDatabase } from './codec.ts';

/** A database of a fetched state, and where its records are or will be. */
export interface ArrivedDatabase {
  readonly offered: OfferedDatabase;
  readonly number: number;
  /** The name of the database here whose content stays. */
  readonly kept: string | undefined;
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
  await makeRoom(context, scope, arrived);
  const former = scope === 'whole' ? formerLog(context, point) : undefined;
  const aside =
    former === undefined
      ? await droppedWithWrites(context, arrived)
      : await lostWrites(context, arrived, former);
  const placed = [...arrived.map((database) => placedOf(context, database)), ...aside];
  const names = new Set(placed.map(({ name }) => name));
  return {
    placed,
    dropped: [...catalog.names().values()].filter((name) => databases.has(name) && !names.has(name)),
    operations: () => (former === undefined ? [] : formerLogOperations(store, former)),
    installed: () => {
      for (const { name } of aside)
        log.warn({ name }, 'the group lacks writes of a database: this node keeps its copy under this name');
    },
  };
}

/**
 * Makes room for the databases that arrive. A group that went on without this node may never have known some databases here. The
 * log does not carry the content of multi-leader and leaderless ones, so these are kept as databases of this node alone.
 */
async function makeRoom(
  { catalog, databases }: ArrangementContext,
  scope: StateNeed['scope'],
  arrived: readonly ArrivedDatabase[],
): Promise<void> {
  const kept = new Set(arrived.map((database) => database.kept));
  for (const { offered } of arrived) if (!kept.has(offered.name)) await catalog.makeRoom(offered.name);
  if (scope === 'changes') return;
  for (const name of catalog.names().values()) {
    if (!isLogged(databases.replication(name)) && !kept.has(name)) await catalog.setAside(name);
  }
}

/** Sets databases aside that the group has dropped, if this node may have acknowledged writes to them since. */
async function droppedWithWrites(
  { catalog }: ArrangementContext,
  arrived: readonly ArrivedDatabase[],
): Promise<PlacedDatabase[]> {
  const kept = new Set(arrived.map((database) => database.kept));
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
  const aside: PlacedDatabase[] = [];
  for (const [reference, { identity, name }] of databases) {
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
function isOlderThanLog(
  { databases, group, store }: ArrangementContext,
  name: string,
  common: number,
): boolean {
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
