/** Builds a Raft group's status (role, leader, members, lag) from the state of the core, for RaftInstanceSupervisor. */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import { knownLeaderOf } from './raft/announcements.ts';
import { lastLogIndex, lastLogPosition } from './raft/in-memory-log.ts';
import { leaderEpochAtIndex } from './raft/leader-epochs.ts';
import { currentMembershipOf, isFencedByForcedMembership } from './raft/log-changes.ts';
import { asLogIndex, asRaftTerm, type LogPosition, type RaftMember } from './raft/log-entry.ts';
import type { RaftState } from './raft/state.ts';
import type { RaftMemberStatus, RaftNodeStatus } from './raft-group.ts';
import type { MemberRemovalNotice } from './removal.ts';

export interface RaftStatusSummary {
  /** The name of the leader, if known. */
  readonly leader: string | undefined;
  readonly term: number;
  readonly epochs: RaftNodeStatus['epochs'];
  /** See {@link RaftNodeStatus.leaderReady}. */
  readonly leaderReady: boolean;
  /**
   * All data that can be read here comes from entries up to this one. Not all of these need be applied, because a batch becomes
   * visible one database after the other. The position is also known while this node has no part in the group.
   */
  readonly visible: LogPosition;
  /** See {@link RaftNodeStatus.removal}. */
  readonly removal: MemberRemovalNotice | undefined;
}

export interface RaftStateAndAppliedIndex {
  readonly raft: RaftState;
  readonly appliedIndex: number;
  readonly isCatchingUp?: boolean;
}

type RemovalLookup = () => MemberRemovalNotice | undefined;

export interface RaftStatusContext {
  readonly id: NodeId;
  readonly founded: boolean;
  readonly isForgetful: boolean;
  readonly mayFound: boolean;
  readonly tickMs: number;
  readonly lagMsOf: (match: number) => number;
  readonly removal: RemovalLookup;
}

/** A node without a replica has either stopped, or has no group yet. */
export function buildRaftNodeStatus(
  source: RaftStateAndAppliedIndex | undefined,
  context: RaftStatusContext,
): RaftNodeStatus {
  const { id, founded, isForgetful, mayFound } = context;
  const identity = { self: nodeNameOfNodeId(id), id, founded, isForgetful, stopped: founded && source === undefined };
  if (source === undefined) {
    return {
      awaitsAdmission: !founded && !mayFound,
      ...identity,
      role: 'follower',
      term: 0,
      leader: undefined,
      commit: 0,
      applied: 0,
      lastIndex: 0,
      lastTerm: 0,
      epochs: [],
      members: [],
      leaderReady: false,
      fencedOut: false,
    };
  }
  const { raft, appliedIndex } = source;
  const leader = knownLeaderOf(raft);
  const membership = currentMembershipOf(raft);
  return {
    awaitsAdmission: membership === undefined,
    ...identity,
    role: raft.role.kind,
    term: raft.term,
    leader: leader === undefined ? undefined : nodeNameOfNodeId(leader),
    commit: raft.commit,
    applied: appliedIndex,
    lastIndex: lastLogIndex(raft.log),
    lastTerm: lastLogPosition(raft.log).term,
    epochs: [...raft.epochs],
    // Computed only when it is read: every write asks for the leader, and few callers ask for the members.
    get members() {
      return (membership?.members ?? []).map((member) => memberStatus(member, raft, context));
    },
    membersSince: raft.memberships.at(-1)?.index,
    leftBehind: membership?.leftBehind?.map(({ id, url }) => ({ id, name: nodeNameOfNodeId(id), url })),
    leaderReady: isLeaderReady(source),
    isCatchingUp: source.isCatchingUp === true,
    lineage: raft.lineage,
    fencedOut: isFencedByForcedMembership(raft),
    removal: leader === undefined ? context.removal() : undefined,
  };
}

export function buildRaftStatusSummary(
  source: RaftStateAndAppliedIndex | undefined,
  { visible, removal }: { readonly visible: LogPosition; readonly removal: RemovalLookup },
): RaftStatusSummary {
  if (source === undefined)
    return { leader: undefined, term: 0, epochs: [], leaderReady: false, visible, removal: undefined };
  const { raft } = source;
  const leader = knownLeaderOf(raft);
  return {
    leader: leader === undefined ? undefined : nodeNameOfNodeId(leader),
    term: raft.term,
    epochs: raft.epochs,
    leaderReady: isLeaderReady(source),
    visible,
    removal: leader === undefined ? removal() : undefined,
  };
}

export function isLeaderReady({ raft: { role }, appliedIndex }: RaftStateAndAppliedIndex): boolean {
  return role.kind === 'leader' && appliedIndex >= role.epochIndex;
}

/** The epochs tell the term of an entry, even if the log no longer reaches back to it. */
export function appliedLogPositionOf({ raft: { epochs }, appliedIndex }: RaftStateAndAppliedIndex): LogPosition {
  const index = asLogIndex(appliedIndex);
  return { index, term: leaderEpochAtIndex(epochs, index)?.term ?? asRaftTerm(0) };
}

function memberStatus(
  { id, kind, url }: RaftMember,
  raft: RaftState,
  { tickMs, lagMsOf }: RaftStatusContext,
): RaftMemberStatus {
  const { role } = raft;
  const name = nodeNameOfNodeId(id);
  if (role.kind !== 'leader') return { id, name, kind, url };
  const progress = role.progress.get(id);
  const match = progress?.match ?? raft.log.persisted;
  const silentTicks = progress === undefined ? 0 : raft.now - progress.heardAt;
  return {
    id,
    name,
    kind,
    url,
    match,
    lagEntries: lastLogIndex(raft.log) - match,
    lagMs: lagMsOf(match),
    lastHeardMs: silentTicks * tickMs,
    isInTouch: silentTicks < raft.options.electionTicksMin,
  };
}
