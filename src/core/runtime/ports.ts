/** The interfaces for time and randomness that all parts of a node get as arguments, so tests can replace them. */

export interface Clock {
  /** Wall-clock milliseconds since 1970. May jump forward or back. */
  now(): number;
  /** Milliseconds that never go back; for measuring and waiting. */
  monotonic(): number;
  /** Calls back once after `delayMs`; the returned function cancels. */
  after(delayMs: number, callback: () => void): () => void;
}

export interface RandomSource {
  /** A uniform number in [0, 1). */
  next(): number;
  /** `bytes` random bytes as lowercase hex. */
  hex(bytes: number): string;
}
