/** The law of the census: after any changes of databases and members, a node reports what a pass over all its databases finds. */

import { expect, test } from 'vitest';
import { buildLeaderlessSettings } from '../../../simulation/leaderless/settings.ts';
import { SeededRandom } from '../../../simulation/random.ts';
import { openTestDatabases, replicatedRevision } from '../../../test/support/memory-database.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import { systemClock as clock } from '../../core/runtime/system-clock.ts';
import { LeaderlessStrategy } from '../../replication/leaderless/leaderless-strategy.ts';
import { ReplicaPlacementReconciler } from '../../replication/leaderless/owners/owner-reconciler.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../storage/database/model.ts';
import { isDbLockedByRestore } from '../../storage/database/unfinished-restores.ts';
import { createNodeHealthReader } from './node-health.ts';

const nodes = ['n1', 'n2', 'n3', 'n4'];
const names = ['_replicator', ...Array.from({ length: 24 }, (_, at) => `db${at}`)];

/** Few choices, so that groups have many databases. They include settings of earlier releases. */
function drawReplication(random: SeededRandom, strategy: string): DatabaseReplicationConfig {
  const inLog = { reference: random.between(1, 9), identity: random.hex(8) };
  if (strategy === 'multi-leader') return random.chance(0.3) ? { strategy } : { strategy, ...inLog };
  if (strategy === 'single-leader') {
    const policy = random.pick(['sync', 'async'] as const);
    return { strategy, ...inLog, ack: { policy, followers: 'majority', onTimeout: 'fail', timeoutMs: 1 } };
  }
  const { nWanted = 0, ...earlier } = buildLeaderlessSettings({ n: 2, r: 1, w: random.pick([1, 1, 1, 2]) }, 4);
  const settings = random.chance(0.3) ? { ...earlier, nWanted } : earlier;
  const chosen = random.sample(random.pick([nodes.slice(0, 2), nodes.slice(0, 2), nodes]), 2);
  const owners = chosen.map((node) => ({ node, disk: 'disk', ...(random.chance(0.4) && { joined: 'later' }) }));
  return { strategy: 'leaderless', ...inLog, settings, ...(random.chance(0.9) && { owners }) };
}

async function openNodeParts() {
  const databases = await openTestDatabases();
  const cluster = { voters: nodes, founders: ['n1'], sinceIndex: 5 };
  const members = () => cluster.voters;
  const options = { self: 'n1', disk: 'disk', nodes: members, members, digest: sha256Digest128 };
  const leaderless = new LeaderlessStrategy(options as never);
  leaderless.sets.begin(databases);
  leaderless.metrics = () => ({ hintsPending: new Map() }) as never;
  const owners = new ReplicaPlacementReconciler({ clock, databases, cluster: { seniority: () => cluster } } as never);
  const services = { databases, leaderless, owners, node: { peers: [] }, replications: {} } as unknown as NodeServices;
  return { cluster, databases, leaderless, owners, health: createNodeHealthReader({ clock, services } as never) };
}

type Parts = Awaited<ReturnType<typeof openNodeParts>>;

/** As a snapshot or a switch does it: the records stay or are replaced by empty ones, and another database may go. */
async function exchange(databases: Databases, random: SeededRandom, name: string, strategy: string): Promise<void> {
  const isKept = databases.replication(name).strategy === strategy && random.chance(0.5);
  const number = isKept ? databases.numberOf(name) : await databases.reserve();
  const placed = [{ name, number, incarnation: 'abcd', replication: drawReplication(random, strategy) }];
  const dropped = random.sample(databases.names(), 1).filter((other) => other !== name && random.chance(0.3));
  const isDurable = random.chance(0.8);
  await databases.exchange({ placed, dropped }, async (operations) => {
    if (isDurable) await databases.store.commit(operations);
    return isDurable;
  });
}

