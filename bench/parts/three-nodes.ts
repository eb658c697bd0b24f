/**
 * Three nodes of Tercet beside three of etcd, MongoDB and CouchDB. All clusters run at once and are loaded in turns, so that the
 * two figures of a row are seconds apart: the speed of a shared machine changes from minute to minute.
 *
 * Client and nodes share the cores, so a heavy client would slow its own system. Every system is therefore reached on raw sockets,
 * and each rate comes with the processor time of its client. etcd's npm client stands only beside Tercet's typed client.
 */

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterSystem, RunningCluster } from '../clusters/cluster.ts';
import { couchdbCluster } from '../clusters/couchdb.ts';
import { etcdByGateway, etcdByGrpc, etcdByNpmClient } from '../clusters/etcd.ts';
import { mongoReplicaSet } from '../clusters/mongodb.ts';
import { tercetCluster } from '../clusters/tercet.ts';
import { warmUp } from '../clusters/warm-up.ts';
import { cpuMicroseconds, loadCluster, wholeCpuMicroseconds } from '../processes.ts';
import type { BenchSample } from '../rows.ts';
import { gapMs } from '../three-nodes/gap.ts';
import { rowsIn, samplesOf, type ThreeNodesMeasurement } from '../three-nodes/rows.ts';
import { untilCopied } from './multi-leader.ts';
import { type BenchPart, type BenchPartContext, inDirectory, preparedClusters } from './part.ts';

/** Each with the word of `--systems` that asks for it. */
const known = {
  'single-leader': ['tercet', () => tercetCluster(undefined, 'single-leader')],
  leaderless: ['tercet', () => tercetCluster(undefined, 'leaderless')],
  'multi-leader': ['tercet', () => tercetCluster(undefined, 'multi-leader')],
  etcd: ['etcd-grpc', etcdByGrpc],
  mongodb: ['mongodb', mongoReplicaSet],
  couchdb: ['couchdb', couchdbCluster],
} as const;

type Name = keyof typeof known;
type RateMeasurement = readonly [
  figure: ThreeNodesMeasurement,
  cluster: Name,
  library?: 'tercet-client' | 'tercet-socket' | 'etcd-npm',
];

interface Running extends RunningCluster {
  readonly system: ClusterSystem;
}

const measurements: readonly RateMeasurement[] = [
  ['put-leader', 'couchdb'],
  ['put-leader', 'mongodb'],
  ['put-leader', 'single-leader'],
  ['put-leader', 'etcd'],
  ['put-follower', 'single-leader'],
  ['put-follower', 'etcd'],
  ['put-64', 'couchdb'],
  ['put-64-leader', 'mongodb'],
  ['put-64-leader', 'single-leader'],
  ['put-64', 'single-leader'],
  ['put-socket-leader', 'single-leader', 'tercet-socket'],
  ['put-64-leader', 'etcd'],
  ['put-64', 'etcd'],
  ['put-leaderless', 'leaderless'],
  ['put-multi-leader', 'multi-leader'],
  ['put-client', 'single-leader', 'tercet-client'],
  ['put-client-leader', 'single-leader', 'tercet-client'],
  ['put-client', 'etcd', 'etcd-npm'],
  ['get-64', 'couchdb'],
  ['get-64', 'single-leader'],
  ['get-64', 'etcd'],
  ['get-64-leader', 'etcd'],
  ['get-64-leader', 'single-leader'],
  ['get-client', 'single-leader', 'tercet-client'],
  ['get-client', 'etcd', 'etcd-npm'],
];

function cpuOf({ pids }: RunningCluster, read: (pid: number) => number | undefined): number {
  return pids.reduce((sum, pid) => sum + (read(pid) ?? Number.NaN), 0);
}

function connectionsOf(figure: ThreeNodesMeasurement, { addresses, leader }: RunningCluster) {
  if (figure === 'put-leader') return { addresses: [leader], connections: 1 };
  if (figure === 'put-follower')
    return { addresses: [addresses.find(({ port }) => port !== leader.port)!], connections: 1 };
  return { addresses: /(64|client|socket)-leader$/.test(figure) ? [leader] : addresses, connections: 64 };
}

async function measureRate(
  { settings }: BenchPartContext,
  cluster: Running,
  measurement: RateMeasurement,
  round: number,
): Promise<BenchSample[]> {
  const [figure, , library] = measurement;
  const cpuBefore = cpuOf(cluster, wholeCpuMicroseconds);
  const { clientMicroseconds, latenciesMs, nextIndex, requests, seconds } = await loadCluster({
    protocol: library ?? cluster.system.protocol,
    ...connectionsOf(figure, cluster),
    load: figure.startsWith('get')
      ? { kind: 'get', prefix: 'd', documents: settings.groupDocuments }
      : { kind: 'put', prefix: `t${round}-${measurements.indexOf(measurement)}-` },
    warmUpSeconds: figure === 'put-cold' ? 0 : settings.turns.leadInSeconds,
    secondsMax: settings.turns.seconds,
    requestsMax: Number.MAX_SAFE_INTEGER,
  });
  // Copying that is left at the end counts, so that a node gains nothing by falling behind.
  const lateMs = figure === 'put-multi-leader' ? await untilCopied(cluster) : 0;
  return samplesOf(library === 'etcd-npm' ? library : cluster.system.name, figure, {
    value: requests / (seconds + lateMs / 1_000),
    p50Ms: latenciesMs.p50,
    p99Ms: latenciesMs.p99,
    nodesMicroseconds: (cpuOf(cluster, wholeCpuMicroseconds) - cpuBefore) / nextIndex,
    clientMicroseconds: clientMicroseconds / requests,
  });
}

