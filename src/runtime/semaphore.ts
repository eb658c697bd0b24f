/** Limits how many bytes are under way at once, for all senders together. The senders are served in the order of their calls. */

interface Waiter {
  readonly bytes: number;
  readonly resolve: (release: () => void) => void;
}

export class Semaphore {
  readonly #bytesMax: number;
  readonly #waiting: Waiter[] = [];
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Resolves once there is room for the bytes. When nothing else is under way, there is always room. The returned
   * function frees the room again.
   */
  acquire(bytes: number): Promise<() => void> {
    return new Promise((resolve) => {
      this.#waiting.push({ bytes, resolve });
      this.#admit();
    });
  }

  #release(bytes: number): void {
    this.#bytes -= bytes;
    this.#admit();
  }

  #admit(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (this.#bytes > 0 && this.#bytes + next.bytes > this.#bytesMax) return;
      this.#waiting.shift();
      const { bytes, resolve } = next;
      this.#bytes += bytes;
      resolve(() => this.#release(bytes));
    }
  }
}
