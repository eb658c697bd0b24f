/**
 * Creates and deletes shared databases and changes their rights, invitations and titles, on the leader of the cluster. The
 * HTTP handlers of sharing call it, and so do the tasks that follow `_users`.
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
import { limits } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import type { AuditTrail } from '../../core/runtime/audit-trail.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import { DocumentIdLocks } from '../../replication/log/writes/document-id-locks.ts';
import type {
  DatabaseRight,
  DatabaseSharingCommands,
  SharedDatabaseTitleChange,
  SharingInvitation,
  SharingPrincipal,
} from '../../replication/services/sharing.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import {
  adminsOnlySecurity,
  databaseSettingsFromResolver,
  type RequestedReplication,
} from '../../storage/database/settings.ts';
import { isDbLockedByRestore } from '../../storage/database/unfinished-restores.ts';
import { effectiveDatabaseRight, listGrantedRights, requireServerAdmin } from '../access/database-security.ts';
import { type SecurityAuditAction, setSecurityAudited } from './audited-security.ts';
import { type Keepers, recordDatabaseDeletion } from './database-deletions.ts';
import { readDatabasesReplacedByRestore } from './restore-replacements.ts';
import {
  addSharingInvitation,
  changeSharedDatabaseMemberRight,
  initialSharedDatabaseSecurity,
  listAllInvitations,
  redeemSharingInvitation,
  removeDeletedUserFromSharing,
  requireManageRight,
  withdrawSharingInvitation,
} from './rights.ts';
import type { SharedDatabaseIndex } from './shared-database-index.ts';
import {
  databaseCreatorNameHashOf,
  type SharedDatabaseNameParts,
  sha256HexOfText,
  splitSharedDatabaseName,
} from './shared-database-names.ts';
import type { DatabaseTemplate, DatabaseTemplateCache } from './templates.ts';
import { changeSharedDatabaseTitle, keepSharedDatabaseTitle, sharedDatabaseTitleOf } from './titles.ts';

const minuteMs = 60_000;
const dayMs = 86_400_000;

export interface LeaderSideSharingCommandsContext {
  readonly cluster: Pick<
    ClusterNode,
    | 'changeSettings'
    | 'createDatabase'
    | 'deleteDatabase'
    | 'requireFieldRuleSupport'
    | 'requireResolverSupport'
    | 'requireSettingSupport'
    | 'status'
  > & {
    readonly log: Pick<ClusterNode['log'], 'barrier' | 'requireLeading' | 'whenApplied'>;
  };
  readonly databases: Databases;
  readonly index: SharedDatabaseIndex;
  readonly templates: DatabaseTemplateCache;
  /** Whether the person's account is deleted. */
  readonly isDeleted: (person: string) => boolean;
  /** The settings that a template's `replication` gives with the present members. @throws TercetError `bad_request` */
  readonly replicationOf: (replication: JsonObject) => RequestedReplication;
  readonly clock: Pick<Clock, 'monotonic' | 'now'>;
}

export class LeaderSideSharingCommands implements DatabaseSharingCommands {
  readonly #context: LeaderSideSharingCommandsContext;
  /** A person's limits count many databases. */
  readonly #personLocks = new DocumentIdLocks();
  readonly #databaseLocks = new DocumentIdLocks();
  #rateWindow = { endMs: Number.NEGATIVE_INFINITY, changes: new Map<string, number>() };

  constructor(context: LeaderSideSharingCommandsContext) {
    this.#context = context;
  }

  async create(name: string, by: SharingPrincipal): Promise<void> {
    const { cluster, databases, index, replicationOf } = this.#context;
    const [parsed, creator] = [splitSharedDatabaseName(name), by.name];
    if (creator === undefined || parsed?.creatorHash !== databaseCreatorNameHashOf(creator))
      throw failure('forbidden', "A new database needs the digest of your own name behind its template's name.");
    this.#enforceRateLimit(by);
    const create = async () => {
      this.#requireAccount(by);
      if (readDatabasesReplacedByRestore(databases).has(name)) throw beingRestoredError();
      const isBegun = databases.has(name);
      if (isBegun && !isUnfinished(databases.get(name))) throw failure('file_exists');
      const template = this.#templateFor(parsed, by);
      if (!isBegun && index.countCreated(parsed) >= template.databasesMax) {
        const reason = `A person makes at most ${template.databasesMax} databases of this template (databases_max). One that you have left or were removed from counts too. A manager has to delete one.`;
        throw failure('forbidden', reason);
      }
      this.#requireCapacityFor(creator);
      const security = initialSharedDatabaseSecurity(creator);
      const { choice, fields, resolver } = replicationOf(template.replication);
      if (fields) await cluster.requireFieldRuleSupport(true);
      await cluster.requireResolverSupport({ choice, fields, resolver }, true);
      if (!isBegun) await cluster.createDatabase(name, choice);
      await cluster.changeSettings(name, { security, ...(resolver && databaseSettingsFromResolver(resolver, fields)) });
    };
    await this.#withPersonLock(creator, () => this.#afterReadBarrier(name, create));
  }

