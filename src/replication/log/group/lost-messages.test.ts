/** The law: in a quiet group, a follower that restarts catches up, whichever single message is lost. */

import { expect, test } from 'vitest';
import {
  crashRaftCore,
  createRaftCoreGroup,
  deliverRaftMessage,
  expireElectionTimer,
  flushDisk,
  giveRaftEvent,
  installSnapshotFrom,
  proposeText,
  raftCoreNamed,
  restartRaftCore,
  type SentRaftMessage,
  tickGroup,
} from '../../../../test/support/raft-cores.ts';
import { RaftCatchUpTracker } from './catch-up-tracker.ts';
import { raftDefaults } from './raft/state.ts';

const absences = ['nothing', 'entries', 'a snapshot'] as const;
/** Far less than `stateTransferTicksMax`, after which a leader offers a snapshot again by itself. */
const ticksMax = 3 * raftDefaults.electionTicksMax;

/** Restarts the last member, and loses the messages from and to it that `isLost` chooses. Returns all of these messages. */
function restartFollower(
  names: readonly string[],
  missed: (typeof absences)[number],
  isLost: (sent: SentRaftMessage, at: number, tick: number) => boolean,
) {
  let tracker: RaftCatchUpTracker | undefined;
  let needsSnapshot = false;
  const group = createRaftCoreGroup({
    names,
    observe: ({ id }, effect) => {
      if (id !== 'n3' || (effect.kind !== 'role' && effect.kind !== 'state_needed')) return;
      tracker?.recordNotice(effect);
      needsSnapshot ||= effect.kind === 'state_needed';
    },
  });
  const [leader, follower] = [raftCoreNamed(group, 'n1'), raftCoreNamed(group, 'n3')];
  expireElectionTimer(group, 'n1');
  crashRaftCore(follower);
  if (missed !== 'nothing') for (const text of ['a', 'b']) proposeText(group, 'n1', text);
  tickGroup(group, raftDefaults.electionTicksMax);
  if (missed === 'a snapshot') giveRaftEvent(group, leader, { kind: 'truncate_prefix', through: leader.raft.commit });
  restartRaftCore(group, follower);
  tracker = new RaftCatchUpTracker();

  const messages: SentRaftMessage[] = [];
  const replica = () => ({ raft: follower.raft, appliedIndex: follower.disk.applied });
  for (let tick = 0; tick < ticksMax; tick++) {
    group.now += 1;
    for (const core of group.replicas.values()) {
      flushDisk(group, core);
      giveRaftEvent(group, core, { kind: 'tick', now: group.now, random: group.random() });
    }
    if (needsSnapshot) installSnapshotFrom(group, follower, leader);
    needsSnapshot = false;
    for (const sent of group.network.splice(0)) {
      if ([sent.from, sent.to].includes(follower.id) && isLost(sent, messages.push(sent) - 1, tick)) continue;
      deliverRaftMessage(group, sent);
      if (sent.to === follower.id) tracker.recordMessage(replica(), sent.message);
    }
  }
  const isReady = follower.raft.announced.leader === leader.id && !tracker.isCatchingUp(replica());
  return { messages, hasCaughtUp: isReady && follower.disk.applied === leader.raft.commit };
}

const cases = ['n3', 'n3:learner'].flatMap((member) => absences.map((missed) => [member, missed] as const));

test.each(cases)('%s, which has missed %s, catches up whichever message is lost', (member, missed) => {
  const names = ['n1', 'n2', member];
  const { hasCaughtUp, messages } = restartFollower(names, missed, () => false);
  expect(hasCaughtUp).toBe(true);
  const fatal = messages.filter((_, lost) => !restartFollower(names, missed, (_sent, at) => at === lost).hasCaughtUp);
  expect(fatal.map(({ message }) => message.kind)).toEqual([]);
});

test.each(cases)('%s, which has missed %s, catches up although its own links open late', (member, missed) => {
  const isLost = ({ from }: SentRaftMessage, _at: number, tick: number) => from === 'n3' && tick < ticksMax / 2;
  expect(restartFollower(['n1', 'n2', member], missed, isLost).hasCaughtUp).toBe(true);
});

test('a follower stops asking once an append has come', () => {
  const { messages } = restartFollower(['n1', 'n2', 'n3'], 'nothing', () => false);
  const kinds = messages.map(({ message }) => message.kind);
  expect(kinds.filter((kind) => kind === 'append_request')).toHaveLength(1);
  expect(kinds.slice(kinds.indexOf('append_accepted'))).not.toContain('append_rejected');
});
