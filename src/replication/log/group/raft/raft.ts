/**
 * The entry to the Raft core, a state machine without I/O: `stepRaft` takes one event and returns effects. RaftInstance and the
 * simulator drive it. With Raft, replicas agree on one order of entries, and keep agreeing while some are down or cut off.
 *
 * One replica leads a term. It gives every entry an index and sends it to the others. Once a majority has the entry on disk, it
 * is committed. Every later leader has it, too, because a majority votes only for logs that are as long as its own.
 *
 *     client ─ propose ─► n1 (leader)   append 7:3 ─► persist, and at once send to n2, n3
 *                         n2            append 7:3 ─► persist ─► accepted 7 ─► n1
 *                         n1            7 is on two of three disks: committed ─► apply, acknowledge
 *                         n3            … catches up whenever it can
 *
 * By the paper (Ongaro & Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014; sections as §5.3) and
 * Ongaro's thesis (2014; sections as "thesis §4.1"): PreVote, CheckQuorum, an entry at the start of each term,
 * pipelined appends, linearizable reads by ReadIndex or lease, leadership transfer, learners, membership changes by
 * one. Beyond them: witnesses, appointed leaders, ack policies, recovered writes, and lineages for forced memberships.
 *
 * Left out: the applied state. A member that is too far behind is told to fetch a snapshot (`state_needed`). The driver decides
 * how.
 *
 * Invariants:
 * 1. `log.start <= commit <= last index`. Committed entries are never truncated, unless a forced membership went on without this
 *    replica, and then they are handed over first.
 * 2. Terms and lineages only rise, and a replica votes at most once in a term.
 * 3. A term has at most one leader; it voted for itself, and its log holds the entry that began its epoch.
 * 4. A replica that stands or leads is a voter of a membership that has a say. The only exception is a leader that removed
 *    itself, while it does not know that its removal is committed.
 * 5. Epochs and memberships are those of the log, in order.
 * 6. No message that promises durability is sent before its write is durable (outbox.ts).
 */

import { assert } from '../../../../core/errors/errors.ts';
import type {
  NodeId,
  RaftClockTickEvent,
  RaftCoreStateMachine,
} from '../../../../core/replication/replication-core.ts';
import { emitRaftStateChangeNotices, initialNotifiedRaftState } from './announcements.ts';
import {
  evaluateElectionVotes,
  evaluatePreVotes,
  forceLeadership,
  handleLeaderReportedDown,
  startRequestedElection,
  tickElectionTimer,
} from './candidate.ts';
import type { RaftDurableState, RaftEffect, RaftEvent } from './events.ts';
import { restoreRaftFromSnapshot } from './follower.ts';
import { checkRaftLogInvariants, createInMemoryRaftLog, lastLogIndex, logEntryAtIndex } from './in-memory-log.ts';
import { appendProposals, rejectProposal, runRaftLeaderDuties, tickLeader } from './leader.ts';
import { checkLeaderEpochInvariants, leaderEpochsInLogEntries } from './leader-epochs.ts';
import { requestLeadershipTransfer } from './leadership-transfer.ts';
import { membershipsInLogEntries, membershipsOfSnapshot, truncateAppliedLogPrefix } from './log-changes.ts';
import { asLogIndex, asRaftTerm, maxLogIndex, minLogIndex, type RaftMembership } from './log-entry.ts';
import { checkRaftOutboxInvariants, createRaftOutbox, recordLogWritePersisted, takeRaftStepEffects } from './outbox.ts';
import { completeFormerLeaderAcks } from './pending-acks.ts';
import { checkFollowerProgressInvariants } from './progress.ts';
import { startReadIndexOnFollower, startReadIndexOnLeader, tickFollowerReads } from './read-index.ts';
import { receiveRaftMessage } from './receive.ts';
import { proposeMembershipChange } from './reconfigure.ts';
import {
  becomeFollower,
  createFollowerRole,
  extendRaftTimeoutsAfterProcessPause,
  isEligibleToLead,
  resetElectionTimer,
} from './roles.ts';
import type { LeaderRole, RaftOptions, RaftState } from './state.ts';

export interface CreateRaftStateOptions {
  readonly self: NodeId;
  readonly options: RaftOptions;
  readonly durable: RaftDurableState;
  /** The tick at which it starts, and a uniform number in [0, 1). */
  readonly now: number;
  readonly random: number;
}

