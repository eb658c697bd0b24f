/**
 * One run with several regions from one seed, in three phases. First all faults of the profile may happen. Then all regions are cut
 * apart, and each of them must acknowledge writes with a majority of its nodes. At last everything is mended, nobody edits, and all
 * nodes and phones must become equal.
 */

import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import type { RegionsCanary } from './canaries.ts';
import {
  checkBounds,
  checkEquality,
  checkMajorities,
  checkSequences,
  checkWrites,
  type RegionsEvidence,
} from './checkers.ts';
import type { RegionsRecord } from './history.ts';
import { replicatorOptions } from './pace.ts';
import { RegionPartitions } from './partitions.ts';
import type { RegionsProfile } from './profiles.ts';
import { SimulatedRegions } from './regions.ts';
import { requestTimeoutMs } from './replication.ts';
import { RegionsWorkload } from './workload.ts';

export interface RegionsRunOptions {
  readonly seed: number;
  /** Three stands for two regions, five for three. */
  readonly nodes: number;
  readonly profile: RegionsProfile;
  readonly canary: RegionsCanary;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
}

export interface RegionsRunResult extends RunSummary {
  readonly records: readonly RegionsRecord[];
}

const livenessSecondsMax = 6;
const drainSecondsMax = 40;
/** How long nothing may change until the regions count as calm. */
const calmSeconds = 1.5;
const stuckCheckers = new Set(['liveness']);

interface Running {
  readonly world: SimulatedWorld;
  readonly regions: SimulatedRegions;
  readonly workload: RegionsWorkload;
  readonly cuts: RegionPartitions;
}

export function runRegions(options: RegionsRunOptions): RegionsRunResult {
  const running = prepare(options);
  const { workload, world } = running;
  const failure = findFailure(stuckCheckers, () => runPhases(running, options.seconds));
  return {
    seed: options.seed,
    world,
    records: workload.records(),
    simulatedSeconds: world.now() / 1_000_000,
    failure,
  };
}

function prepare({ canary, nodes, profile, seed }: RegionsRunOptions): Running {
  const world = new SimulatedWorld(seed);
  const random = world.random.fork('regions');
  const sizes = nodes === 3 ? [3, random.pick([1, 3])] : [3, random.pick([1, 3]), random.pick([1, 2])];
  const rule = random.pick(profile.rules);
  const phones = random.between(0, profile.phonesMax);
  const topology = profile.topologies === undefined ? 'all' : random.pick(profile.topologies);
  world.note('run', 'settings', { sizes, rule, phones, topology });
  const regions = new SimulatedRegions({ world, sizes, phones, rule, canary, topology, profile: profile.inside });
  const workload = new RegionsWorkload({
    world,
    regions,
    documents: random.between(1, 3),
    deletions: profile.deletions,
    thinkMsMax: random.pick([60, 200, 500]),
  });
  return { world, regions, workload, cuts: new RegionPartitions(world, regions, profile) };
}

function runPhases({ cuts, regions, workload, world }: Running, seconds: number): readonly Violation[] {
  regions.start();
  workload.start();
  cuts.start();
  for (const { nemesis } of regions.regions) nemesis.start();
  world.runUntil(microsecondsOf(seconds * 1_000));

  const silent = new Set(regions.regions);
  for (const region of regions.regions) {
    const working = region.nemesis.healMajority().map(({ name }) => name);
    const nodes = region.nodes.filter(({ name }) => working.includes(name));
    workload.probe(region, nodes, () => silent.delete(region));
  }
  cuts.cutAll();
  world.runUntil(world.now() + microsecondsOf(livenessSecondsMax * 1_000), () => silent.size === 0);
  const stuck = [...silent].map(({ name }) => {
    const message = `${name} acknowledges nothing, cut off from the others, with a majority of its nodes`;
    return { checker: 'liveness', message };
  });

  for (const { nemesis } of regions.regions) nemesis.healAll();
  cuts.healAll();
  workload.stop();
  const isCalm = runUntilIdle(world, regions);
  const evidence = evidenceOf(regions, workload);
  return [
    ...stuck,
    ...regions.truth.violations(),
    ...regions.violations(),
    ...checkMajorities(evidence),
    ...checkWrites(evidence),
    ...checkSequences(evidence),
    ...checkEquality(evidence),
    ...checkBounds(evidence, { isCalm }),
  ];
}

function evidenceOf({ phones, regions }: SimulatedRegions, workload: RegionsWorkload): RegionsEvidence {
  const nodes = regions.flatMap((region) =>
    region.nodes.map(({ content, name }) => ({ name, content, region: region.name })),
  );
  return { records: workload.records(), nodes, phones };
}

/** Waits until nothing changes any more. False: something still does at the end. */
function runUntilIdle(world: SimulatedWorld, regions: SimulatedRegions): boolean {
  const end = world.now() + microsecondsOf(drainSecondsMax * 1_000);
  // Writes under way reach their time limits. So does a replication's request that a cut has lost, and its next attempt begins.
  world.runUntil(world.now() + microsecondsOf(requestTimeoutMs + replicatorOptions.backOff.maxMs));
  let before = '';
  let since = world.now();
  let syncsThen: readonly number[] = [];
  while (world.now() < end) {
    world.runUntil(world.now() + microsecondsOf(250));
    const present = [...regions.nodes, ...regions.phones].map(({ content }) => content.sequence).join(' ');
    const syncs = regions.phones.map((phone) => phone.syncs);
    if (present !== before) [since, syncsThen] = [world.now(), syncs];
    before = present;
    // A sync that began during a cut may hang for longer than the calm lasts, so each phone must also end its next one.
    const havePhonesSynced = syncs.every((count, at) => count >= syncsThen[at]! + 2);
    if (havePhonesSynced && world.now() - since >= microsecondsOf(calmSeconds * 1_000)) return true;
  }
  return false;
}
