import { randomUUID } from 'node:crypto';
import { afterEach, expect, test } from 'vitest';
import { ackByMajority, fastRaftGroupSettings } from '../../../../test/support/group-members.ts';
import {
  closePeerNodes,
  linkPeerNodes,
  type PeerTestNode,
  retryUntilPassing,
  startPeerNode,
} from '../../../../test/support/peer-nodes.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { systemRandom } from '../../../core/runtime/system-random.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/store/memory-store.ts';
import { PeerInbox } from '../../peers/inbox.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';
import { RaftGroupRouter } from './group-router.ts';
import { openRaftGroup, type RaftGroup } from './raft-group.ts';

/** A node with one store and one transport for all its groups. */
interface Host {
  readonly name: string;
  readonly uuid: string;
  readonly store: MemoryStore;
  readonly node: PeerTestNode;
  readonly groups: RaftGroupRouter;
  readonly open: Set<RaftGroup>;
}

interface Member {
  readonly host: Host;
  readonly group: RaftGroup;
  readonly texts: string[];
}

const hosts = new Set<Host>();

async function stop(host: Host): Promise<void> {
  hosts.delete(host);
  await Promise.all([...host.open].map((group) => group.close()));
  await host.node.close();
}

afterEach(async () => {
  await Promise.all([...hosts].map(stop));
  await closePeerNodes();
});

async function startHost(name: string): Promise<Host> {
  const inbox = new PeerInbox(name);
  const node = await startPeerNode(name, inbox);
  const groups = new RaftGroupRouter(node.transport, inbox);
  const host = { name, uuid: randomUUID(), store: createMemoryStore(), node, groups, open: new Set<RaftGroup>() };
  for (const other of hosts) linkPeerNodes(other.node, node);
  hosts.add(host);
  return host;
}

async function join(host: Host, number: number, names: readonly string[]): Promise<Member> {
  const texts: string[] = [];
  let applied = 0;
  const group = await openRaftGroup({
    number,
    store: host.store,
    diskUuid: host.uuid,
    self: host.name,
    peers: names.filter((name) => name !== host.name),
    transport: host.groups.transportOf(number),
    clock: systemClock,
    random: systemRandom,
    settings: fastRaftGroupSettings,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    stateMachine: {
      appliedIndex: () => applied,
      enterLineage: async () => {},
      async apply(entries, through) {
        texts.push(...entries.map(({ data }) => Buffer.from(data).toString()));
        applied = through.index;
      },
    },
    fetchMembership: async () => undefined,
    onRecovered: async () => {},
    onSnapshotNeeded: () => {},
    onDefect: (error) => {
      throw error;
    },
  });
  host.groups.add(number, group);
  host.open.add(group);
  return { host, group, texts };
}

async function leaderOf(members: readonly Member[]): Promise<Member> {
  let found: Member | undefined;
  await retryUntilPassing(() => {
    found = members.find(({ group }) => group.status().leaderReady);
    const known = members.map(({ group }) => group.status().leader);
    if (found === undefined || known.some((name) => name !== found?.host.name))
      throw new Error(`no leader that all know: ${known.join()}`);
  });
  return found as Member;
}

test('groups with different members on the same nodes keep logs and leaders of their own, and each gets over the loss of a node', async () => {
  const names = ['n1', 'n2', 'n3', 'n4'];
  const [n1, n2, n3, n4] = (await Promise.all(names.map(startHost))) as [Host, Host, Host, Host];
  const east = await Promise.all([n1, n2, n3].map((host) => join(host, 2, ['n1', 'n2', 'n3'])));
  const west = await Promise.all([n2, n3, n4].map((host) => join(host, 3, ['n2', 'n3', 'n4'])));
  const whole = await Promise.all([n1, n2, n3, n4].map((host) => join(host, clusterRaftGroupNumber, names)));
  const groups = [east, west, whole];
  const say = async (members: readonly Member[], text: string) => {
    const { group } = await leaderOf(members);
    expect(await group.propose(Buffer.from(text), ackByMajority)).toMatchObject({ kind: 'acknowledged' });
  };
  for (const [at, members] of groups.entries()) await say(members, `${at} before`);

  const { host: lost } = await leaderOf(west);
  await stop(lost);
  const left = groups.map((members) => members.filter(({ host }) => host !== lost));
  for (const [at, members] of left.entries()) await say(members, `${at} after`);
  await retryUntilPassing(() => {
    for (const [at, members] of left.entries())
      for (const { texts } of members) expect(texts).toEqual([`${at} before`, `${at} after`]);
  });
  expect(left[1]?.every(({ group }) => group.status().members.length === 3)).toBe(true);
});

test('a group that a node has no part in is not answered there', async () => {
  const [n1, n2] = (await Promise.all(['n1', 'n2'].map(startHost))) as [Host, Host];
  await join(n1, 2, ['n1']);
  await join(n2, 3, ['n2']);
  await retryUntilPassing(() => expect(n1.node.transport.linkState('n2').kind).toBe('up'));
  const asked = n1.groups.transportOf(2).request('n2', 17, Buffer.from('{}'), { timeoutMs: 2_000 });
  await expect(asked).rejects.toThrow('does not know requests of kind 19');
});
