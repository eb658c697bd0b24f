/**
 * The simulated world: one clock, one queue of events, one seed.
 *
 * The world never waits. Time jumps from event to event, so a quiet minute of a cluster costs only its events. Nothing depends
 * on the machine: times are whole microseconds, random numbers have a seed, and there are no promises, whose order would need a
 * proof of its own.
 *
 *   world.after(500, …)      now = 0      queue: 500
 *   world.runUntil(1_000)    500 runs with now = 500, then now = 1_000
 */

import { EventQueue } from './event-queue.ts';
import { SeededRandom } from './random.ts';
import { SimulationTrace } from './trace.ts';

const traceLinesMax = 20_000;

export type Callback<Values extends unknown[] = []> = (...values: Values) => void;

/** Follows causes through a world. Each method gets a callback when its work begins, and returns the one to call in its place. */
export interface CausalityObserver {
  /** The callback continues the present event. */
  carry<Values extends unknown[]>(callback: Callback<Values>): Callback<Values>;
  timer(node: string, callback: Callback): Callback;
  persisting<Outcome>(node: string, callback: Callback<[Outcome]>): Callback<[Outcome]>;
}

/** The time and the events, which all parts of a world share. */
interface Timeline {
  readonly queue: EventQueue;
  readonly trace: SimulationTrace;
  now: number;
  observer?: CausalityObserver;
}

export class SimulatedWorld {
  readonly seed: number;
  readonly random: SeededRandom;
  readonly trace: SimulationTrace;
  readonly #timeline: Timeline;

  constructor(seed: number, part?: { readonly random: SeededRandom; readonly timeline: Timeline }) {
    this.seed = seed;
    this.random = part?.random ?? new SeededRandom(seed);
    this.#timeline = part?.timeline ?? { queue: new EventQueue(), trace: new SimulationTrace(traceLinesMax), now: 0 };
    this.trace = this.#timeline.trace;
  }

  /** The same world with other random numbers, for one of several clusters in it. */
  part(name: string): SimulatedWorld {
    return new SimulatedWorld(this.seed, { random: this.random.fork(name), timeline: this.#timeline });
  }

  observe(observer: CausalityObserver): void {
    this.#timeline.observer = observer;
  }

  get observer(): CausalityObserver | undefined {
    return this.#timeline.observer;
  }

  /** Lets a callback that runs later keep the present cause. */
  carry<Values extends unknown[]>(callback: Callback<Values>): Callback<Values> {
    return this.#timeline.observer?.carry(callback) ?? callback;
  }

  /** Microseconds since the beginning. */
  now(): number {
    return this.#timeline.now;
  }

  /** Runs `event` after this delay. The returned function cancels it. */
  after(delayMicroseconds: number, event: () => void): () => void {
    const scheduled = this.#timeline.queue.push(this.#timeline.now + Math.max(0, Math.round(delayMicroseconds)), event);
    return () => {
      scheduled.run = undefined;
    };
  }

  /** Adds an event to the trace. `detail` must not change afterwards. */
  note(subject: string, what: string, detail?: unknown): void {
    this.trace.add({ at: this.#timeline.now, subject, what, detail });
  }

  /** Runs all events that are due until `end`, and stops early once `done` returns true after an event. */
  runUntil(end: number, done: () => boolean = () => false): void {
    while (!done()) {
      const next = this.#timeline.queue.nextAt();
      if (next === undefined || next > end) {
        this.#timeline.now = end;
        return;
      }
      const event = this.#timeline.queue.take();
      this.#timeline.now = next;
      event?.run?.();
    }
  }
}

export const microsecondsOf = (milliseconds: number): number => Math.round(milliseconds * 1_000);
