import { expect } from 'vitest';
import type { Plan } from './plan.ts';
import { type RunOptions, runPlan } from './run.ts';
import { failureText } from './search/report.ts';

/** Fails the test if the run breaks a promise. No command can run a prelude again, so the message has the end of the story. */
export async function expectToHold(plan: Plan, options?: RunOptions): Promise<void> {
  const { broken, story } = await runPlan(plan, options);
  const told =
    broken && (options?.prelude ? [...story.slice(-15), broken.message].join('\n') : failureText(plan, broken));
  expect(told).toBeUndefined();
}
