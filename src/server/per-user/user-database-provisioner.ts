/**
 * Creates and deletes the private database of each user as `_users` changes. `PerUserDatabases` owns this background
 * task, which works only on the leader of the cluster.
 *
 *     a change of `_users` ─► the user exists ─► create the database ─► name the user in `_security` ─┬─► checkpoint
 *                          └► is deleted ──────► delete the database, or take the name out ───────────┘
 *
 * 1. At every step, a new database is closed to everybody but server admins and its user.
 * 2. Each step follows from the present state, so it may be repeated. The checkpoint is a local document of `_users`: the next
 *    leader finds it in the log behind the steps that it covers, and does the rest.
 * 3. Only a commit of `_users`, a change in the group or a failure starts work. No timer runs otherwise.
 * 4. A user gets a database once. A grant, which is a local document of `_users` too, records that until the user is deleted. So
 *    whatever an admin does to the database or to its `_security` afterwards stays. A change that comes sooner waits for the grant
 *    (per-user-databases.ts).
 * 5. The person of an identity provider is not in `_users`, and has no grant. The person's own request starts the steps, whenever the
 *    database is missing or nobody has written its settings.
 * 6. The creation itself has the user's right, because any settings without it look as if an admin had closed the database. The
 *    exception is a cluster with a member before 0.5.0. That member would miss the right, and the next leader would not repeat it.
 */

import { limits } from '../../core/config/config.ts';
import type { PerUserConfigSection } from '../../core/config/per-user-settings.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import { DocumentIdLocks } from '../../replication/log/writes/document-id-locks.ts';
import type { DatabaseSharingCommands } from '../../replication/services/sharing.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ReplicationStrategyChoice, SecurityObject } from '../../storage/database/model.ts';
import {
  adminsOnlySecurity,
  type DatabaseSettings,
  databaseSettingsFromResolver,
} from '../../storage/database/settings.ts';
import {
  readUsersDbChanges,
  UsersFeedBackgroundTask,
  type UsersFeedBackgroundTaskContext,
} from '../access/user-changes-task.ts';
import { userDocumentIdPrefix } from '../access/user-documents.ts';
import {
  addUserToSecurity,
  type PerUserDatabaseOwnerRight,
  perUserDatabaseNameOf,
  removeUserFromSecurity,
} from './ownership.ts';

const checkpointId = '_local/tercet-per-user';
/** Users that share round trips of the log. Writes of clients wait behind their entries, so they are few. */
const usersAtOnce = 32;
/** Each commit of `_users` wakes the task, and each retry goes through all users since the checkpoint. */
const backoff = { firstMs: 500, maxMs: 60_000, holdsWakes: true };

interface Grant {
  readonly database: string;
  readonly right: PerUserDatabaseOwnerRight;
  /** That of `_users`. A backup may bring a grant without its database, so such a grant does not count. */
  readonly incarnation: string;
}

interface Checkpoint {
  readonly rules?: string;
  readonly sequence?: string;
  /** The checkpoint of release 0.3.0 or earlier. The users that it covers got their databases without a grant. */
  readonly earlier?: Pick<Checkpoint, 'rules' | 'sequence'>;
}

export interface UserDatabaseProvisionerContext extends UsersFeedBackgroundTaskContext {
  readonly cluster: Pick<
    ClusterNode,
    'createDatabase' | 'deleteDatabase' | 'doAllMembersRunAtLeast' | 'log' | 'onLeaderChange'
  >;
  readonly changes: Pick<DatabaseSharingCommands, 'changeSecurity'>;
  readonly section: () => PerUserConfigSection;
  /** The usual settings of a strategy for the present members, and the `fields` of the template `userdb`. */
  readonly replicationOf: (strategy: string) => {
    readonly choice: ReplicationStrategyChoice;
    readonly fields?: DatabaseSettings['fields'];
  };
}

export class UserDatabaseProvisioner extends UsersFeedBackgroundTask<UserDatabaseProvisionerContext> {
  readonly #locks = new DocumentIdLocks();

  constructor(context: UserDatabaseProvisionerContext) {
    super(context, backoff, 'the database of a user cannot be created or changed yet');
  }

  /** Whether the user exists, and has changed since the checkpoint. Every node can tell this. */
  isDue(user: string): boolean {
    return this.#users()?.read(userDocumentIdPrefix + user).kind === 'found' && this.#hasChanged(user);
  }

  /** Does the steps for one user, without waiting for other users. @throws TercetError */
  async provision(user: string): Promise<void> {
    const unlock = await this.#locks.acquire([user]);
    await this.#provisionLocked(user).finally(unlock);
  }

