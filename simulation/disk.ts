/**
 * A disk that may be slow, full or silent, and that forgets on a crash all writes that were not durable.
 *
 * It behaves as the store port demands. Batches are atomic, and become durable and visible in the order in which they came. All
 * batches that arrive while one group is being written form the next group. Callbacks are events of the world.
 *
 *   commit(a) → … durable, visible      crash here keeps a
 *   commit(b) → … on its way            crash here keeps b or loses it: the power may fail before or after the last sector
 *   commit(c)   waiting                 crash here loses c
 *
 * A silent disk answers nothing until its condition changes. After a while the store gives up, as the real one does: it reports
 * an error to its callers, and drops the waiting writes once the disk answers again.
 *
 * A crash falls between batches, never inside one: the log below the real store recognises a torn batch and drops it as a
 * whole, and test/conformance/ checks that.
 */

import { failure, type TercetError } from '../src/core/errors/errors.ts';
import { fullValueOfStorePut } from '../src/storage/store/large-values.ts';
import { SortedKeyValueMap } from '../src/storage/store/sorted-key-value-map.ts';
import type { StoreEntry, StoreKeyRange, StoreOperation } from '../src/storage/store/store.ts';
import type { SeededRandom } from './random.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

export interface DiskCondition {
  readonly syncMsMin: number;
  readonly syncMsMax: number;
  /** Probability that one sync takes `stallMs` longer. */
  readonly stall: number;
  readonly stallMs: number;
  /** A full disk refuses every write and says so. */
  readonly isFull: boolean;
  /** Syncs that begin now never end. */
  readonly isSilent?: boolean;
}

export const calmDisk: DiskCondition = { syncMsMin: 0.2, syncMsMax: 2, stall: 0, stallMs: 0, isFull: false };

export type CommitOutcome =
  | { readonly kind: 'durable' }
  /** The write is not on the disk, and never will be. After `write_outcome_unknown` a crash may leave a part of it. */
  | { readonly kind: 'refused'; readonly error: TercetError };

interface Commit {
  readonly operations: readonly StoreOperation[];
  readonly onOutcome: (outcome: CommitOutcome) => void;
}

export interface SimulatedDiskOptions {
  readonly world: SimulatedWorld;
  readonly node: string;
  /** How long the store waits for a silent disk. */
  readonly silenceMsMax?: number;
}

const silenceMsMaxDefault = 2_000;

export class SimulatedDisk {
  readonly #options: SimulatedDiskOptions;
  readonly #random: SeededRandom;
  readonly #durable = new SortedKeyValueMap();
  #condition = calmDisk;
  #waiting: Commit[] = [];
  #onItsWay: readonly Commit[] = [];
  /** Grows with every crash, so that callbacks of a dead process do not reach the next one. */
  #life = 0;
  /** The time at which the disk got the group that it is writing. */
  #begunAt = 0;
  #isStuck = false;
  #isGivenUp = false;
  #untold: (() => void)[] | undefined;

  constructor(options: SimulatedDiskOptions) {
    this.#options = options;
    this.#random = options.world.random.fork(`disk of ${options.node}`);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#durable.get(key);
  }

