/**
 * Three nodes of Tercet beside three of etcd and three of CouchDB. All clusters run at once and are loaded in turns, so that the
 * two figures of a row are seconds apart: the speed of a shared machine changes from minute to minute.
 */

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterSystem, RunningCluster } from '../clusters/cluster.ts';
import { couchdbCluster } from '../clusters/couchdb.ts';
import { etcdByGrpc } from '../clusters/etcd.ts';
import { tercetCluster } from '../clusters/tercet.ts';
import { warmUp } from '../clusters/warm-up.ts';
import { cpuMicroseconds, loadCluster } from '../processes.ts';
import type { ClusterName, Sample } from '../rows.ts';
import { gapMs } from '../three-nodes/gap.ts';
import { type Figure, threeNodesRows } from '../three-nodes/rows.ts';
import type { Protocol } from '../wires/wire.ts';
import { untilCopied } from './multi-leader.ts';
import { inDirectory, type Part, type PartContext, preparedClusters } from './part.ts';

type Name = 'single-leader' | 'leaderless' | 'multi-leader' | 'etcd' | 'couchdb';
type Turn = readonly [figure: Figure, cluster: Name, protocol?: Protocol];

interface Running extends RunningCluster {
  readonly system: ClusterSystem;
}

const turns: readonly Turn[] = [
  ['put-leader', 'couchdb'],
  ['put-leader', 'single-leader'],
  ['put-leader', 'etcd'],
  ['put-follower', 'single-leader'],
  ['put-follower', 'etcd', 'etcd-http'],
  ['put-64', 'couchdb'],
  ['put-64', 'etcd', 'etcd-http'],
  ['put-leaderless', 'leaderless'],
  ['put-64', 'single-leader'],
  ['put-64', 'etcd'],
  ['put-client', 'single-leader', 'tercet-client'],
  ['put-multi-leader', 'multi-leader'],
  ['get-64', 'couchdb'],
  ['get-64', 'single-leader'],
  ['get-64', 'etcd'],
  ['get-client', 'single-leader', 'tercet-client'],
];

/** A figure stands in every row that compares it. */
function samplesOf(name: ClusterName, figure: Figure, found: Omit<Sample, 'row' | 'system'>): Sample[] {
  return [...threeNodesRows].flatMap(([row, { against, beside, figure: own }]): Sample[] => {
    if (name === 'tercet' && own === figure) return [{ row, system: name, ...found }];
    const isBeside = name === (beside === 'warm' ? 'tercet' : beside);
    return isBeside && against === figure ? [{ row, system: beside, ...found }] : [];
  });
}

function cpuOf({ pids }: RunningCluster): number {
  return pids.reduce((sum, pid) => sum + (cpuMicroseconds(pid) ?? Number.NaN), 0);
}

async function measureRate(
  { settings }: PartContext,
  cluster: Running,
  turn: Turn,
  round: number,
): Promise<Sample[]> {
  const { addresses, leader, system } = cluster;
  const [figure, , protocol = system.protocol] = turn;
  const follower = addresses.find(({ port }) => port !== leader.port)!;
  const only = figure === 'put-leader' ? leader : figure === 'put-follower' ? follower : undefined;
  const cpuBefore = cpuOf(cluster);
  const { latenciesMs, nextIndex, requests, seconds } = await loadCluster({
    protocol,
    addresses: only ? [only] : addresses,
    connections: only ? 1 : 64,
    load: figure.startsWith('get')
      ? { kind: 'get', prefix: 'd', documents: settings.groupDocuments }
      : { kind: 'put', prefix: `t${round}-${turns.indexOf(turn)}-` },
    warmUpSeconds: figure === 'put-cold' ? 0 : settings.warmUpSeconds,
    secondsMax: settings.secondsPerMeasurement,
    requestsMax: Number.MAX_SAFE_INTEGER,
  });
  // Copying that is left at the end counts, so that a node gains nothing by falling behind.
  const lateMs = figure === 'put-multi-leader' ? await untilCopied(cluster) : 0;
  const name = protocol === 'etcd-http' ? protocol : system.name;
  const rate = {
    value: requests / (seconds + lateMs / 1_000),
    p50Ms: latenciesMs.p50,
    p99Ms: latenciesMs.p99,
  };
  const cpu = { value: (cpuOf(cluster) - cpuBefore) / nextIndex };
  return [...samplesOf(name, figure, rate), ...(figure === 'put-64' ? samplesOf(name, 'put-cpu', cpu) : [])];
}

