/** `tercet node` against nodes that answer what the test says; without a process, of which it needs nothing. */

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { runClusterMembershipCommand } from '../../src/tools/cli/node.ts';
import { serve } from '../client/faulty-line.ts';
import { closedUrl } from '../network/ports.ts';
import { type FakeNode, startFakeNode } from './fake-cluster.ts';

const admins = { root: 'secret' };

let leader: FakeNode;
let follower: FakeNode;

beforeAll(async () => {
  leader = await startFakeNode('n1', { admins });
  follower = await startFakeNode('n2', { admins, peers: [{ name: 'n1', url: leader.app.url }] });
  follower.group.place = { kind: 'there', name: 'n1', url: leader.app.url };
  const n1 = { name: 'n1', id: 'n1#aa', kind: 'voter', url: leader.app.url } as const;
  const n2 = { name: 'n2', id: 'n2#bb', kind: 'learner' } as const;
  follower.group.status = { members: [n1, n2] };
  leader.group.status = { members: [n1, { ...n2, lagEntries: 3, lagMs: 250 }] };
});
afterAll(async () => {
  await follower.app.close();
  await leader.app.close();
});

async function said(stream: 'stdout' | 'stderr', words: readonly string[], user = 'root:secret') {
  const write = vi.spyOn(process[stream], 'write').mockReturnValue(true);
  try {
    const code = await runClusterMembershipCommand([...words, '--url', follower.app.url, '--user', user]);
    return { code, text: write.mock.calls.map(([text]) => text).join('') };
  } finally {
    write.mockRestore();
  }
}

it('lists the members, with the lag that only the leader knows, whoever is asked', async () => {
  const { code, text } = await said('stdout', ['list']);
  expect(code).toBe(0);
  expect(text.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
    ['NODE', 'KIND', 'ROLE', 'LAG', 'URL'],
    ['n1', 'voter', 'leader', '-', leader.app.url],
    ['n2', 'learner', '-', '3', '-'],
    [''],
  ]);
  expect(JSON.parse((await said('stdout', ['list', '--json'])).text)).toMatchObject({ leader: 'n1' });
});

it('lists what the node knows that is asked when the leader cannot be reached', async () => {
  const { place, status } = follower.group;
  const url = await closedUrl();
  follower.group.place = { kind: 'there', name: 'n3', url };
  follower.group.status = { members: [{ name: 'n3', id: 'n3#cc', kind: 'voter', url }] };
  expect((await said('stdout', ['list'])).text).toMatch(/^n3 +voter +leader +- +http/m);
  Object.assign(follower.group, { place, status });
});

it('adds, promotes and removes, each with a line that says what is so now', async () => {
  const add = ['add', 'n4=http://127.0.0.1:4'];
  expect(await said('stdout', add)).toEqual({
    code: 0,
    text: 'n4 is a learner at http://127.0.0.1:4; once it has caught up, make it a voter with: tercet node promote n4 --with n2\n',
  });
  for (const words of [
    [...add, '--witness'],
    ['promote', 'n4'],
    ['remove', 'n4'],
  ]) {
    expect(await said('stdout', words)).toEqual({ code: 0, text: expect.stringMatching(/^n4 [^\n]+\n$/) });
  }
  expect(leader.group.nodeChanges).toEqual([
    'add n4 http://127.0.0.1:4 learner',
    'add n4 http://127.0.0.1:4 witness',
    'promote n4',
    'remove n4',
  ]);
});

it.each([
  [['voter'], 'add a third node, and then make it a voter with: tercet node promote n4 --with NAME\n'],
  [['voter', 'witness', 'learner'], 'caught up, make it a voter with: tercet node promote n4\n'],
] as const)('advises no promotion that leaves two voters (%j)', async (kinds, advice) => {
  const { status } = follower.group;
  onTestFinished(() => void Object.assign(follower.group, { status }));
  follower.group.status = { members: kinds.map((kind, at) => ({ name: `n${at + 1}`, id: `${at}`, kind })) };
  expect((await said('stdout', ['add', 'n4=http://127.0.0.1:4'])).text).toContain(advice);
});

it('passes a refusal on in one line', async () => {
  const { code, text } = await said('stderr', ['remove', 'n4'], 'root:wrong');
  expect([code, text]).toEqual([1, expect.stringMatching(/^tercet: [^\n]+--user[^\n]+\n$/)]);
});

/**
 * Runs `tercet node replace` against a node that gives these lists of members, and accepts every change.
 * @param waitedMs the command believes that it began so long ago
 */
async function replaceAt(nextList: () => object, waitedMs = 0) {
  const changes: string[] = [];
  const { close, url } = await serve(async (address, init) => {
    if (String(address).endsWith('/_cluster/overview')) return Response.json({ nodes: [] });
    if (init?.method === 'GET') return Response.json(nextList());
    changes.push(`${init?.method} ${new URL(String(address)).pathname}`);
    return Response.json({});
  });
  const beganAt = performance.now() - waitedMs;
  const spies = [
    vi.spyOn(process.stdout, 'write').mockReturnValue(true),
    vi.spyOn(process.stderr, 'write').mockReturnValue(true),
    vi.spyOn(performance, 'now').mockReturnValueOnce(beganAt),
  ];
  try {
    return { code: await runClusterMembershipCommand(['replace', 'n1', `n4=${url}`, '--url', url]), changes };
  } finally {
    for (const spy of spies) spy.mockRestore();
    close();
  }
}

const unconfirmedVoter = { nodes: [{ name: 'n4', kind: 'voter' }], unconfirmed: true };

it('a resumed replacement promotes again when the next leader has taken the promotion back', async () => {
  const lists = [unconfirmedVoter, { nodes: [{ name: 'n4', kind: 'learner' }] }];
  expect(await replaceAt(() => lists.shift()!)).toEqual({
    code: 0,
    changes: ['POST /_cluster/nodes/n4/promote', 'DELETE /_cluster/nodes/n1'],
  });
});

it('a resumed replacement removes no node while the promotion stays unconfirmed', async () => {
  expect(await replaceAt(() => unconfirmedVoter, 60_000)).toEqual({ code: 1, changes: [] });
});
