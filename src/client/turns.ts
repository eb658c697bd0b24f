/** Lines up a client's writers of one document. If all tried at once, each round would have one winner, and the work would be quadratic. */

import { type TimeLeft, within } from './waiting.ts';

export class Turns {
  /** The end of the last work for each key that has work under way. */
  readonly #ends = new Map<string, Promise<unknown>>();

  take<Result>(key: string, left: TimeLeft, work: () => Promise<Result>): Promise<Result> {
    const ends = this.#ends;
    const earlier = ends.get(key) ?? Promise.resolve();
    const result = within(earlier, left).then(work);
    const end: Promise<unknown> = Promise.allSettled([earlier, result]).then(
      () => ends.get(key) === end && ends.delete(key),
    );
    ends.set(key, end);
    return result;
  }
}
