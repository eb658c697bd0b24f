import { describe, expect, it } from 'vitest';
import { deviceBugs } from '../../simulation/device/canaries.ts';
import { runDevices, strategyOfSeed } from '../../simulation/device/run.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { expectCaught } from './planted-bugs.ts';

const run = (seed: number, bug?: string) => runDevices({ seed, nodes: nodesOfSeed(seed), seconds: 2, bug });
const seeds = (length: number) => Array.from({ length }, (_, at) => at + 1);

describe('simulation of devices', () => {
  it('keeps every promise', () => {
    for (const seed of seeds(sizeOfRun(8, 20))) expect(run(seed).failure, `seed ${seed}`).toBeUndefined();
  });

  it('shows a side that the node has open, because it has got a lost merge back without that parent', () => {
    expect(run(193).failure).toBeUndefined();
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(run(2).world.trace.fingerprint()).toBe(run(2).world.trace.fingerprint());
  });

  it.each([
    ['single-leader', 'restore-unnoticed'],
    ['multi-leader', 'lag-unnoticed'],
    ['leaderless', 'lag-unnoticed'],
  ])('catches a phone that says `synced` wrongly in a %s database, with the planted bug %s', (strategy, name) => {
    const isCaught = (seed: number) => run(seed, name).failure?.violations.some(({ checker }) => checker === 'synced');
    expect(seeds(300).some((seed) => strategyOfSeed(seed) === strategy && isCaught(seed))).toBe(true);
  });

  it.each(Object.entries(deviceBugs))('catches the planted bug %s', (name, bug) => {
    expectCaught({ ...bug, seedsMax: 100 }, (seed) =>
      run(seed, name).failure?.violations.some(({ checker }) => checker === bug.checker),
    );
  });
});
