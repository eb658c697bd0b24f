/** Converts the internal status of a Raft group to the form that the HTTP API reports. Cluster and RegionManager call it. */

import { majoritySizeOf } from '../../core/replication/quorum.ts';
import type { RaftGroupStatus } from '../services/node-services.ts';
import type { RaftMemberStatus, RaftNodeStatus } from './group/raft-group.ts';
import { formatNodeWasRemovedText } from './group/removal.ts';

export function toPublicClusterStatus(status: RaftNodeStatus): RaftGroupStatus {
  const { applied, awaitsAdmission, commit, epochs, id, leader, members, removal, role, split, term } = status;
  return {
    role,
    term,
    leader,
    awaitsAdmission,
    isForgetful: status.isForgetful ?? false,
    isCatchingUp: status.isCatchingUp ?? false,
    commit,
    applied,
    members,
    areMembersUnconfirmed: (status.membersSince ?? 0) > commit,
    leftBehind: namesLeftBehind(status),
    split,
    kind: removal ? undefined : members.find((member) => member.id === id)?.kind,
    removal: removal && { ...removal, advice: formatNodeWasRemovedText(id, removal) },
    hasQuorum: hasQuorum(status),
    quorum: quorumOf(members),
    epochs,
  };
}

function namesLeftBehind({ leftBehind = [], members }: RaftNodeStatus): readonly string[] {
  const names = new Set(leftBehind.map(({ name }) => name));
  for (const { name } of members) names.delete(name);
  return [...names];
}

/** Only a leader hears the other members. A follower can only tell whether there is a leader. */
function hasQuorum({ leader, leaderReady }: RaftNodeStatus): boolean | undefined {
  if (leaderReady) return true;
  return leader === undefined ? false : undefined;
}

function quorumOf(members: readonly RaftMemberStatus[]): RaftGroupStatus['quorum'] {
  const votingMembers = members.filter(({ kind }) => kind !== 'learner');
  if (votingMembers.length === 0) return undefined;
  const inTouchFlags = votingMembers.map(({ isInTouch }) => isInTouch);
  const inTouch = inTouchFlags.includes(undefined) ? undefined : inTouchFlags.filter(Boolean).length;
  return { voters: votingMembers.length, needed: majoritySizeOf(votingMembers.length), inTouch };
}
