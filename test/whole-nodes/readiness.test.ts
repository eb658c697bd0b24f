/** After a start, a node is ready only once it has what the peers that it can reach had, and it never waits for ever. */

import { afterEach, expect, it, vi } from 'vitest';
import { AntiEntropyRound } from '../../src/replication/leaderless/anti-entropy/anti-entropy-round.ts';
import { HintStore } from '../../src/replication/leaderless/hints/hint-store.ts';
import { RegionManager } from '../../src/replication/multi-leader/regions/region-manager.ts';
import { MultiLeaderStreamClient } from '../../src/replication/multi-leader/stream/stream-client.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { peerMessageRegistry } from '../../src/replication/peers/messages.ts';
import { PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import type { World } from './world.ts';

const none = undefined;
const copyDelayMs = 1_000;
const ids = ['a', 'b', 'c'];
const givesUp = 'stops waiting for its peers';

afterEach(() => void vi.restoreAllMocks());

/** Batches, rounds and hints take long, as those of a large backlog do. The delay has to outlast the election of a leader. */
function slowCopying({ time }: World, delayMs = copyDelayMs): void {
  const [{ batch }, { run }, { ofOwner }] = [
    MultiLeaderStreamClient.prototype,
    AntiEntropyRound.prototype,
    HintStore.prototype,
  ];
  vi.spyOn(MultiLeaderStreamClient.prototype, 'batch').mockImplementation(async function (this: never, request) {
    await time.wait(delayMs);
    return batch.call(this, request);
  });
  vi.spyOn(AntiEntropyRound.prototype, 'run').mockImplementation(async function (this: never, onProgress) {
    await time.wait(delayMs);
    return run.call(this, onProgress);
  });
  vi.spyOn(HintStore.prototype, 'ofOwner').mockImplementation(async function* (this: never, owner) {
    await time.wait(delayMs);
    yield* ofOwner.call(this, owner);
  });
}

/** Nodes that start from now on refuse the requests that releases before 0.5.0 do not know. */
function refuseNewRequests(): void {
  const { handleRequest } = PeerInbox.prototype;
  const kinds: readonly number[] = [peerMessageRegistry.hintBacklog.kind, peerMessageRegistry.streamCatchUp.kind];
  vi.spyOn(PeerInbox.prototype, 'handleRequest').mockImplementation(function (this: never, message, handler) {
    handleRequest.call(this, message, kinds.includes(message.kind) ? () => undefined : handler);
  });
}

async function create(world: World, databases: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, query] of Object.entries(databases))
    await world.insist('admin', `PUT /${name}?${query}`, none, 412);
}

async function write(world: World, host: Host, name: string, documents: readonly string[]): Promise<void> {
  const { status } = await world.ask('admin', host, `POST /${name}/_bulk_docs`, {
    docs: documents.map((_id) => ({ _id })),
  });
  expect(status).toBe(201);
}

/** Probes until the first 200. Returns the reasons until then, and the documents of the node at that very moment. */
async function untilReady({ time }: World, host: Host, names: readonly string[] = []) {
  const { node } = host.serving!;
  const reasons: string[] = [];
  for (let probes = 0; probes < 1_000; probes += 1) {
    const response = await node.fetch('/readyz');
    if (response.ok) return { reasons, counts: names.map((name) => node.databases.get(name).documentCount()) };
    const { peers } = JSON.parse(await response.text()).checks;
    if (peers !== undefined) reasons.push(peers);
    await time.wait(50);
  }
  return expect.unreachable(`${host.name} stays unready: ${reasons.at(-1)}`);
}

async function startAll(world: World, hosts: readonly Host[], names: readonly string[] = []) {
  return Promise.all(hosts.map((host) => world.cluster.start(host).then(() => untilReady(world, host, names))));
}

/** Any node but the leader, so that the others go on at once. */
async function rolesOf(world: World) {
  const { members } = world.cluster;
  const { leader } = (await world.insist('admin', 'GET /_cluster')).json;
  const [away, other] = members.filter(({ name }) => name !== leader);
  return { away: away!, other: other!, writer: members.find(({ name }) => name === leader)! };
}

