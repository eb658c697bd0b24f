/** One client writes to a multi-leader database, while two other nodes copy each write from the first one and from each other. */

import { type ClusterSystem, type RunningCluster, until } from '../clusters/cluster.ts';
import { etcdByGrpc } from '../clusters/etcd.ts';
import { tercetCluster } from '../clusters/tercet.ts';
import { warmUp } from '../clusters/warm-up.ts';
import { countDocuments } from '../database-requests.ts';
import { loadCluster } from '../processes.ts';
import type { BenchSample } from '../rows.ts';
import { groupDatabase } from '../wires/http.ts';
import { type BenchPart, type BenchPartContext, inDirectory, preparedClusters } from './part.ts';

/** Returns the milliseconds until all nodes have as many documents. */
export async function untilCopied({ addresses }: RunningCluster): Promise<number> {
  const startedAt = performance.now();
  await until('all nodes have all documents', async () => {
    const counts = addresses.map(({ host, port }) => countDocuments(`http://${host}:${port}/${groupDatabase}`));
    return new Set(await Promise.all(counts)).size === 1 || undefined;
  });
  return performance.now() - startedAt;
}

async function measure(
  context: BenchPartContext,
  system: ClusterSystem,
  cluster: RunningCluster,
): Promise<BenchSample> {
  const { secondsPerMeasurement: secondsMax, warmUpSeconds } = context.settings;
  const isTercet = system.name === 'tercet';
  await warmUp(context, 'multi-leader', system, cluster);
  if (isTercet) await untilCopied(cluster);
  const { latenciesMs, requests, seconds } = await loadCluster({
    protocol: system.protocol,
    addresses: [cluster.leader],
    connections: 1,
    load: { kind: 'put', prefix: 'c' },
    warmUpSeconds,
    secondsMax,
    requestsMax: Number.MAX_SAFE_INTEGER,
  });
  // Copying that is left at the end counts, so that a node gains nothing by falling behind.
  const lateSeconds = isTercet ? (await untilCopied(cluster)) / 1_000 : 0;
  return {
    row: 'multi-leader-put',
    system: system.name,
    value: requests / (seconds + lateSeconds),
    p50Ms: latenciesMs.p50,
    p99Ms: latenciesMs.p99,
  };
}

async function run(context: BenchPartContext): Promise<readonly BenchSample[]> {
  const { profileDirectory, rounds } = context.settings;
  const systems = preparedClusters(context, [
    ['tercet', () => tercetCluster(profileDirectory, 'multi-leader')],
    ['etcd-grpc', etcdByGrpc],
  ]);
  const samples: BenchSample[] = [];
  for (let round = 1; round <= rounds; round++) {
    for (const system of round % 2 === 1 ? systems : systems.toReversed()) {
      await context.turn(`multi-leader: ${system.name}, round ${round} of ${rounds}`);
      await inDirectory(context, async (directory) => {
        const cluster = await system.start(directory);
        samples.push(await measure(context, system, cluster).finally(() => cluster.stop()));
      });
    }
  }
  return samples;
}

export const multiLeader: BenchPart = { rows: ['multi-leader-put'], run };
