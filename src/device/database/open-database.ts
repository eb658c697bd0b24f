/** A database that a program has opened: the replica of the present user, its sync, and the documents as readers see them. */

import { NoAnswerError, RequestError, refusal } from '../../client/client-errors.ts';
import { databasePath } from '../../client/paths.ts';
import { checkBySchema } from '../../client/schema.ts';
import type { Doc } from '../../client/shapes.ts';
import { nobody, partsOf } from '../../client/shared-names.ts';
import { onAbort } from '../../client/waiting.ts';
import type { Version } from '../../document/synced-document.ts';
import { isUnsent, type RefusedVersion } from '../core/entry.ts';
import { keyOf } from '../core/outbox.ts';
import type { retried } from '../core/refusals.ts';
import { onPage } from '../ports/browser.ts';
import { Listeners } from '../ports/listeners.ts';
import type { DatabaseOptions, DeviceDatabase, Refused, SyncStatus } from '../ports/shapes.ts';
import { StorageFullError } from '../ports/storage.ts';
import { clear, handOver } from '../storage/owners.ts';
import { Replica, type ReplicaOptions } from '../storage/replica.ts';
import type { Link, SyncOnDemand } from '../sync/link.ts';
import type { Nodes } from '../sync/nodes.ts';
import { keepInSync, nobodySignedIn, type Standing } from '../sync/syncing.ts';
import type { Tabs } from '../sync/tabs.ts';
import type { adoptAll } from './adopting.ts';
import type { followChanges } from './changes.ts';
import type { followConflicts } from './conflicts.ts';
import { checkedBody } from './input.ts';
import type { compileQuery } from './matching.ts';
import { createIfNew, nameFor, takeOver } from './new-databases.ts';
import { takeUpNotedSaves } from './noted-saves.ts';
import type { Sharing } from './sharing.ts';

/** The parts that all databases of a device share. */
export interface Shared extends Omit<ReplicaOptions, 'database' | 'user'> {
  readonly nodes: Nodes;
  readonly tabs: Tabs;
  /** The open databases of this tab, each with the object that the program has. */
  readonly opened: Map<OpenDatabase<unknown>, DeviceDatabase<object>>;
  readonly onDemand: () => Promise<OnDemand>;
  readonly sharing: () => Promise<Sharing>;
}

/** See on-demand.ts. */
export interface OnDemand extends SyncOnDemand {
  readonly adoptAll: typeof adoptAll;
  readonly followChanges: typeof followChanges;
  readonly followConflicts: typeof followConflicts;
  readonly compileQuery: typeof compileQuery;
  readonly retried: typeof retried;
  readonly Sharing: typeof Sharing;
}

export type Writer = <Result>(write: (replica: Replica) => Promise<Result>) => Promise<Result>;

export function signedOut(outcome: RequestError['writeOutcome']): RequestError {
  return new RequestError(401, 'unauthorized', 'Signed out.', outcome);
}

/** Listeners hear the ids that have changed, which are none when only the status has. */
export class OpenDatabase<Body> extends Listeners<readonly string[]> {
  /** Save the open drafts, and wait for the writes that are being stored. */
  readonly flushes = new Set<() => Promise<unknown>>();
  readonly onDemand: Shared['onDemand'];
  readonly sharing: Shared['sharing'];
  /** As the program gave it. */
  readonly givenName: string;
  /** At the nodes, for the present user. */
  name!: string;
  link!: Link;
  isClosed = false;
  readonly #shared: Shared;
  readonly #options: DatabaseOptions<Body>;
  readonly #refused = new WeakMap<RefusedVersion, Refused<Body>>();
  #isLeft = false;
  #standing!: Standing;
  #loading: Promise<void> | undefined;
  #running: AbortController | undefined;

  constructor(shared: Shared, name: string, options: DatabaseOptions<Body>) {
    super();
    this.#shared = shared;
    this.onDemand = shared.onDemand;
    this.sharing = shared.sharing;
    this.givenName = name;
    this.#options = options;
    this.start();
  }

