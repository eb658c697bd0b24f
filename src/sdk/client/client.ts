/**
 * The entry `tercet/client`: the typed HTTP client with which apps in browsers and Node use a Tercet or CouchDB
 * cluster. It finds a node, repeats what is safe to repeat, and says what happened. For offline storage and two-way
 * sync, use `tercet/device`.
 */

import { hasHttpStatus, RequestError, rethrowAfterWrite } from './client-errors.ts';
import { DatabaseClient, type DatabaseClientDependencies } from './database-client.ts';
import { DocumentWriteQueue } from './documents/document-write-queue.ts';
import { PatchSender } from './documents/patch-sender.ts';
import { PreviousWrites } from './documents/previous-writes.ts';
import { declaredUpgradeOf } from './documents/upgrade-function.ts';
import { checkCallOptions, extractUrlCredentials, parseAppOption, refuseMisplacedOptions } from './input/options.ts';
import { DatabaseChangeWatcher } from './live/database-change-watcher.ts';
import {
  changePassword,
  createAccount,
  deleteAccount,
  resetPassword,
  type UserAccountHttpTransport,
} from './people/accounts.ts';
import { newSharedDatabaseName } from './people/shared-database-names.ts';
import { createJsonRequester, followSharedDatabases } from './people/shared-databases-feed.ts';
import { catchHandlerForStatus, fetchOwnUserName, redeemInvitation } from './people/sharing-requests.ts';
import { excludeFromProxies } from './reactive-proxies.ts';
import { ClientCallBatcher } from './requests/client-call-batcher.ts';
import { ClientCallExecutor, type ClientLibraryRequest, executorOfClient } from './requests/client-call-executor.ts';
import { JsonHttpClient } from './requests/json-http-client.ts';
import { isInBrowser } from './requests/wire.ts';
import { databaseCreationBody } from './strategies/database-creation-body.ts';
import { waitForStrategySwitch } from './strategies/wait-for-switch.ts';
import type { Call, ClientDatabaseOptions, ClientOptions, Settings } from './types/client-types.ts';
import type { SharedDatabase } from './types/sharing-types.ts';
import type { SwitchOptions, SwitchPlan } from './types/switch-types.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export { ExactNumber } from '../../core/document/json/exact-number.ts';
export { ConflictError, NoAnswerError, RequestError, SchemaError, TercetError } from './client-errors.ts';
export { orderBetween } from './ids/order-keys.ts';
export { QuorumError } from './quorums/quorum-error.ts';
export { connectReplicas } from './quorums/replicas.ts';
export type { TokenSource } from './requests/tokens.ts';
export type * from './types/client-types.ts';
export type * from './types/sharing-types.ts';
export type * from './types/switch-types.ts';
export { DatabaseClient };

/** One database of a cluster, as {@link TercetClient.database} gives it. */
export type Database<Body extends object> = DatabaseClient<Body>;

/** The URL of a node, which may have a name and password, or a node in this process. */
export type Address = string | { readonly fetch: typeof fetch };

let clients = 0;

/**
 * A client of a cluster. It asks the first address, and the next one when that fails. It opens no connection before the first call.
 * @example
 * const tercet = connect(['https://n1.example', 'https://n2.example'], { strict: true, strictJson: true });
 * const inTests = connect(await openNode({ memory: true, listen: false }), { strict: true });
 */
export function connect(to: Address | readonly Address[], given: ClientOptions = {}): TercetClient {
  // A program may give one object to `connect` and to its calls. There is nothing to abort here.
  refuseMisplacedOptions(
    { ...given, signal: undefined },
    'strict strictJson credentials token deadlineMs onFault exactNumbers together session headers fetch',
  );
  const [addresses, options] = extractUrlCredentials([to].flat(), { ...given, app: parseAppOption(given) });
  if (addresses.length === 0 || addresses.some((each) => typeof each !== 'string' && !each?.fetch))
    throw new TypeError('connect needs a URL, an open node, or a list of them.');
  const { app, credentials, headers, token } = options;
  const hasUrls = addresses.every((each) => typeof each === 'string');
  // A node refuses the connection of a retired version, so versions share none.
  const tabs =
    isInBrowser && hasUrls
      ? fingerprint([addresses, credentials?.name, headers, ...(app ? [app.name, app.version] : [])])
      : undefined;
  const requests = addresses.map((each) =>
    typeof each === 'string'
      ? new JsonHttpClient(each, options)
      : new JsonHttpClient('http://localhost', { ...options, fetch: each.fetch }),
  );
  return new TercetClient(new ClientCallExecutor(requests, options), {
    // A component that connects in each render keeps its live queries. Functions cannot be compared.
    key: hasUrls && !options.fetch && !token ? fingerprint([addresses, options]) : `#${++clients}`,
    tabs,
  });
}

