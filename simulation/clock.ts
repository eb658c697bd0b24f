/**
 * A node's own clock: it runs a little fast or slow, and its wall time may jump.
 *
 * `rate` is the number of the node's seconds in one second of the world. Monotonic time and timers drift with it and never
 * jump. Wall time may also jump, as after a correction by an operator or NTP.
 */

import type { Clock } from '../src/core/runtime/ports.ts';
import type { SimulatedWorld } from './world.ts';

const wallMsAtStart = 1_700_000_000_000;

export class SimulatedClock implements Clock {
  readonly #world: SimulatedWorld;
  readonly #node: string;
  #rate: number;
  /** Keeps monotonic time steady when the rate changes. */
  #offsetMs = 0;
  #jumpedMs = 0;

  constructor(world: SimulatedWorld, rate: number, node = '') {
    this.#node = node;
    this.#world = world;
    this.#rate = rate;
  }

  now(): number {
    return wallMsAtStart + Math.floor(this.monotonic()) + this.#jumpedMs;
  }

  monotonic(): number {
    return this.#offsetMs + (this.#world.now() * this.#rate) / 1_000;
  }

  after(delayMs: number, callback: () => void): () => void {
    const { observer } = this.#world;
    const observed = delayMs > 0 ? observer?.timer(this.#node, callback) : observer?.carry(callback);
    // The delay is never 0: a timer that is a rounding error early would be set again and again, and time would stand still.
    return this.#world.after(Math.max(1, Math.ceil((delayMs * 1_000) / this.#rate)), observed ?? callback);
  }

  /** Timers that are set already keep their time. */
  setRate(rate: number): void {
    this.#offsetMs += (this.#world.now() * (this.#rate - rate)) / 1_000;
    this.#rate = rate;
  }

  /** Moves the wall time forth or back. */
  jump(milliseconds: number): void {
    this.#jumpedMs += milliseconds;
  }
}