  /** Begins again, for the present user. */
  start(): void {
    const { nodes, onFault, tabs } = this.#shared;
    this.name = nameFor(nodes.user, this.givenName);
    const former: Replica | undefined = this.link?.replica;
    const replica = former && former.options.user === nodes.user ? former : this.#replicaOf(nodes.user);
    this.#running?.abort();
    this.#running = new AbortController();
    const { signal } = this.#running;
    this.link = {
      ...this.#options,
      replica,
      nodes,
      signal,
      onDemand: this.onDemand,
      createIfNew: partsOf(this.name) && (() => createIfNew({ ...replica.options, nodes, signal })),
      path: databasePath(this.name),
    };
    const catchUp = () => replica.catchUp().catch(onFault);
    onAbort(
      signal,
      replica.subscribe((ids) => this.tell(ids)),
    );
    onAbort(
      signal,
      tabs.subscribe(({ kind, space }) => kind === 'written' && space === replica.space && catchUp()),
    );
    onPage(['pageshow', 'visibilitychange'], signal, () =>
      catchUp()
        .then(() => takeUpNotedSaves(replica))
        .catch(onFault),
    );
    this.#standing = { state: 'connecting' };
    this.#loading = undefined;
    this.loaded().catch(onFault);
    this.tell([...(former?.pages.entries.keys() ?? [])]);
  }

  /** Ends the sync and the live queries. Reads and writes go on, as they do on a closed device. */
  close(): void {
    this.isClosed = true;
    this.#running?.abort();
    this.tell([]);
  }

  /** Closes it and refuses further calls, because the device may open another object on the same replica. */
  leave(): void {
    this.#isLeft = true;
    this.#standing = { state: 'offline', reason: 'closed' };
    this.close();
  }

