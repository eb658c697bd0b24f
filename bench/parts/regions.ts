/**
 * Regions: how fast one copies the database of another, near and far, and what writes in a region cost. CouchDB copies the same
 * documents with `_replicate` where it is installed.
 */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { local, startAll, until } from '../clusters/cluster.ts';
import { type BenchClusterMember, newMembers, prepare, programOf, tercetCluster } from '../clusters/tercet.ts';
import { warmUp } from '../clusters/warm-up.ts';
import { countDocuments, createDatabase, database, loadDocuments, requestJson } from '../database-requests.ts';
import { loadCluster } from '../processes.ts';
import { regionRows } from '../region-rows.ts';
import type { BenchSample } from '../rows.ts';
import type { MeasuredSystem } from '../systems.ts';
import { type BenchPart, type BenchPartContext, inDirectory, preparedCouchdb, whileRunning } from './part.ts';

const farMs = 100;
const connections = 64;

/** A port that leads to another one, with half of the round trip in each direction. */
async function farAway(port: number): Promise<{ readonly port: number; close(): void }> {
  const sockets = new Set<Socket>();
  const later = (from: Socket, to: Socket) => {
    sockets.add(from);
    from.on('data', (bytes) => setTimeout(() => to.writable && to.write(bytes), farMs / 2));
    from.on('error', () => to.destroy()).on('close', () => setTimeout(() => to.destroy(), farMs / 2));
  };
  const server = createServer((incoming) => {
    const outgoing = connect(port, '127.0.0.1');
    later(incoming.setNoDelay(true), outgoing);
    later(outgoing.setNoDelay(true), incoming);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** The documents a second at which a region copies another one, after it was away while the documents were written. */
function copyRate(context: BenchPartContext, isFar: boolean): Promise<number> {
  const { profileDirectory, replicatedDocuments: documents } = context.settings;
  return inDirectory(context, async (directory) => {
    const [seoul, oregon] = (await newMembers(2)).map((member, at) => ({
      ...member,
      region: ['seoul', 'oregon'][at]!,
    })) as [BenchClusterMember, BenchClusterMember];
    const far = await farAway(seoul.port);
    const seen = isFar ? { ...seoul, url: `http://127.0.0.1:${far.port}` } : seoul;
    const start = (member: BenchClusterMember, members: readonly BenchClusterMember[]) =>
      startAll([programOf(member, members, directory, profileDirectory)], async () =>
        (await fetch(member.url)).ok ? member : undefined,
      );
    const first = await start(seoul, [seoul, oregon]);
    let second = await start(oregon, [seen, oregon]);
    try {
      await until('somebody leads', () => prepare([seoul, oregon], 'strategy=multi-leader'));
      await second.stop();
      await loadDocuments({ url: seoul.url, address: local(seoul.port) }, 'd', documents);
      second = await start(oregon, [seen, oregon]);
      const startedAt = performance.now();
      const count = () => countDocuments(`${oregon.url}/${database}`);
      // The stream begins as soon as the node listens, which is a moment before the clock does.
      const early = await until('the node counts its documents', count);
      await until('all documents are there', async () => ((await count()) === documents ? true : undefined));
      return (1_000 * (documents - early)) / (performance.now() - startedAt);
    } finally {
      await Promise.all([first.stop(), second.stop()]);
      far.close();
    }
  });
}

/** What CouchDB copies in a second from one server to another. */
function couchdbRate(context: BenchPartContext, system: MeasuredSystem): Promise<number> {
  const documents = context.settings.replicatedDocuments;
  return inDirectory(context, (one) =>
    whileRunning(system, one, (source) =>
      inDirectory(context, (other) =>
        whileRunning(system, other, async (target) => {
          await createDatabase(source);
          await createDatabase(target);
          await loadDocuments(source, 'd', documents);
          const startedAt = performance.now();
          const ends = { source: `${source.url}/${database}`, target: `${target.url}/${database}` };
          await requestJson(`${target.url}/_replicate`, 'POST', ends);
          return (1_000 * documents) / (performance.now() - startedAt);
        }),
      ),
    ),
  );
}

function putRate(context: BenchPartContext, strategy: 'region' | 'single-leader'): Promise<number> {
  const { profileDirectory, secondsPerMeasurement, warmUpSeconds } = context.settings;
  return inDirectory(context, async (directory) => {
    const system = tercetCluster(profileDirectory, strategy);
    const cluster = await system.start(directory);
    try {
      await warmUp(context, 'regions', system, cluster);
      const load = { kind: 'put', prefix: 'c' } as const;
      const limits = {
        warmUpSeconds,
        secondsMax: secondsPerMeasurement,
        requestsMax: Number.MAX_SAFE_INTEGER,
      };
      const { addresses } = cluster;
      const { requests, seconds } = await loadCluster({
        protocol: 'tercet',
        addresses,
        connections,
        load,
        ...limits,
      });
      return requests / seconds;
    } finally {
      await cluster.stop();
    }
  });
}

async function measure(context: BenchPartContext, beside: MeasuredSystem | undefined): Promise<readonly BenchSample[]> {
  const near = await copyRate(context, false);
  const far = await copyRate(context, true);
  const inRegion = await putRate(context, 'region');
  const led = await putRate(context, 'single-leader');
  const cost = (rate: number, of: number) => 100 * (1 - rate / of);
  return [
    { row: 'region-copy', system: 'tercet', value: near },
    { row: 'region-copy-far', system: 'tercet', value: far },
    { row: 'region-far-cost', system: 'tercet', value: cost(far, near) },
    { row: 'region-put', system: 'tercet', value: inRegion },
    { row: 'region-put', system: 'single-leader', value: led },
    { row: 'region-put-cost', system: 'tercet', value: cost(inRegion, led) },
    ...(beside ? [{ row: 'region-copy', system: 'couchdb', value: await couchdbRate(context, beside) } as const] : []),
  ];
}

export const regions: BenchPart = {
  rows: [...regionRows.keys()].filter((row) => row.startsWith('region-')),
  run: async (context) => {
    if (!context.settings.systems.includes('tercet')) return [];
    const [beside] = preparedCouchdb(context);
    const samples: BenchSample[] = [];
    for (let round = 1; round <= context.settings.rounds; round++) {
      await context.turn(`regions: round ${round} of ${context.settings.rounds}`);
      samples.push(...(await measure(context, beside)));
    }
    return samples;
  },
};
