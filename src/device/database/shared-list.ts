/**
 * Keeps the device's listing of one person's shared databases in step with the nodes, and removes the databases that the person has lost.
 *
 * Invariants:
 * 1. Only a list that the leader has confirmed, and that names the template, removes a database.
 * 2. A list counts only if the listing has not changed since the device asked for it. So no list undoes a later join or creation.
 * 3. A removal keeps every edit that no node has, as a refused one. The database stays listed with `none` while it has such edits.
 * 4. A database that a restore has lost keeps all its documents in that way, because the device may have their last copy.
 */

import { hasStatus, isFinal, isOfNode } from '../../client/client-errors.ts';
import { makerFor, nobody, partsOf } from '../../client/shared-names.ts';
import type { Ask, SharedList } from '../../client/sharing.ts';
import type { SharedDatabase } from '../../client/sharing-shapes.ts';
import { onAbort, pause } from '../../client/waiting.ts';
import { compared } from '../core/comparing.ts';
import { type Entry, forgotten, isIrreplaceable } from '../core/entry.ts';
import { offerOf, refuse } from '../core/offers.ts';
import { pauseMsAfter } from '../core/pace.ts';
import { onPage } from '../ports/browser.ts';
import { Listeners } from '../ports/listeners.ts';
import { type Listing, listingOf, listingSpace } from '../storage/listing.ts';
import { Replica } from '../storage/replica.ts';
import { createIfNew, takeOver } from './new-databases.ts';
import { takeUpNotedSaves } from './noted-saves.ts';
import type { OpenDatabase, Shared } from './open-database.ts';

const removal = { error: 'forbidden', reason: 'You were removed from this database, or it was deleted.' };
const loss = {
  error: 'lost',
  reason: 'The nodes went back to a time at which you did not have this database.',
};

/** The part of a database that stays among the refused versions. */
type Kept = 'nothing' | 'edits' | 'documents';

function keptOf(entry: Entry, kept: Kept): Entry {
  const left = kept === 'documents' ? compared(entry, forgotten(entry)) : entry;
  return forgotten(refuse(left, offerOf(left), kept === 'documents' ? loss : removal));
}

/** Listeners hear when `databases` may have changed. */
export class FollowedList extends Listeners {
  readonly user: string | undefined;
  readonly #place: Shared & { readonly user: string | undefined };
  readonly #signal: AbortSignal;
  #listing: Listing | undefined;
  #hasAsked = false;
  #isWished = false;
  #wake = () => {};
  /** Only one tab waits for news of the list. */
  #turn: AbortSignal | undefined;

  constructor(shared: Shared, signal: AbortSignal) {
    super();
    const { nodes, onFault, tabs } = shared;
    this.user = nodes.user;
    this.#place = { ...shared, user: this.user };
    this.#signal = signal;
    onAbort(
      signal,
      tabs.subscribe(({ kind, space }) => kind === 'written' && this.hearOf(space)),
    );
    onPage(['pageshow'], signal, () => this.hearOf(listingSpace(this.user)));
    if (this.user === undefined) return;
    onPage(['online', 'visibilitychange'], signal, this.wish);
    const work = (turn: AbortSignal) => {
      this.#turn = turn;
      this.wish();
    };
    tabs.takeTurns({ space: listingSpace(this.user), signal, isAble: () => true, show() {}, work }).catch(onFault);
    void this.#follow();
  }

  readonly ask: Ask = (method, path, { deadlineMs, signal }, body) =>
    this.#place.nodes.json(path, { method, body, signal, silenceMs: deadlineMs, user: this.user });

  /** Asks the nodes for the list soon. */
  readonly wish = (): void => {
    this.#isWished = true;
    this.#wake();
  };