it('a node that was killed or cut off is ready only with the writes that it missed', () =>
  expectToHoldOn([none, none, none], async (world) => {
    const { away, writer } = await rolesOf(world);
    slowCopying(world);
    for (const [name, query, awaited] of [
      ['compared', 'strategy=leaderless&hint_window_ms=1', 'the comparison of compared with n'],
      ['hinted', 'strategy=leaderless&anti_entropy=false', '3 hinted writes from n'],
      ['streamed', 'strategy=multi-leader', 'changes of streamed from n'],
    ] as const) {
      await create(world, { [name]: query });
      await away.kill();
      await write(world, writer, name, ids);
      const [first] = await startAll(world, [away], [name]);
      expect(first!.counts).toEqual([ids.length]);
      expect(first!.reasons.join()).toContain(awaited);

      if (name === 'hinted') continue;
      // A start without any peer does not use up the wait. The node does not know the new database then.
      await away.kill();
      await create(world, { [`${name}-later`]: query });
      await write(world, writer, `${name}-later`, ids);
      const heal = world.network.cut((...ends) => ends.includes(`${away.name}.test`));
      await world.cluster.start(away);
      await world.time.wait(4_000);
      heal();
      expect((await untilReady(world, away, [`${name}-later`])).counts).toEqual([ids.length]);
    }
    expect(world.story.join()).not.toContain(givesUp);
  }));

it.each([
  ['the cluster', [none, none, none]],
  ['its region', ['east', 'west', 'west']],
] as const)('a follower of %s becomes ready although nobody writes and its own links open late', (_, regions) =>
  expectToHoldOn(regions, async (world) => {
    await create(world, { notes: 'strategy=multi-leader' });
    for (const host of world.cluster.members) {
      await Operator.of(world).untilCalm();
      await host.stop();
      await world.time.wait(3_000);
      const dialOnTime = world.network.delayDials(`${host.name}.test`, 1_500);
      await startAll(world, [host]);
      dialOnTime();
    }
    expect(world.story.join()).not.toContain(givesUp);
  }),
);

it('steady writes do not keep a node unready, it serves meanwhile, and later lag does not count', () =>
  expectToHoldOn([none, none, none], async (world) => {
    const { away, writer } = await rolesOf(world);
    const names = ['notes', 'carts'];
    await create(world, { notes: 'strategy=multi-leader', carts: 'strategy=leaderless' });
    await away.kill();
    for (const name of names) await write(world, writer, name, ids);
    slowCopying(world);
    let isWriting = true;
    const writing = names.map(async (name) => {
      for (let count = 0; isWriting; count += 1) {
        await write(world, writer, name, [`steady-${count}`]);
        await world.time.wait(200);
      }
    });
    await world.cluster.start(away);
    expect((await world.ask('admin', away, 'PUT /notes/early', {})).status).toBe(201);
    expect((await world.ask('admin', away, 'GET /readyz')).status).toBe(503);
    const { counts } = await untilReady(world, away, names);
    expect(Math.min(...counts)).toBeGreaterThan(ids.length);
    // More than an update of the stream carries along.
    await write(
      world,
      writer,
      'notes',
      Array.from({ length: 260 }, (_, at) => `burst-${at}`),
    );
    await world.time.wait(copyDelayMs / 2);
    expect((await untilReady(world, away)).reasons).toEqual([]);
    isWriting = false;
    await Promise.all(writing);
    expect(world.story.join()).not.toContain(givesUp);
  }));

it('the leader and the follower of a region are ready only with the writes of another region', () =>
  expectToHoldOn(['east', 'west', 'west'], async (world) => {
    const [east, ...west] = world.cluster.members;
    await create(world, { notes: 'strategy=multi-leader' });
    await Operator.of(world).untilWell();
    await Promise.all(west.map((host) => host.kill()));
    await write(world, east!, 'notes', ids);
    slowCopying(world, 4 * copyDelayMs);
    expect(await startAll(world, west, ['notes'])).toMatchObject(west.map(() => ({ counts: [ids.length] })));
    expect(world.story.join()).not.toContain(givesUp);
  }));

