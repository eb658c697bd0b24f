/**
 * No lost message between nodes holds a quiet cluster up for good. Later writes would hide a request that is sent only once, so
 * nobody writes here.
 */

import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import { unwrapRaftGroupFrame } from '../../src/replication/log/group/group-router.ts';
import { raftGroupDefaults } from '../../src/replication/log/group/settings.ts';
import { peerMessageRegistry } from '../../src/replication/peers/messages.ts';
import { messageBuffersOf, type PeerMessageBytes } from '../../src/replication/peers/peer-frames.ts';
import { PeerLink, PeerRequestError } from '../../src/replication/peers/peer-link.ts';
import { runPromoteLeaderCommand } from '../../src/tools/cli/promote.ts';
import { runSwitchStrategyCommand } from '../../src/tools/cli/switch.ts';
import { expectToHoldOn } from './expect-to-hold.ts';
import type { Host } from './machines/host.ts';
import { Operator } from './operator.ts';
import { step as grow } from './steps/grow.ts';
import { step as shrink } from './steps/shrink.ts';
import { isOk, textOf, type World } from './world.ts';

const strategies = ['single-leader', 'multi-leader', 'leaderless'];

// With a short log, a new disk needs a snapshot.
beforeEach(() => void vi.spyOn(raftGroupDefaults, 'logEntriesKept', 'get').mockReturnValue(1));
afterEach(() => void vi.restoreAllMocks());

/** Raft's messages differ in their first byte, and many requests in their `op`. */
function sortOf(outerKind: number, bytes: PeerMessageBytes): string {
  const { body, kind } = unwrapRaftGroupFrame(outerKind, Buffer.concat([...messageBuffersOf(bytes)]));
  const op = /"op":"(\w+)"/.exec(Buffer.from(body).toString())?.[1];
  return [outerKind, kind, kind === peerMessageRegistry.raftMessage.kind ? body[0] : op].join(' ');
}

/** On each link, loses the first notice or request of each sort, and the response to the second request. */
function loseMessages(): void {
  const counts = new Map<PeerLink, Map<string, number>>();
  const count = (link: PeerLink, kind: number, bytes: PeerMessageBytes) => {
    if (link.state.kind !== 'up') return undefined;
    const [sort, ofLink] = [sortOf(kind, bytes), counts.get(link) ?? new Map<string, number>()];
    counts.set(link, ofLink.set(sort, (ofLink.get(sort) ?? 0) + 1));
    return ofLink.get(sort);
  };
  const { request, send } = PeerLink.prototype;
  vi.spyOn(PeerLink.prototype, 'send').mockImplementation(function (this: PeerLink, kind, bytes, order) {
    return count(this, kind, bytes) === 1 ? 'sent' : send.call(this, kind, bytes, order);
  });
  vi.spyOn(PeerLink.prototype, 'request').mockImplementation(async function (this: PeerLink, kind, bytes, timeoutMs) {
    const nth = count(this, kind, bytes);
    const response = nth === 1 ? undefined : await request.call(this, kind, bytes, timeoutMs);
    if (response === undefined || nth === 2) throw new PeerRequestError('link_lost', 'unknown', 'lost by the test');
    return response;
  });
}

async function writeEverywhere(world: World, id: string): Promise<void> {
  for (const name of strategies) await world.insist('admin', `PUT /${name}/${id}`, {}, 409);
}

async function restart(world: World, host: Host, meanwhile: () => unknown): Promise<void> {
  await host.kill();
  await meanwhile();
  await world.time.wait(2_000);
  await world.cluster.start(host);
}

type Event = (world: World, last: Host) => Promise<unknown>;

const events: Readonly<Record<string, Event>> = {
  'a restart': (world, last) => restart(world, last, () => {}),
  'a restart after missed writes': (world, last) => restart(world, last, () => writeEverywhere(world, 'missed')),
  'a restart of all nodes': (world) => Promise.all(world.cluster.members.map((host) => restart(world, host, () => {}))),
  'a new disk': (world, last) => restart(world, last, () => last.replaceDisk()),
  'a new member': (world) => grow.run(world, new SeededRandom(1)),
  'a removal': (world) => shrink.run(world, new SeededRandom(1)),
  async promotions(world) {
    for (const { name } of world.cluster.members)
      await Operator.of(world).insist(runPromoteLeaderCommand, new SeededRandom(1), name);
  },
  async switches(world) {
    for (const [at, name] of strategies.entries()) {
      const strategy = strategies[(at + 1) % strategies.length]!;
      await Operator.of(world).insist(runSwitchStrategyCommand, new SeededRandom(at), name, strategy);
    }
  },
};

// The region of two nodes has a log of its own.
it.each(Object.entries(events))('all nodes are ready and well after %s, although messages are lost', (_, event) =>
  expectToHoldOn(['east', 'west', 'west'], async (world) => {
    const { members } = world.cluster;
    for (const name of strategies) await world.insist('admin', `PUT /${name}?strategy=${name}`, undefined, 412);
    await writeEverywhere(world, 'before');
    await Operator.of(world).untilCalm();
    loseMessages();
    await world.contact.disturb('fault', () => event(world, members.at(-1)!));
    for (const host of members)
      await world.eventually('the cluster recovers', async () => {
        const answer = await world.ask('admin', host, 'GET /readyz');
        return isOk(answer) ? undefined : `${host.name} stays unready: ${textOf(answer)}`;
      });
    await Operator.of(world).untilWell();
    expect(world.story.join()).not.toContain('stops waiting for its peers');
  }),
);

it('forwards to the owners of a leaderless database, although their heartbeats come a moment after the request', () =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    await world.insist('admin', 'PUT /carts?strategy=leaderless&n=2');
    await Operator.of(world).untilCalm();
    const { owners } = (await world.insist('admin', 'GET /carts/_replication')).json;
    const other = world.cluster.members.find(({ name }) => !owners.includes(name))!;
    const heal = world.network.cut((_, to) => to === new URL(other.url).hostname);
    await world.time.wait(2_000);
    const [answer] = await Promise.all([world.ask('admin', other, 'GET /carts'), world.time.wait(20).then(heal)]);
    expect(answer.status, textOf(answer)).toBe(200);
  }));

it('does not tell a client that its request was slow, when that was lost between the nodes', () =>
  expectToHoldOn([undefined, undefined, undefined], async (world) => {
    const { members } = world.cluster;
    // The next forwarded request needs a new connection, on which its head is due at once.
    await world.time.wait(90_000);
    const { leader } = (await world.insist('admin', 'GET /_cluster')).json;
    const follower = members.find(({ name }) => name !== leader)!;
    const hosts = members.map(({ url }) => new URL(url).hostname);
    const isForwarded = (bytes: Buffer, from: string) => hosts.includes(from) && bytes.includes('PUT /carts');
    const heal = world.network.damage((bytes, from) => (isForwarded(bytes, from) ? [] : [bytes]));
    const answer = await world.ask('admin', follower, 'PUT /carts');
    heal();
    expect(textOf(answer)).toMatch(/^503 .*did not get the request in time; the write did not happen/);
  }));
