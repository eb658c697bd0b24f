/**
 * Group commit for one database: the only writer of its documents. It collects the work that `Database` and compaction
 * submit into write batches, and stores one batch at a time.
 *
 * While one batch becomes durable, the next writes wait. They are checked after that, against the committed state. So a
 * write is never checked against data that a crash could remove, and one fsync stores many writes.
 */

import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { StoreCommitOptions } from '../../store/store.ts';
import type { CommitReadyWriteBatch, WriteBatch } from './write-batch.ts';
import { writeBatchCostMax } from './write-batch-cost.ts';

/** A batch ends when it has this many bytes, so that no batch blocks the event loop or the disk for long. */
const batchBytesMax = 4_000_000;

interface Task {
  /** When it throws, only this task fails. It may run again on another batch, before either is committed. */
  readonly run: (batch: WriteBatch) => void;
  readonly resolve: () => void;
  readonly reject: (cause: unknown) => void;
  readonly options: StoreCommitOptions;
}

export interface BatchWriterContext {
  readonly tenant: () => Tenant;
  readonly begin: () => WriteBatch;
  /** Makes the batch durable and then visible. */
  readonly commit: (result: CommitReadyWriteBatch, options: StoreCommitOptions) => Promise<void>;
}

function isFull({ bytes, cost }: WriteBatch): boolean {
  return bytes >= batchBytesMax || cost >= writeBatchCostMax;
}

export class DatabaseBatchWriter {
  readonly #context: BatchWriterContext;
  #waiting: Task[] = [];
  #running: Promise<void> | undefined;
  #wasFull = false;

  constructor(context: BatchWriterContext) {
    this.#context = context;
  }

  /** Runs `work` in one of the next batches. Resolves with its result when the batch is durable. */
  submit<Result>(work: (batch: WriteBatch) => Result, options: StoreCommitOptions = {}): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      let result: Result;
      this.#waiting.push({
        run: (batch) => {
          result = work(batch);
        },
        resolve: () => resolve(result),
        reject,
        options,
      });
      // A batch starts after the socket events of this tick, so that requests that arrive together are written together.
      this.#running ??= new Promise((done) => runAtEndOfTick(() => void this.#drain().finally(done)));
    });
  }

  /** Resolves when all work that was submitted before is durable or refused. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  async #drain(): Promise<void> {
    try {
      while (this.#waiting.length > 0) {
        // A batch that stores nothing does not wait for the disk, and the disk lets the batches of many databases go on at once.
        const pause = this.#wasFull ? yieldIfTimeSliceOver(this.#context.tenant()) : undefined;
        if (pause !== undefined) await pause;
        await this.#writeNextBatch();
      }
    } finally {
      this.#running = undefined;
    }
  }

  async #writeNextBatch(): Promise<void> {
    const { tasks, batch } = this.#buildBatch();
    this.#wasFull = isFull(batch);
    // A task that failed may have moved the clock of stamps. That alone is not worth a commit, whose delay would have no limit.
    if (tasks.length === 0) return;
    try {
      const delayMsMax = Math.min(...tasks.map(({ options }) => options.delayMsMax ?? 0));
      await this.#context.commit(batch.finish(), { delayMsMax });
    } catch (cause) {
      for (const task of tasks) task.reject(cause);
      return;
    }
    for (const task of tasks) task.resolve();
  }

  /** Runs waiting tasks until the batch is full. A task that fails leaves no changes in the batch. */
  #buildBatch(): { readonly batch: WriteBatch; readonly tasks: readonly Task[] } {
    let batch = this.#context.begin();
    let tasks: Task[] = [];
    let taken = 0;
    while (taken < this.#waiting.length && (taken === 0 || !isFull(batch))) {
      const task = this.#waiting[taken]!;
      const before = batch.mutations;
      try {
        task.run(batch);
        tasks.push(task);
        taken += 1;
      } catch (cause) {
        task.reject(cause);
        this.#waiting.splice(taken, 1);
        if (batch.mutations === before) continue;
        // The task failed after changing something. The others run again without it, on a new batch.
        batch = this.#context.begin();
        tasks = [];
        taken = 0;
      }
    }
    this.#waiting = this.#waiting.slice(taken);
    return { batch, tasks };
  }
}
