import { describe, expect, it } from 'vitest';
import { secondsDefault } from '../../simulation/options.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';
import { failureOf, runChosen } from './chosen-runs.ts';

const seedsInAll = sizeOfRun(10, 60);
const seedsInOne = 5;
const secondsShort = 4;

describe('simulation: three and five nodes under every fault', () => {
  const blocks = Array.from({ length: seedsInAll / seedsInOne }, (_, index) => index * seedsInOne + 1);

  it.each(blocks)('keeps every promise in five seeds from %i on', (first) => {
    for (let seed = first; seed < first + seedsInOne; seed += 1) {
      const nodes = nodesOfSeed(seed);
      expect(failureOf({ seed, nodes, seconds: secondsShort, profile: 'all' })).toBeUndefined();
    }
  });

  it.each(['refill', 'regrow', 'grow', 'replace'])('keeps its majority through changes of members: %s', (profile) => {
    for (const seed of casesOfRun([1], [2])) {
      expect(failureOf({ seed, nodes: nodesOfSeed(seed), seconds: secondsDefault, profile })).toBeUndefined();
    }
  });

  it.each(casesOfRun([1, 2], [3, 4, 5, 6]))('keeps transactions whole and in one order: seed %i', (seed) => {
    expect(
      failureOf({ seed, nodes: nodesOfSeed(seed), seconds: secondsShort, profile: 'transactions' }),
    ).toBeUndefined();
  });

  it.each(casesOfRun([1, 2], [3, 4]))(
    'keeps every promise at rest, with held commits and false alarms: seed %i',
    (seed) => {
      expect(failureOf({ seed, nodes: nodesOfSeed(seed), seconds: secondsShort, profile: 'pacing' })).toBeUndefined();
    },
  );
});

describe('simulation: one seed is one run', () => {
  const chosen = { seed: 7, nodes: 5, seconds: secondsShort, profile: 'all' };

  it('has the same events in the same order when it is run again', () => {
    const [first, second] = [runChosen(chosen), runChosen(chosen)];
    expect(second.world.trace.fingerprint()).toBe(first.world.trace.fingerprint());
    expect(second.world.trace.last(20_000)).toEqual(first.world.trace.last(20_000));
    expect(second.records).toEqual(first.records);
  });

  it('has other events under another seed', () => {
    const other = runChosen({ ...chosen, seed: 8 });
    expect(other.world.trace.fingerprint()).not.toBe(runChosen(chosen).world.trace.fingerprint());
  });

  it('does what it is there to do: clients are answered, leaders change, nodes crash', () => {
    const { records, world } = runChosen(chosen);
    const results = new Set(records.map(({ result }) => result.kind));
    expect([...results].sort()).toEqual(expect.arrayContaining(['acknowledged', 'answered', 'conflict']));
    const happened = new Set(world.trace.last(20_000).map(({ what }) => what));
    expect([...happened]).toEqual(expect.arrayContaining(['role', 'strikes', 'heals', 'received']));
  });
});
