import { expect } from 'vitest';
import { type Layout, layoutOf } from './layout.ts';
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

/** Runs only a prelude, with the first seed whose cluster has these regions. */
export function expectToHoldOn(
  regions: Layout['regions'],
  prelude: NonNullable<RunOptions['prelude']>,
  options?: Pick<RunOptions, 'hasBucket'>,
): Promise<void> {
  let seed = 0;
  while (String(layoutOf(seed).regions) !== String(regions)) seed += 1;
  return expectToHold({ seed, steps: [] }, { ...options, prelude });
}
