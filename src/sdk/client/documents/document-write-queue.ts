/** Runs a client's or device's `update` calls on one document in order, and spreads their retries. Racing retries would take quadratic work. */

import {
  abortableSleep,
  awaitWithDeadline,
  type CallOptionsWithDeadline,
  isInWorkerd,
  jitteredBackoffMs,
} from '../requests/waiting.ts';

export class DocumentWriteQueue {
  /** The end of the last work for each key that has work under way. */
  readonly #tails = new Map<string, Promise<unknown>>();

  /** Work with several keys waits for the earlier work of each. */
  run<Result>(
    given: string | readonly string[],
    left: CallOptionsWithDeadline,
    work: () => Promise<Result>,
  ): Promise<Result> {
    if (isInWorkerd) return work();
    const tails = this.#tails;
    const keys = [given].flat();
    const earlier = Promise.all(keys.map((key) => tails.get(key)));
    const result = awaitWithDeadline(earlier, left).then(work);
    const tail: Promise<unknown> = Promise.allSettled([earlier, result]).then(() => {
      for (const key of keys) if (tails.get(key) === tail) tails.delete(key);
    });
    for (const key of keys) tails.set(key, tail);
    return result;
  }
}

/** Spreads writers that met. The pause grows slowly, because a conflict shows that the database works. */
export function backOffAfterConflict(
  conflicts: number,
  { deadlineMs, signal }: CallOptionsWithDeadline,
): Promise<void> {
  return abortableSleep(Math.min(jitteredBackoffMs(conflicts / 2), deadlineMs), signal);
}
