/** The others do not wait for a leader whose process has ended: its machine says so, and the voters stand in turn. */

import { expect, it } from 'vitest';
import {
  crashRaftCore,
  giveRaftEvent,
  groupLedBy,
  leadingRaftCoreOf,
  nodeId,
  raftCoreNamed,
  runUntilIdle,
  type TestRaftCoreGroup,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';

const five = ['n1', 'n2', 'n3', 'n4', 'n5'];

function tell(group: TestRaftCoreGroup, ...names: readonly string[]): void {
  for (const name of names) giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'gone', node: nodeId('n1') });
}

it('whoever comes first in the order of names leads at once when all hear that the leader is gone', () => {
  const group = groupLedBy(five);
  crashRaftCore(raftCoreNamed(group, 'n1'));
  tell(group, 'n2', 'n3', 'n4', 'n5');
  runUntilIdle(group);
  expect([leadingRaftCoreOf(group)?.id, leadingRaftCoreOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('one that hears of it before the others asks again until they have heard, and raises no term', () => {
  const group = groupLedBy(five);
  crashRaftCore(raftCoreNamed(group, 'n1'));
  tell(group, 'n2', 'n3');
  runUntilIdle(group);
  expect([leadingRaftCoreOf(group), raftCoreNamed(group, 'n2').raft.term]).toEqual([undefined, 1]);
  tell(group, 'n4', 'n5');
  tickGroup(group, 2);
  expect([leadingRaftCoreOf(group)?.id, leadingRaftCoreOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('two that ask at the same time, as on a slow line, do not split the votes', () => {
  const group = groupLedBy(['n1', 'n2', 'n3']);
  crashRaftCore(raftCoreNamed(group, 'n1'));
  tell(group, 'n2', 'n3');
  giveRaftEvent(group, raftCoreNamed(group, 'n3'), { kind: 'tick', now: group.now + 3, random: 0 });
  runUntilIdle(group);
  expect([leadingRaftCoreOf(group)?.id, leadingRaftCoreOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('a leader that lives keeps its office, whatever a few of the others were told', () => {
  const group = groupLedBy(five);
  tell(group, 'n2', 'n3');
  tickGroup(group, 40);
  expect([leadingRaftCoreOf(group)?.id, leadingRaftCoreOf(group)?.raft.term]).toEqual(['n1', 1]);
});

it('with leases the silence is waited for: a lease counts on it', () => {
  const group = groupLedBy(five, { leaseTicks: 8 });
  crashRaftCore(raftCoreNamed(group, 'n1'));
  tell(group, 'n2', 'n3', 'n4', 'n5');
  runUntilIdle(group);
  expect(leadingRaftCoreOf(group)).toBeUndefined();
  tickGroup(group, 40);
  expect(leadingRaftCoreOf(group)?.raft.term).toBeGreaterThan(1);
});
