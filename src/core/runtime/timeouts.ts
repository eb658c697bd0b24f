/** Bounds the wait for a promise by the node's clock or an abort signal, for code that waits for peers or leaders. */

import type { Clock } from './ports.ts';

/** The result of the work, or undefined once the time is over. The work goes on. No timer stays behind to keep the process alive. */
export function awaitWithTimeout<Result>(
  clock: Clock,
  waitMs: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(waitMs, () => resolve(undefined));
    void work.then(resolve, reject).finally(cancel);
  });
}

/**
 * The result of the work, or undefined once the signal aborts. Work that has begun goes on. A part that closes uses this for a
 * request whose response may take longer than a node has for stopping.
 */
export function awaitUnlessAborted<Result>(
  signal: AbortSignal,
  work: () => Promise<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return resolve(undefined);
    const giveUp = () => resolve(undefined);
    signal.addEventListener('abort', giveUp);
    const forget = () => signal.removeEventListener('abort', giveUp);
    void work().then(resolve, reject).finally(forget);
  });
}

/** Gives the work a signal that aborts once the time is over, as that of `AbortSignal.timeout` does. No timer stays behind. */
export async function withTimeoutSignal<Result>(
  clock: Clock,
  timeoutMs: number,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const time = new AbortController();
  const cancel = clock.after(timeoutMs, () => time.abort(new DOMException('The time is over.', 'TimeoutError')));
  try {
    return await work(time.signal);
  } finally {
    cancel();
  }
}