/** `membership` has the members of a new group, or is undefined for a replica that waits to be taken in. */
export function initialRaftDurableState(membership: RaftMembership | undefined): RaftDurableState {
  const start = { index: asLogIndex(0), term: asRaftTerm(0), membership, epochs: [] };
  const lineage = membership?.lineage ?? asRaftTerm(0);
  return { hardState: { term: asRaftTerm(0), vote: undefined, lineage }, start, entries: [], applied: asLogIndex(0) };
}

/** A replica as its disk left it: a follower that knows no leader. */
export function createRaftState({ self, options, durable, now, random }: CreateRaftStateOptions): RaftState {
  checkOptions(options);
  const { hardState, start, entries, applied } = durable;
  const raft: RaftState = {
    self,
    options,
    ...hardState,
    log: createInMemoryRaftLog(start, entries),
    isTailUncutSinceStart: true,
    soleVoterTerm: undefined,
    epochs: [...start.epochs, ...leaderEpochsInLogEntries(entries)],
    memberships: [...membershipsOfSnapshot(start), ...membershipsInLogEntries(entries)],
    commit: maxLogIndex(start.index, applied),
    role: createFollowerRole(undefined),
    formerLeaderAcks: [],
    now,
    random,
    diskSilence: 0,
    electionTicks: 0,
    electionTimerStart: now,
    goneLeader: undefined,
    // The replica may have heard a leader right before it stopped, and leases rely on that. Term 0 has no leader.
    leaderHeardAt: hardState.term === 0 && options.leaseTicks === 0 ? now - options.electionTicksMin : now,
    requestedSnapshot: undefined,
    nextReadRequest: Math.floor(random * 2 ** 40),
    outbox: createRaftOutbox(),
    announced: initialNotifiedRaftState,
    effects: [],
  };
  resetElectionTimer(raft);
  assert(applied <= lastLogIndex(raft.log), 'what is applied on the disk is in the log or before it');
  checkRaftInvariants(raft);
  return raft;
}

function checkOptions(options: RaftOptions): void {
  const { electionTicksMin, electionTicksMax, heartbeatTicks, leaseTicks } = options;
  assert(heartbeatTicks >= 1 && heartbeatTicks * 2 <= electionTicksMin, 'an election takes several heartbeats');
  assert(electionTicksMin < electionTicksMax, 'election timeouts need a range to be drawn from');
  // Replicas do not begin their ticks at the same moment: one tick may be lost on the leader's side, and one on the follower's.
  assert(leaseTicks === 0 || leaseTicks + 2 <= electionTicksMin, 'a lease ends before anybody else can be elected');
}

/** Changes the replica by one event, and returns the effects. The driver's duties are listed in replication-core.ts. */
export function stepRaft(raft: RaftState, event: RaftEvent): readonly RaftEffect[] {
  record(raft, event);
  evaluate(raft);
  emitRaftStateChangeNotices(raft);
  return takeRaftStepEffects(raft);
}

function record(raft: RaftState, event: RaftEvent): void {
  switch (event.kind) {
    case 'tick':
      tick(raft, event);
      return;
    case 'received':
      receiveRaftMessage(raft, event.from, event.message);
      return;
    case 'persisted':
      recordLogWritePersisted(raft, event.ticket);
      return;
    case 'propose':
      if (raft.role.kind === 'leader') {
        appendProposals(raft, raft.role, event.proposals);
        return;
      }
      for (const proposal of event.proposals) rejectProposal(raft, proposal, 'not_leader');
      return;
    case 'read':
      read(raft, event.id);
      return;
    case 'transfer':
      requestLeadershipTransfer(raft, event.id, event.to);
      return;
    case 'promote':
      startRequestedElection(raft, event.id);
      return;
    case 'force':
      forceLeadership(raft, event);
      return;
    case 'change_membership':
      proposeMembershipChange(raft, event.id, event.change);
      return;
    case 'gone':
      handleLeaderReportedDown(raft, event.node);
      return;
    case 'truncate_prefix':
      truncateAppliedLogPrefix(raft, minLogIndex(event.through, raft.log.persisted));
      return;
    case 'state_installed':
      restoreRaftFromSnapshot(raft, event.point);
      return;
  }
}

function tick(raft: RaftState, { diskSilence = 0, missed = 0, now, random }: RaftClockTickEvent): void {
  assert(now >= raft.now, 'monotonic time does not go back');
  raft.now = now;
  raft.random = random;
  raft.diskSilence = diskSilence;
  if (missed > 0) extendRaftTimeoutsAfterProcessPause(raft, missed);
  if (raft.role.kind === 'leader') {
    tickLeader(raft, raft.role);
    return;
  }
  if (raft.role.kind === 'follower') tickFollowerReads(raft, raft.role);
  tickElectionTimer(raft);
}

