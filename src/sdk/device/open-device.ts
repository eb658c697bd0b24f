/** The object that an app gets from `openDevice`: it opens the browser's offline databases, and signs in and out. */

import { invalidCallError } from '../client/client-errors.ts';
import { declaredUpgradeOf } from '../client/documents/upgrade-function.ts';
import { randomHex } from '../client/ids/random-ids.ts';
import { checkSelectorIsJson } from '../client/input/json-checks.ts';
import { refuseMisplacedOptions } from '../client/input/options.ts';
import {
  changePassword,
  createAccount,
  deleteAccount,
  resetPassword,
  type UserAccountHttpTransport,
} from '../client/people/accounts.ts';
import { newSharedDatabaseName, parseSharedDatabaseName } from '../client/people/shared-database-names.ts';
import type { Call, Doc } from '../client/types/client-types.ts';
import type { SharedDatabase } from '../client/types/sharing-types.ts';
import { viewForOptions } from './database/database-views.ts';
import { createDeviceDatabase } from './database/device-database.ts';
import { failuresOfLostSaves } from './database/draft-save-journal.ts';
import { type DeviceComponents, OpenedDeviceDatabase, signedOutError } from './database/open-device-database.ts';
import { databaseNameAfterSignIn } from './database/pending-databases.ts';
import { DeviceSharingManager } from './database/sharing.ts';
import { onWindowEvents } from './ports/browser.ts';
import { SimpleEventEmitter } from './ports/change-emitter.ts';
import type { Addresses, DatabaseOptions, Device, DeviceDatabase, DeviceOptions } from './ports/device-types.ts';
import { StartupGate } from './startup-gate.ts';
import { createBrowserStorage } from './storage/browser-storage.ts';
import { DeviceReplica } from './storage/device-replica.ts';
import { flagDatabasePendingCreation, transactOnSharedDatabaseList } from './storage/shared-listing.ts';
import { listStoredDatabases } from './storage/stored-databases.ts';
import { StoredLogin } from './storage/stored-login.ts';
import { clearDeviceReplica } from './storage/user-replicas.ts';
import { DeviceHttpClient } from './sync/device-http-client.ts';
import { fetchCookieUser, signInWithPassword } from './sync/password-sign-in.ts';
import { BrowserTabCoordinator } from './sync/tab-coordinator.ts';

const userKey = 'user';
/** Only a node can take the cookie away, so a sign-out without a network has to be finished later. */
const pendingSignOutKey = 'leaving';

export class BrowserDevice extends SimpleEventEmitter implements Device {
  readonly key = randomHex();
  readonly #components: DeviceComponents;
  readonly #opened: DeviceComponents['opened'] = new Set();
  readonly #open = new AbortController();
  readonly #stored: StoredLogin;
  readonly #gate: StartupGate | undefined;
  #signingOut: Promise<void>;
  /** Of this tab and of the others. */
  #signOutCount = 0;
  #signingIn: Promise<unknown> = Promise.resolve();
  #storingSignIn: Promise<void> | undefined;
  #sharing: DeviceSharingManager | undefined;

