/** A weighted FIFO semaphore. It bounds the work in flight of Raft proposals, anti-entropy and multi-leader streams. */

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

  /** Resolves with a function that releases the bytes, once they fit. When nothing is held, any number fits. */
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
