/**
 * One run from one seed: safety, liveness, agreement.
 *
 *     safety      every fault of the profile; no answer may be wrong, even if few requests succeed
 *     liveness    a majority is mended, the others stay broken: writes must go on
 *     agreement   all is mended, the clients stop: all nodes must reach the same state
 *
 * The kinds of failure have an order: a crash of the code hides all later failures, and a wrong answer matters more than a
 * missing one.
 */

import { raftDefaults } from '../src/replication/log/group/raft/state.ts';
import type { Canary } from './canaries.ts';
import { checkConvergence } from './checkers/convergence.ts';
import { checkDurability } from './checkers/durability.ts';
import { checkLateWrites } from './checkers/late-writes.ts';
import { checkLinearizability, checkTransactions } from './checkers/linearizability.ts';
import { checkLeaderDisk, checkLiveness } from './checkers/liveness.ts';
import { checkSessions } from './checkers/session.ts';
import { SimulatedCluster } from './cluster.ts';
import { findFailure, type SimulationFailure } from './failure.ts';
import type { ClientRecord, Violation } from './history.ts';
import { Nemesis } from './nemesis.ts';
import { SimulatedOperator } from './operator.ts';
import { drawFaults, type FaultKind, type FaultProfile } from './profiles.ts';
import type { ReplicaSettings } from './replica.ts';
import { TransactionClient } from './transaction-client.ts';
import { SingleLeaderWorkload } from './workload.ts';
import { microsecondsOf, SimulatedWorld } from './world.ts';

export interface RunOptions {
  readonly seed: number;
  readonly nodes: number;
  readonly profile: FaultProfile;
  readonly canary: Canary;
  /** Simulated seconds of the safety phase. The other phases have fixed lengths. */
  readonly seconds: number;
}

/** The result of a run, for any strategy. */
export interface RunSummary {
  readonly seed: number;
  readonly world: SimulatedWorld;
  readonly failure: SimulationFailure | undefined;
  readonly records: readonly unknown[];
  /** Simulated time of the run, in seconds. */
  readonly simulatedSeconds: number;
}

export interface RunResult extends RunSummary {
  readonly records: readonly ClientRecord[];
}

const livenessSeconds = 6;
const livenessWritesMin = 3;
/** Entries are recovered slowly: with the smallest limits, a few of them in a third of a second. */
const agreementSecondsMax = 30;
const stuckCheckers = new Set(['liveness', 'catching-up']);

/** Three nodes for even seeds, five for odd ones. */
export function nodesOfSeed(seed: number): number {
  return seed % 2 === 0 ? 3 : 5;
}

interface Running {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly operator: SimulatedOperator;
  readonly workload: SingleLeaderWorkload;
  readonly nemesis: Nemesis;
  readonly transacting: readonly TransactionClient[];
}

export function run(options: RunOptions): RunResult {
  const running = prepare(options);
  const { world, workload } = running;
  const failure = findFailure(stuckCheckers, () => runPhases(running, options.seconds));
  const simulatedSeconds = world.now() / 1_000_000;
  return {
    seed: options.seed,
    world,
    failure,
    records: workload.records(),
    simulatedSeconds,
  };
}

function prepare({ seed, nodes, profile, canary }: RunOptions): Running {
  const world = new SimulatedWorld(seed);
  const faults = drawFaults(profile, world.random.fork('faults'));
  const settings = settingsFrom(world, faults);
  const { driftMillionthsMax } = profile;
  const cluster = new SimulatedCluster({
    world,
    nodes,
    settings,
    canary,
    driftMillionthsMax,
    hasWitness: faults.includes('witness'),
    hasMoves: faults.includes('move'),
  });
  const operator = new SimulatedOperator({
    world,
    cluster,
    isHasty: faults.includes('hasty_vote'),
    appointsLeaders: faults.includes('appointed'),
  });
  const random = world.random.fork('workload');
  const workload = new SingleLeaderWorkload({
    world,
    cluster,
    clients: random.between(2, 6),
    documents: random.between(1, 4),
    thinkMsMax: random.pick(faults.includes('pacing') ? [5, 200, 4_000] : [20, 60, 200]),
  });
  const nemesis = new Nemesis({ world, cluster, operator, profile, faults, canary });
  const transacting = Array.from(
    { length: profile.transactionClients ?? 0 },
    (_, at) => new TransactionClient(`x${at + 1}`, workload),
  );
  return { world, cluster, operator, workload, nemesis, transacting };
}