async function* measureRates(
  context: BenchPartContext,
  running: ReadonlyMap<Name, Running>,
): AsyncIterable<BenchSample[]> {
  const { progress, settings } = context;
  const hasNpmClient = preparedClusters(context, [['etcd-npm', etcdByNpmClient]]).length > 0;
  const warming = { progress, settings: { ...settings, groupWarmUpSeconds: settings.turns.warmUpSeconds } };
  for (const [name, cluster] of running) {
    if (name === 'single-leader') yield measureRate(context, cluster, ['put-cold', name], 0);
    await warmUp(warming, 'three-nodes', cluster.system, cluster);
    if (name === 'multi-leader') await untilCopied(cluster);
  }
  for (let round = 1; round <= settings.rounds; round++) {
    for (const measurement of round % 2 === 1 ? measurements : measurements.toReversed()) {
      const cluster = running.get(measurement[1]);
      if (cluster === undefined || (measurement[2] === 'etcd-npm' && !hasNpmClient)) continue;
      await context.turn(`three-nodes: ${measurement.join(', ')}, round ${round} of ${settings.rounds}`);
      yield measureRate(context, cluster, measurement, round).catch((error: Error) => {
        context.problem(`three-nodes, ${measurement.join(', ')}: ${error.message}`);
        return [];
      });
    }
  }
}

async function* measureIdle(
  context: BenchPartContext,
  running: ReadonlyMap<Name, Running>,
): AsyncIterable<BenchSample[]> {
  context.progress('idle');
  const clusters = [...running.values()];
  const watchedMs = 1_000 * context.settings.idleSeconds;
  await pause(2 * watchedMs);
  const before = clusters.map((cluster) => cpuOf(cluster, cpuMicroseconds));
  await pause(watchedMs);
  yield clusters.flatMap((cluster, at) => {
    const usedMs = (cpuOf(cluster, cpuMicroseconds) - before[at]!) / 1_000 / cluster.pids.length;
    return samplesOf(cluster.system.name, 'idle', { value: (100 * usedMs) / watchedMs });
  });
}

/** Runs those of the named clusters that are asked for and installed, all at once. */
async function* whileAllRun(
  context: BenchPartContext,
  names: readonly Name[],
  measure: typeof measureRates,
): AsyncIterable<BenchSample[]> {
  const running = new Map<Name, Running>();
  try {
    for (const name of names)
      for (const system of preparedClusters(context, [known[name]]))
        running.set(name, { ...(await system.start(await mkdtemp(join(context.directory, name)))), system });
    yield* measure(context, running);
  } finally {
    await Promise.all([...running.values()].map(({ stop }) => stop()));
  }
}

async function* measureGaps(context: BenchPartContext): AsyncIterable<BenchSample[]> {
  const { settings } = context;
  for (const system of preparedClusters(context, [known['single-leader'], ['etcd-http', etcdByGateway]]))
    for (const [figure, signal] of [
      ['gap-killed', 'SIGKILL'],
      ['gap-silent', 'SIGSTOP'],
    ] as const)
      for (let round = 1; round <= settings.rounds; round++) {
        await context.turn(`failover: ${figure}, ${system.name}, round ${round} of ${settings.rounds}`);
        yield inDirectory(context, async (directory) => {
          const cluster = await system.start(directory);
          const value = await gapMs(cluster, system.protocol, signal).finally(cluster.stop);
          return samplesOf(system.name, figure, { value });
        });
      }
}

/** A failure leaves the samples that came before it. */
function partOf(name: string, rows: BenchPart['rows'], measure: typeof measureGaps): BenchPart {
  async function run(context: BenchPartContext): Promise<readonly BenchSample[]> {
    const samples: BenchSample[] = [];
    try {
      for await (const some of measure(context)) samples.push(...some);
    } catch (error) {
      context.problem(`${name}: ${(error as Error).message}`);
    }
    return samples;
  }
  return { rows, run };
}

export const threeNodes = partOf('three-nodes', rowsIn('requests/s'), (context) =>
  whileAllRun(context, Object.keys(known) as Name[], measureRates),
);
export const idle = partOf('idle', rowsIn('percent'), (context) =>
  whileAllRun(context, ['single-leader', 'etcd', 'couchdb'], measureIdle),
);
export const failover = partOf('failover', rowsIn('milliseconds'), measureGaps);
