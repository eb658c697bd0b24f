/** The group's status in the words that HTTP shows. */

import { majorityOf } from '../replication/quorum.ts';
import type { ClusterStatus } from '../services/services.ts';
import type { GroupStatus, MemberStatus } from './group/group.ts';
import { removedText } from './group/removal.ts';

export function shownStatus(status: GroupStatus): ClusterStatus {
  const {
    applied,
    awaitsAdmission,
    isForgetful = false,
    commit,
    epochs,
    id,
    leader,
    members,
    removal,
    role,
    split,
    term,
  } = status;
  return {
    role,
    term,
    leader,
    awaitsAdmission,
    isForgetful,
    commit,
    applied,
    members,
    areMembersUnconfirmed: (status.membersSince ?? 0) > commit,
    leftBehind: namesLeftBehind(status),
    split,
    kind: removal ? undefined : members.find((member) => member.id === id)?.kind,
    removal: removal && { ...removal, advice: removedText(id, removal) },
    hasQuorum: hasQuorum(status),
    quorum: quorumOf(members),
    epochs,
  };
}

function namesLeftBehind({ leftBehind = [], members }: GroupStatus): readonly string[] {
  const names = new Set(leftBehind.map(({ name }) => name));
  for (const { name } of members) names.delete(name);
  return [...names];
}

/** Only a leader hears the other members. A follower can only tell whether there is a leader. */
function hasQuorum({ leader, leaderReady }: GroupStatus): boolean | undefined {
  if (leaderReady) return true;
  return leader === undefined ? false : undefined;
}

function quorumOf(members: readonly MemberStatus[]): ClusterStatus['quorum'] {
  const electors = members.filter(({ kind }) => kind !== 'learner');
  if (electors.length === 0) return undefined;
  const heard = electors.map(({ isInTouch }) => isInTouch);
  const inTouch = heard.includes(undefined) ? undefined : heard.filter(Boolean).length;
  return { voters: electors.length, needed: majorityOf(electors.length), inTouch };
}
