import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { noRegionsCanary, type PlantedRegionsBug, regionsBugs } from '../../simulation/regions/canaries.ts';
import { regionsProfileNamed, regionsProfileNames } from '../../simulation/regions/profiles.ts';
import { type RegionsRunResult, runRegions } from '../../simulation/regions/run.ts';
import { renderFailure } from '../../simulation/report.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { expectCaught } from './planted-bugs.ts';

const usualSeconds = 3;

interface Chosen {
  readonly seed: number;
  readonly profile: string;
  readonly seconds?: number;
}

function runChosen({ profile, seconds = usualSeconds, seed }: Chosen, bug?: PlantedRegionsBug): RegionsRunResult {
  const found = regionsProfileNamed(profile);
  if (found === undefined) throw new Error(`no profile ${profile}`);
  const canary = bug?.canary ?? noRegionsCanary;
  return runRegions({ seed, nodes: nodesOfSeed(seed), seconds, profile: found, canary });
}

/** What to read when a seed fails: the report that the command line prints. */
function failureOf(chosen: Chosen): string | undefined {
  const command = { seconds: usualSeconds, ...chosen, nodes: nodesOfSeed(chosen.seed), canary: undefined };
  return renderFailure({ result: runChosen(chosen), command, commit: 'this', traceLines: 30 });
}

describe('simulation with a leader in each region', () => {
  it.each(regionsProfileNames)('keeps every promise under %s', (profile) => {
    for (const seed of profile === 'regions' ? [3, 4, 6, 8] : [4]) {
      expect(failureOf({ seed, profile })).toBeUndefined();
    }
  });

  const lines = readFileSync(new URL('../../simulation/regions/seeds.txt', import.meta.url), 'utf8').split('\n');
  const kept = lines.flatMap((line) => {
    const [, seed, profile = '', seconds = usualSeconds, cause = ''] =
      /^(\d+) (\S+)(?: (\d+))? +# (.+)$/.exec(line) ?? [];
    return seed === undefined ? [] : [{ seed: Number(seed), profile, seconds: Number(seconds), cause }];
  });

  it.each(kept)('seed $seed under $profile: $cause', (chosen) => {
    expect(failureOf(chosen)).toBeUndefined();
  });

  it('has the same events in the same order when a seed is run again', () => {
    const [first, second] = [1, 2].map(() => runChosen({ seed: 4, profile: 'regions' }));
    expect(second!.world.trace.fingerprint()).toBe(first!.world.trace.fingerprint());
    expect(second!.records).toEqual(first!.records);
  });
});

describe('simulation with a leader in each region: a planted bug is caught', () => {
  it.each(Object.entries(regionsBugs))('%s, within its number of seeds', (_name, bug) => {
    expectCaught(bug, (seed) => runChosen({ seed, profile: bug.profile }, bug).failure !== undefined);
  });
});
