import { describe, expect, it } from 'vitest';
import { type RemovalBug, removalBugNamed, removalBugs } from '../../simulation/removal/canaries.ts';
import { runRemoval } from '../../simulation/removal/run.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { sizeOfRun } from '../runner/cases.ts';

const seeds = Array.from({ length: 60 }, (_, at) => at + 1);

function run(seed: number, bug?: RemovalBug) {
  return runRemoval({ seed, nodes: nodesOfSeed(seed), seconds: 10, bug });
}

describe('simulation of nodes that are removed', () => {
  it('lets no node go with the only copy of a write, and removes each once faults end', () => {
    for (const seed of seeds.slice(0, sizeOfRun(20, seeds.length)))
      expect(run(seed).failure, `seed ${seed}`).toBeUndefined();
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(run(2).world.trace.fingerprint()).toBe(run(2).world.trace.fingerprint());
  });

  it.each(Object.entries(removalBugs))('catches the planted bug %s', (name, { checker, explanation }) => {
    const isCaught = seeds.some((seed) =>
      run(seed, removalBugNamed(name)).failure?.violations.some((found) => found.checker === checker),
    );
    expect(isCaught, explanation).toBe(true);
  });
});
