/** A disk that answers nothing: its replica does not lead for long, does not stand, and has no vote. */

import { expect, it } from 'vitest';
import {
  crashRaftCore,
  createRaftCoreGroup,
  giveRaftEvent,
  groupLedBy,
  leadingRaftCoreOf,
  nextRequestId,
  proposeText,
  raftCoreNamed,
  raftNoticesOf,
  runUntilIdle,
  type TestRaftCoreGroup,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';

const three = ['n1', 'n2', 'n3'];
const diskSilenceTicksMax = 50;
const timeoutTicks = 60;

function silence(group: TestRaftCoreGroup, ...names: readonly string[]): void {
  for (const name of names) raftCoreNamed(group, name).isSilent = true;
}

it('a leader hands over after the timeout, not before, and its proposals are answered', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, 'n1');
  const id = proposeText(group, 'n1', 'a');
  tickGroup(group, diskSilenceTicksMax - 1);
  expect([leadingRaftCoreOf(group)?.id, leadingRaftCoreOf(group)?.raft.term]).toEqual(['n1', 1]);
  tickGroup(group, 2);
  expect(['n2', 'n3']).toContain(leadingRaftCoreOf(group)?.id);
  expect(raftCoreNamed(group, 'n1').raft.role.kind).toBe('follower');
  expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'acknowledged')).toMatchObject([{ id, outcome: 'met' }]);
});

it('a leader stays where no other disk did better, and goes on with its term when the disks answer', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, ...three);
  proposeText(group, 'n1', 'a');
  tickGroup(group, 3 * diskSilenceTicksMax);
  for (const name of three) raftCoreNamed(group, name).isSilent = false;
  runUntilIdle(group);
  tickGroup(group, 1);
  expect([
    leadingRaftCoreOf(group)?.id,
    leadingRaftCoreOf(group)?.raft.term,
    leadingRaftCoreOf(group)?.raft.commit,
  ]).toEqual(['n1', 1, 2]);
});

it('an appointed leader stays: an operator chooses', () => {
  const group = createRaftCoreGroup({ names: three, options: { diskSilenceTicksMax, leaderChoice: 'appointed' } });
  giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'promote', id: nextRequestId() });
  runUntilIdle(group);
  silence(group, 'n1');
  proposeText(group, 'n1', 'a');
  tickGroup(group, 3 * diskSilenceTicksMax);
  expect(leadingRaftCoreOf(group)?.id).toBe('n1');
});

it('a follower does not stand, and says that it would not vote', () => {
  const group = groupLedBy(three, { diskSilenceTicksMax });
  silence(group, 'n3');
  proposeText(group, 'n1', 'a');
  tickGroup(group, diskSilenceTicksMax);
  crashRaftCore(raftCoreNamed(group, 'n1'));
  tickGroup(group, 5 * timeoutTicks);
  expect([...group.replicas.values()].map(({ raft }) => raft.term)).toEqual([1, 1, 1]);
  raftCoreNamed(group, 'n3').isSilent = false;
  tickGroup(group, 5 * timeoutTicks);
  expect(leadingRaftCoreOf(group)?.raft.term).toBe(2);
});
