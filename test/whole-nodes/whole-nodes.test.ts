import { expect, it } from 'vitest';
import { findings } from './findings.ts';
import { drawPlan, type Plan, parsePlan } from './plan.ts';
import { runPlan } from './run.ts';
import { failureText } from './search/report.ts';

/** Together they have every kind of step and every strategy. A new kind of step changes the plans, so choose them anew then. */
const seeds = [3, 10, 29, 56, 74, 389];

async function expectToHold(plan: Plan): Promise<void> {
  const { broken } = await runPlan(plan);
  expect(broken && failureText(plan, broken)).toBeUndefined();
}

it.each(seeds)('keeps the promises of the manual with the seed %i', (seed) => expectToHold(drawPlan(seed)));

it.each(Object.entries(findings))('does not show this fault: %s', (_, plan) => expectToHold(parsePlan(plan)));
