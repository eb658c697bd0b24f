import { beforeEach, describe, expect, it } from 'vitest';
import {
  addRaftCore,
  crashRaftCore,
  giveRaftEvent,
  groupLedBy,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  raftCoreNamed,
  restartRaftCore,
  runUntilIdle,
  type TestRaftCoreGroup,
  tickGroup,
} from '../../../../test/support/raft-cores.ts';
import { decideNextRaftJoinStep, type PendingClusterJoins, type RaftJoinStep } from './joining.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import { currentMembershipOf } from './raft/log-changes.ts';
import { asRaftTerm } from './raft/log-entry.ts';
import { votingMembersOf } from './raft/membership.ts';
import type { RaftJoinRequest } from './rpc-messages.ts';

const disk = (name: string, number = 1) => nodeId(`${name}#${String(number).padStart(8, '0')}`);
const [n1, n2, n3, n4] = [disk('n1'), disk('n2'), disk('n3'), disk('n4')];
/** Long enough for a leader without a majority to step down, and for an election. */
const longTicks = 60;

const requests = new Map<string, RaftJoinRequest>();
const arrivals: PendingClusterJoins = {
  isExpected: (name) => name !== 'n3',
  joinRequests: requests,
  announced: [],
  awaitsAbsent: true,
};
beforeEach(() => requests.clear());

/** Starts the node if it does not run, lets it ask n1 so many times, and returns the last answer. All but n3 are peers. */
function ask(
  group: TestRaftCoreGroup,
  node: string,
  times: number,
  facts: Partial<PendingClusterJoins> = {},
): RaftJoinStep | undefined {
  const id = nodeId(node);
  if (!group.replicas.has(id)) addRaftCore(group, id);
  const asked = raftCoreNamed(group, n1);
  requests.set(nodeNameOfNodeId(id), { id });
  let step: RaftJoinStep | undefined;
  for (let done = 0; done < times; done += 1) {
    step = decideNextRaftJoinStep(asked.raft, { id }, { ...arrivals, ...facts });
    if (typeof step === 'object')
      giveRaftEvent(group, asked, { kind: 'change_membership', id: nextRequestId(), change: step });
    runUntilIdle(group);
    tickGroup(group, longTicks);
  }
  return step;
}

function lose(group: TestRaftCoreGroup, id: string): void {
  crashRaftCore(raftCoreNamed(group, id));
  tickGroup(group, longTicks);
}

function known(group: TestRaftCoreGroup): readonly string[] {
  const { leftBehind = [], members = [] } = currentMembershipOf(raftCoreNamed(group, n1).raft) ?? {};
  return [...members.map(({ id, kind }) => `${id} ${kind}`), ...leftBehind.map(({ id }) => `${id} behind`)];
}

it('a node that leads on its new disk has its old one removed', () => {
  const before = disk('n1', 2);
  const { raft } = raftCoreNamed(groupLedBy([n1, before, n2]), n1);
  expect(decideNextRaftJoinStep(raft, { id: n1 }, arrivals)).toEqual({ kind: 'remove', node: before });
});

describe.each(['voter', 'witness', 'learner'])('a %s that loses one disk after the other', (kind) => {
  it.each([1, 2, 3, 4, 5])('each after %i steps, costs no leader and becomes what it was', (steps) => {
    const group = groupLedBy([n1, n2, `${n3}:${kind}`]);
    for (let number = 1; number <= 10; number += 1) {
      lose(group, disk('n3', number));
      expect(leadingRaftCoreOf(group)?.id).toBe(n1);
      ask(group, disk('n3', number + 1), steps);
    }
    expect(ask(group, disk('n3', 11), 20)).toBe('already_so');
    expect(known(group)).toEqual([`${n1} voter`, `${n2} voter`, `${disk('n3', 11)} ${kind}`]);
  });
});

it.each([
  ['that the leader does not expect', n3],
  ['whose old disk was a learner', disk('n3', 2)],
])('a group that no operator looks after promotes a learner %s', (_, node) => {
  const group = groupLedBy([n1, n2, `${n3}:learner`]);
  expect(ask(group, node, 6, { promotesAll: true })).toBe('already_so');
  expect(known(group)).toEqual([`${n1} voter`, `${n2} voter`, `${node} voter`]);
});