async function measureIdle({ settings }: PartContext, clusters: readonly Running[]): Promise<Sample[]> {
  const watchedMs = 1_000 * settings.idleSeconds;
  await pause(2 * watchedMs);
  const before = clusters.map(cpuOf);
  await pause(watchedMs);
  return clusters.flatMap((cluster, at) => {
    const usedMs = (cpuOf(cluster) - before[at]!) / 1_000 / cluster.pids.length;
    return samplesOf(cluster.system.name, 'idle', { value: (100 * usedMs) / watchedMs });
  });
}

async function* whileHealthy(
  context: PartContext,
  running: ReadonlyMap<Name, Running>,
): AsyncIterable<Sample[]> {
  const { progress, settings } = context;
  progress('three-nodes: idle');
  const idle = (['single-leader', 'etcd', 'couchdb'] as const).flatMap((name) => running.get(name) ?? []);
  yield measureIdle(context, idle);
  for (const [name, cluster] of running) {
    if (name === 'single-leader') yield measureRate(context, cluster, ['put-cold', name], 0);
    await warmUp(context, 'three-nodes', cluster.system, cluster);
    if (name === 'multi-leader') await untilCopied(cluster);
  }
  for (let round = 1; round <= settings.rounds; round++) {
    for (const turn of round % 2 === 1 ? turns : turns.toReversed()) {
      const cluster = running.get(turn[1]);
      if (cluster === undefined) continue;
      progress(`three-nodes: ${turn.join(', ')}, round ${round} of ${settings.rounds}`);
      yield measureRate(context, cluster, turn, round);
    }
  }
}

async function* whileFailing(context: PartContext, system: ClusterSystem): AsyncIterable<Sample[]> {
  const name = system.name === 'tercet' ? 'tercet' : 'etcd-http';
  for (const [figure, signal] of [
    ['gap-killed', 'SIGKILL'],
    ['gap-silent', 'SIGSTOP'],
  ] as const) {
    for (let round = 1; round <= context.settings.rounds; round++) {
      context.progress(`three-nodes: ${figure}, ${name}, round ${round} of ${context.settings.rounds}`);
      yield inDirectory(context, async (directory) => {
        const cluster = await system.start(directory);
        return samplesOf(name, figure, { value: await gapMs(cluster, name, signal).finally(cluster.stop) });
      });
    }
  }
}

function findSystems(context: PartContext): readonly (readonly [Name, ClusterSystem])[] {
  const find = (name: Name, asked: string, prepare: () => ClusterSystem) =>
    preparedClusters(context, [[asked, prepare]]).map((system) => [name, system] as const);
  return [
    ...(['single-leader', 'leaderless', 'multi-leader'] as const).flatMap((strategy) =>
      find(strategy, 'tercet', () => tercetCluster(undefined, strategy)),
    ),
    ...find('etcd', 'etcd-grpc', etcdByGrpc),
    ...find('couchdb', 'couchdb', couchdbCluster),
  ];
}

async function run(context: PartContext): Promise<readonly Sample[]> {
  const systems = findSystems(context);
  const samples: Sample[] = [];
  const take = async (found: AsyncIterable<Sample[]>) => {
    try {
      for await (const some of found) samples.push(...some);
    } catch (error) {
      context.problem(`three-nodes: ${(error as Error).message}`);
    }
  };
  const running = new Map<Name, Running>();
  try {
    for (const [name, system] of systems)
      running.set(name, { ...(await system.start(await mkdtemp(join(context.directory, name)))), system });
    await take(whileHealthy(context, running));
  } finally {
    await Promise.all([...running.values()].map(({ stop }) => stop()));
  }
  for (const [name, system] of systems)
    if (name === 'single-leader' || name === 'etcd') await take(whileFailing(context, system));
  return samples;
}

export const threeNodes: Part = { name: 'three-nodes', rows: [...threeNodesRows.keys()], run };
