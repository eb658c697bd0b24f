/** Runs a client's or device's `update` calls on one document in order. Racing retries would take quadratic work. */

import { awaitWithDeadline, type CallOptionsWithDeadline } from './waiting.ts';

export class DocumentWriteQueue {
  /** The end of the last work for each key that has work under way. */
  readonly #tails = new Map<string, Promise<unknown>>();

  run<Result>(key: string, left: CallOptionsWithDeadline, work: () => Promise<Result>): Promise<Result> {
    const tails = this.#tails;
    const earlier = tails.get(key) ?? Promise.resolve();
    const result = awaitWithDeadline(earlier, left).then(work);
    const tail: Promise<unknown> = Promise.allSettled([earlier, result]).then(
      () => tails.get(key) === tail && tails.delete(key),
    );
    tails.set(key, tail);
    return result;
  }
}
