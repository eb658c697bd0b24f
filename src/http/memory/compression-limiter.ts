/**
 * Limits how many answers are compressed at once. Compressing needs memory, and threads that the disk needs too. When all
 * places are taken, further answers are sent uncompressed, which every client understands.
 */

const compressingMax = 16;

export class CompressionLimiter {
  #running = 0;

  /** Takes a place, and returns a function that gives it back once. Undefined: all places are taken. */
  tryAcquire(): (() => void) | undefined {
    if (this.#running >= compressingMax) return undefined;
    this.#running += 1;
    return () => {
      this.#running -= 1;
    };
  }
}