  constructor(addresses: Addresses, options: DeviceOptions) {
    super();
    const {
      name = 'tercet',
      onFault = () => {},
      storage = createBrowserStorage(name, onFault),
      user = options.credentials?.name,
    } = options;
    const amongTabs = options.storage ? undefined : name;
    this.#stored = new StoredLogin(storage, onFault);
    const nodes = new DeviceHttpClient(addresses, options, this.#stored, amongTabs);
    const tabs = new BrowserTabCoordinator(amongTabs, options.app, nodes.login);
    const onWritten = (space: string) => {
      tabs.post({ kind: 'written', space });
      this.#sharing?.onWritten(space);
    };
    const sharing = () => {
      this.#sharing ??= new DeviceSharingManager(this.#components, this, this.#open.signal);
      return this.#sharing;
    };
    const ofTab = { tab: randomHex(4), opened: this.#opened, newNames: new Set<string>() };
    const read = async () => {
      if (storage.notes.load) await storage.notes.load();
      if (user === undefined) await this.#stored.read((owner) => this.#recover(owner));
    };
    this.#gate = storage.notes.load && new StartupGate(read);
    this.#gate?.guardDevice(this);
    // A worker may have signed another person in since the last page, and an early edit must not go to the former one.
    const untilUserIsRead = this.#gate?.opened ?? (amongTabs === undefined ? undefined : () => reading);
    this.#components = { ...options, ...ofTab, untilUserIsRead, storage, nodes, tabs, onFault, onWritten, sharing };
    nodes.login.begin(user ?? storage.notes.get(userKey));
    tabs.subscribe((message) => {
      if (message.kind === 'session') {
        if (message.user === undefined) this.#signOutCount += 1;
        this.#stored.hear(message.token);
        // A worker cannot write the notes of pages.
        if (!this.#gate) this.#noteUser(message.user);
        void this.#switchUser(user ?? message.user);
      } else if (message.kind === 'standing' && message.login) nodes.login.note(message.login);
    });
    // Pages and workers have separate notes, so a sign-in in one leaves the unfinished sign-out of the other.
    const finishSignOut = () => this.#endSession(() => !user && Boolean(this.user ?? storage.notes.get(userKey)));
    onWindowEvents(['online'], this.#open.signal, finishSignOut);
    const reading = (this.#gate?.opened ?? read)().catch(onFault);
    this.#signingOut = reading;
    finishSignOut();
  }

  get user(): string | undefined {
    return this.#components.nodes.user;
  }

  get login(): Device['login'] {
    return this.#components.nodes.login;
  }

  database<Body extends object>(name: string, options: DatabaseOptions<Body> = {}): DeviceDatabase<Body> {
    refuseMisplacedOptions(options, 'schema selector attachments create resolver upgrade');
    checkSelectorIsJson(options.selector, this.#components);
    const opened = (this.#openedAs(databaseNameAfterSignIn(this.user, name)) ??
      new OpenedDeviceDatabase(this.#components, name)) as OpenedDeviceDatabase<Body>;
    const upgrade = options.upgrade ?? declaredUpgradeOf<Doc<Body>>(this.#components.app, opened.givenName);
    opened.applyOptions({ ...options, upgrade });
    this.#keepOpen(opened as OpenedDeviceDatabase<unknown>);
    const view = viewForOptions(opened.views, options);
    if (!view.calls) {
      view.calls = createDeviceDatabase(opened, view) as never;
      this.#gate?.guardDatabase(view.calls);
    }
    return view.calls as never;
  }

  newDatabase(template: string, id?: string): string {
    const { newNames, onFault, sharing } = this.#components;
    const { user } = this;
    const name = newSharedDatabaseName(template, user, id);
    // With a given id, another device of the person may have made the database.
    if (id === undefined) newNames.add(name);
    // The storage takes its writes in order, so this one comes before the first edit.
    flagDatabasePendingCreation({ ...this.#components, user }, name)
      .then(({ rights }) => rights[name] === 'new' && sharing().requestRefresh())
      .catch(onFault);
    return name;
  }

  async join(code: string, call?: Call): Promise<string> {
    return this.#components.sharing().join(code, call);
  }

  async *shared(template?: string, call?: Call): AsyncIterable<readonly SharedDatabase[]> {
    await this.#gate?.opened();
    yield* this.#components.sharing().shared(template, call);
  }

  async deleteDatabase(name: string, call?: Call): Promise<void> {
    await this.#components.sharing().deleteDatabase(databaseNameAfterSignIn(this.user, name), call);
  }

  async signIn(name?: string, password?: string): Promise<void> {
    this.#checkSignInArguments(name);
    const signOutCount = this.#signOutCount;
    // The cookie of an earlier sign-in must not arrive after this one.
    const signingIn = this.#signingIn.then(() => this.#signIn(name, password, signOutCount));
    this.#signingIn = Promise.allSettled([signingIn]);
    return signingIn;
  }

  async signOut(): Promise<void> {
    this.#signOutCount += 1;
    if (this.#storingSignIn) await Promise.allSettled([this.#storingSignIn]);
    const { user } = this;
    const { nodes, storage } = this.#components;
    const { notes } = storage;
    if (!nodes.hasToken) notes.set(pendingSignOutKey, 'yes');
    await this.#stored.store();
    await this.#announce(undefined);
    this.#endSession();
    // A write may have begun while the earlier ones were ending.
    await this.#flush();
    for (const database of user === undefined ? [] : await listStoredDatabases(storage, user))
      await clearDeviceReplica(new DeviceReplica({ ...this.#components, user, database }));
    // An initial title stays, as unsent edits do.
    await transactOnSharedDatabaseList(
      { ...this.#components, user },
      ({ titles }) => !!titles && {},
      () => ({ titles: undefined }),
    );
    await this.#signingOut;
  }

  async signUp(name: string, password: string): Promise<void> {
    this.#checkSignInArguments(name);
    await createAccount(this.#accountTransport(), name, password);
    await this.signIn(name, password);
  }

  async changePassword(name: string, password: string, newPassword: string): Promise<void> {
    await this.#components.nodes.login.renew(async () => {
      await changePassword(this.#accountTransport(), name, { password, newPassword });
      if (name === this.user) await this.signIn(name, newPassword);
    });
  }

  async resetPassword(code: string, newPassword: string): Promise<void> {
    this.#checkSignInArguments(code);
    await this.#components.nodes.login.renew(async () =>
      this.signIn(await resetPassword(this.#accountTransport(), code, newPassword), newPassword),
    );
  }

  async deleteAccount(name?: string, password?: string): Promise<void> {
    const { user } = this;
    this.#checkSignInArguments(name);
    if (name === undefined) await this.#components.sharing().leaveAll();
    else await deleteAccount(this.#accountTransport(), name, password!);
    if ((name ?? user) === this.user) await this.signOut();
  }

  async request(path: string, init?: RequestInit): Promise<Response> {
    if (path[0] !== '/') throw new TypeError('A path begins with "/".');
    const { nodes, onFault } = this.#components;
    const response = await nodes.request(path, init);
    const sent = this.#stored.held?.token;
    // The program has ended or replaced the login's cookie by itself, and a token would go before that.
    const [, method] = /^(DELETE|POST) \/_session\b/.exec(`${init?.method?.toUpperCase()} ${path}`) ?? [];
    if (response.ok && sent && method && (method === 'DELETE' || (await fetchCookieUser(nodes).catch(onFault))))
      this.#stored.replace(sent, '');
    return response;
  }

  async close(): Promise<void> {
    if (this.#gate) await this.#gate.opened().catch(this.#components.onFault);
    const failures = await this.#flush();
    this.#open.abort();
    for (const database of this.#opened) database.close();
    this.#components.tabs.close();
    for (const failure of failures) if (failuresOfLostSaves.has(failure)) throw failure;
  }

  #accountTransport(): UserAccountHttpTransport {
    const { credentials, nodes } = this.#components;
    return {
      credentials,
      request: (path, authorization, body) =>
        nodes.json(`/_users${path}`, { authorization, ...(body && { method: 'PUT', body }) }),
      post: (path, authorization, body) => nodes.json(path, { authorization, body }),
    };
  }

  #keepOpen(database: OpenedDeviceDatabase<unknown>): void {
    if (this.#opened.has(database)) return;
    this.#opened.add(database);
    // A closed device must not open the database again.
    database.subscribe(() => database.isClosed && !this.#open.signal.aborted && this.#opened.delete(database));
    if (parseSharedDatabaseName(database.givenName)) this.#components.sharing().watch(database);
  }

  #openedAs(name: string): OpenedDeviceDatabase<unknown> | undefined {
    return [...this.#opened].find((each) => each.name === name);
  }

  #checkSignInArguments(name: string | undefined): void {
    if (this.#components.nodes.hasToken !== (name === undefined))
      throw invalidCallError('This call takes a name and password, unless the device has the option `token`.');
  }

  /** @param signOutCount as it was at the program's call */
  async #signIn(given: string | undefined, password: string | undefined, signOutCount: number): Promise<void> {
    const { nodes, storage } = this.#components;
    let name = given;
    let token: string | undefined;
    if (name === undefined) name = (await nodes.json<{ userCtx: { name: string } }>('/_session', {})).userCtx.name;
    else {
      await this.#signingOut;
      const onAccepted = () => storage.notes.set(pendingSignOutKey, undefined);
      token = await signInWithPassword(nodes, { name, password }, onAccepted);
    }
    if (signOutCount !== this.#signOutCount) {
      // The sign-out may have reached the nodes before they set the cookie.
      if (!nodes.hasToken) storage.notes.set(pendingSignOutKey, 'yes');
      this.#endSession();
      await this.#signingOut;
      throw signedOutError('did_not_happen');
    }
    if (!name) throw signedOutError('did_not_happen');
    this.#storingSignIn = this.#stored.store(name, token).then(() => this.#announce(name));
    await this.#storingSignIn.finally(() => {
      this.#storingSignIn = undefined;
    });
  }

  /** Repeats a sign-in or sign-out that the browser has lost from `localStorage`, or that a worker has made. */
  #recover(owner: string | undefined): void {
    if (owner === this.user) return;
    this.#startAs(owner);
    // A worker has no news for the pages.
    if (this.#gate) return;
    this.#components.tabs.post({ kind: 'session', user: owner, token: this.#stored.held });
    this.#noteUser(owner);
  }

  /** The stored login has the name too, so a failure here only makes the next start slower. */
  #noteUser(user: string | undefined): void {
    try {
      this.#components.storage.notes.set(userKey, user);
    } catch (error) {
      this.#components.onFault(error);
    }
  }

  async #announce(user: string | undefined): Promise<void> {
    this.#components.storage.notes.set(userKey, user);
    this.#components.tabs.post({ kind: 'session', user, token: this.#stored.held });
    await this.#switchUser(user);
  }

  async #switchUser(user: string | undefined): Promise<void> {
    await this.#flush();
    this.#startAs(user);
  }

  #startAs(user: string | undefined): void {
    if (this.#open.signal.aborted) return;
    this.#components.nodes.login.begin(user);
    for (const database of this.#opened) {
      const name = databaseNameAfterSignIn(user, database.givenName);
      // A database that was made while nobody was signed in may become one that is open already.
      if ([...this.#opened].some((each) => each !== database && each.givenName === name)) database.dispose();
      else database.start();
    }
    this.notify();
  }

  /** A draft that cannot be saved is in the journal, if that has room. The result has the failures. */
  #flush(): Promise<Error[]> {
    const flushes = [...this.#opened].flatMap((database) => database.flush());
    const report = (error: Error) => {
      this.#components.onFault(error);
      return error;
    };
    return Promise.all(flushes.map((flushing) => flushing.catch(report))) as Promise<Error[]>;
  }

  #endSession(hasNewLogin = () => false): void {
    const { nodes, onFault, storage } = this.#components;
    const end = async () => {
      if (hasNewLogin()) return;
      if (
        storage.notes.get(pendingSignOutKey) &&
        (await nodes.requestSessionAt(await nodes.urls(), { method: 'DELETE' }))
      )
        storage.notes.set(pendingSignOutKey, undefined);
    };
    this.#signingOut = this.#signingOut.then(end).catch(onFault);
  }
}
