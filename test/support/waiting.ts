/** The wait of tests that see a node only from outside, where no event tells of a change. */

/** It only ends a test that hangs. */
const deadlineMsDefault = 20_000;
const pollMsMin = 10;
const pollMsMax = 100;

/**
 * Polls until `condition` gives something other than false or undefined, and returns it; fails after the deadline. The longer
 * it has waited the more rarely it asks, so that asking does not slow down the nodes that it waits for.
 */
export async function waitUntil<T>(
  what: string,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  deadlineMs = deadlineMsDefault,
): Promise<T> {
  const begunAt = performance.now();
  for (;;) {
    const result = await condition();
    if (result !== false && result !== undefined) return result;
    const waitedMs = performance.now() - begunAt;
    if (waitedMs > deadlineMs) throw new Error(`waited ${deadlineMs} ms in vain until ${what}`);
    const pauseMs = Math.min(Math.max(waitedMs / 10, pollMsMin), pollMsMax);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
