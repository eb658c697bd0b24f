/**
 * Keeps a browser device's list of one person's shared databases in step with the nodes, and removes the local replicas
 * of those that the person has lost. `DeviceSharingManager` runs one for the signed-in user.
 *
 * Invariants:
 * 1. Only a list that the leader has confirmed, and that names the template, removes a database.
 * 2. A list counts only if the listing has not changed since the device asked for it. So no list undoes a later join or creation.
 * 3. A removal keeps every edit that no node has, as a refused one. The database stays listed with `none` while it has such edits.
 * 4. A database that a restore has lost, or that a server admin has deleted, keeps all its documents in that way, because the device may
 *    have their last copy.
 */

import { hasHttpStatus, isNodeFailure, isPermanentRequestError } from '../../client/client-errors.ts';
import {
  anonymousDatabaseCreatorHash,
  parseSharedDatabaseName,
  sharedDatabaseCreatorHashOf,
} from '../../client/people/shared-database-names.ts';
import type { JsonRequester, SharedDatabasesResponse } from '../../client/people/sharing-requests.ts';
import { abortableSleep, onAbort } from '../../client/requests/waiting.ts';
import type { SharedDatabase } from '../../client/types/sharing-types.ts';
import {
  clearDeviceEntryRevisions,
  type DeviceDocumentEntry,
  hasUnsentOrRefusedEdits,
} from '../core/document-entry.ts';
import { reconcileLostRevisions } from '../core/lost-revisions.ts';
import { applyPushRefusal, buildDocumentPushOffer } from '../core/push-offers.ts';
import { outdatedExtraPauseMsMax, syncBackOffMs } from '../core/sync-schedule.ts';
import { onWindowEvents } from '../ports/browser.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import { DeviceReplica } from '../storage/device-replica.ts';
import {
  type StoredSharedDatabaseList,
  sharedDatabaseListStorageKey,
  transactOnSharedDatabaseList,
} from '../storage/shared-listing.ts';
import { createPendingDatabaseOnServer, sendInitialDatabaseTitle } from './database-creation.ts';
import { replayJournaledDraftSaves } from './draft-save-journal.ts';
import type { DeviceComponents, OpenedDeviceDatabase } from './open-device-database.ts';
import { claimAnonymousDatabase } from './pending-databases.ts';

const removal = { error: 'forbidden', reason: 'You were removed from this database, or it was deleted.' };
const loss = {
  error: 'lost',
  reason: 'An admin has deleted this database, or set the nodes back to a time at which you did not have it.',
};

/** The part of a database that stays among the refused versions. */
type Kept = 'nothing' | 'edits' | 'documents';

function keptOf(entry: DeviceDocumentEntry, kept: Kept): DeviceDocumentEntry {
  const left = kept === 'documents' ? reconcileLostRevisions(entry, clearDeviceEntryRevisions(entry)) : entry;
  return clearDeviceEntryRevisions(
    applyPushRefusal(left, buildDocumentPushOffer(left), kept === 'documents' ? loss : removal),
  );
}

/** A node that lags behind may only add to what the device knows. A database that the person has lost keeps its title. */
function changedTitlesOf({ current, databases }: SharedDatabasesResponse, { titles }: StoredSharedDatabaseList) {
  const changed = databases.filter(({ name, title }) => title !== titles?.[name] && (current || !titles?.[name]));
  return Object.fromEntries(changed.map(({ name, title }) => [name, title]));
}

/** Listeners are called when `databases` may have changed. */
export class SharedDatabaseListSync extends SimpleEventEmitter {
  readonly user: string | undefined;
  readonly #options: DeviceComponents & { readonly user: string | undefined };
  readonly #signal: AbortSignal;
  #listing: StoredSharedDatabaseList | undefined;
  #hasFetched = false;
  #isRefreshRequested = false;
  #wake = () => {};
  /** Only one tab waits for changes of the list. */
  #syncTabSignal: AbortSignal | undefined;

