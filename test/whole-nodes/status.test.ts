/** Status, metrics, probes and the work of every second visit one database of each kind, however many there are. */

import { expect, it, vi } from 'vitest';
import { Databases } from '../../src/storage/database/databases.ts';
import { expectToHold } from './expect-to-hold.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const names = Array.from({ length: 30 }, (_, at) => `person-${10 + at}`);
const paths = ['/metrics', '/readyz?verbose', '/_cluster', '/_cluster/nodes', '/_cluster/overview?events=10'];

async function create(world: World, name: string, strategy: string): Promise<void> {
  await world.insist('admin', `PUT /${name}?strategy=${strategy}`, undefined, 412);
  await world.insist('admin', `PUT /${name}/first`, {}, 409);
}

/** The databases that any node looks up during a creation, a write, all requests, and two more seconds. */
async function visitedInRound(world: World): Promise<ReadonlySet<string>> {
  const lookups = (['get', 'has', 'replication'] as const).map((method) => vi.spyOn(Databases.prototype, method));
  const lists = vi.spyOn(Databases.prototype, 'names');
  try {
    await create(world, `writer-${Math.round(world.time.ranMs)}`, 'single-leader');
    for (const host of world.cluster.members.filter(({ serving }) => serving))
      for (const path of paths) expect((await world.ask('admin', host, `GET ${path}`)).status).toBe(200);
    await world.time.wait(2_000);
    expect(lists).not.toHaveBeenCalled();
    return new Set(lookups.flatMap(({ mock }) => mock.calls.map(([name]) => name)));
  } finally {
    for (const spy of [...lookups, lists]) spy.mockRestore();
  }
}

/** Anti-entropy visits a database once after a change, so only a visit in every round counts. */
async function visitedAgainAndAgain(world: World, among: readonly string[]): Promise<readonly string[]> {
  let visited = among;
  for (let round = 0; round < 3; round += 1) {
    const inRound = await visitedInRound(world);
    visited = visited.filter((name) => inRound.has(name));
  }
  return visited;
}

it.each([
  ['three nodes', 6],
  ['two regions', 2],
])('status visits only the first database of each strategy, healthy and with a node down: %s', (_, seed) => {
  const prelude = async (world: World) => {
    await Promise.all(names.map((name, at) => create(world, name, strategies[at % strategies.length]!)));
    await Operator.of(world).untilCalm();
    const others = names.slice(strategies.length);
    expect(await visitedAgainAndAgain(world, others)).toEqual([]);
    const host = world.cluster.members[0]!;
    await host.stop();
    await world.time.wait(4_000);
    expect(await visitedAgainAndAgain(world, others)).toEqual([]);
    await world.cluster.start(host);
  };
  return expectToHold({ seed, steps: [] }, { prelude });
});
