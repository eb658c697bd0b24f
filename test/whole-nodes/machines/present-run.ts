/** Knows the run that holds the process, so that test/runner/whole-nodes-timeout.ts can stop it when its test has timed out. */

import { clearInterval, setInterval } from 'node:timers';
import type { HeldTime } from './held-time.ts';

/** The real time that a stopped run gets to close its nodes. */
const closingMsMax = 30_000;

let present: { readonly time: HeldTime; readonly ended: Promise<unknown>; isStopped: boolean } | undefined;

/** @throws if the run was stopped, so that its test begins no further one */
export async function asPresentRun<Result>(time: HeldTime, work: () => Promise<Result>): Promise<Result> {
  if (present !== undefined) throw new Error('Another run holds the process.');
  const run = { time, ended: work().finally(() => (present = undefined)), isStopped: false };
  present = run;
  const result = await run.ended;
  if (run.isStopped) throw new Error('The run was stopped.');
  return result;
}

/** Resolves when the process has its own clock, globals and handlers. */
export async function stopPresentRun(): Promise<void> {
  if (present === undefined) return;
  const { ended, time } = present;
  present.isStopped = true;
  time.interrupt();
  const timer = setInterval(() => time.interrupt(), closingMsMax);
  await Promise.allSettled([ended]);
  clearInterval(timer);
}
