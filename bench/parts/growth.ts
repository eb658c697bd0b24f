/**
 * A single-leader database on three nodes grows by `_bulk_docs` with random ids. Then a follower loses its directory, and the others
 * fill it. The first and the last tenth of the load show whether a document costs more in a large database.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { local, startAll, until } from '../clusters/cluster.ts';
import { type BenchClusterMember, newMembers, prepare, programOf } from '../clusters/tercet.ts';
import { countDocuments, requestJson } from '../database-requests.ts';
import { load, wholeCpuMicroseconds } from '../processes.ts';
import type { BenchSample, RowId } from '../rows.ts';
import { groupDatabase } from '../wires/http.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

const documentsPerRequest = 500;
const fillSecondsMax = 900;

type Node = Awaited<ReturnType<typeof startAll>>;

function cpuOf(nodes: Iterable<Node>): number {
  return [...nodes].reduce((sum, { pids }) => sum + (wholeCpuMicroseconds(pids[0]!) ?? Number.NaN), 0);
}

function untilHas({ name, url }: BenchClusterMember, documents: number): Promise<unknown> {
  const probe = async () =>
    (await countDocuments(`${url}/${groupDatabase}?consistency=eventual`)) === documents
      ? requestJson(`${url}/readyz`)
      : undefined;
  return until(`${name} has ${documents} documents`, probe, fillSecondsMax);
}

async function measure({ progress, settings }: BenchPartContext, directory: string): Promise<BenchSample[]> {
  const members = await newMembers(3);
  const nodes = new Map<BenchClusterMember, Node>();
  const start = async (member: BenchClusterMember) => {
    const program = programOf(member, members, directory, settings.profileDirectory);
    nodes.set(member, await startAll([program], async () => true));
  };
  try {
    for (const member of members) await start(member);
    const leader = await until('there is a leader', () => prepare(members, 'strategy=single-leader'), 30);
    let loaded = 0;
    const grow = async (documents: number) => {
      const cpuBefore = cpuOf(nodes.values());
      const { seconds } = await load({
        address: local(leader.port),
        database: groupDatabase,
        load: { kind: 'random-bulk', documentsPerRequest },
        connections: 2,
        warmUpSeconds: 0,
        secondsMax: Number.MAX_SAFE_INTEGER,
        requestsMax: documents / documentsPerRequest,
        firstIndex: 0,
      });
      loaded += documents;
      for (const member of members) await untilHas(member, loaded);
      const microseconds = (cpuOf(nodes.values()) - cpuBefore) / documents;
      progress(`growth: ${loaded} documents, ${Math.round(microseconds)} µs for each new one`);
      return { microseconds, seconds };
    };
    const tenth = settings.grownDocuments / 10;
    const [first, middle, last] = [await grow(tenth), await grow(8 * tenth), await grow(tenth)];

    const emptied = members.find((member) => member !== leader)!;
    await nodes.get(emptied)!.stop();
    nodes.delete(emptied);
    await rm(join(directory, emptied.name), { recursive: true });
    const [cpuBefore, startedAt] = [cpuOf(nodes.values()), performance.now()];
    await start(emptied);
    await untilHas(emptied, loaded);
    const values: Partial<Record<RowId, number>> = {
      'growth-rate': loaded / (first.seconds + middle.seconds + last.seconds),
      'growth-first': first.microseconds,
      'growth-last': last.microseconds,
      'growth-fill': (performance.now() - startedAt) / 1_000,
      'growth-fill-cpu': (cpuOf(nodes.values()) - cpuBefore) / loaded,
    };
    return (Object.keys(values) as RowId[]).map((row) => ({ row, system: 'tercet', value: values[row]! }));
  } finally {
    await Promise.all([...nodes.values()].map(({ stop }) => stop()));
  }
}

export const growth: BenchPart = {
  rows: ['growth-rate', 'growth-first', 'growth-last', 'growth-fill', 'growth-fill-cpu'],
  run: async (context) => {
    if (!context.settings.systems.includes('tercet')) return [];
    context.describe(`growth to ${context.settings.grownDocuments} documents, once`);
    return inDirectory(context, (directory) => measure(context, directory));
  },
};
