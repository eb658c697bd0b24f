/** A disk that answers nothing: its replica does not lead for long, does not stand, and has no vote. */

import { expect, it } from 'vitest';
import {
  crash,
  createGroup,
  give,
  groupLedBy,
  leaderOf,
  nextId,
  noticesOf,
  proposeText,
  replicaOf,
  settle,
  type TestGroup,
  tick,
} from '../../../../test/support/raft-cores.ts';

const three = ['n1', 'n2', 'n3'];
const diskSilenceTicksMax = 50;
const patience = 60;

function silence(group: TestGroup, ...names: readonly string[]): void {
  for (const name of names) replicaOf(group, name).isSilent = true;
}

it('a leader hands over after its patience, not before, and what it had proposed is settled', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, 'n1');
  const id = proposeText(group, 'n1', 'a');
  tick(group, diskSilenceTicksMax - 1);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term]).toEqual(['n1', 1]);
  tick(group, 2);
  expect(['n2', 'n3']).toContain(leaderOf(group)?.id);
  expect(replicaOf(group, 'n1').raft.role.kind).toBe('follower');
  expect(noticesOf(replicaOf(group, 'n1'), 'acknowledged')).toMatchObject([{ id, outcome: 'met' }]);
});

it('a leader stays where no other disk did better, and goes on with its term when the disks answer', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, ...three);
  proposeText(group, 'n1', 'a');
  tick(group, 3 * diskSilenceTicksMax);
  for (const name of three) replicaOf(group, name).isSilent = false;
  settle(group);
  tick(group, 1);
  expect([leaderOf(group)?.id, leaderOf(group)?.raft.term, leaderOf(group)?.raft.commit]).toEqual(['n1', 1, 2]);
});

it('an appointed leader stays: an operator chooses', () => {
  const group = createGroup({ names: three, options: { diskSilenceTicksMax, leaderChoice: 'appointed' } });
  give(group, replicaOf(group, 'n1'), { kind: 'promote', id: nextId() });
  settle(group);
  silence(group, 'n1');
  proposeText(group, 'n1', 'a');
  tick(group, 3 * diskSilenceTicksMax);
  expect(leaderOf(group)?.id).toBe('n1');
});

it('a follower does not stand, and says that it would not vote', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, 'n3');
  proposeText(group, 'n1', 'a');
  tick(group, diskSilenceTicksMax);
  crash(replicaOf(group, 'n1'));
  tick(group, 5 * patience);
  expect([...group.replicas.values()].map(({ raft }) => raft.term)).toEqual([1, 1, 1]);
  replicaOf(group, 'n3').isSilent = false;
  tick(group, 5 * patience);
  expect(leaderOf(group)?.raft.term).toBe(2);
});
