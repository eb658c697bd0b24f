/**
 * Stores hints on disk: writes that a leaderless replica missed, which `HintedHandoff` sends once the replica is back
 * (DeCandia et al., Dynamo: Amazon's Highly Available Key-value Store, 2007, section 4.6).
 *
 *     write, owner is away   add()      durable here, beside the document or instead of it
 *     owner is back          ofOwner()  oldest first, told one after the other
 *     owner has it durable   remove()
 *
 * A hint names a revision; its content is read from the database when the hint is delivered.
 *
 * Hints are bounded in bytes and age. Dropping one loses no write that enough replicas hold: anti-entropy brings it to
 * the owner later. When there is no space for a hint, `add` refuses it, and the caller must not count it as a copy.
 *
 * Left out: the limit in bytes, the times of deliveries and the back-off. The core (core/leaderless/hint-scheduler.ts) decides those.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import {
  type HintBacklog,
  type HintDeliveryScheduler,
  type HintOwnerAndBytes,
  isHintExpired,
} from '../../../core/leaderless/hint-scheduler.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import {
  handoffHintKey,
  handoffHintKeyRange,
  hintKeyRangeOfOwner,
  parseHandoffHintKey,
  storeKeyToString,
} from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreEntry, StoreOperation } from '../../../storage/store/store.ts';

const REMOVED_PER_BATCH = 1_000;
/** Approximate bytes of an entry beside its key and value. */
const ENTRY_BYTES = 16;

export interface HandoffHint {
  /** Name of the node that missed the write. */
  readonly owner: string;
  readonly database: string;
  /** Names the database on all nodes. A hint is void when the database of that name has another identity. */
  readonly identity: string;
  readonly id: string;
  readonly revision: string;
}

export interface StoredHandoffHint extends HandoffHint {
  /** Numbers rise with each stored hint, so an owner's hints are in the order of their storing. */
  readonly number: number;
  /** Wall-clock milliseconds. */
  readonly storedAtMs: number;
}

/** Why a hint left the store. `handed_on`: moved to the node that took the owner's place. */
export type HintRemovalReason = 'delivered' | 'expired' | 'discarded' | 'handed_on';

/** Counted since the node started. */
export type HintCounters = Readonly<Record<'stored' | 'refused' | HintRemovalReason, number>>;

export interface HintStoreOptions {
  readonly store: KeyValueStore;
  readonly clock: Clock;
  readonly random: Pick<RandomSource, 'next'>;
  /** Counts the stored hints and their bytes. */
  readonly scheduler: HintDeliveryScheduler;
}

export interface HintRetentionWindows {
  /** How long a database keeps hints, by its identity. Undefined: the database is gone, and the hint is void. */
  readonly windowMsOf: (identity: string) => number | undefined;
  /** The shortest window of all databases: no younger hint has expired. */
  readonly windowMsMin: number;
}

