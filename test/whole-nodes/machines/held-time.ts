/**
 * A clock that moves only when the process has nothing left to do, and then straight to the next timer. A wait of five seconds costs
 * no time, and a busy machine causes no time-out. Work in threads, files and zlib takes no time by this clock.
 */

import { EventQueue } from '../../../simulation/event-queue.ts';
import type { Clock } from '../../../src/core/runtime/ports.ts';
import { sleepOnClock } from '../../../src/core/runtime/sleep.ts';
import { drainMicrotasks } from '../../../src/core/runtime/time-slices.ts';

const { setImmediate: realImmediate, setTimeout: realTimeout } = globalThis;

const startedAt = Date.UTC(2030, 0, 1);
/** A loop that waits for the clock without a timer would otherwise never end. */
const ticksMax = 10_000;
/** What `process.getActiveResourcesInfo` calls the port of a thread, and requests to the file system. */
const awaited = /^(MessagePort|FSReq|CloseReq)/;

export class HeldTime implements Clock {
  /** Work outside of the main thread that Node does not list. Each entry says whether it is running now. */
  readonly hiddenWork = new Map<object, () => boolean>();
  readonly #timers = new EventQueue();
  readonly #turns: (() => void)[] = [];
  readonly #immediates: (() => void)[] = [];
  #wake = () => {};
  #isInterrupted = false;
  #nowMs = 0;
  #jumpedMs = 0;

  readonly now = () => startedAt + this.#nowMs;
  readonly monotonic = () => this.#nowMs;

  /** The time in which the nodes ran, without the jumps. */
  get ranMs(): number {
    return this.#nowMs - this.#jumpedMs;
  }

  /** As with Node's timers, the delay is at least a millisecond. */
  readonly after = (delayMs: number, callback: () => void): (() => void) => {
    const timer = this.#timers.push(this.#nowMs + Math.max(1, Math.ceil(delayMs)), callback);
    return () => {
      timer.run = undefined;
    };
  };

  /** A jump does not shorten this wait, so a node that is cut off stays so while days pass. */
  async wait(delayMs: number): Promise<void> {
    const untilMs = this.ranMs + delayMs;
    do await sleepOnClock(this, untilMs - this.ranMs);
    while (this.ranMs < untilMs);
  }

  /** Lets time pass as for machines that were suspended together: each timer that came due fires once, late. */
  jump(ms: number): void {
    this.#nowMs += ms;
    this.#jumpedMs += ms;
  }

  /** Like `setImmediate`, but waits for outside work. So work that gives several results, as zlib does, races with nothing. */
  readonly immediate = (work: (...given: unknown[]) => void, ...given: unknown[]): void => {
    this.#immediates.push(() => work(...given));
  };

  releaseImmediates(): void {
    for (const work of this.#immediates.splice(0)) realImmediate(work);
  }

  /** Begins outside work when all earlier work is done, so that its result arrives in an idle process. */
  readonly beginInTurn = <Result>(begin: () => Result | Promise<Result>): Promise<Result> =>
    this.#nextTurn()
      .then(begin)
      .finally(() => this.#wake());

  /** Holds back the result of outside work that has just begun, until all earlier work is done. */
  readonly endInTurn = <Result>(work: Promise<Result>): Promise<Result> => {
    const turn = this.#nextTurn();
    return work.finally(() => {
      this.#wake();
      return turn;
    });
  };

  /** Makes the present call of {@link run} throw. */
  interrupt(): void {
    this.#isInterrupted = true;
  }

  /** Moves the clock until the work is done. @throws when that takes the nodes longer than `ranMsMax` */
  async run<Result>(work: Promise<Result>, ranMsMax = 900_000): Promise<Result> {
    const deadline = this.ranMs + ranMsMax;
    this.#isInterrupted = false;
    let isDone = false;
    const done = () => {
      isDone = true;
    };
    work.then(done, done);
    for (await this.#untilIdle(); !isDone; await this.#untilIdle()) {
      const atMs = this.#timers.nextAt();
      if (atMs === undefined || this.ranMs > deadline) throw new Error('The work does not end.');
      this.#nowMs = Math.max(this.#nowMs, atMs);
      while (this.#timers.nextAt() === atMs) {
        this.#timers.take()!.run!();
        // Node settles promises between two timers.
        await drainMicrotasks();
      }
    }
    return work;
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#turns.push(resolve));
  }

  async #untilIdle(): Promise<void> {
    for (await this.#untilQuiet(); this.#turns.length > 0; await this.#untilQuiet()) this.#turns.shift()!();
  }

  /** Resolves when all work waits for a timer or a turn. */
  async #untilQuiet(): Promise<void> {
    for (let ticks = 0, idleTicks = 0; idleTicks < 2 && ticks < ticksMax;) {
      await new Promise((resolve) => realImmediate(resolve));
      if (this.#isInterrupted) throw new Error('The run was interrupted.');
      const resources = process.getActiveResourcesInfo();
      // The immediate that has just fired is still listed.
      if (resources.indexOf('Immediate') !== resources.lastIndexOf('Immediate')) {
        ticks += 1;
        idleTicks = 0;
      } else if (resources.some((kind) => awaited.test(kind)) || [...this.hiddenWork.values()].some((runs) => runs())) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
          realTimeout(resolve, 0);
        });
        idleTicks = 0;
      } else if (this.#immediates.length > 0) {
        this.releaseImmediates();
        ticks += 1;
        idleTicks = 0;
      } else idleTicks += 1;
    }
  }
}
