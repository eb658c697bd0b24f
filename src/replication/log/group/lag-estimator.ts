/** Converts a Raft follower's lag from entries to milliseconds, by samples of when the log grew. The leader's status shows it. */

const sampleEveryMs = 100;
const samplesMax = 2_000;

export class ReplicationLagEstimator {
  readonly #now: () => number;
  #samples: { readonly index: number; readonly atMs: number }[] = [];

  constructor(now: () => number) {
    this.#now = now;
  }

  recordAppend(index: number): void {
    const last = this.#samples.at(-1);
    const atMs = this.#now();
    if (last !== undefined && (atMs - last.atMs < sampleEveryMs || index <= last.index)) return;
    // The oldest samples are dropped: a member that is further behind is shown as a little less late than it is.
    if (this.#samples.length >= samplesMax) this.#samples = this.#samples.slice(samplesMax / 2);
    this.#samples.push({ index, atMs });
  }

  /** Forgets all samples, because the log of another term may be another one. */
  reset(): void {
    this.#samples = [];
  }

  lagMs(match: number, through: number): number {
    if (match >= through) return 0;
    const first = this.#samples.find(({ index }) => index > match);
    return first === undefined ? 0 : this.#now() - first.atMs;
  }
}
