/**
 * Computes the membership of a Raft group after a change: adding, promoting, demoting or removing a member. These are pure
 * functions; the core's leader calls them through reconfigure.ts.
 *
 * One member changes at a time: then every majority of the old membership has a member in common with every majority
 * of the new one, and no two leaders can be elected by halves of a group that disagree about who is in it (thesis
 * §4.1). A membership counts as soon as it is in the log, committed or not, and stops counting when it is truncated.
 *
 * The one-at-a-time rule alone was found unsafe: a leader deposed in the middle of a change can come back, and two
 * changes made in different terms then meet without a common majority. Hence a leader proposes no change before it has
 * committed an entry of its own term (Ongaro, "bug in single-server membership changes", raft-dev, 2015).
 *
 * A leader that is the only voting member may add two at once. It is the one majority of the old membership, so that membership
 * is over as soon as the leader's disk has the new one. Until then the leader sends and commits no entry (reconfigure.ts).
 *
 * Left out: joint consensus (thesis §4.3). Replacing a member takes two changes.
 */

import type { NodeId } from '../../../../core/replication/replication-core.ts';
import type { LogIndex, RaftMember, RaftMemberKind, RaftMembership, RaftTerm } from './log-entry.ts';

interface Paired {
  /** A learner that becomes a voter in the same change, so that a group grows from one voting member to three. */
  readonly partner?: NodeId | undefined;
}

export type MembershipChange =
  /** Takes a node in as a learner; it gets everything and counts for nothing. */
  | { readonly kind: 'add_learner'; readonly node: NodeId; readonly url?: string }
  | (Paired & { readonly kind: 'add_witness'; readonly node: NodeId; readonly url?: string })
  /** A learner that has caught up becomes a voter. */
  | (Paired & { readonly kind: 'promote_learner'; readonly node: NodeId })
  /** A voter becomes a learner, or a witness is left behind, once the node that is to replace it has caught up. */
  | { readonly kind: 'demote'; readonly node: NodeId; readonly successor: NodeId }
  /** A member whose disk is lost stops being one. Its node is expected back with another disk. */
  | { readonly kind: 'leave_behind'; readonly node: NodeId }
  /** A member is reached elsewhere from now on; who counts does not change. */
  | { readonly kind: 'move'; readonly node: NodeId; readonly url: string }
  /** Removes a member, or one that was left behind and is not expected back any more. */
  | { readonly kind: 'remove'; readonly node: NodeId };

/** A change that gives a node its vote. */
export type AddVotingMemberChange = Extract<MembershipChange, { kind: 'add_witness' | 'promote_learner' }>;

/** The membership after a change, or the reason why there is none. */
export type MembershipAfterChange =
  | { readonly kind: 'changed'; readonly membership: RaftMembership }
  | { readonly kind: 'already_so' }
  | { readonly kind: 'no_such_member' }
  | { readonly kind: 'not_alone' }
  | { readonly kind: 'last_voter' };

export function applyMembershipChange(membership: RaftMembership, change: MembershipChange): MembershipAfterChange {
  const result = applySingleChange(membership, change);
  const partner = learnerPromotedWithChange(change);
  if (partner === undefined || result.kind !== 'changed') return result;
  return votingMembersOf(membership).length === 1 ? promoteLearner(result.membership, partner) : { kind: 'not_alone' };
}

export function learnerPromotedWithChange(change: MembershipChange): NodeId | undefined {
  return 'partner' in change ? change.partner : undefined;
}

function applySingleChange(membership: RaftMembership, change: MembershipChange): MembershipAfterChange {
  switch (change.kind) {
    case 'add_learner':
      return addMember(membership, change, 'learner');
    case 'add_witness':
      return addMember(membership, change, 'witness');
    case 'promote_learner':
      return promoteLearner(membership, change.node);
    case 'demote':
      return demoteMember(membership, change.node);
    case 'leave_behind':
      return leaveBehind(membership, change.node);
    case 'move':
      return moveMember(membership, change);
    case 'remove':
      return removeMember(membership, change.node);
  }
}

function addMember(
  membership: RaftMembership,
  { node, url }: { readonly node: NodeId; readonly url?: string },
  kind: RaftMemberKind,
): MembershipAfterChange {
  if (findRaftMember(membership, node) !== undefined) return { kind: 'already_so' };
  const member: RaftMember = { id: node, kind, ...(url !== undefined && { url }) };
  return withMembers(withoutLeftBehind(membership, node), [...membership.members, member]);
}

