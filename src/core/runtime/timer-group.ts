/** Tracks the pending timers of a component, such as a replication job, so that its closing can end them all. */

import type { Clock } from './ports.ts';

export class TimerGroup {
  /** The work of each timer, by the function that cancels it. */
  readonly #pending = new Map<() => void, () => void>();

  after(clock: Clock, delayMs: number, work: () => void): void {
    const fire = () => {
      cancel();
      this.#pending.delete(cancel);
      work();
    };
    const cancel = clock.after(delayMs, fire);
    this.#pending.set(cancel, fire);
  }

  /** A pause that {@link fireAll} ends early. */
  pause(clock: Clock, delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(clock, delayMs, resolve));
  }

  fireAll(): void {
    for (const fire of [...this.#pending.values()]) fire();
  }

  cancelAll(): void {
    for (const cancel of this.#pending.keys()) cancel();
    this.#pending.clear();
  }
}
