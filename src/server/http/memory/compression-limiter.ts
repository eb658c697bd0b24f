/**
 * Limits how many HTTP responses a node compresses with gzip at once; the code that sends responses asks it first.
 * Compressing needs memory, and threads that the disk needs too. When all slots are taken, further answers are sent
 * uncompressed, which every client understands.
 */

const compressingMax = 16;

export class CompressionLimiter {
  #running = 0;

  /** Returns the function that frees the slot, to be called once. Undefined: all slots are taken. */
  tryAcquire(): (() => void) | undefined {
    if (this.#running >= compressingMax) return undefined;
    this.#running += 1;
    return () => {
      this.#running -= 1;
    };
  }
}
