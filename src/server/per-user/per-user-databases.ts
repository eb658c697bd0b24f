/**
 * The service for the private database of each user, on every node. The HTTP layer asks it for owners and settings, and
 * waits here until a new user's database exists.
 *
 * The leader makes a database a moment after its user (user-database-provisioner.ts), or much later when thousands of
 * users come at once. An app that syncs in between would take the 404 or 403 for final. So its request waits, and the
 * node asks the leader to provision this user first.
 */

import { leaderWaitTimeoutMs } from '../../core/config/config.ts';
import { type PerUserConfigSection, resolvePerUserConfig } from '../../core/config/per-user-settings.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import { peerMessageRegistry } from '../../replication/peers/messages.ts';
import { toPeerRequestRefusal } from '../../replication/peers/peer-acceptor.ts';
import { PeerRequestError } from '../../replication/peers/peer-link.ts';
import type { PeerTransport } from '../../replication/peers/peer-transport.ts';
import type { ClusterConfigService, ConfigSections, Principal } from '../../replication/services/node-services.ts';
import type { PerUserDatabaseServices } from '../../replication/services/user-databases.ts';
import { settingsAllowSignUp } from '../access/user-documents.ts';
import { isDatabaseNamedAfterUser, ownerOfPerUserDatabase, perUserDatabaseNameOf } from './ownership.ts';
import { UserDatabaseProvisioner, type UserDatabaseProvisionerContext } from './user-database-provisioner.ts';

const retryMs = 200;

export interface PerUserDatabasesContext extends Omit<UserDatabaseProvisionerContext, 'section'> {
  readonly cluster: ClusterNode;
  readonly byOption: ReadonlyMap<string, string>;
  readonly signUpByOption?: boolean | undefined;
  /** Whether identity providers sign people in. Most of them let everybody make an account. */
  readonly hasProviders?: boolean;
  /** The size that the template `userdb` names. It goes before the setting. */
  readonly templateBytesMax?: () => number | undefined;
  readonly written: Pick<ClusterConfigService, 'sections'>;
  readonly inbox: PeerInbox;
  readonly transport: Pick<PeerTransport, 'request'>;
}

interface WaitingRequest {
  readonly database: string;
  /** The sender, if an identity provider has signed them in. */
  readonly person: string | undefined;
  readonly changesCatalog: boolean;
}

export class PerUserDatabases implements PerUserDatabaseServices {
  readonly byOption: ReadonlyMap<string, string>;
  readonly provisioner: UserDatabaseProvisioner;
  readonly #context: PerUserDatabasesContext;
  #cached: { readonly written: ConfigSections; readonly section: PerUserConfigSection } | undefined;

  #warning = '';

  constructor(context: PerUserDatabasesContext) {
    this.#context = context;
    this.byOption = context.byOption;
    this.provisioner = new UserDatabaseProvisioner({ ...context, section: () => this.section() });
    const toHandler = (provision: (name: string) => Promise<void>) => async (_: unknown, bytes: Uint8Array) => {
      await provision(Buffer.from(bytes).toString()).catch((cause: unknown) => {
        throw toPeerRequestRefusal(cause);
      });
      return new Uint8Array(0);
    };
    context.inbox.handleRequest(
      peerMessageRegistry.userDatabase,
      toHandler((user) => this.provisioner.provision(user)),
    );
    context.inbox.handleRequest(
      peerMessageRegistry.personDatabase,
      toHandler((person) => this.provisioner.provisionTokenUser(person)),
    );
  }

  section(): PerUserConfigSection {
    const written = this.#context.written.sections();
    if (this.#cached?.written !== written)
      this.#cached = { written, section: resolvePerUserConfig(this.byOption, written.get('couch_peruser')) };
    return this.#cached.section;
  }

  /** The size of a user's database. Undefined for other databases, and when there is no size. */
  bytesMax(database: string): number | undefined {
    // A commit of `_users` must not read the settings, which it may be changing.
    if (database.startsWith('_') || this.ownerOf(database) === undefined) return undefined;
    return this.#bytesMax(this.section()) || undefined;
  }

  haveSize(): boolean {
    const section = this.#enabledSection();
    return section !== undefined && this.#bytesMax(section) > 0;
  }

  #bytesMax(section: PerUserConfigSection): number {
    return this.#context.templateBytesMax?.() ?? Number(section.bytes_max);
  }