function promoteLearner(membership: RaftMembership, node: NodeId): MembershipAfterChange {
  const member = findRaftMember(membership, node);
  if (member === undefined) return { kind: 'no_such_member' };
  if (member.kind !== 'learner') return { kind: 'already_so' };
  return withMembers(membership, replaceMember(membership, { ...member, kind: 'voter' }));
}

function demoteMember(membership: RaftMembership, node: NodeId): MembershipAfterChange {
  const member = findRaftMember(membership, node);
  if (member === undefined) return { kind: 'no_such_member' };
  if (member.kind === 'learner') return { kind: 'already_so' };
  // As a learner, a witness that returns would get all documents.
  if (member.kind === 'witness') return leaveBehind(membership, node);
  return withMembers(membership, replaceMember(membership, { ...member, kind: 'learner' }));
}

function leaveBehind(membership: RaftMembership, node: NodeId): MembershipAfterChange {
  const member = findRaftMember(membership, node);
  if (member === undefined) return { kind: 'no_such_member' };
  return removeMember(withLeftBehind(membership, [...(membership.leftBehind ?? []), member]), node);
}

function moveMember(
  membership: RaftMembership,
  { node, url }: { readonly node: NodeId; readonly url: string },
): MembershipAfterChange {
  const member = findRaftMember(membership, node);
  if (member === undefined) return { kind: 'no_such_member' };
  if (member.url === url) return { kind: 'already_so' };
  return withMembers(membership, replaceMember(membership, { ...member, url }));
}

function replaceMember({ members }: RaftMembership, member: RaftMember): readonly RaftMember[] {
  return members.map((other) => (other.id === member.id ? member : other));
}

function removeMember(membership: RaftMembership, node: NodeId): MembershipAfterChange {
  if (findRaftMember(membership, node) === undefined) {
    const kept = withoutLeftBehind(membership, node);
    return kept === membership ? { kind: 'no_such_member' } : { kind: 'changed', membership: kept };
  }
  const rest = membership.members.filter((member) => member.id !== node);
  return withMembers(membership, rest);
}

function withMembers(membership: RaftMembership, members: readonly RaftMember[]): MembershipAfterChange {
  // Witnesses alone could elect no leader, and hold no document.
  if (!members.some((member) => member.kind === 'voter')) return { kind: 'last_voter' };
  return { kind: 'changed', membership: { ...membership, members } };
}

export function buildForcedMembership(
  before: RaftMembership | undefined,
  { members, lineage }: Pick<RaftMembership, 'members' | 'lineage'>,
): RaftMembership {
  const known = [...(before?.members ?? []), ...(before?.leftBehind ?? [])];
  const missing = known.filter(({ id }) => !members.some((member) => member.id === id));
  return withLeftBehind({ members, lineage }, missing);
}

/** Returns the same object if the node was not left behind. */
function withoutLeftBehind(membership: RaftMembership, node: NodeId): RaftMembership {
  const { leftBehind = [], ...rest } = membership;
  const missing = leftBehind.filter(({ id }) => id !== node);
  return missing.length === leftBehind.length ? membership : withLeftBehind(rest, missing);
}

function withLeftBehind(membership: RaftMembership, leftBehind: readonly RaftMember[]): RaftMembership {
  return leftBehind.length === 0 ? membership : { ...membership, leftBehind };
}

export function findRaftMember(membership: RaftMembership, node: NodeId): RaftMember | undefined {
  return membership.members.find((member) => member.id === node);
}

/** The members whose votes and positions count: voters and witnesses. */
export function votingMembersOf(membership: RaftMembership): readonly RaftMember[] {
  return membership.members.filter((member) => member.kind !== 'learner');
}

/**
 * Whether the members have a say. They have none if this replica has heard of a later lineage: others went on without this
 * membership, so it elects no leader any more.
 */
export function isMembershipOfCurrentLineage(
  membership: RaftMembership | undefined,
  lineage: RaftTerm,
): membership is RaftMembership {
  return membership !== undefined && membership.lineage === lineage;
}

export interface LoggedMembership {
  readonly index: LogIndex;
  readonly membership: RaftMembership;
}
