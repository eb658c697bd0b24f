/** A semaphore with which a browser device's HTTP client limits how many of its databases pull at a time. */

export class ConcurrencyLimiter {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  /** @param isUrgent goes before the work that waits already */
  async run<Result>(work: () => Promise<Result>, isUrgent: boolean): Promise<Result> {
    if (--this.#free < 0) await new Promise<void>((go) => this.#waiting[isUrgent ? 'unshift' : 'push'](go));
    try {
      return await work();
    } finally {
      this.#free += 1;
      this.#waiting.shift()?.();
    }
  }
}
