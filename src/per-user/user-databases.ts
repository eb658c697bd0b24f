/**
 * The databases of users, as requests meet them on any node.
 *
 * The leader makes a database a moment after its user (user-upkeep.ts), or much later when thousands of users come at once. An app
 * that syncs in between would take the 404 or 403 for final. So its request waits, and the node asks the leader to do this user
 * first.
 */

import { settingsOpenSignUp } from '../access/user-documents.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { leaderWaitMs } from '../config/config.ts';
import { type PerUserSection, perUserSection } from '../config/per-user-settings.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { Inbox } from '../peers/inbox.ts';
import { messages } from '../peers/messages.ts';
import { asRefusal } from '../peers/peer-acceptor.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import { pause } from '../runtime/pause.ts';
import type { AdminSettings, Principal, SettingSections } from '../services/services.ts';
import type { UserDatabaseServices } from '../services/user-databases.ts';
import { databaseOf, isNamedAfter, userOf } from './ownership.ts';
import { UserUpkeep, type UserUpkeepContext } from './user-upkeep.ts';

const retryMs = 200;

export interface UserDatabasesContext extends Omit<UserUpkeepContext, 'section'> {
  readonly cluster: Cluster;
  readonly byOption: ReadonlyMap<string, string>;
  readonly signUpByOption?: boolean | undefined;
  /** Whether identity providers sign people in. Most of them let everybody make an account. */
  readonly hasProviders?: boolean;
  /** The size that the template `userdb` names. It goes before the setting. */
  readonly templateBytesMax?: () => number | undefined;
  readonly written: Pick<AdminSettings, 'sections'>;
  readonly inbox: Inbox;
  readonly transport: Pick<PeerTransport, 'request'>;
}

export class UserDatabases implements UserDatabaseServices {
  readonly byOption: ReadonlyMap<string, string>;
  readonly upkeep: UserUpkeep;
  readonly #context: UserDatabasesContext;
  #known: { readonly written: SettingSections; readonly section: PerUserSection } | undefined;

  #warning = '';

  constructor(context: UserDatabasesContext) {
    this.#context = context;
    this.byOption = context.byOption;
    this.upkeep = new UserUpkeep({ ...context, section: () => this.section() });
    const answer = (settle: (name: string) => Promise<void>) => async (_: unknown, bytes: Uint8Array) => {
      await settle(Buffer.from(bytes).toString()).catch((cause: unknown) => {
        throw asRefusal(cause);
      });
      return new Uint8Array(0);
    };
    context.inbox.answer(
      messages.userDatabase,
      answer((user) => this.upkeep.settle(user)),
    );
    context.inbox.answer(
      messages.personDatabase,
      answer((person) => this.upkeep.settlePerson(person)),
    );
  }

  section(): PerUserSection {
    const written = this.#context.written.sections();
    if (this.#known?.written !== written)
      this.#known = { written, section: perUserSection(this.byOption, written.get('couch_peruser')) };
    return this.#known.section;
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

  #bytesMax(section: PerUserSection): number {
    return this.#context.templateBytesMax?.() ?? Number(section.bytes_max);
  }

  /** Warns whenever the settings begin to let users take too much. That includes a start at which a flag was forgotten. */
  warnOfOpenDoors(): void {
    const { databases, hasProviders, log, signUpByOption, written } = this.#context;
    const section = this.#enabledSection();
    if (section === undefined) return;
    const isOpen =
      signUpByOption ??
      (databases.has('_users') && settingsOpenSignUp(written.sections(), databases.get('_users').security()));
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
    return this.#context.databases.has(databaseOf(this.section().database_prefix, user));
  }

  whenReady(
    database: string,
    { by, isAdmin, name }: Pick<Principal, 'by' | 'isAdmin' | 'name'>,
  ): Promise<void> | undefined {
    const { cluster, databases } = this.#context;
    const person = by === 'token' ? name : undefined;
    if (databases.has(database)) {
      const user = this.#waitingUser(database, person);
      return user !== undefined && (isAdmin || user === name) ? this.#provide(database, person) : undefined;
    }
    // This node may not have heard yet of the user, or of the setting that gives users a database.
    const mayCome = isAdmin ? this.ownerOf(database) !== undefined : isNamedAfter(database, name);
    return mayCome && cluster.hasDocuments() ? this.#provide(database, person) : undefined;
  }

  /** Tries for as long as a write waits for a leader, because the leader may fail between any two steps. */
  async #provide(database: string, person: string | undefined): Promise<void> {
    const { clock } = this.#context;
    const deadline = clock.monotonic() + leaderWaitMs;
    for (;;) {
      try {
        return await this.#provideOnce(database, person);
      } catch (cause) {
        const mayPass = cause instanceof PeerRequestError || (cause instanceof TercetError && cause.status === 503);
        if (!mayPass) throw cause;
        if (clock.monotonic() >= deadline)
          throw failure('service_unavailable', `The user's database is not ready: ${cause.message}`);
      }
      await pause(clock, retryMs);
    }
  }

  async #provideOnce(database: string, person: string | undefined): Promise<void> {
    const { cluster, transport } = this.#context;
    await cluster.readBarrier();
    const user = this.#waitingUser(database, person);
    if (user === undefined) return;
    const place = await cluster.leader(0);
    if (place.kind !== 'there') return person ? this.upkeep.settlePerson(user) : this.upkeep.settle(user);
    const { kind } = person ? messages.personDatabase : messages.userDatabase;
    await transport.request(place.name, kind, Buffer.from(user), {
      timeoutMs: leaderWaitMs,
    });
    await cluster.readBarrier();
  }

  /** The user who is to get this database and does not have it yet, as far as this node knows. `person` asks with a token. */
  #waitingUser(database: string, person: string | undefined): string | undefined {
    const { databases } = this.#context;
    const user = this.ownerOf(database);
    if (user === undefined) return undefined;
    if (person !== undefined) return user === person && this.upkeep.isPersonDue(user) ? user : undefined;
    const hasIt = databases.has(database) && databases.get(database).security().members.names.includes(user);
    return !hasIt && this.upkeep.isDue(user) ? user : undefined;
  }

  ownerOf(database: string): string | undefined {
    const section = this.#enabledSection();
    return section && userOf(section.database_prefix, database);
  }

  #enabledSection(): PerUserSection | undefined {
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
