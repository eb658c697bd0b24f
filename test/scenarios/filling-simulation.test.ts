import { describe, expect, it } from 'vitest';
import { type Decisions, fillingBugs, productionDecisions } from '../../simulation/filling/canaries.ts';
import { fillingProfile, runFilling } from '../../simulation/filling/run.ts';
import { renderFailure } from '../../simulation/report.ts';
import { nodesOfSeed } from '../../simulation/run.ts';

const seconds = 10;
const seedsFrom = (first: number) => Array.from({ length: 60 }, (_, at) => first + at);

function runSeed(seed: number, canary: Partial<Decisions> = {}) {
  return runFilling({
    seed,
    seconds,
    nodes: nodesOfSeed(seed),
    decisions: { ...productionDecisions, ...canary },
  });
}

describe('simulation of nodes that are emptied, join and move while databases are dropped', () => {
  it('keeps every promise', () => {
    for (const seed of seedsFrom(1)) {
      const command = { seed, seconds, profile: fillingProfile, nodes: nodesOfSeed(seed), canary: undefined };
      expect(
        renderFailure({ result: runSeed(seed), command, commit: 'this', traceLines: 30 }),
      ).toBeUndefined();
    }
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(runSeed(3).world.trace.fingerprint()).toBe(runSeed(3).world.trace.fingerprint());
  });

  it.each(Object.entries(fillingBugs))(
    'catches the planted bug %s',
    (_name, { canary, checker, explanation, seedFirst = 1 }) => {
      const isCaught = (seed: number) =>
        runSeed(seed, canary).failure?.violations.some((found) => found.checker === checker);
      expect(seedsFrom(seedFirst).some(isCaught), explanation).toBe(true);
    },
  );
});
