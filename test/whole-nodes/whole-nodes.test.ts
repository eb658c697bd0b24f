import { it } from 'vitest';
import { expectToHold } from './expect-to-hold.ts';
import { findings } from './findings.ts';
import { drawPlan, parsePlan } from './plan.ts';

/** Together they have every kind of step, and every strategy with and without `fields`. A new kind of step changes the plans, so choose them anew then. */
const seeds = [3, 10, 29, 56, 74, 389, 536, 1262, 1843];

it.each(seeds)('keeps the promises of the manual with the seed %i', (seed) => expectToHold(drawPlan(seed)));

it.each(Object.entries(findings))('does not show this fault: %s', (_, plan) => expectToHold(parsePlan(plan)));
