/** Two cheap runs of all features at once. test/whole-nodes/ has the others. */

import { it } from 'vitest';
import { expectToHold } from '../whole-nodes/expect-to-hold.ts';
import { quickSeeds } from '../whole-nodes/fixed-seeds.ts';
import { drawPlan } from '../whole-nodes/plan.ts';

it.each(quickSeeds)('random people, commands and faults break no promise of the manual, seed %i', (seed) =>
  expectToHold(drawPlan(seed)),
);
