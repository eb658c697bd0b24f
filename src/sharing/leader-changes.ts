/**
 * Changes rights on the leader of the cluster.
 *
 *     lock the person ─► lock the database ─► read barrier ─► the next `_security` (rights.ts) ─► one entry in the log
 *
 * 1. A change is computed from the latest `_security`, and checks the right of its sender there. So of two managers who remove each
 *    other, the second one is refused.
 * 2. A database stays locked until its entry is applied, or this node does not lead. That holds also after an unknown outcome.
 * 3. A database is created for server admins alone, and gets its maker with a second entry. So it is closed to others at every step,
 *    and a repeated request does the rest.
 */

import { isDeepStrictEqual } from 'node:util';
import { requireAdmin, rightOf, rightsIn } from '../access/database-security.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { limits } from '../config/config.ts';
import type { Database } from '../database/database.ts';
import type { Databases } from '../database/databases.ts';
import type { ReplicationChoice, SecurityObject } from '../database/model.ts';
import { adminsOnly, type ConflictResolver, settingsFor } from '../database/settings.ts';
import { isClosedByRestore } from '../database/unfinished-restores.ts';
import { failure, TercetError } from '../errors/errors.ts';
import { IdLocks } from '../log/writes/id-locks.ts';
import type { Clock } from '../runtime/ports.ts';
import type { JsonObject } from '../services/services.ts';
import type { Invitation, Person, Right, RightChanges } from '../services/sharing.ts';
import { makerOf, parseSharedName, type SharedName, sha256 } from './names.ts';
import { replacementsIn } from './replacements.ts';
import { changed, departed, invited, joined, knownInvitations, madeBy, requireManager, withdrawn } from './rights.ts';
import type { SharedIndex } from './shared-index.ts';
import type { Template, Templates } from './templates.ts';

const minuteMs = 60_000;
const dayMs = 86_400_000;

export interface LeaderChangesContext {
  readonly cluster: Pick<Cluster, 'changeSettings' | 'createDatabase' | 'deleteDatabase'> & {
    readonly log: Pick<Cluster['log'], 'barrier' | 'requireLeading' | 'settled'>;
  };
  readonly databases: Databases;
  readonly index: SharedIndex;
  readonly templates: Templates;
  /** Whether the person's account is deleted. */
  readonly isDeleted: (person: string) => boolean;
  /** The settings that a template's `replication` gives with the present members. @throws TercetError `bad_request` */
  readonly replicationOf: (replication: JsonObject) => {
    readonly choice: ReplicationChoice;
    readonly resolver: ConflictResolver | undefined;
  };
  readonly clock: Pick<Clock, 'monotonic' | 'now'>;
}

export class LeaderChanges implements RightChanges {
  readonly #context: LeaderChangesContext;
  /** A person's limits count many databases. */
  readonly #people = new IdLocks();
  readonly #databases = new IdLocks();
  #minute = { endMs: Number.NEGATIVE_INFINITY, changes: new Map<string, number>() };

  constructor(context: LeaderChangesContext) {
    this.#context = context;
  }

  async create(name: string, by: Person): Promise<void> {
    const { cluster, databases, index, replicationOf } = this.#context;
    const [parsed, maker] = [parseSharedName(name), by.name];
    if (maker === undefined || parsed?.maker !== makerOf(maker))
      throw failure('forbidden', "A new database needs the digest of your own name behind its template's name.");
    this.#count(by);
    const create = async () => {
      this.#requireAccount(by);
      if (replacementsIn(databases).has(name)) throw beingRestored();
      const isBegun = databases.has(name);
      if (isBegun && !isUnfinished(databases.get(name))) throw failure('file_exists');
      const template = this.#templateFor(parsed, by);
      if (!isBegun && index.countMade(parsed) >= template.databasesMax) {
        const reason = `A person makes at most ${template.databasesMax} databases of this template (databases_max). One that you have left or were removed from counts too. A manager has to delete one.`;
        throw failure('forbidden', reason);
      }
      this.#requireRoomFor(maker);
      const security = madeBy(maker);
      const { choice, resolver } = replicationOf(template.replication);
      if (!isBegun) await cluster.createDatabase(name, choice);
      await cluster.changeSettings(name, { security, ...(resolver && settingsFor(resolver)) });
    };
    await this.#asPerson(maker, () => this.#onLatest(name, create));
  }

