import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { openTestDatabases } from '../../../test/support/memory-database.ts';
import { TestClock } from '../../../test/support/test-clock.ts';
import type { CheckOutcome } from '../../storage/database/check-record.ts';
import { DailyReplicaCheck } from './daily-check.ts';

const [steps, stepMs, hourMs] = [10, 40, 3_600_000];
const difference = { id: 'lamp', odd: [{ node: 'n3', revision: '1-a', fault: 'changed' } as const], right: ['n1'] };

/** Runs one check of a database whose steps each take some time, and find a difference. */
async function runDailyCheck(isInCharge: (stepsTaken: number) => boolean) {
  const [clock, databases] = [new TestClock(), await openTestDatabases()];
  await databases.create('shop');
  const seen = { steps: 0, outcomes: [] as CheckOutcome[], errors: [] as unknown[], tookMs: 0 };
  const task = new DailyReplicaCheck({
    databases,
    clock,
    isInCharge: () => isInCharge(seen.steps),
    log: { info() {}, warn() {}, error: (fields) => seen.errors.push(fields) },
    onDefect: (error) => seen.errors.push(error),
    checker: {
      async stepIfPresent() {
        clock.jump(stepMs);
        const next = ++seen.steps < steps ? 'lamp' : undefined;
        return { replicas: [], documents: 1, differences: [difference], gaps: [], next };
      },
      async record(outcome) {
        seen.outcomes.push(outcome);
        seen.tookMs = clock.monotonic() - hourMs;
        return { differing: outcome.differing };
      },
    },
  });
  clock.jump(hourMs);
  task.wake();
  while (clock.monotonic() < hourMs + 50 * steps * stepMs) {
    await nextTick();
    clock.jump(stepMs);
  }
  await task.close();
  return seen;
}

it('works for under a twentieth of the time, and logs and records what differs', async () => {
  const { errors, outcomes, tookMs } = await runDailyCheck(() => true);
  expect((steps * stepMs) / tookMs).toBeLessThan(1 / 20);
  expect(outcomes).toEqual([{ complete: true, differing: [{ database: 'shop', documents: steps, nodes: ['n3'] }] }]);
  expect(errors[0]).toEqual({ database: 'shop', documents: [difference] });
});

it('a leader that is replaced stops, and records nothing', async () => {
  expect(await runDailyCheck((taken) => taken < 3)).toMatchObject({ steps: 3, outcomes: [] });
});
