import { expect, it } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { layoutOf } from './layout.ts';
import { parsePlan } from './plan.ts';
import { runPlan } from './run.ts';
import { failureText } from './search/report.ts';
import { firstSeedWithSockets } from './sockets.ts';

/** Runs the steps on three nodes with one shared database. */
async function storyOf(strategy: string, steps: string): Promise<string> {
  for (let seed = firstSeedWithSockets; ; seed += 1) {
    const { databases, regions } = layoutOf(seed);
    const { isShared, replication } = databases[0]!;
    if (regions.length !== 3 || databases.length > 1 || !isShared || replication.strategy !== strategy) continue;
    const plan = parsePlan(`${seed} ${steps}`);
    const { broken, story } = await runPlan(plan);
    expect(broken && failureText(plan, broken)).toBeUndefined();
    return story.join('\n');
  }
}

it.each(replicationStrategyNames)(
  'keeps the promises over sockets through faults, in a %s database',
  async (strategy) => {
    const faults = ['go-offline:1', 'cut:4', 'restart:4', 'restart:5', 'switch:1'];
    const story = await storyOf(strategy, faults.map((fault, at) => `keep-writing:${at}+4000 ${fault}+100`).join(' '));
    // HTTP keeps all promises too, so a run must not fall back to it unnoticed.
    expect(story).toContain('gets 200 over a socket for GET');
    expect(story).toContain('cleo gets 403 over a socket');
    expect(story).toMatch(/── switch.*gets 201 over a socket for PUT/s);
  },
);

it('tells the same story twice with sockets', async () => {
  const run = () => storyOf('single-leader', 'keep-writing:1+0 restart:5+200 keep-writing:2+0');
  const first = await run();
  expect(first).toContain('over a socket');
  expect(await run()).toBe(first);
});
