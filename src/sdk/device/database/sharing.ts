/** Implements an app's calls for shared databases on a browser device: `join`, `invite`, `setRight`, `leave`… */

import { checkCallOptions } from '../../client/input/options.ts';
import { anonymousDatabaseCreatorHash, parseSharedDatabaseName } from '../../client/people/shared-database-names.ts';
import {
  catchHandlerForStatus,
  checkDatabaseTitle,
  fetchDatabaseMembers,
  redeemInvitation,
  requestAccessRightChange,
  requestCreateInvitation,
  requestInvitationRemoval,
  requestTitleChange,
  requireSignedInUser,
} from '../../client/people/sharing-requests.ts';
import { clientDatabaseUrlPath } from '../../client/requests/url-paths.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { Call } from '../../client/types/client-types.ts';
import type { SharedDatabase } from '../../client/types/sharing-types.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import type { DeviceDatabase, Watched } from '../ports/device-types.ts';
import { createPendingDatabaseOnServer } from './database-creation.ts';
import { moveDocumentToDatabase } from './move-document.ts';
import type { DeviceComponents, OpenedDeviceDatabase } from './open-device-database.ts';
import { SharedDatabaseListSync } from './shared-database-list-sync.ts';

export type DatabaseSharingCalls = Pick<
  DeviceDatabase<object>,
  'invite' | 'leave' | 'move' | 'people' | 'setRight' | 'setTitle' | 'withdraw'
>;

/** Listeners are called when the list may have changed, and when the device closes. */
export class DeviceSharingManager extends SimpleEventEmitter {
  readonly #components: DeviceComponents;
  readonly #open: AbortSignal;
  #list!: SharedDatabaseListSync;
  #following: AbortController | undefined;

  /** @param device tells of each sign-in and sign-out */
  constructor(components: DeviceComponents, device: Watched, open: AbortSignal) {
    super();
    this.#components = components;
    this.#open = open;
    device.subscribe(() => this.#begin());
    onAbort(open, () => this.#begin());
    this.#begin();
  }

  /** Called for each write of this tab to the storage. */
  onWritten(space: string): void {
    this.#list.onWritten(space);
  }

  /** Asks for the list, which creates a new database or confirms a denial. */
  requestRefresh(): void {
    this.#list.requestRefresh();
  }

  /** Asks for the list when a node denies the database, and after each edit in that state. */
  watch(database: OpenedDeviceDatabase<unknown>): void {
    let seen: number | false = false;
    const check = () => {
      const { state, unsent } = database.status();
      const now = state === 'denied' && unsent;
      if (now !== false && now !== seen) this.requestRefresh();
      seen = now;
    };
    database.subscribe(check);
    check();
  }

  async *shared(template: string | undefined, call: Call = {}): AsyncIterable<readonly SharedDatabase[]> {
    checkCallOptions(call);
    const { signal } = call;
    let lastText: string | undefined;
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
        if (databases && list === this.#list && text !== lastText) {
          lastText = text;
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
    const { name, right } = await redeemInvitation(list.request, code, call);
    await list.recordRight(name, right);
    await list.restart(name);
    return name;
  }

  async deleteDatabase(name: string, call: Call = {}): Promise<void> {
    checkCallOptions(call);
    const list = this.#list;
    if (parseSharedDatabaseName(name)?.creator !== anonymousDatabaseCreatorHash)
      await this.#signedIn().request('DELETE', clientDatabaseUrlPath(name), call).catch(catchHandlerForStatus(404));
    await list.recordRight(name, undefined);
    await list.clearDatabase(name, 'nothing');
  }

  async leaveAll(): Promise<void> {
    const list = this.#signedIn();
    await list.request('DELETE', '/_shared', {});
    for (const { name } of (await list.databases()) ?? []) {
      await list.recordRight(name, undefined);
      await list.clearDatabase(name, 'nothing');
    }
  }

  callsOf(database: OpenedDeviceDatabase<unknown>): DatabaseSharingCalls {
    const { name } = database;
    /** The list of the person, once the nodes have the database. */
    const ready = async (call: Call) => {
      const list = this.#signedIn();
      // Loading takes over a database from before the sign-in.
      await database.loaded();
      await createPendingDatabaseOnServer({
        ...this.#components,
        user: list.user,
        database: name,
        signal: call.signal,
      });
      return list;
    };
    const changeRight: DatabaseSharingCalls['setRight'] = async (person, right, call = {}) => {
      const list = await ready(call);
      await requestAccessRightChange(list.request, name, { person, right }, call);
      if (person === list.user) await list.refresh().catch(this.#components.onFault);
    };
    const setInitialTitle = (title: string) => {
      const storing = this.#list.recordInitialTitle(database.name, title);
      // A sign-in waits for it, and then hands it over with the database.
      const flush = () => Promise.allSettled([storing]);
      database.flushes.add(flush);
      return storing.finally(() => database.flushes.delete(flush));
    };
    const setTitle: DatabaseSharingCalls['setTitle'] = async (title, call = {}) => {
      checkCallOptions(call);
      checkDatabaseTitle(title);
      call.signal?.throwIfAborted();
      // The first attempt does not wait, because the sync may learn meanwhile that another device has created the database.
      if (await setInitialTitle(title)) return;
      // Loading takes over a database from before the sign-in.
      await database.loaded();
      if (await setInitialTitle(title)) return;
      const list = this.#signedIn();
      await requestTitleChange(list.request, database.name, title, call);
      await list.recordTitle(database.name, title);
    };
    return {
      invite: async (options = {}) => requestCreateInvitation((await ready(options)).request, name, options),
      withdraw: async (id, call = {}) => requestInvitationRemoval((await ready(call)).request, name, id, call),
      people: async (call = {}) => fetchDatabaseMembers((await ready(call)).request, name, call),
      setRight: changeRight,
      setTitle,
      leave: async (call) => changeRight(requireSignedInUser(this.#list.user), 'none', call),
      move: (id, target, call = {}) =>
        moveDocumentToDatabase({ id, from: database, target, opened: this.#components.opened }, call),
    };
  }

  #signedIn(): SharedDatabaseListSync {
    requireSignedInUser(this.#list.user);
    return this.#list;
  }

  #begin(): void {
    this.#following?.abort();
    this.#following = new AbortController();
    if (this.#open.aborted) this.#following.abort();
    this.#list = new SharedDatabaseListSync(this.#components, this.#following.signal);
    this.#list.subscribe(() => this.notify());
    this.notify();
  }
}
