import { expect, it } from 'vitest';
import type { TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  addRaftCore,
  giveRaftEvent,
  groupLedBy,
  healPartitions,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  partitionPair,
  raftCoreNamed,
  raftNoticesOf,
  runUntilIdle,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { currentMembershipOf } from './log-changes.ts';
import type { MembershipChange } from './membership.ts';

const n4 = nodeId('n4');

function outcomeOf(group: TestRaftCoreGroup, change: MembershipChange): string | undefined {
  const id = nextRequestId();
  giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'change_membership', id, change });
  runUntilIdle(group);
  const ended = raftNoticesOf(raftCoreNamed(group, 'n1'), 'membership_change_ended');
  return ended.find((notice) => notice.id === id)?.outcome;
}

it('a learner that never answered does not become a voter, however short the log is', () => {
  const group = groupLedBy(['n1', 'n2', 'n3'], { promotionLagEntriesMax: 1_000 });
  partitionPair(group, 'n1', 'n4');
  expect(outcomeOf(group, { kind: 'add_learner', node: n4 })).toBe('committed');
  expect(outcomeOf(group, { kind: 'promote_learner', node: n4 })).toBe('lagging');
  healPartitions(group);
  addRaftCore(group, n4);
  tickGroup(group, 50);
  expect(outcomeOf(group, { kind: 'promote_learner', node: n4 })).toBe('committed');
});

it('two learners get their votes together only beside a single voter', () => {
  const pair = { kind: 'promote_learner', node: nodeId('n3'), partner: n4 } as const;
  expect(outcomeOf(groupLedBy(['n1', 'n2', 'n3:learner', 'n4:learner']), pair)).toBe('not_alone');
  expect(outcomeOf(groupLedBy(['n1', 'n3:learner', 'n4:learner']), pair)).toBe('committed');
});

it('a witness that gives up its vote does not become a learner, which would get the documents', () => {
  const group = groupLedBy(['n1', 'n2', 'n3:witness', 'n4:learner']);
  outcomeOf(group, { kind: 'demote', node: nodeId('n3'), successor: n4 });
  expect(currentMembershipOf(raftCoreNamed(group, 'n1').raft)?.leftBehind).toEqual([{ id: 'n3', kind: 'witness' }]);
});

it('a change that would leave too few in touch is refused, and one that helps is not', () => {
  const group = groupLedBy(['n1', 'n2', 'n3']);
  partitionPair(group, 'n1', 'n3');
  tickGroup(group, 50);
  expect(outcomeOf(group, { kind: 'remove', node: nodeId('n2') })).toBe('no_majority');
  expect(outcomeOf(group, { kind: 'remove', node: nodeId('n3') })).toBe('committed');
  expect(leadingRaftCoreOf(group)?.id).toBe('n1');
});

it('a member moves without a change in who counts, and keeps its address when it becomes a voter', () => {
  const group = groupLedBy(['n1', 'n2']);
  const url = 'http://127.0.0.1:5984';
  const urls = () => currentMembershipOf(raftCoreNamed(group, 'n2').raft)?.members.map((member) => member.url);
  expect(outcomeOf(group, { kind: 'move', node: n4, url })).toBe('no_such_member');
  expect(outcomeOf(group, { kind: 'move', node: nodeId('n2'), url })).toBe('committed');
  expect(outcomeOf(group, { kind: 'move', node: nodeId('n2'), url })).toBe('already_so');
  addRaftCore(group, n4);
  expect(outcomeOf(group, { kind: 'add_learner', node: n4, url: 'http://127.0.0.1:5985' })).toBe('committed');
  tickGroup(group, 50);
  expect(outcomeOf(group, { kind: 'promote_learner', node: n4 })).toBe('committed');
  expect(urls()).toEqual([undefined, url, 'http://127.0.0.1:5985']);
});
