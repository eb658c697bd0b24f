/** The seeds that once found a bug find none, and the checkers catch the bugs that are planted for them. */

import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { plantedBugs } from '../../simulation/canaries.ts';
import { secondsDefault } from '../../simulation/options.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { type Chosen, failureOf, runChosen } from './chosen-runs.ts';
import { expectCaught } from './planted-bugs.ts';

/** `seed nodes seconds profile # cause` a line. */
function keptSeeds(): (Chosen & { readonly cause: string })[] {
  const path = new URL('../../simulation/seeds.txt', import.meta.url);
  const lines = readFileSync(path, 'utf8').split('\n');
  return lines.flatMap((line) => {
    const match = /^(\d+) ([35]) (\d+) (\S+) +# (.+)$/.exec(line);
    if (match === null) return [];
    const [, seed, nodes, seconds, profile = '', cause = ''] = match;
    return [{ seed: Number(seed), nodes: Number(nodes), seconds: Number(seconds), profile, cause }];
  });
}

describe('simulation: a kept seed', () => {
  it.each(keptSeeds())('seed $seed of $nodes nodes under $profile: $cause', (chosen) => {
    expect(failureOf(chosen)).toBeUndefined();
  });
});

describe('simulation: a planted bug is caught', () => {
  it.each(Object.entries(plantedBugs))('%s, within its number of seeds', (_name, bug) => {
    expectCaught(bug, (seed) => {
      const chosen = { seed, nodes: nodesOfSeed(seed), seconds: secondsDefault, profile: bug.profile };
      return runChosen(chosen, bug).failure !== undefined;
    });
  });
});
