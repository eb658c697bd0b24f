/**
 * Stores hints: writes that a replica missed, and that it is sent once it is back (hinted handoff; DeCandia et al., Dynamo:
 * Amazon's Highly Available Key-value Store, 2007, section 4.6).
 *
 *     write, owner is away   add()      durable here, beside the document or instead of it
 *     owner is back          ofOwner()  oldest first, told one after the other
 *     owner has it durable   remove()
 *
 * A hint names a revision; its content is read from the database when the hint is delivered.
 *
 * Hints are bounded in bytes and age. Dropping one loses no write that enough replicas hold: anti-entropy brings it to the
 * owner later. When there is no room for a hint, `add` refuses it, and the caller must not count it as a copy.
 *
 * Left out: the limit in bytes, the times of deliveries and the back-off. The core (leaderless/core/hints.ts) decides those.
 */

import { TercetError } from '../../errors/errors.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { hintKey, hintKeyParts, hintsOf, hintsRange, keyName } from '../../store/keys.ts';
import type { Entry, Operation, Store } from '../../store/store.ts';
import { type Backlog, type HintBook, type HintSize, isHintOld } from '../core/hints.ts';

/** Most hints in one batch of removals. */
const REMOVED_PER_BATCH = 1_000;
/** Approximate bytes of an entry beside its key and value. */
const ENTRY_BYTES = 16;

export interface Hint {
  /** Name of the node that missed the write. */
  readonly owner: string;
  readonly database: string;
  /** Names the database on all nodes. A hint is void when the database of that name has another identity. */
  readonly identity: string;
  readonly id: string;
  readonly revision: string;
}

export interface StoredHint extends Hint {
  /** Numbers rise with each stored hint, so an owner's hints are in the order of their storing. */
  readonly number: number;
  /** Wall-clock milliseconds. */
  readonly storedAtMs: number;
}

/** Why a hint left the store. `handed_on`: moved to the node that took the owner's place. */
export type HintEnd = 'delivered' | 'expired' | 'discarded' | 'handed_on';

/** Counted since the node started. */
export type HintCounters = Readonly<Record<'stored' | 'refused' | HintEnd, number>>;

export interface HintStoreOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly random: Pick<Random, 'next'>;
  /** Counts the stored hints and their bytes. */
  readonly book: HintBook;
}

/** How long hints are kept. */
export interface HintWindows {
  /** How long a database keeps hints, by its identity. Undefined: the database is gone, and the hint is void. */
  readonly windowMsOf: (identity: string) => number | undefined;
  /** The shortest window of all databases: no younger hint has expired. */
  readonly windowMsMin: number;
}

export class HintStore {
  readonly #options: HintStoreOptions;
  /** Keys that are being removed, so that removing a hint twice counts once. */
  readonly #leaving = new Set<string>();
  readonly #counters = { stored: 0, refused: 0, delivered: 0, expired: 0, discarded: 0, handed_on: 0 };
  #lastNumber = 0;

  /** Use {@link openHintStore}. */
  constructor(options: HintStoreOptions) {
    this.#options = options;
  }