function replicationRequestFor(database: string): ClientLibraryRequest {
  return { database, path: '/_replication', mayBeOld: true };
}

/** A short name for settings that shows no token or password. It is two multiplicative hashes of 32 bits. */
function fingerprint(settings: object): string {
  const codes = new TextEncoder().encode(JSON.stringify(settings));
  const hashBy = (factor: number) => codes.reduce((hash, code) => Math.imul(hash ^ code, factor) >>> 0, 1);
  return `${hashBy(0x01000193)}-${hashBy(0x5bd1e995)}`;
}

/**
 * A client of one cluster, made by {@link connect}. A call that meets a silent or unavailable node goes on at the next address until its
 * deadline. A client that has never had an answer gives up after three rounds, so a wrong address shows at once.
 */
export class TercetClient {
  /** Equal for clients that were connected alike, for caches and lists of dependencies. */
  readonly key: string;
  readonly #calls: ClientCallExecutor;
  readonly #components: DatabaseClientDependencies;

  /** Use {@link connect}. */
  constructor(calls: ClientCallExecutor, { key, tabs }: { readonly key: string; readonly tabs: string | undefined }) {
    excludeFromProxies(this);
    this.key = key;
    this.#calls = calls;
    executorOfClient.set(this, calls);
    const previousWrites = new PreviousWrites(calls.session);
    this.#components = {
      key,
      calls,
      watcher: new DatabaseChangeWatcher(calls, tabs),
      writeQueue: new DocumentWriteQueue(),
      previousWrites,
      sideReads: new Map(),
      patches: new PatchSender(previousWrites),
      batcher: new ClientCallBatcher(calls),
    };
  }

  /**
   * The positions that this client has seen, as at most 1 KB of text that fits a cookie. It names the databases of all its callers.
   * @example const later = connect(urls, { session: tercet.session });
   */
  get session(): string {
    return this.#calls.session.token;
  }

  /**
   * The answer of `GET /`: version, vendor, the cluster's uuid.
   * @example const { uuid } = await tercet.info();
   */
  async info(
    options: Call = {},
  ): Promise<{ readonly uuid: string; readonly version: string; readonly vendor: { readonly name: string } }> {
    checkCallOptions(options);
    return this.#calls.json({ ...options, path: '/' });
  }

  /**
   * The names of all databases, for admins.
   * @example console.log(await tercet.databaseNames());
   */
  async databaseNames(options: Call = {}): Promise<readonly string[]> {
    checkCallOptions(options);
    return this.#calls.json({ ...options, path: '/_all_dbs' });
  }

  /**
   * Creates a database, by default a single-leader one. With `ifAbsent`, a database of this name stays as it is,
   * and the call fails only if it names other `fields` than that one has.
   * @throws RequestError 412 `file_exists`
   * @example await tercet.createDatabase('carts', { strategy: 'leaderless', w: 2, ifAbsent: true });
   */
  async createDatabase(name: string, options: Settings & Call & { readonly ifAbsent?: boolean } = {}): Promise<void> {
    // The node refuses settings that it does not know.
    const { deadlineMs, ifAbsent, signal, ...settings } = options;
    const body = databaseCreationBody(settings);
    try {
      await this.#calls.json({ method: 'PUT', database: name, body, deadlineMs, signal, write: 'idempotent' });
    } catch (error) {
      if (!ifAbsent || !hasHttpStatus(error, 412)) throw error;
      if (settings.fields === undefined) return;
      const reading = this.#calls.json<Settings>({ ...replicationRequestFor(name), deadlineMs, signal });
      const { fields } = await (error.writeOutcome === 'unknown' ? reading.catch(rethrowAfterWrite) : reading);
      const textOf = (rules: Settings['fields']) => JSON.stringify(Object.entries(rules ?? {}).sort());
      if (textOf(fields) === textOf(settings.fields)) return;
      const reason = `The database exists with the fields ${JSON.stringify(fields ?? {})}. Change them with switchDatabase(name, { fields }).`;
      throw new RequestError(412, 'file_exists', reason, error.writeOutcome);
    }
  }

  /**
   * Deletes a database. A lost answer is an error, because a repeat could hit a new database of the same name.
   * @throws RequestError 404
   * @example await tercet.deleteDatabase('carts');
   */
  async deleteDatabase(name: string, options: Call = {}): Promise<void> {
    checkCallOptions(options);
    await this.#calls.json({ ...options, method: 'DELETE', database: name, write: 'once', mayBeOld: true });
  }

  /**
   * Gives a live database another strategy, or another `n`, and resolves when it has that. For server admins.
   * Other settings, such as `fields`, change at once. Those that the options do not name stay.
   * @throws RequestError 409 `taken_back` with the cause, 409 during another switch, 412 and 507 for what {@link planSwitch} names
   * @example await tercet.switchDatabase('notes', { strategy: 'multi-leader', resolver: 'merge' });
   */
  async switchDatabase(name: string, options: Settings & SwitchOptions): Promise<void> {
    const { deadlineMs, onProgress: _, signal, ...settings } = options;
    const request = { ...replicationRequestFor(name), deadlineMs, signal };
    const body = databaseCreationBody(settings)?.replication ?? {};
    const { id } = await this.#calls.json<{ id?: string }>({ ...request, method: 'PUT', body, write: 'once' });
    if (id === undefined) return;
    const end = await waitForStrategySwitch(id, () => this.#calls.json(request), options).catch(rethrowAfterWrite);
    if (end.kind !== 'succeeded')
      throw new RequestError(409, end.kind, end.reason, end.kind === 'unknown' ? 'unknown' : 'did_not_happen');
  }

  /**
   * Says what {@link switchDatabase} would copy, what would change for clients, and what is in the way. It changes nothing.
   * @example const { hindrances } = await tercet.planSwitch('notes', { strategy: 'single-leader' });
   */
  async planSwitch(name: string, options: Settings & Call): Promise<SwitchPlan> {
    const { deadlineMs, signal, ...settings } = options;
    checkCallOptions({ onProgress: (options as SwitchOptions).onProgress });
    const body = { ...databaseCreationBody(settings)?.replication, dry_run: true };
    return this.#calls.json({ ...replicationRequestFor(name), deadlineMs, signal, method: 'PUT', body });
  }

  /**
   * Takes the switch of a database back.
   * @throws RequestError 404 if none is under way, 409 if it has succeeded first
   * @example await tercet.cancelSwitch('notes');
   */
  async cancelSwitch(name: string, options: Call = {}): Promise<void> {
    checkCallOptions(options);
    await this.#calls.json({ ...options, ...replicationRequestFor(name), method: 'DELETE', write: 'once' });
  }

  /**
   * Creates a shared database from a template of the nodes, and gives its name. The person manages it. The same `id` gives the same
   * database, so `newDatabase('notes', 'main')` is a private one.
   * @throws RequestError 404 without the template, 403 beyond its limits, or if the person has lost the database of this `id`
   * @example const list = tercet.database(await tercet.newDatabase('list'));
   */
  async newDatabase(template: string, id?: string, options: Call = {}): Promise<string> {
    checkCallOptions(options);
    const request = createJsonRequester(this.#calls);
    const left = this.#calls.startDeadline(options);
    const name = newSharedDatabaseName(template, await fetchOwnUserName(request, left()), id);
    await request('PUT', `/${name}`, left()).catch(async (error) => {
      catchHandlerForStatus(412)(error);
      // The creator may have left the database, or may have been removed.
      await request('GET', `/${name}/_people`, left()).catch((cause) => {
        if (error.writeOutcome === 'unknown' && !hasHttpStatus(cause, 403)) rethrowAfterWrite(cause);
        catchHandlerForStatus(403)(cause);
        const reason = 'The database with this id exists, and you have no right in it. Choose another id.';
        throw new RequestError(403, 'forbidden', reason, error.writeOutcome);
      });
    });
    return name;
  }

  /**
   * Takes an invitation by its code, or by a link with the code behind `#`. Gives the name of the database.
   * @throws RequestError 403 for a code that is wrong, used or ended
   * @example const list = tercet.database(await tercet.join(location.hash));
   */
  async join(code: string, options: Call = {}): Promise<string> {
    return (await redeemInvitation(createJsonRequester(this.#calls), code, options)).name;
  }

  /**
   * The person's shared databases, of one template or of all, now and after each change.
   * @example for await (const lists of tercet.shared('list')) render(lists);
   */
  shared(template?: string, options: Call = {}): AsyncIterable<readonly SharedDatabase[]> {
    return followSharedDatabases(this.#calls, this.#components.watcher, template, options);
  }

  /**
   * Creates a user. Nodes with `--sign-up on` let everybody do that, and others only admins.
   * @throws ConflictError when the name is taken
   * @example await tercet.signUp('anna', password);
   */
  async signUp(name: string, password: string, options: Call = {}): Promise<void> {
    await createAccount(this.#accountTransport(options), name, password);
  }

  /**
   * Gives a user a new password, and ends the user's sessions. A client with this user's `credentials` goes on with the new one.
   * @throws RequestError 401 for a wrong name or password
   * @example await tercet.changePassword('anna', password, newPassword);
   */
  async changePassword(name: string, password: string, newPassword: string, options: Call = {}): Promise<void> {
    await changePassword(this.#accountTransport(options), name, { password, newPassword });
  }

  /**
   * Makes a code with which a user chooses a new password, for server admins. It holds for one use within `minutes`, by default 60,
   * and replaces the user's former code. Send it by a way that only this person can read.
   * @throws RequestError 404 without such a user
   * @example const { code } = await tercet.createResetCode('anna');
   */
  async createResetCode(
    name: string,
    options: Call & { readonly minutes?: number } = {},
  ): Promise<{ readonly code: string; readonly expires: string }> {
    checkCallOptions(options, 'minutes');
    // The node refuses terms that it does not know.
    const { deadlineMs, signal, ...terms } = options;
    const request = { method: 'POST', path: '/_reset_code', body: { ...terms, name }, write: 'idempotent' } as const;
    const { code, expires } = await this.#calls.json<Record<'code' | 'expires', string>>({
      ...request,
      deadlineMs,
      signal,
    });
    return { code, expires };
  }

  /**
   * Sets a new password by a code of {@link createResetCode}, or by a link with the code behind `#`. That ends the user's logins.
   * Gives the user's name.
   * @throws RequestError 403 for a code that is wrong, used or ended
   * @example const name = await tercet.resetPassword(location.hash, newPassword);
   */
  async resetPassword(code: string, newPassword: string, options: Call = {}): Promise<string> {
    return resetPassword(this.#accountTransport(options), code, newPassword);
  }

  /**
   * Deletes a user. The name stays taken.
   * @throws RequestError 401 for a wrong name or password
   * @example await tercet.deleteAccount('anna', password);
   */
  async deleteAccount(name: string, password: string, options: Call = {}): Promise<void> {
    await deleteAccount(this.#accountTransport(options), name, password);
  }

  /**
   * The database with this name, which need not exist yet. `Body` is the type that its documents are assumed to have.
   * Only a `schema` checks it.
   * @example const notes = tercet.database<{ text: string }>('notes');
   */
  database<Body extends object = Record<string, unknown>>(
    name: string,
    options: ClientDatabaseOptions<Body> = {},
  ): DatabaseClient<Body> {
    refuseMisplacedOptions(options, 'schema');
    const upgrade = options.upgrade ?? declaredUpgradeOf(this.#calls.options.app, String(name));
    return new DatabaseClient<Body>(this.#components, name, options.schema, { ...options, upgrade });
  }

  #accountTransport(call: Call): UserAccountHttpTransport {
    checkCallOptions(call);
    const left = this.#calls.startDeadline(call);
    const send = <Answer>(authorization: string | undefined, request: ClientLibraryRequest) =>
      this.#calls.json<Answer>({
        ...left(),
        ...request,
        headers: authorization === undefined ? {} : { authorization },
      });
    return {
      credentials: this.#calls.options.credentials,
      request: (path, authorization, body) =>
        send(authorization, { ...(body && { method: 'PUT', body, write: 'idempotent' }), database: '_users', path }),
      post: (path, authorization, body) => send(authorization, { method: 'POST', body, write: 'idempotent', path }),
    };
  }
}