  /** The durable entries, in the order of their keys. */
  entries(range: StoreKeyRange): StoreEntry[] {
    return [...this.#durable.range(range.from, range.to, false)];
  }

  /** Calls `onOutcome` in a later event, unless the node crashes before. */
  commit(operations: readonly StoreOperation[], onOutcome: (outcome: CommitOutcome) => void): void {
    const life = this.#life;
    const { node, world } = this.#options;
    const tell = world.observer?.persisting(node, onOutcome) ?? onOutcome;
    const commit = {
      operations,
      onOutcome: (outcome: CommitOutcome) => {
        if (life !== this.#life) return;
        if (this.#untold === undefined) tell(outcome);
        else this.#untold.push(() => tell(outcome));
      },
    };
    if (this.#isGivenUp) return void this.#options.world.after(1, () => commit.onOutcome(refused('disk_failure')));
    this.#waiting.push(commit);
    if (this.#onItsWay.length === 0) this.#syncNext();
  }

  /** The disk goes on writing, but its process is paused and learns the outcomes only after {@link release}. */
  hold(): void {
    this.#untold ??= [];
  }

  release(): void {
    const untold = this.#untold ?? [];
    this.#untold = undefined;
    for (const tell of untold) tell();
  }

  /** Whether no write is under way or waiting. */
  isIdle(): boolean {
    return this.#onItsWay.length === 0 && this.#waiting.length === 0;
  }

  setCondition(condition: DiskCondition): void {
    this.#condition = condition;
    if (this.#isStuck && condition.isSilent !== true) this.#wake();
  }

  /** How long the disk has not answered to the group that it is writing. */
  silentMs(): number {
    return this.#onItsWay.length === 0 ? 0 : (this.#options.world.now() - this.#begunAt) / 1_000;
  }

  /** The power fails: all writes that are not durable are lost, except that a part of the group under way may survive. */
  crash(): void {
    this.#life += 1;
    this.#untold = undefined;
    const made = this.#random.between(0, this.#onItsWay.length);
    if (!this.#condition.isFull) this.#apply(this.#onItsWay.slice(0, made));
    this.#onItsWay = [];
    this.#waiting = [];
    this.#isStuck = false;
    this.#isGivenUp = false;
  }

  /** The disk is replaced by an empty one. */
  wipe(): void {
    for (const { key } of this.content()) this.#durable.delete(key);
  }

  /** Replaces the disk by another one with these entries. */
  replaceBy(entries: readonly StoreEntry[]): void {
    this.wipe();
    for (const entry of entries) this.#durable.put(entry);
  }

  /** All entries on the disk. */
  content(): StoreEntry[] {
    return this.entries({ from: Uint8Array.of(0), to: Uint8Array.of(255, 255, 255) });
  }

  #syncNext(): void {
    if (this.#waiting.length === 0) return;
    this.#onItsWay = this.#waiting;
    this.#waiting = [];
    this.#begunAt = this.#options.world.now();
    if (this.#condition.isSilent === true) return this.#fallSilent();
    const { syncMsMin, syncMsMax, stall, stallMs } = this.#condition;
    const stalled = this.#random.chance(stall) ? stallMs : 0;
    const duration = syncMsMin + this.#random.next() * (syncMsMax - syncMsMin) + stalled;
    const life = this.#life;
    this.#options.world.after(microsecondsOf(duration), () => {
      if (life === this.#life) this.#finishSync();
    });
  }

  #fallSilent(): void {
    this.#isStuck = true;
    const [life, begunAt] = [this.#life, this.#begunAt];
    const timeoutMs = this.#options.silenceMsMax ?? silenceMsMaxDefault;
    if (!Number.isFinite(timeoutMs)) return;
    this.#options.world.after(microsecondsOf(timeoutMs), () => {
      if (!this.#isStuck || life !== this.#life || begunAt !== this.#begunAt) return;
      this.#isGivenUp = true;
      const callers = [...this.#onItsWay, ...this.#waiting];
      this.#waiting = [];
      for (const { onOutcome } of callers) onOutcome(refused('write_outcome_unknown'));
    });
  }

  #wake(): void {
    this.#isStuck = false;
    if (!this.#isGivenUp) return this.#finishSync();
    this.#isGivenUp = false;
    this.#onItsWay = [];
  }

  #finishSync(): void {
    const group = this.#onItsWay;
    this.#onItsWay = [];
    const isRefused = this.#condition.isFull;
    if (!isRefused) this.#apply(group);
    // The next group starts first, as on a real disk. Writes that the callbacks make now join the group after it.
    this.#syncNext();
    for (const { onOutcome } of group) {
      onOutcome(isRefused ? refused('insufficient_storage') : { kind: 'durable' });
    }
  }

  #apply(group: readonly Commit[]): void {
    for (const { operations } of group) {
      for (const operation of operations) {
        if (operation.kind === 'put') this.#durable.put({ key: operation.key, value: fullValueOfStorePut(operation) });
        else this.#durable.delete(operation.key);
      }
    }
  }
}

function refused(code: TercetError['code']): CommitOutcome {
  return { kind: 'refused', error: failure(code) };
}
