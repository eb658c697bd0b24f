/** Emits a notice for each change of role, term, leader or members in the Raft core. `stepRaft` calls it after each event. */

import { isFencedByForcedMembership } from './log-changes.ts';
import { emitRaftNotice } from './outbox.ts';
import type { NotifiedRaftState, RaftState } from './state.ts';

export const initialNotifiedRaftState: NotifiedRaftState = {
  role: 'follower',
  term: undefined,
  leader: undefined,
  membership: undefined,
  isFencedOut: false,
};

/** Called as the last part of a step, before its effects are taken. */
export function emitRaftStateChangeNotices(raft: RaftState): void {
  const before = raft.announced;
  const now = stateToAnnounce(raft);
  raft.announced = now;
  const { role, term, leader, membership } = now;
  if (membership !== undefined && membership !== before.membership)
    emitRaftNotice(raft, { kind: 'membership', ...membership });
  if (now.isFencedOut && !before.isFencedOut) emitRaftNotice(raft, { kind: 'fenced_out', lineage: raft.lineage });
  if (role !== before.role || term !== before.term || leader !== before.leader)
    emitRaftNotice(raft, { kind: 'role', role, term: raft.term, leader, commit: raft.commit });
}

function stateToAnnounce(raft: RaftState): NotifiedRaftState {
  const { role } = raft;
  return {
    role: role.kind,
    term: raft.term,
    leader: knownLeaderOf(raft),
    membership: raft.memberships.at(-1),
    isFencedOut: isFencedByForcedMembership(raft),
  };
}

export function knownLeaderOf({ role, self }: RaftState): RaftState['vote'] {
  if (role.kind === 'leader') return self;
  return role.kind === 'follower' ? role.leader : undefined;
}