async function change({ cluster, databases, leaderless }: Parts, random: SeededRandom): Promise<unknown> {
  const name = random.pick(names);
  const strategy = random.pick(['single-leader', 'multi-leader', 'leaderless', 'leaderless']);
  if (!databases.has(name))
    return databases.create(name, { incarnation: 'abcd', replication: drawReplication(random, strategy) });
  const database = databases.get(name);
  const write = () => database.insert([replicatedRevision(random.pick(['a', 'b']), 1, [random.hex(16)])]);
  const catchUp = async () => {
    const set = leaderless.sets.of(name);
    if (set === undefined) return;
    await database.leaderless!.noteWhole(set.since);
    leaderless.sets.onCaughtUp(set);
  };
  const setAside = async () => {
    const free = names.find((other) => !databases.has(other));
    if (free !== undefined) await databases.setAside(name, free);
  };
  return random.pick<() => unknown>([
    ...[write, write, write, catchUp, setAside],
    () => database.setSecurity({ ...database.security(), tercet_restoring: random.chance(0.6) }),
    () => database.recordLostData(),
    () => databases.configure(name, drawReplication(random, databases.replication(name).strategy)),
    () => databases.drop(name, []),
    () => exchange(databases, random, name, strategy),
    () => Object.assign(cluster, { voters: nodes.slice(0, random.between(2, 4)), sinceIndex: random.between(0, 9) }),
  ])();
}

/** The names for each value, which is left out where it is undefined. */
function sortBy<Value>(all: readonly string[], of: (name: string) => Value | undefined) {
  const keys = new Set(all.flatMap((name) => JSON.stringify(of(name)) ?? []));
  return [...keys].map(
    (key) => [JSON.parse(key) as Value, all.filter((name) => JSON.stringify(of(name)) === key)] as const,
  );
}

function passOverAll({ databases, leaderless, owners }: Parts) {
  const all = databases.names();
  const ofUsers = all.filter((name) => !name.startsWith('_'));
  const counted = (some: readonly string[]) => ({ databases: some.length, names: some.slice(0, 5) });
  const sum = (of: (name: string) => number) => all.reduce((total, name) => total + of(name), 0);
  const isBootstrapping = (name: string) => leaderless.sets.of(name)!.isOwner && !leaderless.sets.of(name)!.isCaughtUp;
  const wanted = owners.wanted();
  const placementOf = (name: string) => {
    const set = leaderless.sets.of(name);
    return set && { owners: set.owners.toSorted(), wanted: wanted.get(name) ?? set.settings.n, r: set.settings.r };
  };
  const needOf = (name: string) => {
    const set = leaderless.sets.of(name);
    if (set === undefined) return databases.replication(name).ack?.policy === 'sync' ? { followers: 'all' } : undefined;
    const { pw, quorum, w } = set.settings;
    return { owners: set.owners.toSorted(), stand_ins: quorum === 'sloppy' ? set.fallbackNodes.toSorted() : [], w, pw };
  };
  const strategies = sortBy(ofUsers, (name) => databases.replication(name).strategy);
  return {
    changes: sum((name) => databases.get(name).place),
    open_conflicts: sum((name) => databases.get(name).openConflicts() ?? 0),
    databases: Object.fromEntries(strategies.map(([strategy, some]) => [strategy, some.length])),
    local: counted(ofUsers.filter((name) => databases.replication(name).reference === undefined)),
    lost: counted(all.filter((name) => databases.get(name).hasLostData)),
    restoring: counted(all.filter((name) => isDbLockedByRestore(databases.get(name).security()))),
    needs: sortBy(all, needOf).map(([need, some]) => ({ ...need, databases: some.length, example: some[0] })),
    placements: new Set(
      sortBy(all, placementOf).map(([counts, some]) => ({
        ...counts,
        ...counted(some),
        filling: counted(some.filter(isBootstrapping)),
      })),
    ),
  };
}

test.each([1, 2, 3])('the kept sums equal those of a pass over all databases, seed %i', async (seed) => {
  const random = new SeededRandom(seed);
  const parts = await openNodeParts();
  const { databases } = parts;
  for (let step = 0; step < 250; step += 1) {
    await change(parts, random);
    const health = await parts.health();
    expect({ ...health, placements: new Set(health.placements) }).toEqual({ ...health, ...passOverAll(parts) });
    const acks = databases.names().flatMap((name) => {
      const { ack } = databases.replication(name);
      return ack === undefined ? [] : [[name, ack]];
    });
    expect(databases.census.ackPolicies(3)).toEqual({ listed: acks.slice(0, 3), total: acks.length });
  }
  await databases.close();
});
