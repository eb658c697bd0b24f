/** The calls of shared databases on a device, for whoever is signed in. ports/shapes.ts describes them. */

import { callTakes } from '../../client/options.ts';
import { databasePath } from '../../client/paths.ts';
import type { Call } from '../../client/shapes.ts';
import { nobody, partsOf } from '../../client/shared-names.ts';
import { invite, join, people, setRight, signedIn, unless, withdraw } from '../../client/sharing.ts';
import type { SharedDatabase } from '../../client/sharing-shapes.ts';
import { onAbort } from '../../client/waiting.ts';
import { Listeners } from '../ports/listeners.ts';
import type { DeviceDatabase, Watched } from '../ports/shapes.ts';
import { move } from './moving.ts';
import { createIfNew } from './new-databases.ts';
import type { OpenDatabase, Shared } from './open-database.ts';
import { FollowedList } from './shared-list.ts';

export type SharingCalls = Pick<
  DeviceDatabase<object>,
  'invite' | 'leave' | 'move' | 'people' | 'setRight' | 'withdraw'
>;

/** Listeners hear when the list may have changed, and when the device closes. */
export class Sharing extends Listeners {
  readonly #shared: Shared;
  readonly #open: AbortSignal;
  #list!: FollowedList;
  #following: AbortController | undefined;

  /** @param device tells of each sign-in and sign-out */
  constructor(shared: Shared, device: Watched, open: AbortSignal) {
    super();
    this.#shared = shared;
    this.#open = open;
    device.subscribe(() => this.#begin());
    onAbort(open, () => this.#begin());
    this.#begin();
  }

  /** Hears of each write of this tab to the storage. */
  hearOf(space: string): void {
    this.#list.hearOf(space);
  }

  /** Asks for the list, which creates a new database or confirms a denial. */
  wish(): void {
    this.#list.wish();
  }

  /** Asks for the list when a node denies the database, and after each edit in that state. */
  watch(database: OpenDatabase<unknown>): void {
    let seen: number | false = false;
    const look = () => {
      const { state, unsent } = database.status();
      const now = state === 'denied' && unsent;
      if (now !== false && now !== seen) this.wish();
      seen = now;
    };
    database.subscribe(look);
    look();
  }

  async *shared(template: string | undefined, call: Call = {}): AsyncIterable<readonly SharedDatabase[]> {
    callTakes(call);
    const { signal } = call;
    let shown: string | undefined;
    let wake = () => {};
    const stops = [this.subscribe(() => wake()), onAbort(signal, () => wake())];
    try {
      while (!signal?.aborted && !this.#open.aborted) {
        const woken = new Promise<void>((resolve) => {
          wake = resolve;
        });
        const list = this.#list;
        const databases = (await list.databases())?.filter((each) => (template ?? each.template) === each.template);
        const text = JSON.stringify(databases);
        if (databases && list === this.#list && text !== shown) {
          shown = text;
          yield databases;
        }
        await woken;
      }
    } finally {
      for (const stop of stops) stop();
    }
  }

  async join(code: string, call: Call = {}): Promise<string> {
    const list = this.#signedIn();
    const { name, right } = await join(list.ask, code, call);
    await list.note(name, right);
    await list.restart(name);
    return name;
  }

  async deleteDatabase(name: string, call: Call = {}): Promise<void> {
    callTakes(call);
    const list = this.#list;
    if (partsOf(name)?.maker !== nobody)
      await this.#signedIn().ask('DELETE', databasePath(name), call).catch(unless(404));
    await list.note(name, undefined);
    await list.clearAway(name, 'nothing');
  }

  /** Leaves all shared databases. */
  async leaveAll(): Promise<void> {
    const list = this.#signedIn();
    await list.ask('DELETE', '/_shared', {});
    for (const { name } of (await list.databases()) ?? []) {
      await list.note(name, undefined);
      await list.clearAway(name, 'nothing');
    }
  }

  callsOf(database: OpenDatabase<unknown>): SharingCalls {
    const { name } = database;
    /** The list of the person, once the nodes have the database. */
    const ready = async (call: Call) => {
      const list = this.#signedIn();
      // Loading takes over a database from before the sign-in.
      await database.loaded();
      await createIfNew({ ...this.#shared, user: list.user, database: name, signal: call.signal });
      return list;
    };
    const changeRight: SharingCalls['setRight'] = async (person, right, call = {}) => {
      const list = await ready(call);
      await setRight(list.ask, name, { person, right }, call);
      if (person === list.user) await list.refresh().catch(this.#shared.onFault);
    };
    return {
      invite: async (options = {}) => invite((await ready(options)).ask, name, options),
      withdraw: async (id, call = {}) => withdraw((await ready(call)).ask, name, id, call),
      people: async (call = {}) => people((await ready(call)).ask, name, call),
      setRight: changeRight,
      leave: async (call) => changeRight(signedIn(this.#list.user), 'none', call),
      move: (id, target, call = {}) => move({ id, from: database, target, opened: this.#shared.opened }, call),
    };
  }

  #signedIn(): FollowedList {
    signedIn(this.#list.user);
    return this.#list;
  }

  #begin(): void {
    this.#following?.abort();
    this.#following = new AbortController();
    if (this.#open.aborted) this.#following.abort();
    this.#list = new FollowedList(this.#shared, this.#following.signal);
    this.#list.subscribe(() => this.tell());
    this.tell();
  }
}
