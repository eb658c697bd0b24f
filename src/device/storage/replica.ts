/**
 * One database of one person on this device. Each tab has all entries in memory. It reads the pages of other tabs in the same
 * transaction in which it writes, so no change is decided on old data.
 */

import { randomHex } from '../../client/random-names.ts';
import { digest128 } from '../../client/sha256.ts';
import type { TextRule } from '../../document/text/text-rule.ts';
import { adopt } from '../core/arrivals.ts';
import { type Entry, isIrreplaceable, type Writing } from '../core/entry.ts';
import type { Merger } from '../core/merger.ts';
import { type Change, type Facts, type Page, Pages, type Rewrite } from '../core/pages.ts';
import { type Save, save } from '../core/saves.ts';
import { Listeners } from '../ports/listeners.ts';
import { type DeviceStorage, type PageRange, StorageFullError, type StorageLostError } from '../ports/storage.ts';
import { Files } from './files.ts';

export interface ReplicaOptions {
  readonly storage: DeviceStorage;
  readonly user: string | undefined;
  readonly database: string;
  readonly resolver?: Facts['rule'];
  readonly shown?: Writing['shown'];
  readonly author?: () => string | undefined;
  readonly onFault: (error: unknown) => void;
  /** Tells the other tabs. */
  readonly onWritten: (space: string) => void;
}

type Decide = (pages: Pages, writing: Writing) => Change | undefined;

/** So many pages are parsed in a few milliseconds. */
const limit = 8;

/** Listeners hear the ids that have changed. */
export class Replica extends Listeners<readonly string[]> {
  readonly options: ReplicaOptions;
  readonly space: string;
  readonly files: Files;
  pages = new Pages();
  /** Whether the last write found no room. */
  isFull = false;
  /** The failure of the last step, if that found the storage lost. */
  lost: StorageLostError | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  #nextCatchUp: Promise<void> | undefined;
  #merger: Merger | undefined;
  #hasSaves = false;
  #textRule: TextRule | undefined;
  #changed: string[] = [];
  /** Edits that only the memory has, because the browser has deleted the storage. */
  #rescued: readonly Entry[] = [];

  constructor(options: ReplicaOptions) {
    super();
    this.options = options;
    this.space = JSON.stringify([options.user, options.database]);
    this.files = new Files(
      options.storage,
      this.space,
      () => this.open(),
      (error) => {
        this.lost = error;
        this.tell([]);
      },
    );
  }

  open(): Entry[] {
    return [...this.pages.open.values()];
  }

  /** Reads what other tabs have written. Calls that wait for their turn share one read. */
  catchUp(): Promise<void> {
    this.#nextCatchUp ??= this.#turn.then(() => {
      this.#nextCatchUp = undefined;
      return this.change(() => undefined, 'read');
    });
    return this.#nextCatchUp;
  }

  /** `decide` may run more than once. Its last run counts. */
  change(decide: Decide, access: PageRange['access'] = 'durable'): Promise<void> {
    const changing = this.#turn.then(async () => {
      try {
        await this.files.withRoom(() => this.#change(decide, access));
        this.lost = undefined;
      } catch (error) {
        this.isFull ||= error instanceof StorageFullError;
        throw error;
      } finally {
        this.tell(this.#changed.splice(0));
      }
    });
    this.#turn = Promise.allSettled([changing]).then(() => undefined);
    return changing;
  }

  /** Changes one entry, and gives the result of `decide`. */
  async changeEntry<Result extends { readonly entry: Entry }>(
    id: string,
    decide: (entry: Entry, writing: Writing) => Result,
  ): Promise<Result> {
    let result!: Result;
    await this.change((pages, writing) => {
      result = decide(pages.entry(id), writing);
      return { entries: [result.entry] };
    });
    return result;
  }

  /** A save merges members also where the database has no rule. */
  save(saving: Save): Promise<ReturnType<typeof save>> {
    this.#hasSaves = true;
    return this.changeEntry(saving.id, (entry, writing) => save(entry, saving, writing));
  }

  /** Stores the saves of one draft in one step, and writes nothing if the replica has them all. */
  saveAll(saves: readonly Save[]): Promise<void> {
    this.#hasSaves = true;
    return this.change((pages) => {
      const before = pages.entry(saves[0]!.id);
      const after = saves.reduce((entry, saving) => save(entry, saving, this.writing()).entry, before);
      return after === before ? undefined : { entries: [after] };
    });
  }

  /** Loads the code that the rule needs. While that fails, edits are stored without marks and as plain texts, and the nodes merge them. */
  async loadRule(ofDatabase = this.pages.facts.rule): Promise<void> {
    const { onFault, resolver = ofDatabase } = this.options;
    if (!this.#textRule && resolver === 'text')
      await import('../core/text-merger.ts').then(({ textMergerOf }) => {
        [this.#merger, this.#textRule] = textMergerOf(randomHex(16));
      }, onFault);
    if (!this.#merger && (resolver || this.#hasSaves))
      await import('../core/merger.ts').then(({ mergerOf }) => {
        this.#merger ??= mergerOf(randomHex(16));
      }, onFault);
  }

  writing(ofDatabase = this.pages.facts.rule): Writing {
    const { author, resolver = ofDatabase, shown, user } = this.options;
    const rule = resolver === 'text' ? this.#textRule : resolver;
    return {
      digest: digest128,
      rule,
      shown,
      user: user ?? (author?.() || undefined),
      ms: Date.now(),
      writer: randomHex(8),
      merger: this.#merger,
      isTimed: this.pages.facts.isTimed,
    };
  }

  async #change(decide: Decide, access: PageRange['access']): Promise<void> {
    if (access !== 'read') await this.loadRule();
    const rescue: Decide = (pages) => ({
      entries: this.#rescued.map((entry) => adopt(pages.entry(entry.id), entry)),
    });
    do {
      while (this.#rescued.length > 0) if (await this.#attempt(rescue, 'durable')) this.#rescued = [];
    } while (!(await this.#attempt(decide, access)));
  }

  /** False when there are more pages to read first. */
  async #attempt(decide: Decide, access: PageRange['access']): Promise<boolean> {
    const { space } = this;
    let isCurrent = false;
    let rewrite: Rewrite | undefined;
    await this.options.storage.pages({ space, from: this.pages.last?.number ?? 0, limit, access }, (found) => {
      isCurrent = this.#read(found);
      const change = isCurrent ? decide(this.pages, this.writing()) : undefined;
      rewrite = change && this.pages.plan(change, randomHex(8));
      return rewrite && { added: rewrite.added.map(([page]) => page), removed: rewrite.removed };
    });
    if (rewrite === undefined) return isCurrent;
    for (const [page, entries] of rewrite.added) {
      if (page.epoch !== this.pages.last?.epoch) this.#forget();
      this.#changed.push(...this.pages.take(page, entries));
    }
    this.isFull = false;
    this.options.onWritten(space);
    return true;
  }

  /** The last page is only ever replaced by a later one, so the storage was lost if it has none of them. */
  #read(found: readonly Page[]): boolean {
    const { last } = this.pages;
    if (last && found[0]?.epoch !== last.epoch) {
      if (found.length === 0) this.#rescued = this.open().filter(isIrreplaceable);
      this.#forget();
      return false;
    }
    for (const page of found) if (page.number > (last?.number ?? 0)) this.#changed.push(...this.pages.take(page));
    return found.length < limit;
  }

  #forget(): void {
    this.#changed = [...this.#changed, ...this.pages.entries.keys()];
    this.pages = new Pages();
  }
}