  /** Warns whenever the settings begin to let users take too much. That includes a start at which a flag was forgotten. */
  warnOfUnsafeSettings(): void {
    const { databases, hasProviders, log, signUpByOption, written } = this.#context;
    const section = this.#enabledSection();
    if (section === undefined) return;
    const isOpen =
      signUpByOption ??
      (databases.has('_users') && settingsAllowSignUp(written.sections(), databases.get('_users').security()));
    const runsFunctions = (isOpen || hasProviders) && section.member_only !== 'true';
    const advice = [
      ...(runsFunctions ? ['--per-user-member-only on, or strangers run functions here'] : []),
      ...(this.haveSize() ? [] : ['--per-user-bytes-max, or one user can fill the disk']),
    ].join('; and ');
    const who = isOpen ? 'anybody can sign up and' : 'each user';
    const warning = advice && `${who} gets a database: add ${advice}`;
    if (warning !== '' && warning !== this.#warning) log.warn({}, warning);
    this.#warning = warning;
  }

  existsFor(user: string): boolean {
    return this.#context.databases.has(perUserDatabaseNameOf(this.section().database_prefix, user));
  }

  whenReady(
    database: string,
    { by, isAdmin, name }: Pick<Principal, 'by' | 'isAdmin' | 'name'>,
    changesCatalog: boolean,
  ): Promise<void> | undefined {
    const { cluster, databases } = this.#context;
    const request = { database, person: by === 'token' ? name : undefined, changesCatalog };
    if (databases.has(database)) {
      const user = this.#waitingUser(request);
      return user !== undefined && (isAdmin || user === name) ? this.#provide(request) : undefined;
    }
    // This node may not have heard yet of the user, or of the setting that gives users a database.
    const mayCome = isAdmin ? this.ownerOf(database) !== undefined : isDatabaseNamedAfterUser(database, name);
    return mayCome && cluster.hasDocuments() ? this.#provide(request) : undefined;
  }

  /** Tries for as long as a write waits for a leader, because the leader may fail between any two steps. */
  async #provide(request: WaitingRequest): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + leaderWaitTimeoutMs;
    for (;;) {
      try {
        return await this.#provideOnce(request);
      } catch (cause) {
        const isTransient = cause instanceof PeerRequestError || (cause instanceof TercetError && cause.status === 503);
        if (!isTransient) throw cause;
        if (clock.monotonic() >= deadline)
          throw failure('service_unavailable', `The user's database is not ready: ${cause.message}`);
      }
      await sleepOnClock(clock, retryMs);
    }
  }

  async #provideOnce(request: WaitingRequest): Promise<void> {
    const { cluster, transport } = this.#context;
    const { person } = request;
    await cluster.readBarrier();
    const user = this.#waitingUser(request);
    if (user === undefined) return;
    const leader = await cluster.leader(0);
    if (leader.kind !== 'there')
      return person ? this.provisioner.provisionTokenUser(user) : this.provisioner.provision(user);
    const { kind } = person ? peerMessageRegistry.personDatabase : peerMessageRegistry.userDatabase;
    await transport.request(leader.name, kind, Buffer.from(user), { timeoutMs: leaderWaitTimeoutMs });
    await cluster.readBarrier();
  }

  /** The user who is to get this database and does not have it yet, as far as this node knows. */
  #waitingUser({ changesCatalog, database, person }: WaitingRequest): string | undefined {
    const { databases } = this.#context;
    const user = this.ownerOf(database);
    if (user === undefined) return undefined;
    if (person !== undefined) return user === person && this.provisioner.isTokenUserDue(user) ? user : undefined;
    const hasIt = databases.has(database) && databases.get(database).security().members.names.includes(user);
    // Until the grant is recorded, a leader may repeat the steps. They would undo a deletion or a change of rights.
    return (!hasIt || changesCatalog) && this.provisioner.isDue(user) ? user : undefined;
  }

  ownerOf(database: string): string | undefined {
    const section = this.#enabledSection();
    return section && ownerOfPerUserDatabase(section.database_prefix, database);
  }

  #enabledSection(): PerUserConfigSection | undefined {
    try {
      const section = this.section();
      return section.enable === 'true' ? section : undefined;
    } catch (cause) {
      // The disk may have lost the settings with `_users`. Requests to other databases go on until the leader restores them.
      if (cause instanceof TercetError) return undefined;
      throw cause;
    }
  }
}