  async delete(name: string, by: SharingPrincipal): Promise<void> {
    const { databases, index } = this.#context;
    this.#enforceRateLimit(by);
    await this.#afterReadBarrier(name, async () => {
      if (by.isAdmin) {
        // A replacement keeps the database in its people's lists.
        const isReplaced = readDatabasesReplacedByRestore(databases).has(name);
        if (isReplaced || !index.isSharedOrUnreadable(name)) return this.#delete(name, undefined);
        return this.#delete(name, index.securityOf(name) ?? 'everybody');
      }
      const { security } = this.#find(name, by);
      if (index.templateOf(name) === undefined) requireServerAdmin(by);
      requireManageRight(security, by);
      await this.#delete(name, 'nobody');
    });
  }

  async #delete(name: string, keepers: Keepers | undefined): Promise<void> {
    const { cluster, databases } = this.#context;
    await recordDatabaseDeletion(databases, name, keepers, cluster.status());
    await cluster.deleteDatabase(name);
  }

  async invite(
    name: string,
    by: SharingPrincipal,
    { days, id, right, uses }: Parameters<DatabaseSharingCommands['invite']>[2],
  ): Promise<SharingInvitation> {
    const security = await this.#change('security.invite', name, by, undefined, (before) => {
      this.#requireShared(name, before, by);
      const nowMs = this.#context.clock.now();
      const expires = new Date(nowMs + Math.ceil(days * dayMs)).toISOString();
      return addSharingInvitation(before, by, { id, right, uses, expires }, nowMs);
    });
    return listAllInvitations(security).find((invitation) => invitation.id === id)!;
  }

  async withdraw(name: string, by: SharingPrincipal, id: string): Promise<void> {
    await this.#change('security.withdraw', name, by, undefined, (before) => {
      this.#requireShared(name, before, by);
      return withdrawSharingInvitation(before, by, id);
    });
  }

  async join(name: string, by: SharingPrincipal, secret: string): Promise<DatabaseRight> {
    const { clock, index } = this.#context;
    const security = await this.#change('security.join', name, by, by.name, (before) => {
      this.#requireAccount(by);
      // The admin of any other database could write an invitation into its `_security`, and escape the limits.
      if (index.templateOf(name) === undefined) throw notSharedError('forbidden');
      return redeemSharingInvitation(before, by, sha256HexOfText(secret), clock.now());
    });
    return effectiveDatabaseRight(by, security);
  }

  async setRight(
    name: string,
    by: SharingPrincipal,
    change: Parameters<DatabaseSharingCommands['setRight']>[2],
  ): Promise<void> {
    let isNamed = false;
    await this.#change('security.right', name, by, change.name, (before) => {
      isNamed = listGrantedRights(before, 'names').has(change.name);
      if (!by.isAdmin || change.right === 'manage') this.#requireShared(name, before, by);
      return changeSharedDatabaseMemberRight(before, by, change);
    });
    // The name may be a slip, and then the person who was meant still has his right.
    if (change.right === 'none' && !isNamed && change.name !== by.name)
      throw failure(
        'not_found',
        'Nobody of this name takes part, so nobody was removed. Open invitations have ended. `_people` lists the names.',
      );
  }

  async setTitle(name: string, by: SharingPrincipal, change: SharedDatabaseTitleChange): Promise<string | undefined> {
    const security = await this.#change('security.title', name, by, undefined, (before) => {
      this.#requireShared(name, before, by);
      return changeSharedDatabaseTitle(before, by, change);
    });
    return sharedDatabaseTitleOf(security);
  }

  async leaveAll(person: string, by: SharingPrincipal): Promise<void> {
    this.#enforceRateLimit(by);
    await this.leaveAllIf(person, () => true, by.audit);
  }

  /** @param isDue is asked before each step, because a deleted account may have been created again meanwhile */
  leaveAllIf(person: string, isDue: () => boolean, audit: AuditTrail | undefined): Promise<void> {
    const { cluster, databases, index } = this.#context;
    return this.#withPersonLock(person, async () => {
      await cluster.log.barrier();
      if (!index.knowsAll) throw failure('service_unavailable', 'The leader cannot read all shared databases now.');
      for (const name of index.databasesNaming(person)) {
        await this.#afterReadBarrier(name, async () => {
          if (!isDue() || index.templateOf(name) === undefined) return;
          const database = databases.get(name);
          const security = removeDeletedUserFromSharing(database.security(), person);
          const drop = () => this.#delete(name, 'nobody');
          if (security === undefined)
            await (audit?.run(drop, () => [{ action: 'database.delete', target: name }]) ?? drop());
          else if (security !== database.security())
            await setSecurityAudited(database, security, 'security.leave', audit);
        });
      }
    });
  }

  changeSecurity(
    database: Database,
    next: Parameters<DatabaseSharingCommands['changeSecurity']>[1],
    audit: AuditTrail | undefined,
  ): Promise<void> {
    return this.#withDatabaseLock(database.name, async () => {
      const before = database.security();
      const after = next(before);
      if (after !== undefined)
        await setSecurityAudited(database, keepSharedDatabaseTitle(before, after), 'security.set', audit);
    });
  }

  /** @param person somebody whom the change may add */
  #change(
    action: SecurityAuditAction,
    name: string,
    by: SharingPrincipal,
    person: string | undefined,
    next: (before: SecurityObject) => SecurityObject,
  ): Promise<SecurityObject> {
    this.#enforceRateLimit(by);
    const change = async () => {
      const { database, security: before } = this.#find(name, by);
      const after = next(before);
      if (after === before) return after;
      const isAdded = person !== undefined && !listGrantedRights(before, 'names').has(person);
      if (isAdded && this.#context.index.templateOf(name) !== undefined) this.#requireCapacityFor(person);
      await setSecurityAudited(database, after, action, by.audit);
      return after;
    };
    return this.#withPersonLock(person, () => this.#afterReadBarrier(name, change));
  }

  #find(name: string, by: SharingPrincipal) {
    const database = this.#context.databases.get(name);
    const security = database.security();
    // The restore reads the `_security` and writes it back at its end.
    if (isDbLockedByRestore(security) && !by.isAdmin) throw beingRestoredError();
    return { database, security };
  }

  #templateFor({ template: name }: SharedDatabaseNameParts, by: SharingPrincipal): DatabaseTemplate {
    const template = this.#context.templates.get(name);
    if (template === undefined) throw failure('not_found', `There is no template "${name}".`);
    if (!by.isAdmin && template.creators?.some((role) => by.roles.includes(role)) === false)
      throw failure('forbidden', `You lack the role for creating databases of the template "${name}".`);
    return template;
  }

  /** The node that has checked the password may not have heard of the deletion yet. */
  #requireAccount({ name }: SharingPrincipal): void {
    if (name !== undefined && this.#context.isDeleted(name)) throw failure('unauthorized', 'This account was deleted.');
  }

  #requireShared(name: string, security: SecurityObject, by: SharingPrincipal): void {
    if (this.#context.index.templateOf(name) !== undefined) return;
    throw notSharedError(effectiveDatabaseRight(by, security) === 'admin' ? 'bad_request' : 'forbidden');
  }

  #requireCapacityFor(person: string): void {
    const limit = 'sharedDatabasesOfPersonMax';
    if (this.#context.index.databasesNaming(person).length < limits[limit]) return;
    const reason = `A person takes part in at most ${limits[limit]} shared databases (${limit}). Leave one.`;
    throw failure('forbidden', reason, { limit });
  }

  /** Refused changes count too, because each one takes a read barrier. */
  #enforceRateLimit({ isAdmin, name = '' }: SharingPrincipal): void {
    if (isAdmin) return;
    const limit = 'sharedChangesPerMinuteMax';
    const nowMs = this.#context.clock.monotonic();
    if (nowMs >= this.#rateWindow.endMs) this.#rateWindow = { endMs: nowMs + minuteMs, changes: new Map() };
    const { changes, endMs } = this.#rateWindow;
    const count = (changes.get(name) ?? 0) + 1;
    changes.set(name, count);
    if (count <= limits[limit]) return;
    const reason = `A person changes shared databases at most ${limits[limit]} times a minute (${limit}).`;
    throw failure('too_many_requests', reason, { limit, retryAfterSeconds: Math.ceil((endMs - nowMs) / 1_000) });
  }

  async #withPersonLock<Result>(person: string | undefined, work: () => Promise<Result>): Promise<Result> {
    const unlock = await this.#personLocks.acquire(person === undefined ? [] : [person]);
    return work().finally(unlock);
  }

  /** Invariant 1. */
  #afterReadBarrier<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const { log } = this.#context.cluster;
    return this.#withDatabaseLock(name, async () => {
      await log.barrier();
      log.requireLeading();
      return work();
    });
  }

  /** Invariant 2. */
  async #withDatabaseLock<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
    const unlock = await this.#databaseLocks.acquire([name]);
    try {
      const result = await work();
      unlock();
      return result;
    } catch (cause) {
      if (cause instanceof TercetError && cause.writeOutcome === 'unknown')
        // A node without a part in the group has no entry to wait for.
        void this.#context.cluster.log.whenApplied().then(unlock, unlock);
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
  if (database.leaderless !== undefined) return security === adminsOnlySecurity;
  return database.place === 0 && isDeepStrictEqual(security, adminsOnlySecurity);
}

function beingRestoredError(): TercetError {
  return failure('service_unavailable', 'The database is being restored.', { retryAfterSeconds: 1 });
}

function notSharedError(code: 'bad_request' | 'forbidden'): TercetError {
  return failure(code, 'This database was not created from a template, so it has no managers, invitations or title.');
}
