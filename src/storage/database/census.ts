/**
 * Keeps the databases of a node in groups of equal settings, with the sums of each group. `Databases` tells it of every record and
 * commit. Status, metrics and `/readyz` read the groups, so their cost follows the kinds of databases and not their number.
 *
 *     single-leader, semi-sync           anna, ben, … 49,000 names     912,000 changes, no conflicts
 *     leaderless, n=3 on n1 n2 n3        carts                              40 changes, 2 conflicts
 *
 * A profile has only facts of the database itself, so a change of the cluster moves no database. A reader that needs more asks about
 * the first database of a group.
 */

import { lowerBound } from '../../core/runtime/lower-bound.ts';
import type { Database } from './database.ts';
import type { AckSettings, DatabaseReplicationConfig } from './model.ts';
import { isDbLockedByRestore } from './unfinished-restores.ts';

type DatabaseProfile = ReturnType<typeof profileOf>;

interface Sums {
  changes: number;
  openConflicts: number;
}

interface Group extends Sums {
  readonly key: string;
  readonly profile: DatabaseProfile;
  readonly names: string[];
}

export interface DatabaseGroup extends Readonly<Sums> {
  readonly profile: DatabaseProfile;
  /** In byte order, so that all nodes name the same first few. Never empty, and valid until the next change of a database. */
  readonly names: readonly string[];
}

/** One database, with what it has added to the sums of its group. */
interface Member extends Sums {
  readonly database: Database;
  readonly replication: DatabaseReplicationConfig;
  readonly group: Group;
}

export class DatabaseCensus {
  readonly #groups = new Map<string, Group>();
  readonly #members = new Map<string, Member>();

  /** In the order of their first names. */
  groups(): readonly DatabaseGroup[] {
    return [...this.#groups.values()].sort((one, other) => (one.names[0]! < other.names[0]! ? -1 : 1));
  }

  groupOf(name: string): DatabaseGroup | undefined {
    return this.#members.get(name)?.group;
  }

  /** How the first single-leader databases acknowledge writes, in the order of their names, and how many there are in all. */
  ackPolicies(limit: number): { readonly listed: readonly (readonly [string, AckSettings])[]; readonly total: number } {
    const listed: (readonly [string, AckSettings])[] = [];
    let total = 0;
    for (const { names, profile } of this.#groups.values()) {
      if (profile.ack === undefined) continue;
      total += names.length;
      for (const name of names.slice(0, limit)) listed.push([name, profile.ack]);
    }
    return { listed: listed.sort(([one], [other]) => (one < other ? -1 : 1)).slice(0, limit), total };
  }

  /** A database was opened, replaced or configured. */
  place(database: Database, replication: DatabaseReplicationConfig): void {
    this.remove(database.name);
    const profile = profileOf(database, replication);
    const key = JSON.stringify(profile);
    const group = this.#groups.get(key) ?? { key, profile, names: [], changes: 0, openConflicts: 0 };
    this.#groups.set(key, group);
    group.names.splice(lowerBound(group.names, database.name), 0, database.name);
    const member = { database, replication, group, changes: 0, openConflicts: 0 };
    this.#members.set(database.name, member);
    this.recount(database.name);
  }

  remove(name: string): void {
    const member = this.#members.get(name);
    if (member === undefined) return;
    const { group } = member;
    setSums(member, 0, 0);
    this.#members.delete(name);
    group.names.splice(lowerBound(group.names, name), 1);
    if (group.names.length === 0) this.#groups.delete(group.key);
  }

  /** A database had a commit. */
  recount(name: string): void {
    const member = this.#members.get(name);
    if (member === undefined) return;
    const { database, group, replication } = member;
    const { profile } = group;
    const hasMoved =
      hasLostData(database) !== profile.hasLostData ||
      isLocked(database) !== profile.isLockedByRestore ||
      hasQuarantined(database) !== profile.hasQuarantined;
    if (hasMoved) this.place(database, replication);
    else setSums(member, database.place, database.openConflicts() ?? 0);
  }
}

function profileOf(database: Database, replication: DatabaseReplicationConfig) {
  const { ack, owners, reference, settings, strategy } = replication;
  return {
    strategy,
    ack,
    settings,
    // Where no owners were chosen, they follow from the identity, so the database is a group by itself.
    owners: settings && (owners?.map(({ node }) => node).sort() ?? replication.identity),
    isSystem: database.name.startsWith('_'),
    isInCatalog: reference !== undefined,
    hasLostData: hasLostData(database),
    isLockedByRestore: isLocked(database),
    hasQuarantined: hasQuarantined(database),
    isOfRegion: replication.region !== undefined,
  } as const;
}

/** A replica that has still to be fetched knows nothing of its database. */
function hasLostData(database: Database): boolean {
  return !database.needsBootstrap && database.hasLostData;
}

/** `security()` would throw for the last commits of a database that is being replaced. */
function isLocked(database: Database): boolean {
  return !database.needsBootstrap && isDbLockedByRestore(database.applySettings().security);
}

function hasQuarantined({ counters }: Database): boolean {
  return Boolean(counters.leaderless?.quarantined);
}

function setSums(member: Member, changes: number, openConflicts: number): void {
  member.group.changes += changes - member.changes;
  member.group.openConflicts += openConflicts - member.openConflicts;
  member.changes = changes;
  member.openConflicts = openConflicts;
}
