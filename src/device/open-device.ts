/** The databases of a device, and the person whom they belong to. */

import type { AccountLine } from '../client/accounts.ts';
import { refusal } from '../client/client-errors.ts';
import { takeOnly } from '../client/options.ts';
import { randomHex } from '../client/random-names.ts';
import type { Call } from '../client/shapes.ts';
import { newName, partsOf } from '../client/shared-names.ts';
import type { SharedDatabase } from '../client/sharing-shapes.ts';
import { basic } from '../client/wire.ts';
import { deviceDatabase } from './database/device-database.ts';
import { nameFor } from './database/new-databases.ts';
import { databaseNote, OpenDatabase, type Shared, signedOut } from './database/open-database.ts';
import type { Sharing } from './database/sharing.ts';
import { onPage } from './ports/browser.ts';
import { Listeners } from './ports/listeners.ts';
import type { Addresses, DatabaseOptions, Device, DeviceDatabase, DeviceOptions } from './ports/shapes.ts';
import { browserStorage } from './storage/browser-storage.ts';
import { listAsNew } from './storage/listing.ts';
import { clear, keepOwner, readOwner } from './storage/owners.ts';
import { Replica } from './storage/replica.ts';
import { type Asking, Nodes } from './sync/nodes.ts';
import { Tabs } from './sync/tabs.ts';

const userNote = 'user';
/** Only a node can take the cookie away, so a sign-out without a network has to be finished later. */
const leavingNote = 'leaving';
const sessionMs = 3_000;
/** These calls are rare and need a network, so a page loads them on demand. */
const accounts = () => import('../client/accounts.ts');
const onDemand = async () => (await import('./on-demand.ts')).onDemand;

export class OpenDevice extends Listeners implements Device {
  readonly key = randomHex();
  readonly #shared: Shared;
  readonly #accounts: AccountLine;
  readonly #opened: Shared['opened'] = new Map();
  readonly #open = new AbortController();
  #leaving = Promise.resolve();
  #sharing: Sharing | undefined;

