import { describe, expect, it } from 'vitest';
import { parsePlan } from '../plan.ts';
import { runPlan } from '../run.ts';

it('tells the same story twice, with threads, files, zlib, a bucket and devices', async () => {
  const plan = parsePlan(
    '54 write:1+0 query:1+0 move-attachments:1+0 write:2+5 attach:1+2500 edit-together:1+0 backup:1+0 restart:5+0 write:3+5',
  );
  const [first, second] = [await runPlan(plan), await runPlan(plan)];
  expect(first.broken).toBeUndefined();
  expect(second.story).toEqual(first.story);
});

describe('a run that outlasts its test', () => {
  const processState = () => ({
    globals: [Date, setTimeout, setImmediate, performance.now, Math.random, fetch, process.stdout.write],
    handlers: [process.listeners('uncaughtException'), process.listeners('unhandledRejection')],
  });
  let ownState: ReturnType<typeof processState>;
  let run: Promise<unknown>;

  // skip: the timeout is wanted, because the next test looks at the process after it
  it.fails('times out', { timeout: 500 }, async () => {
    ownState = processState();
    run = runPlan({ seed: 54, steps: [] }, { prelude: () => new Promise(() => {}) });
    await run;
  });

  it('has given the process back when the next test begins', async () => {
    expect(processState()).toEqual(ownState);
    await expect(run).rejects.toThrow('The run was stopped.');
    expect((await runPlan(parsePlan('28 write:1+0'))).broken).toBeUndefined();
  });
});
