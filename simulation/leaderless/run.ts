/**
 * One run of a leaderless database from one seed. First all faults of the profile may happen. Then everything is mended, the
 * clients stop, and the ways of repair that the run has must make the replicas equal again.
 */

import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import type { LeaderlessCanary } from './canaries.ts';
import {
  checkAges,
  checkEquality,
  checkLosses,
  checkMonotonic,
  checkReads,
  checkSiblings,
  checkTombstones,
  type LeaderlessEvidence,
} from './checkers.ts';
import { LeaderlessCluster } from './cluster.ts';
import type { LeaderlessRecord } from './history.ts';
import { withoutStrays } from './losses.ts';
import { LeaderlessNemesis } from './nemesis.ts';
import { LeaderlessOperator } from './operator.ts';
import { hintsSuffice, type LeaderlessProfile } from './profiles.ts';
import { buildLeaderlessSettings } from './settings.ts';
import { LeaderlessWorkload } from './workload.ts';

export interface LeaderlessRunOptions {
  readonly seed: number;
  readonly nodes: number;
  readonly profile: LeaderlessProfile;
  readonly canary: LeaderlessCanary;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
}

export interface LeaderlessRunResult extends RunSummary {
  readonly records: readonly LeaderlessRecord[];
  readonly settings: LeaderlessSettings;
}

const drainSecondsMax = 20;
const stuckCheckers = new Set(['convergence']);

export function runLeaderless({ seed, nodes, profile, canary, seconds }: LeaderlessRunOptions): LeaderlessRunResult {
  const world = new SimulatedWorld(seed);
  const settings = settingsOfSeed(world, nodes, profile);
  world.note('run', 'settings', settings);
  const isReplacing = profile.spares > 0;
  const cluster = new LeaderlessCluster({
    world,
    settings,
    canary,
    isReplacing,
    nodes: nodes + profile.spares,
  });
  const random = world.random.fork('workload');
  const workload = new LeaderlessWorkload({
    world,
    cluster,
    clients: random.between(2, 4),
    documents: random.between(1, profile.documentsMax),
    deletions: profile.deletions,
    oldEdits: profile.oldEdits,
    thinkMsMax: random.pick([60, 150, 300]),
  });
  const nemesis = new LeaderlessNemesis(world, cluster, profile);
  const operator = new LeaderlessOperator(world, cluster);
  const failure = findFailure(stuckCheckers, () => {
    cluster.start();
    workload.start();
    nemesis.start();
    if (isReplacing) operator.start();
    world.runUntil(microsecondsOf(seconds * 1_000));
    operator.stop();
    nemesis.healAll();
    workload.stop();
    runUntilIdle(world, { cluster, operator, workload });
    return judged(
      {
        records: withoutStrays(workload.records(), cluster.oracle),
        finals: cluster.finals(),
        oracle: cluster.oracle,
      },
      settings,
      profile,
    );
  });
  return {
    seed,
    world,
    settings,
    records: workload.records(),
    simulatedSeconds: world.now() / 1_000_000,
    failure,
  };
}

/** Random settings: counts overlap in most runs, and some runs have each way of repair switched off. */
function settingsOfSeed(world: SimulatedWorld, nodes: number, profile: LeaderlessProfile): LeaderlessSettings {
  const random = world.random.fork('settings');
  const n = nodes === 3 ? 3 : random.pick([3, 3, 5]);
  const majority = Math.floor(n / 2) + 1;
  const counts = random.chance(0.75)
    ? random.pick([
        { r: majority, w: majority },
        { r: majority, w: majority },
        { r: 1, w: n },
        { r: n, w: 1 },
      ])
    : random.pick([
        { r: 1, w: 1 },
        { r: 1, w: majority },
      ]);
  const quorum = random.chance(0.7) ? 'strict' : 'sloppy';
  return buildLeaderlessSettings(
    {
      n,
      ...counts,
      quorum,
      resolver: random.pick(['siblings', 'siblings', 'siblings', 'last-write-wins', 'merge']),
      hints: random.chance(0.7),
      readRepair: random.pick(['off', 'async', 'blocking']),
      antiEntropy: random.chance(0.75),
      readTimeoutMs: 400,
      writeTimeoutMs: 500,
      hintWindowMs: quorum === 'strict' ? random.pick([1_000, 600_000]) : 600_000,
      tombstoneHorizonMs: random.pick([1_500, 1_500, 60_000]),
      ...profile.settings,
      ...random.pick(profile.variants),
    },
    nodes,
  );
}

interface RunParticipants {
  readonly cluster: LeaderlessCluster;
  readonly operator: LeaderlessOperator;
  readonly workload: LeaderlessWorkload;
}

function runUntilIdle(world: SimulatedWorld, { cluster, operator, workload }: RunParticipants): void {
  const { readRepair } = cluster.settings;
  const end = world.now() + microsecondsOf(drainSecondsMax * 1_000);
  // Messages arrive, and writes under way reach their time limits.
  world.runUntil(world.now() + microsecondsOf(2_500));
  const isIdle = () => operator.isIdle() && isWhole(cluster);
  world.runUntil(end, () => isIdle() && (!cluster.settings.antiEntropy || cluster.isEqual()));
  if (readRepair === 'off') return;
  const ids = [...new Set(workload.records().map(({ id }) => id))];
  let isRead = false;
  workload.readAll([...ids, ...ids], () => {
    isRead = true;
  });
  world.runUntil(end, () => isRead);
  world.runUntil(world.now() + microsecondsOf(500));
}

function isWhole(cluster: LeaderlessCluster): boolean {
  return cluster.owners.every((node) => node.isWhole());
}

function judged(evidence: LeaderlessEvidence, settings: LeaderlessSettings, profile: LeaderlessProfile): Violation[] {
  const violations = [
    ...checkLosses(evidence),
    ...checkReads(evidence),
    ...checkMonotonic(evidence),
    ...checkSiblings(evidence),
    ...checkTombstones(evidence),
    ...checkAges(evidence, settings),
  ];
  const { antiEntropy, hints, readRepair, resolver } = settings;
  if (antiEntropy || readRepair !== 'off') violations.push(...checkEquality(evidence));
  else if (hints && resolver === 'siblings' && hintsSuffice(profile)) {
    violations.push(...checkEquality(evidence, evidence.oracle.excused()));
  }
  return violations;
}
