/** Lets a page draw during the long work of a device's queries. All queries share a time slice, because they share the thread. */

import { nextTask } from '../../client/requests/waiting.ts';
import type { InterruptibleWork } from '../core/sorted-rows.ts';

const sliceMs = 10;

let sliceEnd = 0;
/** Undefined: no slice has begun since the page last had the thread. */
let pause: Promise<unknown> | undefined;

export async function runInPageTimeSlices<Result>(work: InterruptibleWork<Result>): Promise<Result> {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
    if (!pause) {
      sliceEnd = performance.now() + sliceMs;
      pause = nextTask().then(() => (pause = undefined));
    }
    if (performance.now() > sliceEnd) await pause;
  }
}

/**
 * Runs work for which no call waits. Its timers let the page go first, and do not keep a finished script of Node alive.
 * @param isWanted is asked before each slice. When it says no, the work stays where it is.
 */
export async function runInBackgroundSlices(work: InterruptibleWork<unknown>, isWanted: () => boolean): Promise<void> {
  for (;;) {
    await new Promise((resolve) => Object(setTimeout(resolve)).unref?.());
    if (!isWanted()) return;
    for (const endMs = performance.now() + sliceMs; performance.now() < endMs;) if (work.next().done) return;
  }
}

export function mapInPageTimeSlices<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
): Promise<Result[]> {
  function* steps(): InterruptibleWork<Result[]> {
    const results: Result[] = [];
    for (const item of items) if (results.push(map(item)) % 64 === 0) yield;
    return results;
  }
  return runInPageTimeSlices(steps());
}
