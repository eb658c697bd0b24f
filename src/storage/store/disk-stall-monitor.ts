/**
 * Measures for how long a write of the store has waited for the disk, so that the store can refuse writes and a leader
 * can hand over. A network disk that lost its server neither writes nor fails.
 *
 * Time is counted in beats of a timer. After a process was stopped, or busy with one long task, the disk's answer may
 * have been waiting all along. Such a pause counts as one beat at most.
 */

const checkIntervalMs = 250;

/** Longer than a busy disk takes to sync a large batch. After this silence a leader should hand over. */
export const diskStallMsMax = 2_500;

export class DiskStallMonitor {
  readonly #report: (what: string) => void;
  #silentMs = 0;

  /** @param report called when a silence becomes long, and when it ends */
  constructor(report: (what: string) => void = () => {}) {
    this.#report = report;
  }

  /** 0 when no answer of the disk is due. */
  get silentMs(): number {
    return this.#silentMs;
  }

  /** The result of `work`, or `silent` after the disk has not answered for `timeoutMs`. The work continues in both cases. */
  waitForDisk<Result>(work: Promise<Result>, timeoutMs: number): Promise<Result | 'silent'> {
    return new Promise((resolve, reject) => {
      const timer = setInterval(() => {
        this.#silentMs += checkIntervalMs;
        if (this.#silentMs === diskStallMsMax)
          this.#report(`the disk has not answered ${formatStallDuration(diskStallMsMax)}`);
        if (this.#silentMs >= timeoutMs) resolve('silent');
      }, checkIntervalMs);
      const onDiskResponse = (): void => {
        clearInterval(timer);
        if (this.#silentMs >= diskStallMsMax) this.#report(`the disk answers again, after ${this.#silentMs / 1_000} s`);
        this.#silentMs = 0;
      };
      work.then(onDiskResponse, onDiskResponse);
      work.then(resolve, reject);
    });
  }
}

export function formatStallDuration(silentMs: number): string {
  return `for ${silentMs / 1_000} s`;
}
