import type { Clock } from './ports.ts';

/** The result of the work, or undefined once the time is over. The work goes on. No timer stays behind to keep the process alive. */
export function within<Result>(
  clock: Clock,
  waitMs: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(waitMs, () => resolve(undefined));
    void work.then(resolve, reject).finally(cancel);
  });
}