  /** Whether the person of an identity provider lacks the database, or has more rights in it than the settings allow. */
  isTokenUserDue(person: string): boolean {
    const { databases, section } = this.context;
    const { database_prefix: prefix, enable } = section();
    if (enable !== 'true') return false;
    const name = perUserDatabaseNameOf(prefix, person);
    if (!databases.has(name)) return true;
    const security = databases.get(name).security();
    return (
      security === adminsOnlySecurity || (this.#ownerRight() === 'member' && security.admins.names.includes(person))
    );
  }

  /** Invariant 5. @throws TercetError */
  async provisionTokenUser(person: string): Promise<void> {
    const { cluster, section } = this.context;
    const unlock = await this.#locks.acquire([person]);
    try {
      cluster.log.requireLeading();
      const name = perUserDatabaseNameOf(section().database_prefix, person);
      if (!this.isTokenUserDue(person)) return;
      // An admin's change does not wait for this person, and may close the database between the steps.
      await this.#createAndAuthorize(name, (security) =>
        this.isTokenUserDue(person) ? addUserToSecurity(security, person, this.#ownerRight()) : undefined,
      );
    } finally {
      unlock();
    }
  }

  /**
   * Prepares the creation of a user. The feed shows only the last change of a document, so it would hide the deletion of an earlier
   * user with this name, whose database the new one must not get.
   * @throws TercetError `bad_request` for a name that no database can have, unless the user exists elsewhere already
   */
  async beforeCreation(user: string, { isReplicated = false } = {}): Promise<void> {
    const users = this.#users();
    if (users === undefined) return;
    const bytesMax = this.#nameBytesMax();
    if (!isReplicated && Buffer.byteLength(user) > bytesMax)
      throw failure(
        'bad_request',
        `A user's name has at most ${bytesMax} bytes, because it names the user's database.`,
      );
    // A deletion is handled once, because an admin may have restored the database since. A restore also brings the grant back.
    await (this.#hasChanged(user) ? this.provision(user) : removeGrant(users, user));
  }

  /** Records the grant of a user of an earlier release, because the change takes the user out of that release's checkpoint. */
  async beforeChange(user: string): Promise<void> {
    const users = this.#users();
    if (users === undefined || users.readLocal(grantId(user)) !== undefined) return;
    if (this.#earlierGrant(users, user) !== undefined) await this.provision(user);
  }

  #earlierGrant(users: Database, user: string): Grant | undefined {
    const { rules, sequence } = earlierCheckpoint(users);
    if (rules === undefined || this.#hasChanged(user, sequence)) return undefined;
    const [prefix = ''] = rules.split(' ');
    return { database: perUserDatabaseNameOf(prefix, user), right: 'admin', incarnation: users.incarnation };
  }

  /** Whether the user was written or deleted since a sequence; by default, since the checkpoint. */
  #hasChanged(user: string, since?: string): boolean {
    const users = this.#users();
    const [leaf] = users?.openRevisions(userDocumentIdPrefix + user, 'all') ?? [];
    if (users === undefined || leaf?.kind !== 'found') return false;
    const { id, revision } = leaf.document;
    const last = users.read(id, { revision, localSequence: true });
    const sequence = last.kind === 'found' ? last.document.localSequence : undefined;
    return (sequence ?? 0) > (users.feed.readThrough(since ?? this.#checkpoint(users)) ?? 0);
  }

  async #provisionLocked(user: string): Promise<void> {
    const { cluster, log, section } = this.context;
    cluster.log.requireLeading();
    const users = this.#users();
    if (users === undefined) return;
    const name = perUserDatabaseNameOf(section().database_prefix, user);
    const state = users.read(userDocumentIdPrefix + user).kind;
    if (state === 'found') {
      if (Buffer.byteLength(user) <= this.#nameBytesMax()) return this.#grant(users, { user, name });
      return log.warn({ user }, 'a user gets no database, because the name is too long');
    }
    if (state === 'deleted') await this.#revoke({ user, name });
    await removeGrant(users, user);
  }

  async #grant(users: Database, { name, user }: { readonly user: string; readonly name: string }): Promise<void> {
    const { changes, databases } = this.context;
    const right = this.#ownerRight();
    const id = grantId(user);
    const recorded = localValue<Grant>(users, id);
    const known = recorded ?? this.#earlierGrant(users, user);
    const isNew = known?.database !== name || known.incarnation !== users.incarnation;
    const isLowered = known?.right === 'admin' && right === 'member';
    if (!isNew && !isLowered && recorded !== undefined) return;
    if (isNew) await this.#createAndAuthorize(name, (security) => addUserToSecurity(security, user, right));
    else if (isLowered && databases.has(name))
      await changes.changeSecurity(
        databases.get(name),
        (latest) => (latest.admins.names.includes(user) ? addUserToSecurity(latest, user, right) : undefined),
        this.audit,
      );
    const grant: Grant = { database: name, right, incarnation: users.incarnation };
    await users.replaceLocal({ id, named: undefined, body: Buffer.from(JSON.stringify(grant)) });
  }

  async #revoke({ name, user }: { readonly user: string; readonly name: string }): Promise<void> {
    const { changes, cluster, databases, section } = this.context;
    if (!databases.has(name)) return;
    if (section().delete_dbs === 'true')
      return this.audit.run(
        () => cluster.deleteDatabase(name),
        () => [{ action: 'database.delete', target: name }],
      );
    await changes.changeSecurity(databases.get(name), (latest) => removeUserFromSecurity(latest, user), this.audit);
  }

  /** Creates the database if it is missing, and gives its user a right there. `authorize` returns undefined to change nothing. */
  async #createAndAuthorize(
    name: string,
    authorize: (security: SecurityObject) => SecurityObject | undefined,
  ): Promise<void> {
    const { changes, cluster, databases, replicationOf, section } = this.context;
    if (databases.has(name)) return changes.changeSecurity(databases.get(name), authorize, this.audit);
    const { choice, fields } = replicationOf(section().strategy);
    // Invariant 6. A template gets `fields` only when all members take the settings of a creation.
    const settings =
      fields || cluster.doAllMembersRunAtLeast('0.5.0')
        ? { ...(fields && databaseSettingsFromResolver('merge', fields)), security: authorize(adminsOnlySecurity)! }
        : undefined;
    await cluster.createDatabase(name, choice, settings).catch((cause: unknown) => {
      // An admin has created the database at the same moment.
      if (!(cause instanceof TercetError) || cause.code !== 'file_exists') throw cause;
    });
    // The right always gets an entry of its own, because a node of an older release may ignore the settings of a creation.
    // It follows from a sign-up, which has no audit line either.
    await changes.changeSecurity(databases.get(name), (latest) => authorize(latest) ?? latest, undefined);
  }

  #ownerRight(): PerUserDatabaseOwnerRight {
    return this.context.section().member_only === 'true' ? 'member' : 'admin';
  }

