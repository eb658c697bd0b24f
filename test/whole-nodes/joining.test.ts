import { expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { runClusterMembershipCommand } from '../../src/tools/cli/node.ts';
import { runPromoteLeaderCommand } from '../../src/tools/cli/promote.ts';
import { expectToHold } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { promoteLearners } from './members.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const seeds = { oneNode: 7, threeNodes: 6, aloneInRegion: 5179 };

/** The run ends as every run does: all must become well, and the replicas must agree. */
async function expectToRecover(seed: number, work: (world: World) => Promise<void>): Promise<void> {
  const prelude = async (world: World) => {
    await work(world);
    await Operator.of(world).change(() => promoteLearners(world, new SeededRandom(seed)));
  };
  await expectToHold({ seed, steps: [] }, { prelude });
}

async function startJoining({ cluster }: World, through: Host): Promise<Host> {
  const host = cluster.newHost(through.region);
  await cluster.start(host, { join: through.url });
  return host;
}

/** The command runs once, and at once, although the clocks of the machines differ. */
async function add(world: World, host: Host, at: Host): Promise<void> {
  const { code } = await Operator.of(world).run(runClusterMembershipCommand, at, 'add', `${host.name}=${host.url}`);
  expect(code).toBe(0);
  world.cluster.members.push(host);
}

async function insist(
  world: World,
  command: typeof runClusterMembershipCommand,
  at: Host,
  ...words: string[]
): Promise<void> {
  const operator = Operator.of(world);
  await world.despiteFaults(async () => {
    const { code, printed, said } = await operator.run(command, at, ...words);
    return code === 0 ? undefined : said + printed;
  });
}

it('adds nodes that have just started', () =>
  expectToRecover(seeds.oneNode, async (world) => {
    const first = world.cluster.members[0]!;
    for (let count = 0; count < 3; count += 1) await add(world, await startJoining(world, first), first);
  }));

it('adds a node that was told to join through a node that knows no members yet', () =>
  expectToRecover(seeds.oneNode, async (world) => {
    const first = world.cluster.members[0]!;
    const outsider = await startJoining(world, first);
    await world.time.wait(2_000);
    const host = await startJoining(world, outsider);
    await world.time.wait(2_000);
    await add(world, host, first);
    await add(world, outsider, first);
  }));

it.each(['its', 'an empty'])('lets a member with %s disk follow a leader that was added while it was away', (disk) =>
  expectToRecover(seeds.threeNodes, async (world) => {
    const [first, second, away] = world.cluster.members as [Host, Host, Host];
    const peers = Object.fromEntries([first, second, away].map(({ name, url }) => [name, url]));
    await away.stop();
    if (disk !== 'its') away.replaceDisk();
    const added = await startJoining(world, first);
    await world.time.wait(2_000);
    await add(world, added, first);
    await insist(world, runClusterMembershipCommand, first, 'promote', added.name);
    await insist(world, runPromoteLeaderCommand, added, added.name);
    await world.cluster.start(away, { peers });
  }),
);

it('lets a node that stopped while it entered its region find a leader that entered later', () =>
  expectToRecover(seeds.aloneInRegion, async (world) => {
    const { cluster, story, time } = world;
    const first = cluster.members[0]!;
    const untilRegion = (isSo: (region: { leader: string; nodes: { kind: string }[] }) => boolean) =>
      world.eventually('the cluster recovers', async () => {
        const { region } = (await world.ask('admin', first, 'GET /_cluster')).json;
        return region && isSo(region) ? undefined : JSON.stringify({ region });
      });
    const away = await startJoining(world, first);
    await add(world, away, first);
    while (!story.some((line) => line.includes(`${away.name} logs: joins the group of its region`)))
      await time.wait(20);
    await away.stop();
    const later = await startJoining(world, first);
    await add(world, later, first);
    await untilRegion(({ nodes }) => nodes.map(({ kind }) => kind).join() === 'voter,voter');
    await first.stop();
    await cluster.start(first);
    await untilRegion(({ leader }) => leader === later.name);
    await cluster.start(away);
  }));

it('says that the members are not confirmed while a leader that is cut off has added a node', () =>
  expectToRecover(seeds.threeNodes, async (world) => {
    const { cluster, network } = world;
    const operator = Operator.of(world);
    const { json } = await world.insist('admin', 'GET /_cluster/nodes');
    const leader = cluster.members.find(({ name }) => name === json.leader)!;
    const others = cluster.members.filter((host) => host !== leader).map(({ url }) => new URL(url).hostname);
    const host = await startJoining(world, leader);
    await world.time.wait(2_000);
    expect((await operator.run(runClusterMembershipCommand, leader, 'list')).printed).not.toContain('not confirmed');
    const heal = network.cut((from, to) => others.includes(from) !== others.includes(to));
    expect((await operator.run(runClusterMembershipCommand, leader, 'add', `${host.name}=${host.url}`)).code).toBe(1);
    expect((await operator.run(runClusterMembershipCommand, leader, 'list')).printed).toMatch(
      /n4 +learner.*not confirmed/s,
    );
    await world.time.wait(5_000);
    heal();
    await insist(world, runClusterMembershipCommand, leader, 'add', `${host.name}=${host.url}`);
    cluster.members.push(host);
  }));
