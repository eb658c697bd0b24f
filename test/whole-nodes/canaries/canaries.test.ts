import { describe, expect, it, onTestFinished } from 'vitest';
import { expectToHold } from '../expect-to-hold.ts';
import { parsePlan } from '../plan.ts';
import { runPlan } from '../run.ts';
import { plantedBugs } from './planted-bugs.ts';

describe.each([...new Set(plantedBugs.map(({ plan }) => plan))])('the plan %s', (plan) => {
  it('keeps all promises without a bug', () => expectToHold(parsePlan(plan)));

  for (const { law, name, plant } of plantedBugs.filter((bug) => bug.plan === plan))
    it(`breaks "${law}" with the bug ${name}`, async () => {
      onTestFinished(plant());
      const { broken } = await runPlan(parsePlan(plan));
      expect(broken?.law, `${broken?.message ?? 'All promises hold.'}\nnpm run search -- --plant ${name}\n`).toBe(law);
    });
});
