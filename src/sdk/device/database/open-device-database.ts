/** The state behind each database that an app opens on a browser device: the user's replica, its sync and status. */

import { listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import type { SyncedRevision } from '../../../core/sync/synced-document.ts';
import { invalidCallError, NoAnswerError, RequestError } from '../../client/client-errors.ts';
import { foundMoveRulesOf, requireMoveRules } from '../../client/documents/move-rules.ts';
import { type FoundMove, findMovedFields } from '../../client/documents/moved-fields.ts';
import { SideReads } from '../../client/documents/removal.ts';
import { definitionOf, runUpgrade, unstableUpgradeError } from '../../client/documents/upgrade-function.ts';
import type { JsonStrictness } from '../../client/input/json-checks.ts';
import { anonymousDatabaseCreatorHash, parseSharedDatabaseName } from '../../client/people/shared-database-names.ts';
import { clientDatabaseUrlPath } from '../../client/requests/url-paths.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { Doc } from '../../client/types/client-types.ts';
import { hasUnsentRevisions, type RefusedDocumentVersion } from '../core/document-entry.ts';
import { upgradeUnsentEdits } from '../core/old-edits.ts';
import type { DeviceSyncMetadata } from '../core/pages.ts';
import { unsentEditsFingerprint } from '../core/push-outbox.ts';
import { onWindowEvents } from '../ports/browser.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import type { DatabaseOptions, DeviceOptions, Draft, Refused, SyncStatus } from '../ports/device-types.ts';
import { StorageFullError } from '../ports/storage.ts';
import { DeviceReplica, type DeviceReplicaOptions } from '../storage/device-replica.ts';
import { noteOpenedDatabase } from '../storage/stored-databases.ts';
import { prepareOfferRecord, resetOfferRecord } from '../storage/unrecorded-offers.ts';
import { clearDeviceReplica, transferAnonymousEdits } from '../storage/user-replicas.ts';
import type { DeviceHttpClient } from '../sync/device-http-client.ts';
import type { DeviceSyncContext } from '../sync/sync-link.ts';
import { notSignedInFailure, type SyncLoopStatus, startSyncLoop } from '../sync/sync-loop.ts';
import type { BrowserTabCoordinator } from '../sync/tab-coordinator.ts';
import { createPendingDatabaseOnServer } from './database-creation.ts';
import { type DeviceDatabaseView, optionTextOf } from './database-views.ts';
import { replayJournaledDraftSaves } from './draft-save-journal.ts';
import { validateAndSerializeDocument } from './input-checks.ts';
import { claimAnonymousDatabase, databaseNameAfterSignIn } from './pending-databases.ts';
import type { DeviceSharingManager } from './sharing.ts';
import { storedDocumentOf } from './stored-document.ts';
import { checkSelectorAgainstReplica, selectorTextWithMissingFields } from './synced-selector.ts';

/** The parts that all databases of a device share. */
export interface DeviceComponents
  extends Omit<DeviceReplicaOptions, 'database' | 'user'>,
    Pick<DeviceOptions, 'app' | 'credentials'>,
    JsonStrictness {
  readonly nodes: DeviceHttpClient;
  readonly tabs: BrowserTabCoordinator;
  /** The open databases of this tab. */
  readonly opened: Set<OpenedDeviceDatabase<unknown>>;
  /** The databases to which this tab has given a random name, until their first sync. No node has documents of them. */
  readonly newNames: Set<string>;
  /** Sharing asks the nodes for the person's list of databases, so it starts with its first use. */
  readonly sharing: () => DeviceSharingManager;
  /** Only with IndexedDB, where a worker may have signed in last. */
  readonly untilUserIsRead: (() => Promise<void>) | undefined;
}

export type DeviceWriteRunner = <Result>(write: (replica: DeviceReplica) => Promise<Result>) => Promise<Result>;

export function signedOutError(outcome: RequestError['writeOutcome']): RequestError {
  return new RequestError(401, 'unauthorized', 'Signed out.', outcome);
}

/** The options that all views of a database share. */
const replicaOptionNames = ['attachments', 'create', 'resolver', 'upgrade'] as const;

/** Calls stop waiting for a first sync that has stored nothing for so long. */
const stallMs = 5_000;

/** Listeners get the ids that have changed, which are none when only the status has. */
export class OpenedDeviceDatabase<Body> extends SimpleEventEmitter<readonly string[]> {
  /** These functions wait for the writes that are being stored. */
  readonly flushes = new Set<() => Promise<unknown>>();
  /** The open ones, with the ids of their documents. */
  readonly drafts = new Map<Pick<Draft<unknown>, 'flush' | 'isSaved'>, string>();
  readonly views: DeviceDatabaseView[] = [];
  /** The version of each document that the program has got, for `save`. */
  readonly reads = new WeakMap<object, SyncedRevision>();
  readonly sideReads = new SideReads();
  /** The sides of each document that the program has read with `conflicts: true`, for `remove`. */
  readonly shownSides = new WeakMap<object, readonly SyncedRevision[]>();
  readonly sharing: DeviceComponents['sharing'];
  readonly strictness: JsonStrictness;
  /** As the program gave it. */
  readonly givenName: string;
  /** At the nodes, for the present user. */
  name!: string;
  link!: DeviceSyncContext;
  isClosed = false;
  /** The first sync has stored nothing for {@link stallMs}. */
  isStalled = false;
  readonly #components: DeviceComponents;
  readonly #options: Pick<DatabaseOptions<Body>, (typeof replicaOptionNames)[number]> = {};
  /** The JSON of the selectors that this tab and others have asked for. An empty text stands for all documents. */
  #selectors: readonly string[] = [];
  #refused = new WeakMap<RefusedDocumentVersion, Refused<Body>>();
  #isDisposed = false;
  #reportedStatus!: SyncLoopStatus;
  /** As of the replica's last whole step. In the middle of one, its facts may be ahead of its entries. */
  #facts!: DeviceSyncMetadata;
  #stallTimer: ReturnType<typeof setTimeout> | undefined;
  #loading: Promise<void> | undefined;
  #running: AbortController | undefined;
  /** A write asks several times for the upgrade of one revision, and its moves need only one check. */
  #checkedRevision: string | undefined;

  constructor(components: DeviceComponents, name: string) {
    super();
    this.#components = components;
    this.sharing = components.sharing;
    this.strictness = components;
    this.givenName = name;
  }

  /** Takes the options of a call of `database`. The first one starts the sync. @throws RequestError 400 for one that differs */
  applyOptions(options: DatabaseOptions<Body>): void {
    const given = replicaOptionNames.filter((name) => options[name]);
    const added = given.filter((name) => !this.#options[name]);
    for (const name of given)
      if (!added.includes(name) && optionTextOf(options[name]) !== optionTextOf(this.#options[name]))
        throw invalidCallError(
          `"${this.name}" is open with another "${name}". Give all calls the same, or close it first.`,
        );
    for (const name of given) Object.assign(this.#options, { [name]: options[name] });
    // An `upgrade` also counts for the views of earlier calls.
    if (added.includes('upgrade')) this.#refused = new WeakMap();
    const selectors = [...this.views, options].map(({ selector }) => this.#syncedSelectorText(selector));
    this.#widen(selectors, added.length > 0);
  }

  /** Begins again, for the present user. */
  start(): void {
    const { nodes, onFault, tabs } = this.#components;
    this.name = databaseNameAfterSignIn(nodes.user, this.givenName);
    const former: DeviceReplica | undefined = this.link?.replica;
    const replica = former && former.options.user === nodes.user ? former : this.#replicaOf(nodes.user);
    this.#running?.abort();
    this.#running = new AbortController();
    const { signal } = this.#running;
    const selectors = this.#selectors.map((text) => (text ? JSON.parse(text) : undefined));
    this.link = {
      ...this.#options,
      selector: selectors.length > 1 ? { $or: selectors } : selectors[0],
      selectors: this.#selectors,
      replica,
      nodes,
      signal,
      createIfNew:
        parseSharedDatabaseName(this.name) &&
        (() => createPendingDatabaseOnServer({ ...replica.options, nodes, signal })),
      path: clientDatabaseUrlPath(this.name),
    };
    const catchUp = () => replica.catchUp().catch(onFault);
    onAbort(
      signal,
      replica.subscribe((ids) => {
        if (replica.pages.facts.position !== this.#facts.position) this.#noteProgress();
        this.#facts = replica.pages.facts;
        if (this.#facts.position) this.#components.newNames.delete(this.givenName);
        this.notify(ids);
      }),
    );
    onAbort(signal, () => clearTimeout(this.#stallTimer));
    this.#facts = replica.pages.facts;
    this.#noteProgress();
    onAbort(
      signal,
      tabs.subscribe((message) => {
        if (message.space !== replica.space) return;
        if (message.kind === 'written') void catchUp();
        if (message.kind === 'question') this.#widen(message.selectors);
      }),
    );
    onWindowEvents(['pageshow', 'visibilitychange'], signal, () =>
      catchUp()
        .then(() => replayJournaledDraftSaves(replica))
        .catch(onFault),
    );
    this.#reportedStatus = { state: 'connecting' };
    this.#loading = undefined;
    this.loaded().catch(onFault);
    this.notify([...(former?.pages.entries.keys() ?? [])]);
  }

  /** Ends the sync and the live queries. Reads and writes go on, as they do on a closed device. */
  close(): void {
    this.isClosed = true;
    this.#running?.abort();
    this.notify([]);
  }

  /** Closes it and refuses further calls, because the device may open another object on the same replica. */
  dispose(): void {
    this.#isDisposed = true;
    this.close();
  }

  /** Saves the open drafts, and calls each of {@link flushes}. */
  flush(): Promise<unknown>[] {
    return [...[...this.drafts.keys()].map((draft) => draft.flush()), ...[...this.flushes].map((flush) => flush())];
  }

  /** @throws RequestError 400 `closed` */
  checkNotDisposed(): void {
    if (this.#isDisposed) throw invalidCallError('The database is closed.', 'closed');
  }

  async forget(): Promise<void> {
    this.checkNotDisposed();
    const { replica } = this.link;
    const { notes } = this.#components.storage;
    this.dispose();
    // A later write would bring its document back. Loading writes too, when it takes up edits.
    await Promise.allSettled([this.#loading, ...this.flush()]);
    await clearDeviceReplica(replica, () => false);
    await resetOfferRecord(replica);
    for (const key of [...notes.keys()]) if (key.includes(replica.space)) notes.set(key, undefined);
  }

  /** The present replica, once it is in memory. After a failure the next call tries again. */
  async loaded(): Promise<DeviceReplica> {
    this.checkNotDisposed();
    const { link } = this;
    this.#loading ??= this.#load(link).catch((error) => {
      this.#loading = undefined;
      this.#setLoopStatus({ state: 'offline', reason: error.message });
      throw error;
    });
    await this.#loading;
    return link === this.link ? link.replica : this.loaded();
  }

  /**
   * Gives the function by which a call stores its write, for the person who is signed in now. Closing, forgetting and signing out
   * wait for a write that is being stored, and refuse one that is still with the program, as in its schema.
   */
  writer(): DeviceWriteRunner {
    const { user } = this.link.replica.options;
    return (write) => {
      const writing = this.loaded().then((replica) => {
        // Edits of nobody go to the person who signs in.
        if (user !== undefined && user !== replica.options.user) throw signedOutError('did_not_happen');
        return write(replica);
      });
      const flush = () => Promise.allSettled([writing]);
      this.flushes.add(flush);
      return writing.finally(() => this.flushes.delete(flush));
    };
  }

  /** A document for the program. */
  documentOf(id: string, version: SyncedRevision): Doc<Body> {
    const document = this.parseDocument(id, version);
    this.reads.set(document, version);
    return document;
  }

  parseDocument(id: string, version: SyncedRevision): Doc<Body> {
    const document = storedDocumentOf<Body>(id, version);
    try {
      const { upgrade } = this.#options;
      return upgrade ? runUpgrade(upgrade, document) : document;
    } catch (error) {
      if (error instanceof Error) nameDocumentInUpgradeError(error, id);
      throw error;
    }
  }

  /** As {@link documentOf}, for an edit that may be a deletion. The sync's status lists it, so a failed upgrade must not throw. */
  documentOrTombstoneOf(
    id: string,
    version: SyncedRevision & { readonly deleted: boolean },
  ): Refused<Body>['document'] {
    let document = storedDocumentOf<Body>(id, version);
    try {
      if (!version.deleted || version.body !== '{}') document = this.parseDocument(id, version);
    } catch (error) {
      this.#components.onFault(error);
    }
    return { ...document, ...(version.deleted && { _deleted: true }) };
  }

  /** The reason why the sync has not come to its end. */
  syncError(): Error {
    const { delayed, reason, state } = this.status();
    const [edit] = delayed;
    const { error, status } = this.#loopStatus;
    if (this.link.replica.lost) return this.link.replica.lost;
    if (status) return new RequestError(status, error!, reason!, 'unknown');
    if (state === 'full') return new StorageFullError();
    if (!edit || state === 'offline') return new NoAnswerError(reason, 'unknown');
    const editStatus = edit.error === 'quota_exceeded' ? 507 : 500;
    return new RequestError(editStatus, edit.error, `"${edit.id}": ${edit.reason}`, 'unknown');
  }

  /**
   * Whether a first sync can still bring documents of the view. A wider selector has a first sync of its own.
   * Closing does not change the answer, because it does not bring the documents.
   */
  isLoading({ selector }: DeviceDatabaseView): boolean {
    const { isFull, lost } = this.link.replica;
    if (isFull || lost || this.#components.newNames.has(this.givenName)) return false;
    // Another tab may report `synced` before this one has read its pull.
    const isConnected = ['connecting', 'syncing', 'synced'].includes(this.#reportedStatus.state);
    return isConnected && !hasSyncedSelectors(this.#facts, [this.#syncedSelectorText(selector)]);
  }

  isFilled({ selector }: DeviceDatabaseView): boolean {
    return hasSyncedSelectors(this.link.replica.pages.facts, [this.#syncedSelectorText(selector)]);
  }

  status(): Omit<SyncStatus<Body>, 'isFilled' | 'isLoading'> {
    const { replica } = this.link;
    const { node, state } = this.#loopStatus;
    const answered = new Set(this.#loopStatus.answered);
    const open = replica.pending();
    const unsent = open.filter(
      (entry) => hasUnsentRevisions(entry) && !(answered.size > 0 && answered.has(unsentEditsFingerprint(entry))),
    ).length;
    const delayed = this.#loopStatus.delayed?.filter(({ id }) => hasUnsentRevisions(replica.pages.entry(id))) ?? [];
    const reason = this.#loopStatus.reason ?? delayed[0]?.reason;
    const { isFilled = false, position, refillsFrom } = replica.pages.facts;
    // Another tab may report `synced` before it has heard of this tab's selectors, or before this tab has read its pull.
    const isPart = !hasSyncedSelectors(replica.pages.facts, this.#selectors);
    const differs = unsent > 0 || refillsFrom !== undefined || open.some(({ isStale }) => isStale);
    const isBusy = state === 'synced' ? differs || isPart : state === 'connecting' && position && !isFilled;
    const refused = open.flatMap(({ id, refused = [] }) => refused.map((version) => this.#refusedOf(id, version)));
    return {
      // Released programs switch over all states, so a retirement has none of its own.
      state: replica.lost
        ? 'needs-reload'
        : replica.isFull
          ? 'full'
          : state === 'outdated'
            ? 'needs-reload'
            : isBusy
              ? 'syncing'
              : state,
      reason: replica.lost?.message ?? reason,
      isOutdated: state === 'outdated',
      node,
      unsent,
      delayed,
      refused,
    };
  }

  /** One version always gives the same object. */
  #refusedOf(id: string, version: RefusedDocumentVersion): Refused<Body> {
    const { deletedEdit, error, reason, rev } = version;
    const refused = this.#refused.get(version) ?? {
      id,
      rev,
      document: this.documentOrTombstoneOf(id, version),
      error,
      reason,
      ...(deletedEdit && { deletedEdit: this.#refusedOf(id, deletedEdit) }),
    };
    this.#refused.set(version, refused);
    return refused;
  }

  #syncedSelectorText(selector: object | undefined): string {
    const text = JSON.stringify(selector) ?? '';
    const { upgrade } = this.#options;
    if (!upgrade || !text) return text;
    const fields = definitionOf(this.#components.app, this.givenName)?.fields;
    const rules = { ...foundMoveRulesOf({ upgrade: upgrade as never }), ...fields };
    return selectorTextWithMissingFields(text, listDeclaredMoves(rules));
  }

  /** Syncs the documents of further selectors too. Any tab may be the one that syncs, so all learn of them. */
  #widen(more: readonly string[] = [], mustStart = false): void {
    const all = [...new Set([...this.#selectors, ...more])].sort();
    const selectors = all[0] ? all : [''];
    if (this.isClosed || (!mustStart && JSON.stringify(selectors) === JSON.stringify(this.#selectors))) return;
    this.#selectors = selectors;
    this.start();
    this.#components.tabs.post({ kind: 'question', space: this.link.replica.space, selectors });
  }

  async #load(link: DeviceSyncContext): Promise<void> {
    const { onFault, tabs, untilUserIsRead } = this.#components;
    const { replica } = link;
    if (untilUserIsRead) await untilUserIsRead();
    await replica.catchUp();
    // A database that was closed meanwhile has stopped following its replica.
    if (link === this.link) this.#facts = replica.pages.facts;
    // A full device must still show its documents.
    await prepareOfferRecord(replica).catch(onFault);
    await this.#recoverEdits(replica).catch(onFault);
    // The nodes get such a database only at a sign-in, and under another name.
    if (parseSharedDatabaseName(this.name)?.creator === anonymousDatabaseCreatorHash)
      return this.#setLoopStatus(notSignedInFailure);
    if (link.signal.aborted) return;
    if (this.#options.upgrade)
      checkSelectorAgainstReplica(link, this.views, (id, version) => this.parseDocument(id, version)).catch(onFault);
    const syncing = tabs.runInOneTab({
      space: replica.space,
      signal: link.signal,
      selectors: this.#selectors,
      isAble: () => !replica.lost,
      onStatus: (loopStatus) => this.#setLoopStatus(loopStatus),
      work(signal, show) {
        // A slow draft journals its saves. If every tab replayed them, the storage would get slower still.
        const replay = () => replayJournaledDraftSaves(replica).catch(onFault);
        onWindowEvents(['storage'], signal, replay);
        void replay();
        startSyncLoop({ ...link, signal }, show);
      },
    });
    syncing.catch(onFault);
  }

  async #recoverEdits(replica: DeviceReplica): Promise<void> {
    await takeUpEdits(replica);
    if (replica.options.user === undefined) return;
    noteOpenedDatabase(this.#components.storage, this.name);
    const from = this.#replicaOf(undefined);
    await takeUpEdits(from);
    await transferAnonymousEdits({ from, to: replica });
    await claimAnonymousDatabase(replica);
  }

  /** For a write. Released programs may have an `upgrade` that never settles, so only an `app` is held to that. */
  #upgradedBodyOf(id: string, version: SyncedRevision): string {
    const body = validateAndSerializeDocument(this.parseDocument(id, version));
    const isChecked = this.#components.app !== undefined && body !== version.body;
    if (isChecked && body !== validateAndSerializeDocument(this.parseDocument(id, { ...version, body })))
      throw unstableUpgradeError(id);
    const definition = definitionOf(this.#components.app, this.givenName);
    if (definition?.upgrade === this.#options.upgrade && version.rev !== this.#checkedRevision)
      requireMoveRules(this.#movedFieldsOf(id, version), definition!);
    this.#checkedRevision = version.rev;
    return body;
  }

  #movedFieldsOf(id: string, version: SyncedRevision): FoundMove[] {
    const fields = definitionOf(this.#components.app, this.givenName)?.fields;
    return findMovedFields(storedDocumentOf(id, version), this.#options.upgrade as never, { fields });
  }

  #replicaOf(user: string | undefined): DeviceReplica {
    const options = this.#options;
    const upgraded = (...call: Parameters<typeof this.parseDocument>) => this.#upgradedBodyOf(...call);
    return new DeviceReplica({
      ...this.#components,
      user,
      database: this.name,
      // Such edits cost their push another write, so those of a connected device do not count.
      isOutOfTouch: () => this.#loopStatus.state !== 'synced',
      // A later call of `database` may give these.
      get resolver() {
        return options.resolver;
      },
      get upgradedBodyOf() {
        return options.upgrade && upgraded;
      },
      movedFieldsOf: (id, version) => this.#movedFieldsOf(id, version),
    });
  }

  #noteProgress(): void {
    this.isStalled = false;
    clearTimeout(this.#stallTimer);
    if (hasSyncedSelectors(this.link.replica.pages.facts, this.#selectors)) return;
    this.#stallTimer = setTimeout(() => {
      this.isStalled = true;
      this.notify([]);
    }, stallMs);
  }

  get #loopStatus(): SyncLoopStatus {
    return this.#isDisposed ? { state: 'offline', reason: 'closed' } : this.#reportedStatus;
  }

  #setLoopStatus(loopStatus: SyncLoopStatus): void {
    this.#reportedStatus = loopStatus;
    this.notify([]);
  }
}

/** The upgrade comes first, or a save from the journal would replace a revision of the old shape, and claim the upgrade as its own. */
async function takeUpEdits(replica: DeviceReplica): Promise<void> {
  if (replica.options.upgradedBodyOf) {
    await replica.catchUp();
    if (replica.pending().some(hasUnsentRevisions))
      await replica.change(({ pending }, context) => {
        const entries = [...pending.values()].flatMap((entry) => {
          const next = upgradeUnsentEdits(entry, context);
          return next === entry ? [] : next;
        });
        return entries[0] && { entries };
      });
  }
  await replayJournaledDraftSaves(replica);
}

/** The app may catch its own error, so the object stays. It may be frozen, or be thrown again for another document. */
function nameDocumentInUpgradeError(error: Error, id: string): void {
  const { message, stack } = error;
  const named = `The upgrade of "${id}" failed: ${String(message).replace(/^The upgrade of ".*?" failed: /s, '')}`;
  Reflect.set(error, 'message', named);
  // Node prints only the stack, which has a copy of the message.
  if (stack)
    Reflect.set(
      error,
      'stack',
      stack.replace(message, () => named),
    );
}

function hasSyncedSelectors({ isFilled = false, selectors = [''] }: DeviceSyncMetadata, wanted: readonly string[]) {
  return isFilled && (!selectors[0] || wanted.every((each) => selectors.includes(each)));
}