  async delete(name: string, by: Person): Promise<void> {
    this.#count(by);
    await this.#onLatest(name, async () => {
      const { security } = this.#find(name, by);
      if (this.#context.index.templateOf(name) === undefined) requireAdmin(by);
      requireManager(security, by);
      await this.#context.cluster.deleteDatabase(name);
    });
  }

  async invite(
    name: string,
    by: Person,
    { days, id, right, uses }: Parameters<RightChanges['invite']>[2],
  ): Promise<Invitation> {
    const security = await this.#change(name, by, undefined, (before) => {
      this.#requireShared(name, before, by);
      const nowMs = this.#context.clock.now();
      const expires = new Date(nowMs + Math.ceil(days * dayMs)).toISOString();
      return invited(before, by, { id, right, uses, expires }, nowMs);
    });
    return knownInvitations(security).find((invitation) => invitation.id === id)!;
  }

  async withdraw(name: string, by: Person, id: string): Promise<void> {
    await this.#change(name, by, undefined, (before) => {
      this.#requireShared(name, before, by);
      return withdrawn(before, by, id);
    });
  }

  async join(name: string, by: Person, secret: string): Promise<Right> {
    const { clock, index } = this.#context;
    const security = await this.#change(name, by, by.name, (before) => {
      this.#requireAccount(by);
      // The admin of any other database could write an invitation into its `_security`, and escape the limits.
      if (index.templateOf(name) === undefined) throw notShared('forbidden');
      return joined(before, by, sha256(secret), clock.now());
    });
    return rightOf(by, security);
  }

  async setRight(name: string, by: Person, change: Parameters<RightChanges['setRight']>[2]): Promise<void> {
    let isNamed = false;
    await this.#change(name, by, change.name, (before) => {
      isNamed = rightsIn(before, 'names').has(change.name);
      if (!by.isAdmin || change.right === 'manage') this.#requireShared(name, before, by);
      return changed(before, by, change);
    });
    // The name may be a slip, and then the person who was meant still has his right.
    if (change.right === 'none' && !isNamed && change.name !== by.name)
      throw failure(
        'not_found',
        'Nobody of this name takes part, so nobody was removed. Open invitations have ended. `_people` lists the names.',
      );
  }

  async leaveAll(person: string, by: Person): Promise<void> {
    this.#count(by);
    await this.leaveAllIf(person, () => true);
  }

  /** @param isDue is asked before each step, because a deleted account may have been created again meanwhile */
  leaveAllIf(person: string, isDue: () => boolean): Promise<void> {
    const { cluster, databases, index } = this.#context;
    return this.#asPerson(person, async () => {
      await cluster.log.barrier();
      if (!index.knowsAll) throw failure('service_unavailable', 'The leader cannot read all shared databases now.');
      for (const name of index.naming(person)) {
        await this.#onLatest(name, async () => {
          if (!isDue() || index.templateOf(name) === undefined) return;
          const database = databases.get(name);
          const security = departed(database.security(), person);
          if (security === undefined) await cluster.deleteDatabase(name);
          else if (security !== database.security()) await database.setSecurity(security);
        });
      }
    });
  }

  changeSecurity(database: Database, next: Parameters<RightChanges['changeSecurity']>[1]): Promise<void> {
    return this.#locked(database.name, async () => {
      const security = next(database.security());
      if (security !== undefined) await database.setSecurity(security);
    });
  }

  /** @param person somebody whom the change may add */
  #change(
    name: string,
    by: Person,
    person: string | undefined,
    next: (before: SecurityObject) => SecurityObject,
  ): Promise<SecurityObject> {
    this.#count(by);
    const change = async () => {
      const { database, security: before } = this.#find(name, by);
      const after = next(before);
      if (after === before) return after;
      const isAdded = person !== undefined && !rightsIn(before, 'names').has(person);
      if (isAdded && this.#context.index.templateOf(name) !== undefined) this.#requireRoomFor(person);
      await database.setSecurity(after);
      return after;
    };
    return this.#asPerson(person, () => this.#onLatest(name, change));
  }

  #find(name: string, by: Person) {
    const database = this.#context.databases.get(name);
    const security = database.security();
    // The restore reads the `_security` and writes it back at its end.
    if (isClosedByRestore(security) && !by.isAdmin) throw beingRestored();
    return { database, security };
  }

  #templateFor({ template: name }: SharedName, by: Person): Template {
    const template = this.#context.templates.get(name);
    if (template === undefined) throw failure('not_found', `There is no template "${name}".`);
    if (!by.isAdmin && template.creators?.some((role) => by.roles.includes(role)) === false)
      throw failure('forbidden', `You lack the role for creating databases of the template "${name}".`);
    return template;
  }

  /** The node that has checked the password may not have heard of the deletion yet. */
  #requireAccount({ name }: Person): void {
    if (name !== undefined && this.#context.isDeleted(name)) throw failure('unauthorized', 'This account was deleted.');
  }

  #requireShared(name: string, security: SecurityObject, by: Person): void {
    if (this.#context.index.templateOf(name) !== undefined) return;
    throw notShared(rightOf(by, security) === 'admin' ? 'bad_request' : 'forbidden');
  }

  #requireRoomFor(person: string): void {
    const limit = 'sharedDatabasesOfPersonMax';
    if (this.#context.index.naming(person).length < limits[limit]) return;
    const reason = `A person takes part in at most ${limits[limit]} shared databases (${limit}). Leave one.`;
    throw failure('forbidden', reason, { limit });
  }

  /** Refused changes count too, because each one takes a read barrier. */
  #count({ isAdmin, name = '' }: Person): void {
    if (isAdmin) return;
    const limit = 'sharedChangesPerMinuteMax';
    const nowMs = this.#context.clock.monotonic();
    if (nowMs >= this.#minute.endMs) this.#minute = { endMs: nowMs + minuteMs, changes: new Map() };
    const { changes, endMs } = this.#minute;
    const count = (changes.get(name) ?? 0) + 1;
    changes.set(name, count);
    if (count <= limits[limit]) return;
    const reason = `A person changes shared databases at most ${limits[limit]} times a minute (${limit}).`;
    throw failure('too_many_requests', reason, {
      limit,
      retryAfterSeconds: Math.ceil((endMs - nowMs) / 1_000),
    });
  }

  async #asPerson<Result>(person: string | undefined, work: () => Promise<Result>): Promise<Result> {
    const unlock = await this.#people.acquire(person === undefined ? [] : [person]);
    return work().finally(unlock);
  }

  /** Invariant 1. */
  #onLatest<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const { log } = this.#context.cluster;
    return this.#locked(name, async () => {
      await log.barrier();
      log.requireLeading();
      return work();
    });
  }

  /** Invariant 2. */
  async #locked<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const unlock = await this.#databases.acquire([name]);
    try {
      const result = await work();
      unlock();
      return result;
    } catch (cause) {
      if (cause instanceof TercetError && cause.writeOutcome === 'unknown')
        // A node without a part in the group has no entry to wait for.
        void this.#context.cluster.log.settled().then(unlock, unlock);
      else unlock();
      throw cause;
    }
  }
}

/**
 * Whether a database is as its creation left it. This node may have no replica of a leaderless one, and then cannot see that it is
 * empty. So the `_security` of such a database must never have been written.
 */
function isUnfinished(database: Database): boolean {
  const security = database.security();
  if (database.leaderless !== undefined) return security === adminsOnly;
  return database.place === 0 && isDeepStrictEqual(security, adminsOnly);
}

function beingRestored(): TercetError {
  return failure('service_unavailable', 'The database is being restored.', { retryAfterSeconds: 1 });
}

function notShared(code: 'bad_request' | 'forbidden'): TercetError {
  return failure(code, 'This database was not created from a template, so it has no managers and no invitations.');
}