  /** @throws RequestError 400 `closed` */
  checkNotLeft(): void {
    if (this.#isLeft) throw refusal('The database is closed.', 'closed');
  }

  async forget(): Promise<void> {
    this.checkNotLeft();
    const { replica } = this.link;
    const { notes } = this.#shared.storage;
    this.leave();
    // A later write would bring its document back. Loading writes too, when it takes up edits.
    await Promise.allSettled([this.#loading, ...[...this.flushes].map((flush) => flush())]);
    await clear(replica, () => false);
    for (const key of [...notes.keys()]) if (key.includes(replica.space)) notes.set(key, undefined);
  }

  /** The present replica, once it is in memory. After a failure the next call tries again. */
  async loaded(): Promise<Replica> {
    this.checkNotLeft();
    const { link } = this;
    this.#loading ??= this.#load(link).catch((error) => {
      this.#loading = undefined;
      this.#show({ state: 'offline', reason: error.message });
      throw error;
    });
    await this.#loading;
    return link === this.link ? link.replica : this.loaded();
  }

  /**
   * Gives the function by which a call stores its write, for the person who is signed in now. Closing, forgetting and signing out
   * wait for a write that is being stored, and refuse one that is still with the program, as in its schema.
   */
  writer(): Writer {
    const { user } = this.link.replica.options;
    return (write) => {
      const writing = this.loaded().then((replica) => {
        // Edits of nobody go to the person who signs in.
        if (user !== undefined && user !== replica.options.user) throw signedOut('did_not_happen');
        return write(replica);
      });
      const flush = () => Promise.allSettled([writing]);
      this.flushes.add(flush);
      return writing.finally(() => this.flushes.delete(flush));
    };
  }

  /** Only an asynchronous schema gives a promise. @throws SchemaError */
  check(body: string): Promise<void> | void {
    const { schema } = this.#options;
    return schema && checkBySchema(schema, JSON.parse(body));
  }

  documentOf(id: string, { attachments, body, rev }: Version): Doc<Body> {
    const document = { _id: id, _rev: rev, ...JSON.parse(body) };
    if (attachments?.length)
      document._attachments = Object.fromEntries(
        attachments.map(({ contentType, digest, length, name }) => [
          name,
          { content_type: contentType, digest, length, stub: true },
        ]),
      );
    return this.#options.upgrade?.(document) ?? document;
  }

  shownWithDeletion(id: string, version: Version & { readonly deleted: boolean }): Refused<Body>['document'] {
    return { ...this.documentOf(id, version), ...(version.deleted && { _deleted: true }) };
  }

  /** The reason why the sync has not come to its end. */
  obstacle(): Error {
    const {
      delayed: [edit],
      reason,
      state,
    } = this.status();
    const { error, status } = this.#standing;
    if (this.link.replica.lost) return this.link.replica.lost;
    if (status) return new RequestError(status, error!, reason!, 'unknown');
    if (state === 'full') return new StorageFullError();
    if (!edit || state === 'offline') return new NoAnswerError(reason, 'unknown');
    return new RequestError(
      edit.error === 'quota_exceeded' ? 507 : 500,
      edit.error,
      `"${edit.id}": ${edit.reason}`,
      'unknown',
    );
  }

  status(): SyncStatus<Body> {
    const { replica } = this.link;
    const { node, state } = this.#standing;
    const answered = new Set(this.#standing.answered);
    const open = replica.open();
    const unsent = open.filter((entry) => isUnsent(entry) && !answered.has(keyOf(entry))).length;
    const delayed = this.#standing.delayed?.filter(({ id }) => isUnsent(replica.pages.entry(id))) ?? [];
    const reason = this.#standing.reason ?? delayed[0]?.reason;
    const { isFilled = false, position, refillsFrom } = replica.pages.facts;
    const differs = unsent > 0 || refillsFrom !== undefined || open.some(({ isStale }) => isStale);
    const isBusy = state === 'synced' ? differs || !isFilled : state === 'connecting' && position && !isFilled;
    const refused = open.flatMap(({ id, refused = [] }) =>
      refused.map((version) => {
        const { error, reason, rev } = version;
        const shown = this.#refused.get(version) ?? {
          id,
          rev,
          document: this.shownWithDeletion(id, version),
          error,
          reason,
        };
        this.#refused.set(version, shown);
        return shown;
      }),
    );
    return {
      state: replica.lost ? 'needs-reload' : replica.isFull ? 'full' : isBusy ? 'syncing' : state,
      reason: replica.lost?.message ?? reason,
      node,
      isFilled,
      unsent,
      delayed,
      refused,
    };
  }

  async #load(link: Link): Promise<void> {
    const { onFault, tabs } = this.#shared;
    const { replica } = link;
    await replica.catchUp();
    // A full device must still show its documents.
    await this.#takeUpEdits(replica).catch(onFault);
    if (link.signal.aborted) return;
    // The nodes get such a database only at a sign-in, and under another name.
    if (partsOf(this.name)?.maker === nobody) return this.#show(nobodySignedIn);
    const turns = tabs.takeTurns({
      space: replica.space,
      signal: link.signal,
      isAble: () => !replica.lost,
      show: (standing) => this.#show(standing),
      work(signal, show) {
        // A slow draft notes its saves. If every tab took them up, the storage would get slower still.
        const takeUp = () => takeUpNotedSaves(replica).catch(onFault);
        onPage(['storage'], signal, takeUp);
        void takeUp();
        keepInSync({ ...link, signal }, show);
      },
    });
    turns.catch(onFault);
  }

  async #takeUpEdits(replica: Replica): Promise<void> {
    await takeUpNotedSaves(replica);
    if (replica.options.user === undefined) return;
    this.#shared.storage.notes.set(databaseNote + this.name, '');
    const from = this.#replicaOf(undefined);
    await takeUpNotedSaves(from);
    await handOver({ from, to: replica });
    await takeOver(replica);
  }

  #replicaOf(user: string | undefined): Replica {
    const { resolver, upgrade } = this.#options;
    const shown = upgrade && ((id: string, version: Version) => checkedBody(this.documentOf(id, version)));
    return new Replica({ ...this.#shared, user, database: this.name, resolver, shown });
  }

  #show(standing: Standing): void {
    // A page without a service worker must have all calls when the network goes.
    if (standing.node && !this.#standing.node) this.onDemand().catch(this.#shared.onFault);
    this.#standing = standing;
    this.tell([]);
  }
}

/** Begins the key of a note for each database that a person has opened, in whichever tab. */
export const databaseNote = 'database ';