it('a new node gets no vote while a silent voter would make the group depend on it', () => {
  const group = groupLedBy([n1, n2, n3]);
  crashRaftCore(raftCoreNamed(group, n3));
  expect(ask(group, n4, 3)).toBe('no_majority');
  expect(known(group)).toContain(`${n4} learner`);
  restartRaftCore(group, raftCoreNamed(group, n3));
  expect(ask(group, n4, 3)).toBe('already_so');
  expect(known(group)).toContain(`${n4} voter`);
});

describe.each(['voter', 'witness'])('a forced leader that has left a voter and a %s behind', (kind) => {
  const [second, third] = [disk('n2', 2), disk('n3', 2)];

  function forced(): TestRaftCoreGroup {
    const group = groupLedBy([n1, n2, `${n3}:${kind}`]);
    for (const id of [n2, n3]) lose(group, id);
    giveRaftEvent(group, raftCoreNamed(group, n1), {
      kind: 'force',
      id: nextRequestId(),
      term: asRaftTerm(100),
      members: [{ id: n1, kind: 'voter' }],
    });
    runUntilIdle(group);
    return group;
  }

  it.each([second, third])('goes on when %s returns first and stops again', (first) => {
    const group = forced();
    expect(ask(group, first, 5)).toBe('no_majority');
    lose(group, first);
    expect(leadingRaftCoreOf(group)?.id).toBe(n1);
  });

  it('gives both their votes in one change', () => {
    const group = forced();
    for (const id of [second, third, second]) ask(group, id, 4);
    expect(known(group)).toEqual([`${n1} voter`, `${second} voter`, `${third} ${kind}`]);
    const sizes = raftCoreNamed(group, n1).raft.memberships.map(({ membership }) => votingMembersOf(membership).length);
    expect(sizes).not.toContain(2);
  });

  it('goes on with two once the third one is removed, although its peers name it', () => {
    const group = forced();
    giveRaftEvent(group, raftCoreNamed(group, n1), {
      kind: 'change_membership',
      id: nextRequestId(),
      change: { kind: 'remove', node: n3 },
    });
    ask(group, second, 5, { announced: ['n2', 'n3'] });
    expect(known(group)).toEqual([`${n1} voter`, `${second} voter`]);
  });
});

it('the second node of a region waits for a third one only while that answers', () => {
  const group = groupLedBy([n1]);
  ask(group, n4, 1);
  lose(group, n4);
  expect(ask(group, n2, 3, { awaitsAbsent: false, announced: ['n2', 'n4'] })).toBe('no_majority');
  expect(ask(group, n2, 3, { awaitsAbsent: false, announced: ['n2'] })).toBe('already_so');
});

describe('a group that has grown from one voter to two', () => {
  const again = disk('n2', 2);

  function grown(stepsOfThird: number): TestRaftCoreGroup {
    const group = groupLedBy([n1]);
    ask(group, n2, 2);
    ask(group, n4, stepsOfThird);
    lose(group, n4);
    lose(group, n2);
    expect(leadingRaftCoreOf(group)).toBeUndefined();
    return group;
  }

  it('goes on when the second one loses its disk before the third one votes', () => {
    const group = grown(1);
    expect(ask(group, again, 5, { awaitsAbsent: false })).toBe('already_so');
    expect(known(group)).toEqual([`${n1} voter`, `${n4} learner`, `${again} voter`]);
  });

  it('waits for an operator when no third node is on its way', () => {
    expect(ask(grown(0), again, 1)).toBe('not_leader');
  });

  it('waits for an operator when the third one has voted, because the other two may have gone on', () => {
    expect(ask(grown(2), again, 1)).toBe('not_leader');
  });

  it('waits for an operator after the first one has restarted', () => {
    const group = grown(1);
    restartRaftCore(group, raftCoreNamed(group, n1));
    expect(ask(group, again, 1)).toBe('not_leader');
  });
});
