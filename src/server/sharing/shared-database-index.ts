/**
 * An index from users and roles to their shared databases, which the sharing service reads for lists and limits. Every
 * node has the `_security` of all databases in memory, so the index is built at the start and is not stored.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { DatabaseRight, SharedDatabaseListEntry, UserNameAndRoles } from '../../replication/services/sharing.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import { higherAccessRight, listGrantedRights } from '../access/database-security.ts';
import { isSharedDatabaseSecurity } from './rights.ts';
import { type SharedDatabaseNameParts, splitSharedDatabaseName } from './shared-database-names.ts';
import { sharedDatabaseTitleOf } from './titles.ts';

type Key = `${'name' | 'role'}:${string}`;

/** A database whose name has the form of a shared one. */
interface Entry extends SharedDatabaseNameParts {
  /** Undefined while the database is not shared. */
  security: SecurityObject | undefined;
}

export class SharedDatabaseIndex {
  readonly #databases: Databases;
  readonly #entries = new Map<string, Entry>();
  readonly #rights = new Map<Key, Map<string, DatabaseRight>>();
  /** The number of entries for each template and maker. */
  readonly #createdCounts = new Map<string, number>();
  readonly #unreadable = new Set<string>();
  readonly #watchers = new Map<Key, Set<() => void>>();

  constructor(databases: Databases) {
    this.#databases = databases;
    databases.follow((name) => this.#refresh(name));
    databases.onCommit((name) => this.#entries.has(name) && this.#refresh(name));
  }

  get knowsAll(): boolean {
    return this.#unreadable.size === 0 && !this.#databases.isExchanging;
  }

  /** Undefined for a database that is not shared. */
  templateOf(database: string): string | undefined {
    const entry = this.#entries.get(database);
    return entry?.security && entry.template;
  }

  isSharedOrUnreadable(database: string): boolean {
    return this.templateOf(database) !== undefined || this.#unreadable.has(database);
  }

  /** Undefined for a database that is not shared. A damaged one has the rights that this run of the node has last read, if any. */
  securityOf(database: string): SecurityObject | undefined {
    return this.#entries.get(database)?.security;
  }

  titleOf(database: string): string | undefined {
    return sharedDatabaseTitleOf(this.#entries.get(database)?.security);
  }

  databasesOf(person: UserNameAndRoles): readonly SharedDatabaseListEntry[] {
    const found = new Map<string, DatabaseRight>();
    for (const key of keysOf(person))
      for (const [name, right] of this.#rights.get(key) ?? [])
        found.set(name, higherAccessRight(right, found.get(name)));
    return [...found.keys()]
      .sort()
      .map((name) => ({ name, template: this.templateOf(name)!, right: found.get(name)!, title: this.titleOf(name) }));
  }

  /** The shared databases that have this name in their `_security`. */
  databasesNaming(name: string): readonly string[] {
    return [...(this.#rights.get(`name:${name}`)?.keys() ?? [])];
  }

  countCreated(name: SharedDatabaseNameParts): number {
    return this.#createdCounts.get(creatorKey(name)) ?? 0;
  }

  watch(person: UserNameAndRoles, watcher: () => void): () => void {
    const keys = keysOf(person);
    for (const key of keys) this.#watchers.set(key, (this.#watchers.get(key) ?? new Set()).add(watcher));
    return () => {
      for (const key of keys) remove(this.#watchers, key, watcher);
    };
  }

  #refresh(name: string): void {
    const entry = this.#entries.get(name) ?? this.#addEntry(name);
    if (entry === undefined) return;
    // A node may keep the remains of a deleted database for an admin, under a longer name of the same form.
    const isOfCluster = this.#databases.replication(name).reference !== undefined;
    this.#unreadable.delete(name);
    const security = isOfCluster ? this.#readSecurity(name, entry) : undefined;
    if (security !== entry.security) this.#replace(name, entry, security);
    if (isOfCluster) return;
    this.#entries.delete(name);
    this.#count(entry, -1);
  }

  #addEntry(name: string): Entry | undefined {
    const parsed = splitSharedDatabaseName(name);
    if (parsed === undefined) return undefined;
    const entry = { template: parsed.template, creatorHash: parsed.creatorHash, security: undefined };
    this.#entries.set(name, entry);
    this.#count(entry, 1);
    return entry;
  }

  #count(name: SharedDatabaseNameParts, step: 1 | -1): void {
    const count = this.countCreated(name) + step;
    if (count === 0) this.#createdCounts.delete(creatorKey(name));
    else this.#createdCounts.set(creatorKey(name), count);
  }

  /** A database that the disk has damaged, or that is being replaced, keeps the rights that were last read. */
  #readSecurity(name: string, entry: Entry): SecurityObject | undefined {
    try {
      const security = this.#databases.get(name).security();
      return isSharedDatabaseSecurity(security) ? security : undefined;
    } catch (cause) {
      if (!(cause instanceof TercetError)) throw cause;
      this.#unreadable.add(name);
      return entry.security;
    }
  }

  #replace(name: string, entry: Entry, security: SecurityObject | undefined): void {
    const [before, after] = [keyedRights(entry.security), keyedRights(security)];
    const isRenamed = sharedDatabaseTitleOf(entry.security) !== sharedDatabaseTitleOf(security);
    entry.security = security;
    for (const key of new Set([...before.keys(), ...after.keys()])) {
      const right = after.get(key);
      if (right === before.get(key) && !isRenamed) continue;
      if (right === undefined) remove(this.#rights, key, name);
      else this.#rights.set(key, (this.#rights.get(key) ?? new Map()).set(name, right));
      for (const watcher of this.#watchers.get(key) ?? []) watcher();
    }
  }
}

function keysOf({ name, roles }: UserNameAndRoles): readonly Key[] {
  return [...(name === undefined ? [] : [`name:${name}` as const]), ...roles.map((role) => `role:${role}` as const)];
}

function keyedRights(security: SecurityObject | undefined): ReadonlyMap<Key, DatabaseRight> {
  const keyed = new Map<Key, DatabaseRight>();
  if (security === undefined) return keyed;
  for (const [name, right] of listGrantedRights(security, 'names')) keyed.set(`name:${name}`, right);
  for (const [role, right] of listGrantedRights(security, 'roles')) keyed.set(`role:${role}`, right);
  return keyed;
}

function creatorKey({ creatorHash, template }: SharedDatabaseNameParts): string {
  return `${template}-${creatorHash}`;
}

function remove<Item>(
  groups: Map<Key, { delete(item: Item): boolean; readonly size: number }>,
  key: Key,
  item: Item,
): void {
  const group = groups.get(key);
  if (group?.delete(item) && group.size === 0) groups.delete(key);
}
