/**
 * Group commit for the key-value stores (LevelDB and memory): concurrent commits share one fsync.
 *
 * An fsync costs the same for one small batch as for a hundred. So there is one write at a time, and batches that
 * arrive meanwhile form the next one: with batches a, then b and c while a is being written, the disk sees [a] [b c].
 * Groups keep the order of the calls. A group is as atomic as the write under it, and its callers share the outcome.
 * A batch is never split, so a group exceeds `groupBytesMax` only if its single batch does.
 *
 * A commit with `delayMsMax` begins no write. It joins the next one, in its place in the order, and begins one itself when its
 * time is over.
 *
 * Left out: the meaning of a failure. `write` decides that and rejects; later groups are still handed to it.
 */

import type { Clock } from '../../core/runtime/ports.ts';
import { systemClock } from '../../core/runtime/system-clock.ts';
import { valueLengthOfStorePut } from './large-values.ts';
import type { StoreCommitOptions, StoreOperation } from './store.ts';

interface PendingCommit {
  /** In monotonic milliseconds. For a commit without a delay it is already over. */
  deadline: number;
  readonly operations: readonly StoreOperation[];
  readonly bytes: number;
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

export interface GroupCommitOptions {
  /** Measures the delay of commits. Default: the clock of the system. */
  readonly clock?: Clock | undefined;
  /** A group of this many bytes of keys and values is closed, and the next one begins. */
  readonly groupBytesMax: number;
  /** Makes one group durable and visible, or rejects with the error for every caller of the group. */
  readonly write: (operations: readonly StoreOperation[]) => Promise<void>;
}

export class GroupCommit {
  readonly #options: GroupCommitOptions;
  readonly #clock: Clock;
  #waiting: PendingCommit[] = [];
  #running: Promise<void> | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(options: GroupCommitOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
  }

  /** Completes with the outcome of the group that carries these operations. They must not be changed until then. */
  commit(operations: readonly StoreOperation[], { delayMsMax = 0 }: StoreCommitOptions = {}): Promise<void> {
    const bytes = bytesOf(operations);
    const deadline = delayMsMax > 0 ? this.#clock.monotonic() + delayMsMax : Number.NEGATIVE_INFINITY;
    const outcome = new Promise<void>((resolve, reject) => {
      this.#waiting.push({ deadline, operations, bytes, resolve, reject });
    });
    this.#begin();
    return outcome;
  }

  /** Makes all waiting commits go to the disk now. */
  hurry(): void {
    for (const waiting of this.#waiting) waiting.deadline = Number.NEGATIVE_INFINITY;
    this.#begin();
  }

  /** Resolves when nothing is waiting or on its way. */
  async idle(): Promise<void> {
    this.hurry();
    while (this.#running !== undefined) await this.#running;
  }

  /** Writes now if a commit is due, otherwise when the first one's time is over. */
  #begin(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    if (this.#running !== undefined || this.#waiting.length === 0) return;
    const waitMs = Math.min(...this.#waiting.map(({ deadline }) => deadline)) - this.#clock.monotonic();
    if (waitMs > 0) this.#cancelTimer = this.#clock.after(waitMs, () => this.hurry());
    else this.#running = this.#run();
  }

  async #run(): Promise<void> {
    // This lets all calls of this tick of the event loop into the first group.
    await Promise.resolve();
    do await this.#writeGroup(this.#takeGroup());
    while (this.#waiting.some(({ deadline }) => deadline <= this.#clock.monotonic()));
    this.#running = undefined;
    this.#begin();
  }

  #takeGroup(): PendingCommit[] {
    let bytes = 0;
    let count = 0;
    for (const { bytes: own } of this.#waiting) {
      if (count > 0 && bytes + own > this.#options.groupBytesMax) break;
      bytes += own;
      count += 1;
    }
    return this.#waiting.splice(0, count);
  }

  async #writeGroup(group: readonly PendingCommit[]): Promise<void> {
    const operations = group.length === 1 ? group[0]!.operations : allOf(group);
    try {
      await this.#options.write(operations);
    } catch (error) {
      for (const { reject } of group) reject(error);
      return;
    }
    for (const { resolve } of group) resolve();
  }
}

function allOf(group: readonly PendingCommit[]): readonly StoreOperation[] {
  const all: StoreOperation[] = [];
  for (const { operations } of group) for (const operation of operations) all.push(operation);
  return all;
}

function bytesOf(operations: readonly StoreOperation[]): number {
  let bytes = 0;
  for (const operation of operations) {
    bytes += operation.key.byteLength + (operation.kind === 'put' ? valueLengthOfStorePut(operation) : 0);
  }
  return bytes;
}