  /**
   * Resolves once the hints are durable, all of them, or with `refused` when they do not fit: none is stored then.
   * @throws TercetError of the store
   */
  async add(hints: readonly Hint[]): Promise<'stored' | 'refused'> {
    const storedAtMs = this.#options.clock.now();
    const operations = hints.map((hint): Operation & { readonly kind: 'put' } => {
      this.#lastNumber += 1;
      return { kind: 'put', key: hintKey(hint.owner, this.#lastNumber), value: encodeHint(hint, storedAtMs) };
    });
    const { book, clock, random, store } = this.#options;
    const sizes = operations.map(sizeOf);
    if (book.keep(sizes, { nowMs: clock.monotonic(), random: random.next() }) === 'full') {
      this.#counters.refused += hints.length;
      return 'refused';
    }
    try {
      await store.commit(operations);
    } catch (cause) {
      // If the outcome of the write is unknown, its room stays reserved until the next start.
      const isThere = cause instanceof TercetError && cause.error === 'write_outcome_unknown';
      if (!isThere) book.removed(sizes);
      throw cause;
    }
    this.#counters.stored += hints.length;
    return 'stored';
  }

  /** The hints of an owner, oldest first, as they were at the call. */
  async *ofOwner(owner: string): AsyncIterable<readonly StoredHint[]> {
    for await (const entries of this.#options.store.scan(hintsOf(owner))) yield entries.map(decodeHint);
  }

  /**
   * Removes hints that were delivered, have expired or are void. Skips hints that are already gone.
   */
  async remove(hints: readonly StoredHint[], why: HintEnd): Promise<void> {
    const keys = hints.map(({ owner, number }) => hintKey(owner, number));
    for (let at = 0; at < keys.length; at += REMOVED_PER_BATCH) {
      await this.#removeBatch(keys.slice(at, at + REMOVED_PER_BATCH), why);
    }
  }

  /** Why a hint must be dropped without a delivery. Undefined: it is still valid. */
  endOf({ identity, storedAtMs }: StoredHint, { windowMsOf }: HintWindows): HintEnd | undefined {
    const windowMs = windowMsOf(identity);
    if (windowMs === undefined) return 'discarded';
    return isHintOld(storedAtMs, windowMs, this.#options.clock.now()) ? 'expired' : undefined;
  }

  /** Removes those of these hints that have expired or are void. */
  async removeEnded(hints: readonly StoredHint[], windows: HintWindows): Promise<void> {
    for (const why of ['expired', 'discarded'] as const) {
      const ended = hints.filter((hint) => this.endOf(hint, windows) === why);
      await this.remove(ended, why);
    }
  }

  /** Removes all hints that have expired or are void. */
  async expire(windows: HintWindows): Promise<void> {
    for (const owner of this.#options.book.backlogs().keys()) await this.#expireOwner(owner, windows);
  }

  /** Hints and bytes for each owner. */
  backlogs(): ReadonlyMap<string, Backlog> {
    return this.#options.book.backlogs();
  }

  counters(): HintCounters {
    return { ...this.#counters };
  }

  /** For {@link openHintStore} only. */
  found(entry: Entry): void {
    this.#lastNumber = Math.max(this.#lastNumber, hintKeyParts(entry.key).number);
    this.#options.book.found(sizeOf(entry));
  }

  /** An owner's hints are in the order of their age, so the first one that every database keeps ends the search. */
  async #expireOwner(owner: string, windows: HintWindows): Promise<void> {
    for await (const hints of this.ofOwner(owner)) {
      const nowMs = this.#options.clock.now();
      const young = hints.findIndex(({ storedAtMs }) => !isHintOld(storedAtMs, windows.windowMsMin, nowMs));
      const looked = young < 0 ? hints : hints.slice(0, young);
      await this.removeEnded(looked, windows);
      if (young >= 0) return;
    }
  }

  async #removeBatch(keys: readonly Uint8Array[], why: HintEnd): Promise<void> {
    const { book, store } = this.#options;
    const leaving: Entry[] = [];
    for (const key of keys) {
      const value = store.get(key);
      if (value === undefined || this.#leaving.has(keyName(key))) continue;
      this.#leaving.add(keyName(key));
      leaving.push({ key, value });
    }
    if (leaving.length === 0) return;
    try {
      await store.commit(leaving.map(({ key }) => ({ kind: 'delete', key })));
      book.removed(leaving.map(sizeOf));
      this.#counters[why] += leaving.length;
    } finally {
      for (const { key } of leaving) this.#leaving.delete(keyName(key));
    }
  }
}

/** Opens the store and counts its hints, which reads each of them once. */
export async function openHintStore(options: HintStoreOptions): Promise<HintStore> {
  const hints = new HintStore(options);
  const lost: Operation[] = [];
  const scan = options.store.scan(hintsRange, { onLost: ({ key }) => lost.push({ kind: 'delete', key }) });
  for await (const entries of scan) for (const entry of entries) hints.found(entry);
  // Anti-entropy finds the writes that these hints named.
  if (lost.length > 0) await options.store.commit(lost);
  return hints;
}

type HintHeader = Pick<StoredHint, 'database' | 'identity' | 'id' | 'revision' | 'storedAtMs'>;

/** u32 length of the header · header (JSON) */
function encodeHint(hint: Hint, storedAtMs: number): Uint8Array {
  const { database, identity, id, revision } = hint;
  const header: HintHeader = { database, identity, id, revision, storedAtMs };
  const text = Buffer.from(JSON.stringify(header));
  const bytes = Buffer.allocUnsafe(4 + text.length);
  bytes.writeUInt32BE(text.length);
  bytes.set(text, 4);
  return bytes;
}

function decodeHint({ key, value }: Entry): StoredHint {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const header = JSON.parse(bytes.toString('utf8', 4, 4 + bytes.readUInt32BE())) as HintHeader;
  return { ...hintKeyParts(key), ...header };
}

/** Approximate bytes of a hint in the store. */
function sizeOf({ key, value }: Entry): HintSize {
  return { owner: hintKeyParts(key).owner, bytes: key.length + value.length + ENTRY_BYTES };
}
