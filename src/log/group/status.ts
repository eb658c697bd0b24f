/** The present status of a group: facts of the core, with names and milliseconds. */

import type { NodeId } from '../../replication/strategy.ts';
import type { GroupStatus, MemberStatus } from './group.ts';
import { nameOf } from './node-id.ts';
import { asIndex, asTerm, type LogPosition, type Member } from './raft/entry.ts';
import { lastIndex, lastPosition } from './raft/log.ts';
import { isFencedOut, membershipOf } from './raft/log-changes.ts';
import type { Raft } from './raft/state.ts';
import { leaderKnownTo } from './raft/told.ts';
import type { Removal } from './removal.ts';

export interface GroupStanding {
  /** The name of the leader, if known. */
  readonly leader: string | undefined;
  readonly term: number;
  /** See {@link GroupStatus.leaderReady}. */
  readonly leaderReady: boolean;
  /**
   * All data that can be read here comes from entries up to this one. Not all of these need be applied, because a batch becomes
   * visible one database after the other. The position is also known while this node has no part in the group.
   */
  readonly visible: LogPosition;
  /** See {@link GroupStatus.removal}. */
  readonly removal: Removal | undefined;
}

export interface StatusSource {
  readonly raft: Raft;
  readonly appliedIndex: number;
}

type Removed = () => Removal | undefined;

export interface StatusContext {
  readonly id: NodeId;
  readonly founded: boolean;
  readonly isForgetful: boolean;
  readonly mayFound: boolean;
  readonly tickMs: number;
  readonly lagMsOf: (match: number) => number;
  readonly removal: Removed;
}

/** A node without a replica has either stopped, or has no group yet. */
export function statusOf(source: StatusSource | undefined, context: StatusContext): GroupStatus {
  const { id, founded, isForgetful, mayFound } = context;
  const who = { self: nameOf(id), id, founded, isForgetful, stopped: founded && source === undefined };
  if (source === undefined) {
    return {
      awaitsAdmission: !founded && !mayFound,
      ...who,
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
  const leader = leaderKnownTo(raft);
  const membership = membershipOf(raft);
  return {
    awaitsAdmission: membership === undefined,
    ...who,
    role: raft.role.kind,
    term: raft.term,
    leader: leader === undefined ? undefined : nameOf(leader),
    commit: raft.commit,
    applied: appliedIndex,
    lastIndex: lastIndex(raft.log),
    lastTerm: lastPosition(raft.log).term,
    epochs: [...raft.epochs],
    // Computed only when it is read: every write asks for the leader, and few callers ask for the members.
    get members() {
      return (membership?.members ?? []).map((member) => memberStatus(member, raft, context));
    },
    membersSince: raft.memberships.at(-1)?.index,
    leftBehind: membership?.leftBehind?.map(({ id, url }) => ({ id, name: nameOf(id), url })),
    leaderReady: isLeaderReady(source),
    lineage: raft.lineage,
    fencedOut: isFencedOut(raft),
    removal: leader === undefined ? context.removal() : undefined,
  };
}

export function standingOf(
  source: StatusSource | undefined,
  { visible, removal }: { readonly visible: LogPosition; readonly removal: Removed },
): GroupStanding {
  if (source === undefined) {
    return { leader: undefined, term: 0, leaderReady: false, visible, removal: undefined };
  }
  const { raft } = source;
  const leader = leaderKnownTo(raft);
  return {
    leader: leader === undefined ? undefined : nameOf(leader),
    term: raft.term,
    leaderReady: isLeaderReady(source),
    visible,
    removal: leader === undefined ? removal() : undefined,
  };
}

export function isLeaderReady({ raft: { role }, appliedIndex }: StatusSource): boolean {
  return role.kind === 'leader' && appliedIndex >= role.epochIndex;
}

/** The epochs tell the term of an entry, even if the log no longer reaches back to it. */
export function appliedPosition({ raft: { epochs }, appliedIndex: index }: StatusSource): LogPosition {
  const epoch = epochs.findLast(({ firstIndex }) => firstIndex <= index);
  return { index: asIndex(index), term: epoch?.term ?? asTerm(0) };
}

function memberStatus({ id, kind, url }: Member, raft: Raft, { tickMs, lagMsOf }: StatusContext): MemberStatus {
  const { role } = raft;
  const name = nameOf(id);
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
    lagEntries: lastIndex(raft.log) - match,
    lagMs: lagMsOf(match),
    lastHeardMs: silentTicks * tickMs,
    isInTouch: silentTicks < raft.options.electionTicksMin,
  };
}
