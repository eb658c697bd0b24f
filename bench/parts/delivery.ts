/** What it costs to bring one edit to one other person, and how long it takes: beside etcd's watch and Hocuspocus, with real clients. */

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { versionOf } from '../clusters/cluster.ts';
import { type DeliveryFigures, type DeliveryServer, Group, type GroupShape } from '../delivery/group.ts';
import {
  type DeliveryScenario,
  type DeliverySystem,
  deliveryRows,
  deliverySamples,
  deliveryScenarios,
  idleMeasurement,
  systemsFor,
  usualGroup,
} from '../delivery/rows.ts';
import { serveEtcd, serveHocuspocus, serveTercet } from '../delivery/servers.ts';
import { hocuspocusDescription } from '../hocuspocus.ts';
import type { BenchSample } from '../rows.ts';
import { tercet } from '../systems.ts';
import { etcdClientDirectory } from '../wires/etcd-npm.ts';
import { type BenchPart, type BenchPartContext, inDirectory } from './part.ts';

type Servers = ReadonlyMap<DeliverySystem, DeliveryServer>;

/** Seven edits a second. A slow line gets two more round trips, in which it comes to rest. */
const intervalMs = 143;
const warmUpGroups = 10;
/** A client that has just joined may still read once more. */
const calmMs = 1_500;

/** Starts those that are asked for and are on this machine. The report says why others are left out. */
async function startServers({ describe, settings }: BenchPartContext, directory: string): Promise<Servers> {
  const node = async (client: 'device' | 'typed') =>
    serveTercet(tercet(settings.profileDirectory), await mkdtemp(join(directory, 'tercet-')), client);
  const starts: Record<DeliverySystem, () => Promise<DeliveryServer>> = {
    tercet: () => node('device'),
    'tercet-client': () => node('typed'),
    'etcd-npm': () => {
      etcdClientDirectory();
      describe(`${versionOf('etcd', ['--version'])}, one node, watched through its npm client etcd3`);
      return serveEtcd(directory);
    },
    hocuspocus: () => {
      describe(hocuspocusDescription);
      return serveHocuspocus();
    },
  };
  const servers = new Map<DeliverySystem, DeliveryServer>();
  for (const system of systemsFor(usualGroup).filter((each) => settings.systems.includes(each))) {
    try {
      servers.set(system, await starts[system]());
    } catch (error) {
      describe(`${system} is left out: ${(error as Error).message}`);
    }
  }
  return servers;
}

/** Opens a group at each server that can have one of this shape. */
async function withGroups<T>(
  servers: Servers,
  shape: GroupShape,
  use: (groups: readonly (readonly [DeliverySystem, Group])[]) => Promise<T>,
): Promise<T> {
  const groups = [...servers]
    .filter(([system]) => systemsFor(shape).includes(system))
    .map(([system, server]) => [system, new Group(server, shape)] as const);
  try {
    for (const [, group] of groups) await group.join();
    return await use(groups);
  } finally {
    await Promise.all(groups.map(([, group]) => group.close()));
  }
}

/** Each server gets the same number of edits, so that V8 has compiled the code of a write. */
function warmUp({ settings }: BenchPartContext, servers: Servers): Promise<unknown> {
  const load = { edits: settings.delivery.warmUpEdits / warmUpGroups, intervalMs: 0 };
  const run = () =>
    withGroups(servers, { ...usualGroup, people: 3 }, (groups) =>
      Promise.all(groups.map(([, group]) => group.run(load))),
    );
  return Promise.all(Array.from({ length: warmUpGroups }, run));
}

function measure({ progress, settings, turn }: BenchPartContext, servers: Servers, scenario: DeliveryScenario) {
  const { leadInEdits, timedEdits } = settings.delivery;
  const [rounds, edits] = scenario.isTimed ? [settings.rounds, timedEdits] : [1, 10];
  return withGroups(servers, scenario, async (groups) => {
    const samples: BenchSample[] = [];
    for (const [, group] of groups) await group.run({ edits: scenario.isTimed ? leadInEdits : 3, intervalMs: 0 });
    await pause(calmMs);
    for (let round = 1; round <= rounds; round++) {
      await turn(`delivery: round ${round} of ${rounds}`);
      for (const [system, group] of round % 2 === 1 ? groups : groups.toReversed()) {
        const figures = await group.run({ edits, intervalMs: intervalMs + 4 * scenario.delayMs });
        const told = Object.entries(scenario.measurements).map(([figure, measurement]) => {
          const value = figures[figure as keyof DeliveryFigures];
          samples.push(...deliverySamples(scenario, measurement, system, value));
          return `${measurement.id} ${Math.round(value)}`;
        });
        progress(`delivery: ${system}: ${told.join(', ')}`);
      }
    }
    return samples;
  });
}

/** One person at each server stays idle in a group of its own, while the other groups work. */
function measureAll(context: BenchPartContext, servers: Servers): Promise<BenchSample[]> {
  return withGroups(servers, { ...usualGroup, people: 1 }, async (idle) => {
    context.progress('delivery: warming up');
    await Promise.all([warmUp(context, servers), pause(calmMs)]);
    const [beganMs, before] = [performance.now(), idle.map(([, group]) => group.bytes)];
    const samples: BenchSample[] = [];
    for (const scenario of deliveryScenarios) {
      try {
        samples.push(...(await measure(context, servers, scenario)));
      } catch (error) {
        context.problem(`delivery, ${Object.values(scenario.measurements)[0]!.id}: ${(error as Error).message}`);
      }
    }
    const minutes = (performance.now() - beganMs) / 60_000;
    for (const [at, [system, { bytes }]] of idle.entries())
      samples.push(...deliverySamples(usualGroup, idleMeasurement, system, (bytes - before[at]!) / minutes));
    return samples;
  });
}

export const delivery: BenchPart = {
  rows: [...deliveryRows.keys()],
  run: (context) =>
    inDirectory(context, async (directory) => {
      const servers = await startServers(context, directory);
      return measureAll(context, servers).finally(() => Promise.all([...servers.values()].map(({ stop }) => stop())));
    }),
};
