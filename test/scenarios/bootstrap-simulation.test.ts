import { describe, expect, it } from 'vitest';
import { type BootstrapDecisions, bootstrapBugs, productionDecisions } from '../../simulation/bootstrap/canaries.ts';
import { bootstrapProfile, runBootstrap } from '../../simulation/bootstrap/run.ts';
import { renderFailure } from '../../simulation/report.ts';
import { nodesOfSeed } from '../../simulation/run.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { expectCaught } from './planted-bugs.ts';

const seconds = 10;
const seeds = Array.from({ length: 60 }, (_, at) => at + 1);

function runSeed(seed: number, canary: Partial<BootstrapDecisions> = {}) {
  return runBootstrap({
    seed,
    seconds,
    nodes: nodesOfSeed(seed),
    decisions: { ...productionDecisions, ...canary },
  });
}

describe('simulation of nodes that are emptied, join and move while databases are dropped', () => {
  it('keeps every promise', () => {
    for (const seed of seeds.slice(0, sizeOfRun(20, seeds.length))) {
      const command = { seed, seconds, profile: bootstrapProfile, nodes: nodesOfSeed(seed), canary: undefined };
      expect(renderFailure({ result: runSeed(seed), command, commit: 'this', traceLines: 30 })).toBeUndefined();
    }
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(runSeed(3).world.trace.fingerprint()).toBe(runSeed(3).world.trace.fingerprint());
  });

  it.each(Object.entries(bootstrapBugs))('catches the planted bug %s', (_name, bug) => {
    expectCaught({ ...bug, seedsMax: seeds.length }, (seed) =>
      runSeed(seed, bug.canary).failure?.violations.some(({ checker }) => checker === bug.checker),
    );
  });
});
