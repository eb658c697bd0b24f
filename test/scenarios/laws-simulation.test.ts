import { describe, expect, it } from 'vitest';
import { lawBugs } from '../../simulation/laws/canaries.ts';
import { runLaws } from '../../simulation/laws/run.ts';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { casesOfRun } from '../runner/cases.ts';
import { expectCaught } from './planted-bugs.ts';

const seconds = 0.5;
/** Seed 18 has a write on a side whose generation is below that of the write before it. */
const seeds = casesOfRun([1, 2, 18], [3, 4, 5, 6, 7]);

describe.each(replicationStrategyNames)('simulation of the rules in a %s database', (strategy) => {
  it.each(['merge', 'last-write-wins'] as const)('keeps the law of %s', (rule) => {
    for (const seed of seeds)
      expect(runLaws({ seed, strategy, rule, seconds }).failure, `seed ${seed}`).toBeUndefined();
  });
});

describe('simulation of the rules', () => {
  const run = (seed: number, bug?: string) => runLaws({ seed, strategy: 'multi-leader', seconds, bug });

  it('has the same events in the same order when a seed is run again', () => {
    expect(run(2).world.trace.fingerprint()).toBe(run(2).world.trace.fingerprint());
  });

  it.each(Object.entries(lawBugs))('catches the planted bug %s', (name, bug) => {
    expectCaught({ ...bug, seedsMax: 100 }, (seed) =>
      run(seed, name).failure?.violations.some(({ checker }) => checker === bug.rule),
    );
  });
});
