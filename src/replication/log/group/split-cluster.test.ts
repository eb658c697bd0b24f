import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  closeRaftMembers,
  createTestDisk,
  restartRaftMember,
  startRaftMember,
  type TestRaftMember,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { buildNodeId } from './node-id.ts';
import type { CommittedMembership } from './removal.ts';
import { SplitClusterMonitor } from './split-cluster.ts';

afterEach(closeRaftMembers);

it('is told once, also of one that is away for a while, and asked for now and then', async () => {
  const [n1, n2] = [buildNodeId('n1', 'aaaaaaaa'), buildNodeId('n2', 'bbbbbbbb')];
  let now = 0;
  let answer: CommittedMembership | undefined = { founders: [n2], index: 1, lineage: 0, members: [n2] };
  const fetchMembership = vi.fn(async () => answer);
  const warn = vi.fn();
  const log = { info: () => {}, warn, error: () => {} };
  const watch = new SplitClusterMonitor({ self: 'n1', now: () => now, pauseMs: 100, fetchMembership, log });
  const evaluate = () => watch.pollIfDue({ founders: [n1], isJoining: false }, ['n2']);
  await evaluate();
  now = 99;
  await evaluate();
  expect([fetchMembership.mock.calls.length, watch.split?.nodes]).toEqual([1, ['n2']]);
  now = 100;
  answer = undefined;
  await evaluate();
  expect([fetchMembership.mock.calls.length, watch.split]).toEqual([2, undefined]);
  now = 200;
  answer = { founders: [n2], index: 1, lineage: 0, members: [n2] };
  await evaluate();
  expect([watch.split?.nodes, warn.mock.calls.length]).toEqual([['n2'], 1]);
});

describe('nodes that ran alone before they were told of each other', () => {
  const names = ['n1', 'n2', 'n3'];
  const others = (name: string) => names.filter((other) => other !== name);
  const splitOf = ({ group }: TestRaftMember) => group.status().split?.nodes;

  async function startSplit(): Promise<readonly [TestRaftMember, TestRaftMember, TestRaftMember]> {
    const alone = await Promise.all(['n1', 'n2'].map((name) => startRaftMember({ name, peers: [] })));
    const [n1, n2] = await Promise.all(alone.map((each) => restartRaftMember(each, { peers: others(each.name) })));
    return [n1!, n2!, await startRaftMember({ name: 'n3', peers: others('n3') })];
  }

  it('say that they are in different groups, and so does one that could join either', async () => {
    const [n1, n2, n3] = await startSplit();
    await retryUntilPassing(() => expect([n1, n2, n3].map(splitOf)).toEqual([['n2'], ['n1'], ['n1', 'n2']]));
    expect(n1.group.status().split?.advice).toMatch(/^n2 belongs to another group than n1 .* empty data directory/);
    expect([n1, n2, n3].map(({ warnings }) => warnings.length)).toEqual([1, 1, 1]);
    expect(n3.warnings[0]).toContain('n2 belongs to another group than n1');
  });

  it('are one group once one of them has started with an empty disk', async () => {
    const [n1, n2, n3] = await startSplit();
    await retryUntilPassing(() => expect(splitOf(n1)).toEqual(['n2']));
    const emptied = await restartRaftMember(n2, { peers: others('n2'), disk: createTestDisk() });
    const all = [n1, emptied, n3];
    await retryUntilPassing(() => expect(all.map(splitOf)).toEqual([undefined, undefined, undefined]));
    await waitForRaftLeader(all);
  });
});
