/**
 * A follower: takes entries and commit positions from the leader of its term.
 *
 * The heart is the consistency check (§5.3). An append names the position right before its first entry. The entries fit only if
 * the follower holds exactly that position. The follower then truncates its own entries that contradict the leader.
 *
 *     own log        1:1  2:1  3:2            append: previous 2:1, entries 3:3 4:3
 *     contradiction            3:2 ≠ 3:3      → truncate from 3, append 3:3 4:3
 *     too short      1:1                      → rejected, with a hint where to try
 *
 * Within one lineage no leader contradicts a committed entry. After a forced membership that can happen: this replica then has
 * entries, perhaps applied ones, that the group went on without. It hands them over and fetches the whole state. A witness that
 * becomes another kind of member also fetches it, because it has no earlier documents.
 */

import { assert } from '../../../errors/errors.ts';
import type { NodeId } from '../../../replication/strategy.ts';
import type { Entry, LogIndex, LogPosition, Membership, StatePoint } from './entry.ts';
import { asIndex, lesser, plus } from './entry.ts';
import { lastCommonEpoch } from './epochs.ts';
import type { StateScope } from './events.ts';
import { holds, lastIndex, lastPossibleAgreement } from './log.ts';
import { append, isFencedOut, membershipOf, resetTo, truncate } from './log-changes.ts';
import { hasSay, memberOf } from './membership.ts';
import type { AppendRequest, HeartbeatRequest, StateOffer } from './messages.ts';
import { notify, send, sendWhenDurable } from './outbox.ts';
import { becomeFollower, commitThrough, resetElectionTimer } from './roles.ts';
import type { Raft } from './state.ts';

/** Follows the sender, which leads this term, and notes that it lives. */
function followLeader(raft: Raft, leader: NodeId): void {
  const { role } = raft;
  assert(role.kind !== 'leader', 'raft invariant 3: a term has at most one leader (§5.2)');
  raft.leaderHeardAt = raft.now;
  raft.goneLeader = undefined;
  // An operator wants another leader. Until the votes are in, this replica obeys the present leader, and still asks for votes.
  if (role.kind === 'pre_candidate' && role.reason === 'appointment') return;
  if (role.kind !== 'follower' || role.leader !== leader) becomeFollower(raft, raft.term, leader);
  resetElectionTimer(raft);
}

export function receiveHeartbeat(raft: Raft, from: NodeId, { commit, round }: HeartbeatRequest): void {
  const before = raft.role;
  followLeader(raft, from);
  // The leader may wait until this replica has fetched a state. A restart made the replica forget that, and a rejection reminds
  // the leader.
  if (raft.role !== before) reject(raft, from, { index: plus(lastIndex(raft.log), 1), term: raft.term });
  // The leader tells a member no higher commit index than that member has confirmed. Within one life, a log gets shorter only
  // where the leader's state takes its place.
  if (raft.isLogAsFound && commit > lastIndex(raft.log))
    notify(raft, { kind: 'forgetful', confirmed: commit, last: lastIndex(raft.log) });
  commitThrough(raft, commit);
  if (round > 0) send(raft, from, { kind: 'heartbeat_response', round });
}

export function receiveAppend(raft: Raft, from: NodeId, request: AppendRequest): void {
  followLeader(raft, from);
  const fit = fitOf(raft, request);
  switch (fit.kind) {
    case 'diverged':
      // Any state of the leader will do. It may have none as new as this entry, because it may wait for this replica to commit.
      askForState(raft, from, asIndex(0));
      return;
    case 'gap':
      reject(raft, from, request.previous);
      return;
    case 'fits': {
      const end = endOfWitnessing(raft, fit.entries);
      if (end !== undefined) {
        askForState(raft, from, end);
        return;
      }
      if (fit.entries.length > 0) take(raft, fit.entries);
      commitThrough(raft, lesser(request.commit, fit.through));
      sendWhenDurable(raft, from, { kind: 'append_accepted', match: fit.through });
      return;
    }
  }
}

type Fit =
  /** `entries` are new here; with them the log equals the leader's through `through`. */
  | { readonly kind: 'fits'; readonly entries: readonly Entry[]; readonly through: LogIndex }
  | { readonly kind: 'gap' }
  /** A committed entry here contradicts the leader, at `at` at the latest. */
  | { readonly kind: 'diverged'; readonly at: LogIndex };

function fitOf(raft: Raft, { previous, entries }: AppendRequest): Fit {
  const { log } = raft;
  if (previous.index < log.start.index) return fitBeforeStart(raft, previous.index, entries);
  if (!holds(log, previous)) {
    return previous.index <= raft.commit ? divergedAt(raft, previous.index) : { kind: 'gap' };
  }
  const firstNew = entries.findIndex((entry) => !holds(log, entry));
  const through = plus(previous.index, entries.length);
  if (firstNew < 0) return { kind: 'fits', entries: [], through };
  const fresh = entries.slice(firstNew);
  const at = plus(previous.index, firstNew + 1);
  return at <= raft.commit ? divergedAt(raft, at) : { kind: 'fits', entries: fresh, through };
}

/**
 * The append begins before the start of this log. The entries there are gone and cannot be compared, so the state here is either
 * trusted or not.
 */
function fitBeforeStart(raft: Raft, previousIndex: LogIndex, entries: readonly Entry[]): Fit {
  // These entries were committed in the leader's own lineage, so the leader has them, too (§5.4). This is an old append that came
  // late.
  if (hasSay(membershipOf(raft), raft.lineage)) return { kind: 'fits', entries: [], through: raft.commit };
  const start = entries.find((entry) => entry.index === raft.log.start.index);
  if (start === undefined || start.term !== raft.log.start.term)
    return { kind: 'diverged', at: plus(previousIndex, 1) };
  return { kind: 'fits', entries: [], through: raft.log.start.index };
}

