import { describe, expect, it } from 'vitest';
import { nodesOfSeed } from '../../simulation/run.ts';
import { type StreamBug, streamBugNamed, streamBugs } from '../../simulation/stream/canaries.ts';
import { runStream, streamProfiles } from '../../simulation/stream/run.ts';
import type { ReplicationTopology } from '../../src/core/config/config.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { expectCaught } from './planted-bugs.ts';

function run(seed: number, topology: ReplicationTopology, bug?: StreamBug) {
  return runStream({ seed, nodes: nodesOfSeed(seed), seconds: 3, topology, bug });
}

const seeds = (length: number) => Array.from({ length }, (_, at) => at + 1);

describe('simulation of the stream between leaders', () => {
  it.each([...streamProfiles])('keeps every promise under %s', (_profile, topology) => {
    for (const seed of seeds(sizeOfRun(2, 6))) expect(run(seed, topology).failure, `seed ${seed}`).toBeUndefined();
  });

  it('has the same events in the same order when a seed is run again', () => {
    expect(run(2, 'all').world.trace.fingerprint()).toBe(run(2, 'all').world.trace.fingerprint());
  });

  it.each(Object.entries(streamBugs))('catches the planted bug %s', (name, bug) => {
    expectCaught({ ...bug, seedsMax: 30 }, (seed) =>
      run(seed, 'ring', streamBugNamed(name)).failure?.violations.some(({ checker }) => checker === bug.checker),
    );
  });
});