export class HintStore {
  readonly #options: HintStoreOptions;
  /** Keys that are being removed, so that removing a hint twice counts once. */
  readonly #removing = new Set<string>();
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
  async add(hints: readonly HandoffHint[]): Promise<'stored' | 'refused'> {
    const storedAtMs = this.#options.clock.now();
    const operations = hints.map((hint): StoreOperation & { readonly kind: 'put' } => {
      this.#lastNumber += 1;
      return { kind: 'put', key: handoffHintKey(hint.owner, this.#lastNumber), value: encodeHint(hint, storedAtMs) };
    });
    const { scheduler, clock, random, store } = this.#options;
    const sizes = operations.map(sizeOf);
    if (scheduler.reserve(sizes, { nowMs: clock.monotonic(), random: random.next() }) === 'full') {
      this.#counters.refused += hints.length;
      return 'refused';
    }
    try {
      await store.commit(operations);
    } catch (cause) {
      // If the outcome of the write is unknown, its space stays reserved until the next start.
      const mayBeStored = cause instanceof TercetError && cause.error === 'write_outcome_unknown';
      if (!mayBeStored) scheduler.removed(sizes);
      throw cause;
    }
    this.#counters.stored += hints.length;
    return 'stored';
  }

  /** The hints of an owner, oldest first, as they were at the call. */
  async *ofOwner(owner: string): AsyncIterable<readonly StoredHandoffHint[]> {
    for await (const entries of this.#options.store.scan(hintKeyRangeOfOwner(owner))) yield entries.map(decodeHint);
  }

  /** Skips hints that are already gone. */
  async remove(hints: readonly StoredHandoffHint[], reason: HintRemovalReason): Promise<void> {
    const keys = hints.map(({ owner, number }) => handoffHintKey(owner, number));
    for (let at = 0; at < keys.length; at += REMOVED_PER_BATCH) {
      await this.#removeBatch(keys.slice(at, at + REMOVED_PER_BATCH), reason);
    }
  }

  /** Why a hint must be dropped without a delivery. Undefined: it is still valid. */
  dropReasonOf(
    { identity, storedAtMs }: StoredHandoffHint,
    { windowMsOf }: HintRetentionWindows,
  ): HintRemovalReason | undefined {
    const windowMs = windowMsOf(identity);
    if (windowMs === undefined) return 'discarded';
    return isHintExpired(storedAtMs, windowMs, this.#options.clock.now()) ? 'expired' : undefined;
  }

  async removeInvalid(hints: readonly StoredHandoffHint[], windows: HintRetentionWindows): Promise<void> {
    for (const reason of ['expired', 'discarded'] as const) {
      const ended = hints.filter((hint) => this.dropReasonOf(hint, windows) === reason);
      await this.remove(ended, reason);
    }
  }

  /** Removes all hints that have expired or are void. */
  async expire(windows: HintRetentionWindows): Promise<void> {
    for (const owner of this.#options.scheduler.backlogs().keys()) await this.#expireOwner(owner, windows);
  }

  backlogs(): ReadonlyMap<string, HintBacklog> {
    return this.#options.scheduler.backlogs();
  }

  counters(): HintCounters {
    return { ...this.#counters };
  }

  /** For {@link openHintStore} only. */
  countExisting(entry: StoreEntry): void {
    this.#lastNumber = Math.max(this.#lastNumber, parseHandoffHintKey(entry.key).number);
    this.#options.scheduler.countExisting(sizeOf(entry));
  }

  /** An owner's hints are in the order of their age, so the first one that every database keeps ends the search. */
  async #expireOwner(owner: string, windows: HintRetentionWindows): Promise<void> {
    for await (const hints of this.ofOwner(owner)) {
      const nowMs = this.#options.clock.now();
      const young = hints.findIndex(({ storedAtMs }) => !isHintExpired(storedAtMs, windows.windowMsMin, nowMs));
      const candidates = young < 0 ? hints : hints.slice(0, young);
      await this.removeInvalid(candidates, windows);
      if (young >= 0) return;
    }
  }

  async #removeBatch(keys: readonly Uint8Array[], reason: HintRemovalReason): Promise<void> {
    const { scheduler, store } = this.#options;
    const removing: StoreEntry[] = [];
    for (const key of keys) {
      const value = store.get(key);
      if (value === undefined || this.#removing.has(storeKeyToString(key))) continue;
      this.#removing.add(storeKeyToString(key));
      removing.push({ key, value });
    }
    if (removing.length === 0) return;
    try {
      await store.commit(removing.map(({ key }) => ({ kind: 'delete', key })));
      scheduler.removed(removing.map(sizeOf));
      this.#counters[reason] += removing.length;
    } finally {
      for (const { key } of removing) this.#removing.delete(storeKeyToString(key));
    }
  }
}

/** Opens the store and counts its hints, which reads each of them once. */
export async function openHintStore(options: HintStoreOptions): Promise<HintStore> {
  const hints = new HintStore(options);
  const lost: StoreOperation[] = [];
  const scan = options.store.scan(handoffHintKeyRange, { onLost: ({ key }) => lost.push({ kind: 'delete', key }) });
  for await (const entries of scan) for (const entry of entries) hints.countExisting(entry);
  // Anti-entropy finds the writes that these hints named.
  if (lost.length > 0) await options.store.commit(lost);
  return hints;
}

type HintHeader = Pick<StoredHandoffHint, 'database' | 'identity' | 'id' | 'revision' | 'storedAtMs'>;

/** u32 length of the header · header (JSON) */
function encodeHint(hint: HandoffHint, storedAtMs: number): Uint8Array {
  const { database, identity, id, revision } = hint;
  const header: HintHeader = { database, identity, id, revision, storedAtMs };
  const text = Buffer.from(JSON.stringify(header));
  const bytes = Buffer.allocUnsafe(4 + text.length);
  bytes.writeUInt32BE(text.length);
  bytes.set(text, 4);
  return bytes;
}

function decodeHint({ key, value }: StoreEntry): StoredHandoffHint {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const header = JSON.parse(bytes.toString('utf8', 4, 4 + bytes.readUInt32BE())) as HintHeader;
  return { ...parseHandoffHintKey(key), ...header };
}

function sizeOf({ key, value }: StoreEntry): HintOwnerAndBytes {
  return { owner: parseHandoffHintKey(key).owner, bytes: key.length + value.length + ENTRY_BYTES };
}