it('in a ring or a star, a node is ready only with the writes of a peer from which it does not copy', () =>
  expectToHoldOn([none, none, none, none], async (world) => {
    const [n1, n2, n3] = world.cluster.members as [Host, Host, Host];
    await create(world, { notes: 'strategy=multi-leader' });
    world.cluster.options = { topology: 'ring' };
    await Promise.all(world.cluster.members.map((host) => host.kill()));
    await startAll(world, world.cluster.members);
    let written = 0;
    /** n3 gets the writes of n1 through n2. Returns whether a link beside the topology was needed. */
    const missWrite = async (topology: 'ring' | 'star:n2', started: readonly Host[]) => {
      world.cluster.options = { topology };
      await Promise.all([n2.kill(), n3.kill()]);
      await write(world, n1, 'notes', [`${++written}`]);
      slowCopying(world, 4 * copyDelayMs);
      const extraLinks = vi.spyOn(RegionManager.prototype, 'wantLink');
      expect(await startAll(world, started, ['notes'])).toMatchObject(started.map(() => ({ counts: [written] })));
      const hasExtraLink = extraLinks.mock.calls.length > 0;
      vi.restoreAllMocks();
      return hasExtraLink;
    };
    expect(await missWrite('ring', [n2, n3])).toBe(false);
    refuseNewRequests();
    expect(await missWrite('ring', [n2, n3])).toBe(true);
    expect(await missWrite('star:n2', [n3])).toBe(true);
    expect(world.story.join()).not.toContain(givesUp);
    await world.cluster.start(n2);
  }));

it('a node becomes ready although a peer is down or hangs, or a database cannot be copied', () =>
  expectToHoldOn([none, none, none], async (world) => {
    const { away, other, writer } = await rolesOf(world);
    const names = ['notes', 'carts'];
    await create(world, { notes: 'strategy=multi-leader', carts: 'strategy=leaderless&hint_window_ms=1' });
    const restart = async () => {
      await away.stop();
      return (await startAll(world, [away], names))[0]!;
    };
    // With nothing missed, hardly a probe comes between the requests and their answers. The machines' clocks delay a connection.
    const probesForAnswers = async () =>
      (await restart()).reasons.filter((text) => !text.includes('connection')).length;
    expect(await probesForAnswers()).toBeLessThanOrEqual(2);
    await other.stop();
    expect((await restart()).reasons.length).toBeLessThanOrEqual(2);
    await startAll(world, [other]);
    const heal = world.network.cut((...ends) => [away, other].every(({ name }) => ends.includes(`${name}.test`)));
    expect((await restart()).reasons).toContainEqual(expect.stringContaining(`a connection to ${other.name}`));
    heal();
    await Operator.of(world).untilWell();
    expect(world.story.join()).not.toContain(givesUp);

    await away.kill();
    for (const name of names) await write(world, writer, name, ['one']);
    vi.spyOn(MultiLeaderStreamClient.prototype, 'batch').mockRejectedValue(
      new PeerRequestError('refused', 'not_delivered', 'damaged'),
    );
    let release = () => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    const { run } = AntiEntropyRound.prototype;
    vi.spyOn(AntiEntropyRound.prototype, 'run').mockImplementation(function (this: never, onProgress) {
      return released.then(() => run.call(this, onProgress));
    });
    expect(await startAll(world, [away], names)).toMatchObject([{ counts: [0, 0] }]);
    expect(world.story.join()).toContain(givesUp);
    vi.restoreAllMocks();
    release();
  }));

it('a long round keeps a node unready while it fetches, but not while it only sends', () =>
  expectToHoldOn([none, none, none], async (world) => {
    const { away, writer } = await rolesOf(world);
    await create(world, { carts: 'strategy=leaderless&hint_window_ms=1' });
    const { run } = AntiEntropyRound.prototype;
    for (const work of ['fetched', 'sent']) {
      await away.kill();
      await write(world, writer, 'carts', [work]);
      let hasEnded = false;
      vi.spyOn(AntiEntropyRound.prototype, 'run').mockImplementation(async function (this: never, onProgress) {
        for (let step = 1; step <= 14; step += 1) {
          await world.time.wait(1_000);
          onProgress({ questions: step, buckets: step, fetched: 0, sent: 0, [work]: step });
        }
        hasEnded = true;
        return run.call(this, onProgress);
      });
      await startAll(world, [away]);
      expect(hasEnded).toBe(work === 'fetched');
      vi.restoreAllMocks();
    }
  }));