  /** A failure holds the checkpoint back, but not the users behind it: deleting their databases may free the missing space. */
  protected async readChanges(users: Database): Promise<void> {
    if (this.#users() === undefined) return;
    const rules = this.#rules();
    const mayGoOn = () => this.mayWork() && this.#users() === users && this.#rules() === rules;
    let failed: unknown;
    for await (const { changed, sequence } of readUsersDbChanges(users, this.#checkpoint(users))) {
      let isCutShort = false;
      await forEachConcurrently(changed, usersAtOnce, async ({ name }) => {
        isCutShort ||= !mayGoOn();
        if (isCutShort) return;
        await this.provision(name).catch((cause: unknown) => {
          failed ??= cause;
        });
      });
      if (isCutShort || !mayGoOn()) return;
      const body = Buffer.from(JSON.stringify({ rules, sequence, earlier: earlierCheckpoint(users) }));
      if (failed === undefined) await users.replaceLocal({ id: checkpointId, named: undefined, body });
    }
    if (failed !== undefined) throw failed;
  }

  /** The sequence of `_users` up to which all steps are done under the present settings. */
  #checkpoint(users: Database): string {
    const { rules, sequence } = localValue<Checkpoint>(users, checkpointId) ?? {};
    return rules === this.#rules() && typeof sequence === 'string' ? sequence : '0';
  }

  /** The settings whose change concerns the users that are done already. */
  #rules(): string {
    const section = this.context.section();
    return `${section.database_prefix} ${section.delete_dbs}${section.member_only === 'true' ? ' member' : ''}`;
  }

  #nameBytesMax(): number {
    return Math.floor((limits.databaseNameLengthMax - this.context.section().database_prefix.length) / 2);
  }

  /** Undefined while users get no databases. */
  #users(): Database | undefined {
    const { databases, section } = this.context;
    return section().enable === 'true' && databases.has('_users') ? databases.get('_users') : undefined;
  }
}

function grantId(user: string): string {
  return `${checkpointId}:${user}`;
}

async function removeGrant(users: Database, user: string): Promise<void> {
  const id = grantId(user);
  if (users.readLocal(id) !== undefined) await users.replaceLocal({ id, named: undefined, body: undefined });
}

function earlierCheckpoint(users: Database): NonNullable<Checkpoint['earlier']> {
  const checkpoint = localValue<Checkpoint>(users, checkpointId) ?? {};
  return checkpoint.earlier ?? checkpoint;
}

function localValue<Value>(users: Database, id: string): Value | undefined {
  const stored = users.readLocal(id);
  return stored && JSON.parse(Buffer.from(stored.body).toString());
}
