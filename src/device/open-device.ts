/** The databases of a device, and the person whom they belong to. */

import { deviceDatabase } from './database/device-database.ts';
import { databaseNote, OpenDatabase, type Shared } from './database/open-database.ts';
import { onPage } from './ports/browser.ts';
import { Listeners } from './ports/listeners.ts';
import type { Addresses, DatabaseOptions, Device, DeviceDatabase, DeviceOptions } from './ports/shapes.ts';
import { browserStorage } from './storage/browser-storage.ts';
import { clear, keepOwner, readOwner } from './storage/owners.ts';
import { Replica } from './storage/replica.ts';
import { type Asking, Nodes } from './sync/nodes.ts';
import { Tabs } from './sync/tabs.ts';

const userNote = 'user';
/** Only a node can take the cookie away, so a sign-out without a network has to be finished later. */
const leavingNote = 'leaving';
const sessionMs = 3_000;

export class OpenDevice extends Listeners implements Device {
  readonly #shared: Shared;
  readonly #databases = new Map<string, unknown>();
  readonly #opened: Pick<OpenDatabase<unknown>, 'close' | 'flushes' | 'start'>[] = [];
  readonly #open = new AbortController();
  #leaving = Promise.resolve();

  constructor(addresses: Addresses, options: DeviceOptions) {
    super();
    const {
      name = 'tercet',
      onFault = () => {},
      storage = browserStorage(name),
      user = options.credentials?.name,
    } = options;
    const nodes = new Nodes(addresses, options);
    const tabs = new Tabs(options.storage ? undefined : name);
    const onWritten = (space: string) => tabs.post({ kind: 'written', space });
    this.#shared = { ...options, storage, nodes, tabs, onFault, onWritten };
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
    if (!this.#databases.has(name)) {
      const opened = new OpenDatabase(this.#shared, name, options);
      this.#opened.push(opened);
      this.#databases.set(name, deviceDatabase(opened));
    }
    return this.#databases.get(name) as DeviceDatabase<Body>;
  }

  async signIn(name: string, password: string): Promise<void> {
    const { nodes, onFault, storage } = this.#shared;
    const body = { name, password };
    await this.#leaving;
    await nodes.json('/_session', { body });
    storage.notes.set(leavingNote, undefined);
    // A browser keeps a cookie for each host name.
    await this.#askEach({ body }, (url) => hostOf(url) !== hostOf(nodes.url));
    await keepOwner(storage, name).catch(onFault);
    await this.#announce(name);
  }

  async signOut(): Promise<void> {
    const { user } = this;
    const { onFault, storage } = this.#shared;
    const { notes } = storage;
    notes.set(leavingNote, 'yes');
    await keepOwner(storage).catch(onFault);
    await this.#announce(undefined);
    this.#endSession();
    for (const key of user === undefined ? [] : [...notes.keys()])
      if (key.startsWith(databaseNote))
        await clear(new Replica({ ...this.#shared, user, database: key.slice(databaseNote.length) }));
    await this.#leaving;
  }

  async request(path: string, init?: RequestInit): Promise<Response> {
    if (path[0] !== '/') throw new TypeError('A path begins with "/".');
    return this.#shared.nodes.request(path, init);
  }

  async close(): Promise<void> {
    await this.#flush();
    for (const database of this.#opened) database.close();
    this.#open.abort();
    this.#shared.tabs.close();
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
    for (const database of this.#opened) database.start();
    this.tell();
  }

  /** A draft that cannot be saved is in the notes. */
  #flush(): Promise<unknown> {
    return Promise.all(
      this.#opened.flatMap(({ flushes }) => [...flushes].map((flush) => flush().catch(this.#shared.onFault))),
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
