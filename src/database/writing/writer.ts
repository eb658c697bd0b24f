/**
 * The only writer of a database. It gathers waiting writes into turns, and stores one turn at a time.
 *
 * While one turn's batch becomes durable, the next writes gather. They are checked after that, against the committed
 * state. So a write is never checked against data that a crash could remove, and one fsync stores many writes.
 */

import { type Tenant, yieldIfDue } from '../../runtime/time-slices.ts';
import { atTurnEnd } from '../../runtime/turn-end.ts';
import type { CommitOptions } from '../../store/store.ts';
import type { Turn, TurnResult } from './turn.ts';
import { turnCostMax } from './turn-cost.ts';

/** A turn ends when its batch has this many bytes, so that no batch blocks the event loop or the disk for long. */
const TURN_BYTES_MAX = 4_000_000;

type Work = (turn: Turn) => void;

interface Task {
  /**
   * Runs within a turn. When it throws, only this task fails. It may run again on another turn, before either is
   * committed.
   */
  readonly run: Work;
  readonly resolve: () => void;
  readonly reject: (cause: unknown) => void;
  readonly options: CommitOptions;
}

export interface WriterHost {
  readonly tenant: () => Tenant;
  readonly begin: () => Turn;
  /** Makes the turn durable and then visible. */
  readonly commit: (result: TurnResult, options: CommitOptions) => Promise<void>;
}

function isFull({ bytes, cost }: Turn): boolean {
  return bytes >= TURN_BYTES_MAX || cost >= turnCostMax;
}

export class Writer {
  readonly #host: WriterHost;
  #waiting: Task[] = [];
  #running: Promise<void> | undefined;
  #wasFull = false;

  constructor(host: WriterHost) {
    this.#host = host;
  }

  /** Runs `work` in one of the next turns. Resolves with its result when the turn is durable. */
  submit<Result>(work: (turn: Turn) => Result, options: CommitOptions = {}): Promise<Result> {
    return new Promise<Result>((resolve, reject) => {
      let result: Result;
      this.#waiting.push({
        run: (turn) => {
          result = work(turn);
        },
        resolve: () => resolve(result),
        reject,
        options,
      });
      // A turn starts after the current batch of socket events, so that requests that arrive together are written together.
      this.#running ??= new Promise((done) => atTurnEnd(() => void this.#drain().finally(done)));
    });
  }

  /** Resolves when all work that was submitted before is durable or refused. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  async #drain(): Promise<void> {
    try {
      while (this.#waiting.length > 0) {
        // A turn that stores nothing does not wait for the disk, and the disk lets the turns of many databases go on at once.
        const pause = this.#wasFull ? yieldIfDue(this.#host.tenant()) : undefined;
        if (pause !== undefined) await pause;
        await this.#turn();
      }
    } finally {
      this.#running = undefined;
    }
  }

  async #turn(): Promise<void> {
    const { tasks, turn } = this.#gather();
    this.#wasFull = isFull(turn);
    // A task that failed may have moved the clock of stamps. That alone is not worth a commit, whose patience would have no end.
    if (tasks.length === 0) return;
    try {
      const patienceMs = Math.min(...tasks.map(({ options }) => options.patienceMs ?? 0));
      await this.#host.commit(turn.finish(), { patienceMs });
    } catch (cause) {
      for (const task of tasks) task.reject(cause);
      return;
    }
    for (const task of tasks) task.resolve();
  }

  /** Runs waiting tasks until the turn is full. A task that fails leaves no changes in the turn. */
  #gather(): { readonly turn: Turn; readonly tasks: readonly Task[] } {
    let turn = this.#host.begin();
    let tasks: Task[] = [];
    let taken = 0;
    while (taken < this.#waiting.length && (taken === 0 || !isFull(turn))) {
      const task = this.#waiting[taken]!;
      const before = turn.mutations;
      try {
        task.run(turn);
        tasks.push(task);
        taken += 1;
      } catch (cause) {
        task.reject(cause);
        this.#waiting.splice(taken, 1);
        if (turn.mutations === before) continue;
        // The task failed after changing something. The others run again without it, on a new turn.
        turn = this.#host.begin();
        tasks = [];
        taken = 0;
      }
    }
    this.#waiting = this.#waiting.slice(taken);
    return { turn, tasks };
  }
}