function divergedAt(raft: Raft, at: LogIndex): Fit {
  const isForced = !hasSay(membershipOf(raft), raft.lineage);
  assert(isForced, 'raft invariant 1: within a lineage nobody contradicts what is committed (§5.4)');
  return { kind: 'diverged', at };
}

function take(raft: Raft, entries: readonly Entry[]): void {
  const first = entries[0] as Entry;
  if (first.index <= lastIndex(raft.log)) truncate(raft, first.index);
  append(raft, entries);
}

function reject(raft: Raft, leader: NodeId, { index, term }: LogPosition): void {
  const hint = lastPossibleAgreement(raft.log, index, term);
  send(raft, leader, { kind: 'append_rejected', previousIndex: index, hint });
}

/**
 * The leader's log does not reach back to this replica. A witness has no documents, so a position is all the state that it needs.
 */
export function receiveStateOffer(raft: Raft, from: NodeId, { point }: StateOffer): void {
  followLeader(raft, from);
  if (point.index <= raft.commit && hasSay(membershipOf(raft), raft.lineage)) {
    sendWhenDurable(raft, from, { kind: 'append_accepted', match: raft.commit });
    return;
  }
  if (isWitness(point.membership, raft.self)) installState(raft, point);
  else askForState(raft, from, point.index);
}

/** Asks each leader once, and again if the transfer should have ended long ago. */
function askForState(raft: Raft, from: NodeId, atLeast: LogIndex): void {
  const scope = scopeOfState(raft);
  const asked = raft.stateAsked;
  const isSame = asked?.from === from && asked.scope === scope;
  if (isSame && raft.now - asked.atTick < raft.options.stateTransferTicksMax) return;
  raft.stateAsked = { from, atTick: raft.now, scope };
  notify(raft, { kind: 'state_needed', from, atLeast, scope });
}

/**
 * The kind of state that this replica could build upon now. It may change during a fetch: the replica may be fenced out, or catch
 * up by the log of another leader.
 */
function scopeOfState(raft: Raft): StateScope {
  return isFencedOut(raft) || isWitness(membershipOf(raft), raft.self) ? 'whole' : 'changes';
}

/**
 * Whether a state that was fetched as `scope` still fits here. Changes must have the lineage of the state that they are laid
 * over: the node that sent them may have gone over to a forced membership, whose log is shorter or different.
 */
export function maySettleIn(raft: Raft, scope: StateScope, { membership }: StatePoint): boolean {
  if (scope !== scopeOfState(raft)) return false;
  return scope === 'whole' || membershipOf(raft) === undefined || membership?.lineage === raft.lineage;
}

/**
 * The first new entry that shows that this replica, a witness, is to be another kind of member, or none. A leader that does not
 * know it as a witness sends data, even of earlier entries.
 */
function endOfWitnessing(raft: Raft, entries: readonly Entry[]): LogIndex | undefined {
  if (!isWitness(membershipOf(raft), raft.self)) return undefined;
  const isEnd = ({ body }: Entry) =>
    body.kind === 'data' || (body.kind === 'membership' && !isWitness(body.membership, raft.self));
  return entries.find(isEnd)?.index;
}

function isWitness(membership: Membership | undefined, id: NodeId): boolean {
  return membership !== undefined && memberOf(membership, id)?.kind === 'witness';
}

/** Notes that the applied state includes everything through `point`. */
export function installState(raft: Raft, point: StatePoint): void {
  // A witness can stay a witness from any position on.
  const isNews = isFencedOut(raft) || !isWitness(point.membership, raft.self);
  const isWhole = scopeOfState(raft) === 'whole' && isNews;
  raft.stateAsked = undefined;
  // The group may have gone on to another term while the state was on its way.
  if (point.term > raft.term) becomeFollower(raft, point.term, undefined);
  if (isWhole) {
    resetTo(raft, point, plus(lastAgreement(raft, point), 1));
  } else if (point.index <= raft.commit) {
    return;
  } else if (holds(raft.log, point)) {
    // The entries were here already, but not known to be committed, so those after them may stay. A fetched state includes their
    // effects. A witness was given no state, and still has to apply them.
    if (isWitness(membershipOf(raft), raft.self)) commitThrough(raft, point.index);
    else raft.commit = point.index;
  } else {
    resetTo(raft, point, plus(raft.commit, 1));
  }
  if (raft.role.kind === 'follower' && raft.role.leader !== undefined)
    sendWhenDurable(raft, raft.role.leader, { kind: 'append_accepted', match: point.index });
}

/**
 * The last entry that the log surely shares with a state of another lineage. The two may differ long before that shows. But an
 * epoch that both have had one leader, so they are equal for as long as it lasted in both.
 *
 *     own log     10:epoch 4   11:4   12:4   13:4             14:4
 *     the state   10:epoch 4   11:4   12:4   13:forced at 9   14:epoch 9     agreed through 12
 */
function lastAgreement({ epochs, log }: Raft, point: StatePoint): LogIndex {
  const common = lastCommonEpoch(epochs, point.epochs);
  if (common === undefined) return asIndex(0);
  const next = point.epochs.find(({ term }) => term > common.term)?.firstIndex ?? plus(point.index, 1);
  // The entry before the next epoch may be the one that forced a membership; there is never more than one.
  return lastPossibleAgreement(log, plus(next, -2), common.term).index;
}
