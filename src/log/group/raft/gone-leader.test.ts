/** The others do not wait for a leader whose process has ended: its machine says so, and the voters stand in turn. */

import { expect, it } from 'vitest';
import {
  crash,
  give,
  groupLedBy,
  leaderOf,
  nodeId,
  replicaOf,
  settle,
  type TestGroup,
  tick,
} from '../../../../test/support/raft-cores.ts';

const five = ['n1', 'n2', 'n3', 'n4', 'n5'];

function tell(group: TestGroup, ...names: readonly string[]): void {
  for (const name of names) give(group, replicaOf(group, name), { kind: 'gone', node: nodeId('n1') });
}

it('whoever comes first in the order of names leads at once when all hear that the leader is gone', () => {
  const group = groupLedBy(five);
  crash(replicaOf(group, 'n1'));
  tell(group, 'n2', 'n3', 'n4', 'n5');
  settle(group);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('one that hears of it before the others asks again until they have heard, and raises no term', () => {
  const group = groupLedBy(five);
  crash(replicaOf(group, 'n1'));
  tell(group, 'n2', 'n3');
  settle(group);
  expect([leaderOf(group), replicaOf(group, 'n2').raft.term]).toEqual([undefined, 1]);
  tell(group, 'n4', 'n5');
  tick(group, 2);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('two that ask at the same time, as on a slow line, do not split the votes', () => {
  const group = groupLedBy(['n1', 'n2', 'n3']);
  crash(replicaOf(group, 'n1'));
  tell(group, 'n2', 'n3');
  give(group, replicaOf(group, 'n3'), { kind: 'tick', now: group.now + 3, random: 0 });
  settle(group);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term]).toEqual(['n2', 2]);
});

it('a leader that lives keeps its office, whatever a few of the others were told', () => {
  const group = groupLedBy(five);
  tell(group, 'n2', 'n3');
  tick(group, 40);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term]).toEqual(['n1', 1]);
});

it('with leases the silence is waited for: a lease counts on it', () => {
  const group = groupLedBy(five, { leaseTicks: 8 });
  crash(replicaOf(group, 'n1'));
  tell(group, 'n2', 'n3', 'n4', 'n5');
  settle(group);
  expect(leaderOf(group)).toBeUndefined();
  tick(group, 40);
  expect(leaderOf(group)?.raft.term).toBeGreaterThan(1);
});