/** Small random limits for each run, so that rare situations of production are frequent here. */
export function settingsFrom(world: SimulatedWorld, faults: readonly FaultKind[]): ReplicaSettings {
  const random = world.random.fork('settings');
  return {
    tickMs: 25,
    isPaced: faults.includes('pacing'),
    // The writes of the losing side of a forced membership are recovered from its log.
    logEntriesKept: faults.includes('force') ? 100_000 : random.pick([5, 20, 200]),
    recoveredOfferMs: 300,
    raft: {
      ...raftDefaults,
      leaderChoice: faults.includes('appointed') ? 'appointed' : 'elected',
      leaseTicks: random.pick([0, 8]),
      appendBytesMax: random.pick([1, 1, 300, 1_000_000]),
      inflightAppendsMax: random.pick([1, 4, 64]),
      uncommittedBytesMax: random.pick([600, 64_000_000]),
      promotionLagEntriesMax: random.pick([5, 1_000]),
      stateTransferTicksMax: 20,
      diskSilenceTicksMax: random.pick([20, 60]),
    },
  };
}

function runPhases(
  { world, cluster, operator, workload, nemesis, transacting }: Running,
  seconds: number,
): Violation[] {
  cluster.start();
  operator.start();
  workload.start();
  for (const client of transacting) client.think();
  nemesis.start();
  world.runUntil(microsecondsOf(seconds * 1_000));
  const hasMajority = () => cluster.isMajority(cluster.nodes.map(({ id }) => id));
  if (!hasMajority()) {
    // The first voter of a group takes back the vote of a second one, once that node is back with an empty disk.
    nemesis.healAll();
    world.runUntil(world.now() + microsecondsOf(livenessSeconds * 1_000));
    if (!hasMajority()) return [{ checker: 'liveness', message: 'the group needs the vote of a lost disk' }];
  }
  workload.probe(nemesis.healMajority());
  const healedAt = world.now();
  const dueAt = healedAt + microsecondsOf(livenessSeconds * 1_000);
  world.runUntil(dueAt);
  const leader = cluster.leader();
  const leaderAtEnd = leader && { id: leader.id, silentMs: leader.disk.silentMs() };
  nemesis.healAll();
  workload.stop();
  const end = world.now() + microsecondsOf(agreementSecondsMax * 1_000);
  runUntilIdle(world, cluster, end);
  cluster.seeEnd();
  const records = cluster.truth().binding(workload.records());
  const applied = cluster.appliedWrites();
  return [
    ...cluster.fencing.finish(records),
    ...checkLinearizability(records),
    ...checkTransactions(cluster.truth().bindingTransactions(transacting.flatMap((client) => client.records))),
    ...checkDurability({ records, applied, recovered: cluster.recoveredValues() }),
    ...checkSessions({ records, applied }),
    ...checkLateWrites(applied),
    ...checkConvergence(cluster.finalStates()),
    ...checkLiveness({ records, healedAt, dueAt, writesMin: livenessWritesMin }),
    ...checkLeaderDisk(leaderAtEnd),
  ];
}

/** Waits until the nodes agree, and then a while longer to see whether they stay so. */
function runUntilIdle(world: SimulatedWorld, cluster: SimulatedCluster, end: number): void {
  const stepMicroseconds = microsecondsOf(500);
  for (let calm = 0; calm < 4 && world.now() < end;) {
    world.runUntil(Math.min(end, world.now() + stepMicroseconds));
    const isCalm = !cluster.isHandingOver() && checkConvergence(cluster.finalStates()).length === 0;
    calm = isCalm ? calm + 1 : 0;
  }
}
