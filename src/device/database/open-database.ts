/** A database that a program has opened: the replica of the present user, its sync, and the documents as readers see them. */

import { databasePath } from '../../client/paths.ts';
import type { Doc } from '../../client/shapes.ts';
import { onAbort } from '../../client/waiting.ts';
import type { Version } from '../../document/synced-document.ts';
import { isUnsent } from '../core/entry.ts';
import { onPage } from '../ports/browser.ts';
import { Listeners } from '../ports/listeners.ts';
import type { DatabaseOptions, SyncStatus } from '../ports/shapes.ts';
import { handOver } from '../storage/owners.ts';
import { Replica, type ReplicaOptions } from '../storage/replica.ts';
import type { Link } from '../sync/link.ts';
import type { Nodes } from '../sync/nodes.ts';
import { keepInSync, type Standing } from '../sync/syncing.ts';
import type { Tabs } from '../sync/tabs.ts';
import { checkedBody } from './input.ts';
import { takeUpNotedSaves } from './noted-saves.ts';

/** The parts that all databases of a device share. */
export interface Shared extends Omit<ReplicaOptions, 'database' | 'user'> {
  readonly nodes: Nodes;
  readonly tabs: Tabs;
}

/** Listeners hear the ids that have changed, which are none when only the status has. */
export class OpenDatabase<Body> extends Listeners<readonly string[]> {
  /** Saves the open drafts. */
  readonly flushes = new Set<() => Promise<void>>();
  link!: Link;
  isClosed = false;
  readonly #shared: Shared;
  readonly #name: string;
  readonly #options: DatabaseOptions<Body>;
  #standing!: Standing;
  #loading: Promise<void> | undefined;
  #running: AbortController | undefined;

  constructor(shared: Shared, name: string, options: DatabaseOptions<Body>) {
    super();
    this.#shared = shared;
    this.#name = name;
    this.#options = options;
    this.start();
  }

  /** Begins again, for the present user. */
  start(): void {
    const { nodes, onFault, tabs } = this.#shared;
    const former: Replica | undefined = this.link?.replica;
    const replica = former && former.options.user === nodes.user ? former : this.#replicaOf(nodes.user);
    this.#running?.abort();
    this.#running = new AbortController();
    const { signal } = this.#running;
    this.link = { ...this.#options, replica, nodes, signal, path: databasePath(this.#name) };
    const catchUp = () =>
      replica
        .catchUp()
        .then(() => takeUpNotedSaves(replica))
        .catch(onFault);
    onAbort(
      signal,
      replica.subscribe((ids) => this.tell(ids)),
    );
    onAbort(
      signal,
      tabs.subscribe(({ kind, space }) => kind === 'written' && space === replica.space && catchUp()),
    );
    onPage(['pageshow', 'storage', 'visibilitychange'], signal, catchUp);
    this.#standing = { state: 'connecting' };
    this.#loading = undefined;
    this.loaded().catch(onFault);
    this.tell([...(former?.pages.entries.keys() ?? [])]);
  }

  close(): void {
    this.isClosed = true;
    this.#running?.abort();
    this.tell([]);
  }

  /** The present replica, once it is in memory. After a failure the next call tries again. */
  async loaded(): Promise<Replica> {
    const { link } = this;
    this.#loading ??= this.#load(link).catch((error) => {
      this.#loading = undefined;
      this.#show({ state: 'offline', reason: error.message });
      throw error;
    });
    await this.#loading;
    return link === this.link ? link.replica : this.loaded();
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

  status(): SyncStatus<Body> {
    const { replica } = this.link;
    const { node, reason, state } = this.#standing;
    const open = replica.open();
    const unsent = open.filter(isUnsent).length;
    const { isFilled = false, position } = replica.pages.facts;
    const isBusy =
      state === 'synced' ? unsent > 0 || !isFilled : state === 'connecting' && position && !isFilled;
    const refused = open.flatMap(({ id, refused = [] }) =>
      refused.map((version) => {
        const document = {
          ...this.documentOf(id, version),
          ...(version.deleted && { _deleted: true as const }),
        };
        return { id, rev: version.rev, document, error: version.error, reason: version.reason };
      }),
    );
    return {
      state: replica.isFull ? 'full' : isBusy ? 'syncing' : state,
      reason,
      node,
      isFilled,
      unsent,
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
    const turns = tabs.takeTurns({
      space: replica.space,
      signal: link.signal,
      show: (standing) => this.#show(standing),
      work: (signal, show) => keepInSync({ ...link, signal }, show),
    });
    turns.catch(onFault);
  }

  async #takeUpEdits(replica: Replica): Promise<void> {
    await takeUpNotedSaves(replica);
    if (replica.options.user === undefined) return;
    this.#shared.storage.notes.set(databaseNote + this.#name, '');
    const from = this.#replicaOf(undefined);
    await takeUpNotedSaves(from);
    await handOver({ from, to: replica });
  }

  #replicaOf(user: string | undefined): Replica {
    const { resolver, upgrade } = this.#options;
    const shown = upgrade && ((id: string, version: Version) => checkedBody(this.documentOf(id, version)));
    return new Replica({ ...this.#shared, user, database: this.#name, resolver, shown });
  }

  #show(standing: Standing): void {
    this.#standing = standing;
    this.tell([]);
  }
}

/** Begins the key of a note for each database that a person has opened, in whichever tab. */
export const databaseNote = 'database ';