  constructor(addresses: Addresses, options: DeviceOptions) {
    super();
    const {
      name = 'tercet',
      onFault = () => {},
      storage = browserStorage(name),
      user = options.credentials?.name,
    } = options;
    const amongTabs = options.storage ? undefined : name;
    const nodes = new Nodes(addresses, options, amongTabs);
    const tabs = new Tabs(amongTabs);
    const onWritten = (space: string) => {
      tabs.post({ kind: 'written', space });
      this.#sharing?.hearOf(space);
    };
    const sharing = async () => {
      const { Sharing } = await onDemand();
      this.#sharing ??= new Sharing(this.#shared, this, this.#open.signal);
      return this.#sharing;
    };
    const opened = this.#opened;
    this.#shared = { ...options, storage, nodes, tabs, opened, onFault, onWritten, onDemand, sharing };
    this.#accounts = {
      basic,
      credentials: options.credentials,
      ask: (path, authorization, body) =>
        nodes.json(`/_users${path}`, { authorization, ...(body && { method: 'PUT', body }) }),
    };
    nodes.user = user ?? storage.notes.get(userNote);
    tabs.subscribe((message) => message.kind === 'session' && this.#become(user ?? message.user));
    onPage(['online'], this.#open.signal, () => this.#endSession());
    if (user === undefined) readOwner(storage, (owner) => this.#recover(owner)).catch(onFault);
    this.#endSession();
  }

  get user(): string | undefined {
    return this.#shared.nodes.user;
  }

  database<Body extends object>(name: string, options: DatabaseOptions<Body> = {}): DeviceDatabase<Body> {
    takeOnly(options, 'schema selector attachments create resolver upgrade');
    const { onFault, sharing } = this.#shared;
    let opened = this.#openedAs(nameFor(this.user, name));
    if (!opened) {
      const added = new OpenDatabase(this.#shared, name, options);
      opened = added as OpenDatabase<unknown>;
      this.#opened.set(opened, deviceDatabase(added) as never);
      // A closed device must not open the database again.
      added.subscribe(() => added.isClosed && !this.#open.signal.aborted && this.#opened.delete(opened!));
      if (partsOf(name))
        sharing()
          .then((loaded) => loaded.watch(opened!))
          .catch(onFault);
    }
    return this.#opened.get(opened) as never;
  }

  newDatabase(template: string, id?: string): string {
    const { onFault, sharing } = this.#shared;
    const { user } = this;
    const name = newName(template, user, id);
    // The storage takes its writes in order, so this one comes before the first edit.
    listAsNew({ ...this.#shared, user }, name)
      .then(async ({ rights }) => rights[name] === 'new' && (await sharing()).wish())
      .catch(onFault);
    return name;
  }

  async join(code: string, call?: Call): Promise<string> {
    return (await this.#shared.sharing()).join(code, call);
  }

  async *shared(template?: string, call?: Call): AsyncIterable<readonly SharedDatabase[]> {
    yield* (await this.#shared.sharing()).shared(template, call);
  }

  async deleteDatabase(name: string, call?: Call): Promise<void> {
    await (await this.#shared.sharing()).deleteDatabase(nameFor(this.user, name), call);
  }

  async signIn(given?: string, password?: string): Promise<void> {
    const { nodes, onFault, storage } = this.#shared;
    let name = given;
    this.#checkForm(given);
    if (name === undefined) name = (await nodes.json<{ userCtx: { name: string } }>('/_session', {})).userCtx.name;
    else {
      const body = { name, password };
      await this.#leaving;
      await nodes.json('/_session', { body });
      storage.notes.set(leavingNote, undefined);
      // A browser keeps a cookie for each host name.
      await this.#askEach({ body }, (url) => hostOf(url) !== hostOf(nodes.url));
    }
    if (!name) throw signedOut('did_not_happen');
    await keepOwner(storage, name).catch(onFault);
    await this.#announce(name);
  }

  async signOut(): Promise<void> {
    const { user } = this;
    const { nodes, onFault, storage } = this.#shared;
    const { notes } = storage;
    if (!nodes.hasToken) notes.set(leavingNote, 'yes');
    await keepOwner(storage).catch(onFault);
    await this.#announce(undefined);
    this.#endSession();
    // A write may have begun while the earlier ones were ending.
    await this.#flush();
    for (const key of user === undefined ? [] : [...notes.keys()])
      if (key.startsWith(databaseNote))
        await clear(new Replica({ ...this.#shared, user, database: key.slice(databaseNote.length) }));
    await this.#leaving;
  }

  async signUp(name: string, password: string): Promise<void> {
    this.#checkForm(name);
    await (await accounts()).signUp(this.#accounts, name, password);
    await this.signIn(name, password);
  }

  async changePassword(name: string, password: string, newPassword: string): Promise<void> {
    await (await accounts()).changePassword(this.#accounts, name, { password, newPassword });
    if (name === this.user) await this.signIn(name, newPassword);
  }

  async deleteAccount(name?: string, password?: string): Promise<void> {
    const { user } = this;
    this.#checkForm(name);
    if (name === undefined) await (await this.#shared.sharing()).leaveAll();
    else await (await accounts()).deleteAccount(this.#accounts, name, password!);
    if ((name ?? user) === this.user) await this.signOut();
  }

  async request(path: string, init?: RequestInit): Promise<Response> {
    if (path[0] !== '/') throw new TypeError('A path begins with "/".');
    return this.#shared.nodes.request(path, init);
  }

  async close(): Promise<void> {
    await this.#flush();
    this.#open.abort();
    for (const database of this.#opened.keys()) database.close();
    this.#shared.tabs.close();
  }

  #openedAs(name: string): OpenDatabase<unknown> | undefined {
    return [...this.#opened.keys()].find((each) => each.name === name);
  }

  #checkForm(name: string | undefined): void {
    if (this.#shared.nodes.hasToken !== (name === undefined))
      throw refusal('This call takes a name and password, unless the device has the option `token`.');
  }

  /** Repeats a sign-in or sign-out whose note the browser has lost. */
  #recover(owner: string | undefined): void {
    if (owner !== this.user) this.#announce(owner).catch(this.#shared.onFault);
  }

  async #announce(user: string | undefined): Promise<void> {
    this.#shared.storage.notes.set(userNote, user);
    this.#shared.tabs.post({ kind: 'session', user });
    await this.#become(user);
  }

  async #become(user: string | undefined): Promise<void> {
    await this.#flush();
    if (this.#open.signal.aborted) return;
    this.#shared.nodes.user = user;
    for (const database of this.#opened.keys()) {
      const name = nameFor(user, database.givenName);
      // A database that was made while nobody was signed in may become one that is open already.
      if ([...this.#opened.keys()].some((each) => each !== database && each.givenName === name)) database.leave();
      else database.start();
    }
    this.tell();
  }

  /** A draft that cannot be saved is in the notes. */
  #flush(): Promise<unknown> {
    return Promise.all(
      [...this.#opened.keys()].flatMap(({ flushes }) =>
        [...flushes].map((flush) => flush().catch(this.#shared.onFault)),
      ),
    );
  }

  #endSession(): void {
    const { onFault, storage } = this.#shared;
    const end = async () => {
      if (storage.notes.get(leavingNote) && (await this.#askEach({ method: 'DELETE' })))
        storage.notes.set(leavingNote, undefined);
    };
    this.#leaving = this.#leaving.then(end).catch(onFault);
  }

  /** Gives whether all nodes have answered. */
  async #askEach(asking: Asking, isAsked = (_: string) => true): Promise<boolean> {
    const { nodes, onFault } = this.#shared;
    const urls = (await nodes.urls()).filter(isAsked);
    const ask = (url: string) =>
      nodes.json('/_session', { ...asking, url, silenceMs: sessionMs }).catch((error) => void onFault(error));
    return (await Promise.all(urls.map(ask))).every(Boolean);
  }
}

function hostOf(url = ''): string {
  return new URL(url, 'http://localhost').hostname;
}