  /** Undefined on a new device until a node has answered or failed, so that a program does not take the person for a newcomer. */
  async databases(): Promise<SharedDatabase[] | undefined> {
    const { rights, turn } = await listingOf(this.#place);
    if (turn === 0 && !this.#hasAsked && this.user !== undefined) return undefined;
    return Object.keys(rights)
      .sort()
      .map((name) => {
        const right = rights[name]!;
        const { template } = partsOf(name)!;
        return right === 'new' ? { name, template, right: 'manage', isPending: true } : { name, template, right };
      });
  }

  /** Hears of each write to the storage, in any tab. */
  hearOf(space: string): void {
    const [user, name] = JSON.parse(space);
    if ((user ?? undefined) !== this.user) return;
    if (space === listingSpace(this.user)) this.#read().catch(this.#place.onFault);
    else if (this.#listing?.rights[name] === 'none') this.#dropIfDismissed(name).catch(this.#place.onFault);
  }

  /** Notes a change that a node has made at this device's request. Undefined takes the database off the list. */
  async note(name: string, right: SharedDatabase['right'] | undefined): Promise<void> {
    await listingOf(this.#place, () => ({ [name]: right }));
  }

  /** Gives whether the leader has confirmed the list. */
  async refresh(): Promise<boolean> {
    for (;;) {
      const { mark, turn } = await listingOf(this.#place);
      const path = mark ? `/_shared?mark=${mark}` : '/_shared';
      const list = await this.ask<SharedList>('GET', path, { signal: this.#signal });
      const listing = await listingOf(this.#place);
      if (listing.turn !== turn) continue;
      const { changes, doubted } = await this.#changesBy(list, listing);
      let fits = true;
      const decide = (now: Listing) => {
        fits = now.turn === turn;
        return fits && changes;
      };
      if (Object.keys(changes).length > 0 || (list.mark ?? mark) !== mark)
        await listingOf(this.#place, decide, list.mark ? { doubted, mark: list.mark } : {});
      if (fits) return list.current;
    }
  }

  /** Removes the documents and files of a database, and gives whether versions are left. */
  async clearAway(name: string, kept: Kept): Promise<boolean> {
    const replica = this.#replicaOf(name);
    // A draft that cannot be saved is in the notes.
    await Promise.allSettled([...(this.#opened(name)?.flushes ?? [])].map((flush) => flush()));
    await takeUpNotedSaves(replica);
    let hasCleared = false;
    await replica.change(({ entries, facts }) => {
      hasCleared =
        Boolean(facts.position) || [...entries.values()].some(({ history }) => history || kept === 'nothing');
      if (!hasCleared) return undefined;
      const chosen = { nothing: [], edits: replica.open(), documents: [...entries.values()] }[kept];
      return { isFresh: true, entries: chosen.map((entry) => keptOf(entry, kept)).filter(isIrreplaceable) };
    });
    await replica.files.trim(0, Number.POSITIVE_INFINITY);
    if (hasCleared) await this.restart(name);
    return replica.open().length > 0;
  }

  /** Lets an open database read its replica and ask a node anew. */
  async restart(name: string): Promise<void> {
    const database = this.#opened(name);
    database?.start();
    await database?.loaded();
  }

  async #follow(): Promise<void> {
    const { nodes, onFault } = this.#place;
    let listening: { readonly url: string | undefined; readonly turn: AbortSignal; stop(): void } | undefined;
    for (let failures = 0; !this.#signal.aborted; ) {
      let outcome: 'settled' | 'unsettled' | 'failed' | 'refused';
      this.#isWished = false;
      try {
        await this.#read();
        const hasCreated = await this.#createAll();
        outcome = (await this.refresh()) && hasCreated ? 'settled' : 'unsettled';
      } catch (error) {
        if (this.#signal.aborted) break;
        onFault(error);
        // Wrong credentials are not tried again by themselves: the node would lock the person out. A provider may have a token again later.
        const lacksToken = nodes.hasToken && hasStatus(error, 401);
        outcome = isFinal(error) && !isOfNode(error) && !lacksToken ? 'refused' : 'failed';
      }
      this.#hasAsked = true;
      this.tell();
      const turn = outcome.endsWith('settled') && this.#turn?.aborted === false ? this.#turn : undefined;
      if (listening?.turn !== turn || listening?.url !== nodes.url) {
        listening?.stop();
        listening = turn && { turn, url: nodes.url, stop: nodes.listen('_shared', turn, this.wish) };
      }
      failures = outcome === 'settled' ? 0 : failures + 1;
      const restMs = outcome === 'settled' || outcome === 'refused' ? Infinity : pauseMsAfter(failures);
      if (!this.#isWished) await this.#rest(restMs * (0.5 + Math.random()));
    }
  }

  async #rest(ms: number): Promise<void> {
    const release = onAbort(this.#signal, () => this.#wake());
    if (!this.#signal.aborted)
      await pause(ms, undefined, (wake) => {
        this.#wake = wake;
      });
    release();
  }

  /** Gives false if a creation has to be tried again. An open database creates itself, and shows why it cannot. */
  async #createAll(): Promise<boolean> {
    const place = { ...this.#place, signal: this.#signal };
    for (const name of Object.keys((await listingOf({ ...place, user: undefined })).rights)) {
      const own = name.replace(nobody, makerFor(this.user));
      if (this.#opened(own)) continue;
      await takeOver(this.#replicaOf(own));
      await this.#opened(own)?.link.replica.catchUp();
    }
    for (const [database, right] of Object.entries((await listingOf(place)).rights)) {
      try {
        if (right === 'new' && !this.#opened(database)) await createIfNew({ ...place, database });
      } catch (error) {
        if (hasStatus(error, 401) || this.#signal.aborted) throw error;
        place.onFault(error);
        if (!isFinal(error)) return false;
      }
    }
    return true;
  }

  async #changesBy({ current, databases, rewound, templates }: SharedList, { doubted: earlier, rights }: Listing) {
    const changes: Record<string, Listing['rights'][string]> = {};
    // A node that lags behind may only add to what the device knows.
    for (const { name, right } of databases)
      if (current ? rights[name] !== right : !rights[name]) changes[name] = right;
    // The device may have a database that it never saw listed. A server admin has such databases by right, so a node must also deny it.
    const denied = [...this.#place.opened.keys()].filter((each) => each.status().state === 'denied');
    const lost = new Set(current ? [...Object.keys(rights), ...denied.map(({ name }) => name)] : []);
    for (const { name } of databases) lost.delete(name);
    const doubted: string[] = [];
    for (const name of lost) {
      if (rights[name] === 'new') continue;
      const isRestored = rewound || earlier?.includes(name);
      if (templates.includes(partsOf(name)?.template ?? '')) {
        const right = (await this.clearAway(name, isRestored ? 'documents' : 'edits')) ? 'none' : undefined;
        if (right !== rights[name]) changes[name] = right;
      } else if (isRestored) doubted.push(name);
    }
    return { changes, doubted };
  }

  async #dropIfDismissed(name: string): Promise<void> {
    const replica = this.#replicaOf(name);
    await replica.catchUp();
    if (replica.open().some(isIrreplaceable)) return;
    await replica.files.trim(0, Number.POSITIVE_INFINITY);
    await listingOf(this.#place, ({ rights }) => rights[name] === 'none' && { [name]: undefined });
  }

  async #read(): Promise<void> {
    this.#listing = await listingOf(this.#place);
    this.tell();
  }

  #opened(name: string): OpenDatabase<unknown> | undefined {
    if (this.#signal.aborted) return undefined;
    return [...this.#place.opened.keys()].find((each) => each.name === name);
  }

  #replicaOf(database: string): Replica {
    return new Replica({ ...this.#place, database });
  }
}
