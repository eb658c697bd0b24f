import type { Clock } from '../../src/core/runtime/ports.ts';

/** A clock whose time passes only when a test says so. */
export class TestClock implements Clock {
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  #nowMs = 0;
  #wallOffsetMs: number;

  constructor(wallStartMs = 0) {
    this.#wallOffsetMs = wallStartMs;
  }

  readonly now = () => this.#wallOffsetMs + this.#nowMs;
  readonly monotonic = () => this.#nowMs;

  /** Sets the wall clock, as an operator or NTP does; no time passes. */
  set(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed++) this.jump(1);
  }

  /** Lets time pass as for a process that is stopped: its timers fire late. */
  jump(ms: number): void {
    this.#nowMs += ms;
    for (const timer of [...this.#timers])
      if (timer.atMs <= this.#nowMs && this.#timers.delete(timer)) timer.callback();
  }
}