function read(raft: RaftState, id: number): void {
  const { role } = raft;
  switch (role.kind) {
    case 'leader':
      startReadIndexOnLeader(raft, role, { kind: 'here', id });
      return;
    case 'follower':
      startReadIndexOnFollower(raft, role, id);
      return;
    case 'pre_candidate':
    case 'candidate':
      raft.effects.push({ kind: 'read_refused', id, reason: 'no_leader' });
  }
}

/** One role may lead to the next at once: a replica alone goes all the way to leader. */
function evaluate(raft: RaftState): void {
  // Entries or a snapshot that came after the replica began to stand may say that it is no voter.
  if ('answers' in raft.role && !isEligibleToLead(raft)) becomeFollower(raft, raft.term, undefined);
  if (raft.role.kind === 'pre_candidate') evaluatePreVotes(raft, raft.role);
  if (raft.role.kind === 'candidate') evaluateElectionVotes(raft, raft.role);
  if (raft.role.kind === 'leader') runRaftLeaderDuties(raft, raft.role);
  if (raft.formerLeaderAcks.length > 0) completeFormerLeaderAcks(raft);
}

/** Asserts the invariants in the header. For tests and the simulator: it looks at the whole log. */
export function checkRaftInvariants(raft: RaftState): void {
  const { log, commit, role } = raft;
  checkRaftLogInvariants(log);
  checkRaftOutboxInvariants(raft);
  assert(log.start.index <= commit && commit <= lastLogIndex(log), 'raft invariant 1: commit lies within the log');
  const lastTerm = log.entries.at(-1)?.term ?? log.start.term;
  assert(lastTerm <= raft.term, 'raft invariant 2: the log holds no later term than the current one');
  checkDerived(raft);
  if (role.kind === 'candidate') {
    assert(raft.vote === raft.self, 'raft invariant 3: a candidate voted for itself');
    assert(isEligibleToLead(raft), 'raft invariant 4: only a voter with a say, or one that removed itself, stands');
  }
  if (role.kind === 'leader') checkLeader(raft, role);
}

function checkDerived({ epochs, memberships, log }: RaftState): void {
  checkLeaderEpochInvariants(epochs);
  for (const epoch of epochs) {
    const body = logEntryAtIndex(log, epoch.firstIndex)?.body;
    const isInLog = body?.kind === 'epoch' && body.leader === epoch.leader;
    assert(isInLog || epoch.firstIndex <= log.start.index, 'raft invariant 5: epochs are those of the log');
  }
  memberships.forEach((logged, at) => {
    const isInLog = logEntryAtIndex(log, logged.index)?.body.kind === 'membership';
    assert(isInLog || logged.index <= log.start.index, 'raft invariant 5: memberships are those of the log');
    const before = memberships[at - 1];
    assert(before === undefined || before.index < logged.index, 'raft invariant 5: memberships are in order');
  });
}

function checkLeader(raft: RaftState, role: LeaderRole): void {
  const { log } = raft;
  assert(raft.vote === raft.self, 'raft invariant 3: a leader voted for itself');
  const epoch = raft.epochs.at(-1);
  const isOwnEpoch = epoch?.term === raft.term && epoch.leader === raft.self;
  assert(isOwnEpoch && epoch.firstIndex === role.epochIndex, 'raft invariant 3: a leader began the latest epoch');
  assert(isEligibleToLead(raft), 'raft invariant 4: only a voter with a say, or one that removes itself, leads');
  for (const progress of role.progress.values()) {
    checkFollowerProgressInvariants(progress, raft.options);
    assert(progress.match <= lastLogIndex(log), 'a member holds nothing of this term that its leader does not');
  }
  role.pending.forEach((pending, at) => {
    const before = role.pending[at - 1];
    const isInOrder = before === undefined || before.position.index < pending.position.index;
    assert(isInOrder && pending.position.term === raft.term, 'open proposals are of this term and in order');
  });
}

/** The replica as a driver holds it. */
export function wrapRaftForDriver(raft: RaftState): RaftCoreStateMachine<RaftEvent, RaftEffect> {
  return { step: (event) => stepRaft(raft, event), checkInvariants: () => checkRaftInvariants(raft) };
}
