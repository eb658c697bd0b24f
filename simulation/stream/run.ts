/**
 * One run of the streams between regions from one seed. First clients write and everything may break. After the mending all
 * regions must become equal. Then the run checks the costs: of rest, of a new leader, and of large writes for other databases.
 */

import type { ReplicationTopology } from '../../src/core/config/config.ts';
import { findFailure } from '../failure.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import { newsWaitMs } from './region.ts';
import { StreamRegions, type StreamRegionsOptions } from './regions.ts';

export const streamProfiles: ReadonlyMap<string, ReplicationTopology> = new Map([
  ['stream', 'all'],
  ['stream-ring', 'ring'],
  ['stream-star', 'star:r2'],
]);

export interface StreamRunOptions extends StreamRegionsOptions {
  readonly seed: number;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
}

const calmMs = 2_000;
const drainMsMax = 60_000;

export function runStream(options: StreamRunOptions): RunSummary {
  const world = new SimulatedWorld(options.seed);
  const regions = new StreamRegions(world, options);
  const failure = findFailure(new Set(['liveness']), () => {
    useAndBreak(world, regions, options.seconds);
    for (const check of [checkEquality, checkRest, checkNewLeader, checkFairness]) check(world, regions);
    return regions.watch.violations;
  });
  const simulatedSeconds = world.now() / 1_000_000;
  return { seed: options.seed, world, records: regions.written, simulatedSeconds, failure };
}

function useAndBreak(world: SimulatedWorld, regions: StreamRegions, seconds: number): void {
  const random = world.random.fork('pace');
  const faults = random.pick([0.03, 0.1]);
  while (world.now() < microsecondsOf(seconds * 1_000)) {
    wait(world, random.between(0, 25));
    if (random.chance(faults)) regions.breakSomething();
    else regions.use();
  }
  regions.heal();
}

/** All regions become equal, and each link says so in the form that the removal of a node needs. */
function checkEquality(world: SimulatedWorld, regions: StreamRegions): void {
  const { all, watch } = regions;
  runUntilIdle(world, regions);
  watch.mustBeEqual('equality', all, all[0]!.replicas.keys());
  for (const { reader, source, target } of regions.links) {
    if (reader.countMissing() > 0) watch.report('progress', `${target.name} shows missing documents of ${source.name}`);
    for (const [database, { end }] of source.replicas) {
      const progress = reader.progress(database, world.now() / 1_000);
      const { error, lagMs, pending, through = '0' } = progress;
      if (error === undefined && lagMs === 0 && pending === 0 && Number.parseInt(through, 10) === end.place) continue;
      const shown = JSON.stringify(progress);
      watch.report('progress', `${target.name} shows ${shown} for ${database} of ${source.name} at ${end.place}`);
    }
  }
}

/** At rest each link only repeats its question. */
function checkRest(world: SimulatedWorld, { links, watch }: StreamRegions): void {
  const count = () => Object.values(watch.effects).reduce((sum, each) => sum + each);
  const before = count();
  wait(world, newsWaitMs);
  if (count() - before > links.length) watch.report('cost', `${count() - before} effects at rest`);
}

/** A new leader compares only the revisions that it missed. */
function checkNewLeader(world: SimulatedWorld, regions: StreamRegions): void {
  const { all, watch } = regions;
  const [one, other] = world.random.fork('leader').sample(all, 2);
  // The first change of leader brings back checkpoints that a disk lost.
  one!.changeLeader();
  runUntilIdle(world, regions);
  const before = watch.compared;
  one!.changeLeader();
  regions.write(other!, [...other!.replicas.values()][0]!, ['missed']);
  runUntilIdle(world, regions);
  const compared = watch.compared - before;
  if (compared > regions.links.length) watch.report('cost', `${compared} revisions were compared for one write`);
}

/** Large attachments in one database and an import into a second one do not hold up the others. */
function checkFairness(world: SimulatedWorld, regions: StreamRegions): void {
  const { all, watch } = regions;
  const region = world.random.fork('fairness').pick(all);
  const [photos, imported, ...others] = [...region.replicas].slice(0, 5);
  const ids = (length: number) => Array.from({ length }, (_, number) => `new${number}`);
  regions.write(region, photos![1], ids(40), 60_000);
  regions.write(region, imported![1], ids(300), 20);
  wait(world, 200);
  for (const [at, [, replica]] of others.entries()) regions.write(region, replica, ids(1 + 4 * at));
  wait(world, 1_000);
  watch.mustBeEqual('fairness', all, new Map(others).keys());
}

/** Waits until no reader has work. */
function runUntilIdle(world: SimulatedWorld, { watch }: StreamRegions): void {
  const work = () => watch.effects.read + watch.effects.write + watch.effects.save + watch.effects.recheck;
  for (let waitedMs = 0; waitedMs < drainMsMax; waitedMs += calmMs) {
    const before = work();
    wait(world, calmMs);
    if (work() === before) return;
  }
  watch.report('liveness', 'the streams do not come to rest');
}

function wait(world: SimulatedWorld, ms: number): void {
  world.runUntil(world.now() + microsecondsOf(ms));
}
