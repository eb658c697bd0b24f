import { describe, expect, it } from 'vitest';
import { nodesOfSeed } from '../../simulation/run.ts';
import { type SwitchingBug, switchingBugNamed, switchingBugs } from '../../simulation/switching/canaries.ts';
import { runSwitching, switchingProfiles } from '../../simulation/switching/run.ts';
import { casesOfRun } from '../runner/cases.ts';

function run(profile: string, seed: number, bug?: SwitchingBug) {
  return runSwitching({
    seed,
    nodes: nodesOfSeed(seed),
    seconds: 10,
    profile: switchingProfiles.get(profile)!,
    bug,
  });
}

/** The search for each bug begins at a seed that shows it, and goes on if a change of the simulator has moved that. */
const firstSeeds: Readonly<Partial<Record<SwitchingBug, number>>> = {
  'gate-at-first-step': 9,
  'gate-in-memory': 17,
  'node-unheard': 59,
  'read-without-barrier': 27,
  'successor-idle': 97,
  'old-identity-counts': 6,
  'late-write-wins': 5,
  'checkpoint-never-expires': 78,
};

describe('simulation of a database that changes its strategy', () => {
  it.each([...switchingProfiles.keys()])('loses no write, skips no change and keeps the pause under %s', (profile) => {
    for (const seed of casesOfRun([1, 2], [4])) expect(run(profile, seed).failure, `seed ${seed}`).toBeUndefined();
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(run('switching', 2).world.trace.fingerprint()).toBe(run('switching', 2).world.trace.fingerprint());
  });

  it.each(Object.entries(switchingBugs))('catches the planted bug %s', (name, planted) => {
    const bug = switchingBugNamed(name)!;
    const profile = 'needsAbsence' in planted ? 'switching-away' : 'switching';
    const isCaught = Array.from({ length: 100 }, (_, at) => (firstSeeds[bug] ?? 1) + at).some((seed) =>
      run(profile, seed, bug).failure?.violations.some(({ checker }) => checker === planted.checker),
    );
    expect(isCaught, planted.explanation).toBe(true);
  });
});