  constructor(components: DeviceComponents, signal: AbortSignal) {
    super();
    const { nodes, onFault, tabs } = components;
    this.user = nodes.user;
    this.#options = { ...components, user: this.user };
    this.#signal = signal;
    onAbort(
      signal,
      tabs.subscribe(({ kind, space }) => kind === 'written' && this.onWritten(space)),
    );
    onWindowEvents(['pageshow'], signal, () => this.onWritten(sharedDatabaseListStorageKey(this.user)));
    if (this.user === undefined) return;
    onWindowEvents(['online', 'visibilitychange'], signal, this.requestRefresh);
    const work = (syncTabSignal: AbortSignal) => {
      this.#syncTabSignal = syncTabSignal;
      this.requestRefresh();
    };
    tabs
      .runInOneTab({ space: sharedDatabaseListStorageKey(this.user), signal, isAble: () => true, onStatus() {}, work })
      .catch(onFault);
    void this.#follow();
  }

  readonly request: JsonRequester = (method, path, { deadlineMs, signal }, body) =>
    this.#options.nodes.json(path, { method, body, signal, silenceMs: deadlineMs, user: this.user });

  readonly requestRefresh = (): void => {
    this.#isRefreshRequested = true;
    this.#wake();
  };

  /** Undefined on a new device until a node has answered or failed, so that a program does not take the person for a newcomer. */
  async databases(): Promise<SharedDatabase[] | undefined> {
    const { initialTitles, rights, titles, turn: listingVersion } = await transactOnSharedDatabaseList(this.#options);
    if (listingVersion === 0 && !this.#hasFetched && this.user !== undefined) return undefined;
    return Object.keys(rights)
      .sort()
      .map((name) => {
        const right = rights[name]!;
        const { template } = parseSharedDatabaseName(name)!;
        const title = initialTitles?.[name] ?? titles?.[name];
        const database = { name, template, ...(title && { title }) };
        return right === 'new' ? { ...database, right: 'manage', isPending: true } : { ...database, right };
      });
  }

  /** Called for each write to the storage, in any tab. */
  onWritten(space: string): void {
    const [user, name] = JSON.parse(space);
    if ((user ?? undefined) !== this.user) return;
    if (space === sharedDatabaseListStorageKey(this.user)) this.#read().catch(this.#options.onFault);
    else if (this.#listing?.rights[name] === 'none') this.#dropIfDismissed(name).catch(this.#options.onFault);
  }

  /** Records a change that a node has made at this device's request. Undefined takes the database off the list. */
  async recordRight(name: string, right: SharedDatabase['right'] | undefined): Promise<void> {
    await transactOnSharedDatabaseList(this.#options, () => ({ [name]: right }));
  }

  /** Gives false, and stores nothing, unless the nodes still have to create the database. */
  async recordInitialTitle(name: string, title: string): Promise<boolean> {
    const { rights } = await transactOnSharedDatabaseList(
      this.#options,
      (now) => now.rights[name] === 'new' && {},
      (now) => ({ initialTitles: { ...now.initialTitles, [name]: title || undefined } }),
    );
    return rights[name] === 'new';
  }

  /** Records a title that a node has set at this device's request. */
  async recordTitle(name: string, title: string): Promise<void> {
    await transactOnSharedDatabaseList(
      this.#options,
      // A sign-out has removed the titles.
      () => !this.#signal.aborted && {},
      (now) => ({
        titles: { ...now.titles, [name]: title || undefined },
        initialTitles: { ...now.initialTitles, [name]: undefined },
      }),
    );
    // A later title of somebody else may have arrived before the answer.
    this.requestRefresh();
  }

  /** Gives whether the leader has confirmed the list. */
  async refresh(): Promise<boolean> {
    for (;;) {
      const seen = await transactOnSharedDatabaseList(this.#options);
      const listingVersion = seen.turn;
      const list = await this.#fetchList(seen);
      const listing = await transactOnSharedDatabaseList(this.#options);
      if (listing.turn !== listingVersion) continue;
      const { changes, doubted, isDecided } = await this.#changesBy(list, listing);
      const hasMoved = isDecided && list.mark !== undefined && (list.mark !== seen.mark || list.run !== seen.run);
      let fits = true;
      const decide = (now: StoredSharedDatabaseList) => {
        fits = now.turn === listingVersion;
        return fits && changes;
      };
      const titles = changedTitlesOf(list, listing);
      if (Object.keys({ ...changes, ...titles }).length > 0 || hasMoved)
        await transactOnSharedDatabaseList(this.#options, decide, (now) => ({
          titles: { ...now.titles, ...titles },
          ...(isDecided && list.mark && { doubted, mark: list.mark, run: list.run }),
        }));
      if (fits) return list.current && isDecided;
    }
  }

  #fetchList({ mark, run }: StoredSharedDatabaseList, missing?: string): Promise<SharedDatabasesResponse> {
    const query = Object.entries({ mark, run, missing }).flatMap(([key, value]) => (value ? `${key}=${value}` : []));
    return this.request('GET', `/_shared${query.length > 0 ? '?' : ''}${query.join('&')}`, { signal: this.#signal });
  }

  /** Where the nodes cannot tell who has deleted a database, it may have been an admin. A removal leaves the database there. */
  async #fetchCause(listing: StoredSharedDatabaseList, name: string): Promise<SharedDatabasesResponse> {
    const list = await this.#fetchList(listing, name);
    const isDeleted = () =>
      this.request('GET', `/${name}`, { signal: this.#signal }).then(
        () => false,
        (error) => {
          if (!hasHttpStatus(error, 403, 404)) throw error;
          return error.status === 404;
        },
      );
    return { ...list, deleted_by_admin: list.deleted_by_admin ?? (await isDeleted()) };
  }

  /** Removes the documents and files of a database, and gives whether versions are left. */
  async clearDatabase(name: string, kept: Kept): Promise<boolean> {
    const replica = this.#replicaOf(name);
    // A draft that cannot be saved is in the journal.
    await Promise.allSettled(this.#opened(name)?.flush() ?? []);
    await replayJournaledDraftSaves(replica);
    let hasCleared = false;
    await replica.change(({ entries, facts }) => {
      hasCleared =
        Boolean(facts.position) || [...entries.values()].some(({ history }) => history || kept === 'nothing');
      if (!hasCleared) return undefined;
      const chosen = { nothing: [], edits: replica.pending(), documents: [...entries.values()] }[kept];
      return { isFresh: true, entries: chosen.map((entry) => keptOf(entry, kept)).filter(hasUnsentOrRefusedEdits) };
    });
    await replica.files.trim(0, Infinity);
    if (hasCleared) await this.restart(name);
    return replica.pending().length > 0;
  }

  /** Lets an open database read its replica and ask a node anew. */
  async restart(name: string): Promise<void> {
    const database = this.#opened(name);
    database?.start();
    await database?.loaded();
  }

  async #follow(): Promise<void> {
    const { nodes, onFault } = this.#options;
    let listening: { readonly url: string | undefined; readonly syncTabSignal: AbortSignal; stop(): void } | undefined;
    for (let failures = 0; !this.#signal.aborted;) {
      let outcome: 'settled' | 'unsettled' | 'failed' | 'refused' | 'outdated';
      const isAsked = this.#isRefreshRequested || !this.#hasFetched;
      this.#isRefreshRequested = false;
      try {
        await this.#read();
        outcome = (await nodes.runSyncRound(() => this.#sync(), isAsked)) ? 'settled' : 'unsettled';
      } catch (error) {
        if (this.#signal.aborted) break;
        onFault(error);
        const awaitsLogin = nodes.retriesLogin && hasHttpStatus(error, 401);
        outcome = isPermanentRequestError(error) && !isNodeFailure(error) && !awaitsLogin ? 'refused' : 'failed';
        if (hasHttpStatus(error, 410)) outcome = 'outdated';
      }
      this.#hasFetched = true;
      this.notify();
      const syncTabSignal =
        outcome.endsWith('settled') && this.#syncTabSignal?.aborted === false ? this.#syncTabSignal : undefined;
      if (listening?.syncTabSignal !== syncTabSignal || listening?.url !== nodes.url) {
        listening?.stop();
        listening = syncTabSignal && {
          syncTabSignal,
          url: nodes.url,
          stop: nodes.listen({ database: '_shared' }, syncTabSignal, this.requestRefresh),
        };
      }
      failures = outcome === 'settled' ? 0 : failures + 1;
      const extraMsMax = outcome === 'outdated' ? outdatedExtraPauseMsMax : 0;
      const restMs = outcome === 'settled' || outcome === 'refused' ? Infinity : syncBackOffMs(failures, extraMsMax);
      if (!this.#isRefreshRequested) await this.#rest(restMs * (0.5 + Math.random()));
    }
  }

  /** Gives false if a part has to be tried again. */
  async #sync(): Promise<boolean> {
    const hasCreated = await this.#createAll();
    const isCurrent = await this.refresh();
    return (await this.#sendInitialTitles()) && isCurrent && hasCreated;
  }

  async #rest(ms: number): Promise<void> {
    const release = onAbort(this.#signal, () => this.#wake());
    if (!this.#signal.aborted)
      await abortableSleep(ms, undefined, (wake) => {
        this.#wake = wake;
      });
    release();
  }

  /** Gives false if a creation has to be tried again. An open database creates itself, and shows why it cannot. */
  async #createAll(): Promise<boolean> {
    const options = { ...this.#options, signal: this.#signal };
    for (const name of Object.keys((await transactOnSharedDatabaseList({ ...options, user: undefined })).rights)) {
      const own = name.replace(anonymousDatabaseCreatorHash, sharedDatabaseCreatorHashOf(this.user));
      if (this.#opened(own)) continue;
      await claimAnonymousDatabase(this.#replicaOf(own));
      await this.#opened(own)?.link.replica.catchUp();
    }
    for (const [database, right] of Object.entries((await transactOnSharedDatabaseList(options)).rights)) {
      try {
        if (right === 'new' && !this.#opened(database)) await createPendingDatabaseOnServer({ ...options, database });
      } catch (error) {
        if (hasHttpStatus(error, 401) || this.#signal.aborted) throw error;
        options.onFault(error);
        if (!isPermanentRequestError(error)) return false;
      }
    }
    return true;
  }

  /** Gives false if a title has to be sent again. */
  async #sendInitialTitles(): Promise<boolean> {
    const options = { ...this.#options, signal: this.#signal };
    let areSent = true;
    for (const database of Object.keys((await transactOnSharedDatabaseList(options)).initialTitles ?? {}))
      if (!(await sendInitialDatabaseTitle({ ...options, database }))) areSent = false;
    return areSent;
  }

  async #changesBy(
    { current, databases, rewound, templates }: SharedDatabasesResponse,
    listing: StoredSharedDatabaseList,
  ) {
    const { doubted: earlier, rights } = listing;
    const changes: Record<string, StoredSharedDatabaseList['rights'][string]> = {};
    // A node that lags behind may only add to what the device knows.
    for (const { name, right } of databases)
      if (current ? rights[name] !== right : !rights[name]) changes[name] = right;
    // The device may have a database that it never saw listed. A server admin has such databases by right, so a node must also deny it.
    const denied = [...this.#options.opened].filter((each) => each.status().state === 'denied');
    const lost = new Set(current ? [...Object.keys(rights), ...denied.map(({ name }) => name)] : []);
    for (const { name } of databases) lost.delete(name);
    const doubted: string[] = [];
    let isDecided = true;
    for (const name of lost) {
      if (rights[name] === 'new') continue;
      const isRestored = rewound || earlier?.includes(name);
      if (templates.includes(parseSharedDatabaseName(name)?.template ?? '')) {
        const cause =
          isRestored || !rights[name] || rights[name] === 'none' ? undefined : await this.#fetchCause(listing, name);
        // Invariant 2. Another node may have answered, or the person may have joined again.
        if (cause && (!cause.current || (await transactOnSharedDatabaseList(this.#options)).turn !== listing.turn)) {
          isDecided = false;
          continue;
        }
        const isLastCopy = isRestored || cause?.rewound || cause?.deleted_by_admin;
        const right = (await this.clearDatabase(name, isLastCopy ? 'documents' : 'edits')) ? 'none' : undefined;
        if (right !== rights[name]) changes[name] = right;
      } else if (isRestored) doubted.push(name);
    }
    return { changes, doubted, isDecided };
  }

  async #dropIfDismissed(name: string): Promise<void> {
    const replica = this.#replicaOf(name);
    await replica.catchUp();
    if (replica.pending().some(hasUnsentOrRefusedEdits)) return;
    await replica.files.trim(0, Infinity);
    await transactOnSharedDatabaseList(this.#options, ({ rights }) => rights[name] === 'none' && { [name]: undefined });
  }

  async #read(): Promise<void> {
    this.#listing = await transactOnSharedDatabaseList(this.#options);
    this.notify();
  }

  #opened(name: string): OpenedDeviceDatabase<unknown> | undefined {
    if (this.#signal.aborted) return undefined;
    return [...this.#options.opened].find((each) => each.name === name);
  }

  #replicaOf(database: string): DeviceReplica {
    return new DeviceReplica({ ...this.#options, database });
  }
}
