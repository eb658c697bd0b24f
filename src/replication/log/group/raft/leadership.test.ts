/** PreVote, CheckQuorum, transfer and appointment. */

import { describe, expect, it } from 'vitest';
import {
  crashRaftCore,
  createRaftCoreGroup,
  deliverFromPeer,
  expireElectionTimer,
  formatRaftLog,
  giveRaftEvent,
  groupLedBy,
  groupWithLogs,
  healPartitions,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  parseRaftMembers,
  partitionPair,
  proposeText,
  raftCoreNamed,
  raftNoticesOf,
  restartRaftCore,
  runUntilIdle,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import type { RaftLogEntry, RaftMembership } from './log-entry.ts';
import { asLogIndex, asRaftTerm } from './log-entry.ts';
import type { AppendEntriesRequest } from './messages.ts';

const three = ['n1', 'n2', 'n3'];
const lineage = asRaftTerm(0);
const timeoutTicks = 60;

describe('PreVote (thesis §9.6)', () => {
  it('a replica that is cut off does not raise its term, and disturbs nobody when it comes back', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n3', 'n1');
    partitionPair(group, 'n3', 'n2');
    raftCoreNamed(group, 'n3').raft.electionTicks = 12;
    tickGroup(group, 10 * timeoutTicks);
    expect(raftCoreNamed(group, 'n3').raft.term).toBe(1);
    healPartitions(group);
    tickGroup(group, timeoutTicks);
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
    expect([...group.replicas.values()].map(({ raft }) => raft.term)).toEqual([1, 1, 1]);
  });

  it('whoever hears a leader grants nothing, not even to a longer log', () => {
    const group = groupLedBy(three);
    const last = { index: asLogIndex(9), term: asRaftTerm(1) };
    for (const kind of ['pre_vote_request', 'vote_request'] as const)
      deliverFromPeer(group, 'n3', 'n2', { kind, term: asRaftTerm(5), lineage, last, reason: 'timeout' });
    expect(group.network.map(({ message }) => message)).toMatchObject([{ kind: 'pre_vote_response', granted: false }]);
    expect(raftCoreNamed(group, 'n2').raft.term).toBe(1);
  });

  it('a replica that has just started withholds its votes: it may have heard a leader right before', () => {
    const group = groupLedBy(three);
    const n2 = raftCoreNamed(group, 'n2');
    crashRaftCore(n2);
    restartRaftCore(group, n2);
    const last = { index: asLogIndex(9), term: asRaftTerm(1) };
    deliverFromPeer(group, 'n3', 'n2', { kind: 'vote_request', term: asRaftTerm(5), lineage, last, reason: 'timeout' });
    expect([n2.raft.term, n2.raft.vote]).toEqual([1, 'n1']);
  });

  it("a pre-vote counts though whoever gives it is in a lower term: asking for one has raised nobody's", () => {
    const group = groupWithLogs({ n1: [1], n2: [1], n3: [1, 5] });
    crashRaftCore(raftCoreNamed(group, 'n1'));
    expireElectionTimer(group, 'n3');
    expect(raftCoreNamed(group, 'n2').raft.term).toBe(6);
    expect(leadingRaftCoreOf(group)?.id).toBe('n3');
  });

  it('a pre-vote that was given for another term than the one to stand in does not count', () => {
    const group = groupWithLogs({ n1: [1], n2: [1], n3: [1, 5] });
    for (const name of ['n1', 'n2']) partitionPair(group, name, 'n3');
    expireElectionTimer(group, 'n3');
    const answer = { kind: 'pre_vote_response', term: asRaftTerm(1), lineage, granted: true } as const;
    healPartitions(group);
    deliverFromPeer(group, 'n2', 'n3', { ...answer, standingFor: asRaftTerm(5) });
    expect(raftCoreNamed(group, 'n3').raft).toMatchObject({ term: 5, role: { kind: 'pre_candidate' } });
    deliverFromPeer(group, 'n2', 'n3', { ...answer, standingFor: asRaftTerm(6) });
    expect(raftCoreNamed(group, 'n3').raft).toMatchObject({ term: 6, role: { kind: 'candidate' } });
  });

  it('a replica with a higher term than its leader brings about a new election instead of being stuck', () => {
    const group = groupLedBy(three);
    deliverFromPeer(group, 'n2', 'n3', { kind: 'timeout_now', term: asRaftTerm(1), lineage });
    crashRaftCore(raftCoreNamed(group, 'n3'));
    restartRaftCore(group, raftCoreNamed(group, 'n3'));
    deliverFromPeer(group, 'n2', 'n3', { kind: 'timeout_now', term: asRaftTerm(1), lineage });
    group.network = [];
    runUntilIdle(group);
    tickGroup(group, 3 * timeoutTicks);
    expect(leadingRaftCoreOf(group)).toBeDefined();
    expect(new Set([...group.replicas.values()].map(({ raft }) => raft.term)).size).toBe(1);
  });
});

describe('CheckQuorum (thesis §6.2)', () => {
  it('a leader that a majority does not answer steps down', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    tickGroup(group, group.options.electionTicksMin + 1);
    expect(raftCoreNamed(group, 'n1').raft.role).toMatchObject({ kind: 'follower', leader: undefined });
  });

  it('a leader that slept steps down with its first tick, before it answers anything', () => {
    const group = groupLedBy(three);
    const n1 = raftCoreNamed(group, 'n1');
    giveRaftEvent(group, n1, { kind: 'tick', now: group.now + 1000, random: 0.5 });
    expect(n1.raft.role.kind).toBe('follower');
  });

  it("ticks that a replica slept through are nobody's silence, unless others have certainly gone on", () => {
    const { electionTicksMax, electionTicksMin } = createRaftCoreGroup({ names: three }).options;
    const kindsAfter = (missed: number) => {
      const group = groupLedBy(three);
      const now = group.now + electionTicksMax + 1;
      return three.map((name) => {
        const replica = raftCoreNamed(group, name);
        giveRaftEvent(group, replica, { kind: 'tick', now, missed, random: 0.5 });
        return replica.raft.role.kind;
      });
    };
    expect(kindsAfter(electionTicksMax - 1)).toEqual(['leader', 'follower', 'follower']);
    expect(kindsAfter(electionTicksMax)[0]).toBe('follower');
    expect(kindsAfter(electionTicksMax - electionTicksMin)[0]).toBe('follower');
  });

  it('a follower that slept for long reads first what its leader said meanwhile', () => {
    const { electionTicksMax } = createRaftCoreGroup({ names: three }).options;
    const group = groupLedBy(three);
    const n2 = raftCoreNamed(group, 'n2');
    const now = group.now + 10 * electionTicksMax;
    const later = (ticks: number) => giveRaftEvent(group, n2, { kind: 'tick', now: now + ticks, random: 0.5 });
    giveRaftEvent(group, n2, { kind: 'tick', now, missed: 10 * electionTicksMax - 1, random: 0.5 });
    expect(n2.raft.role.kind).toBe('follower');
    later(2 * group.options.heartbeatTicks - 1);
    expect(n2.raft.role.kind).toBe('follower');
    // If the leader has sent nothing, the replica does not wait as long again.
    later(2 * group.options.heartbeatTicks);
    expect(n2.raft.role.kind).toBe('pre_candidate');
  });

  it('one follower of two is enough to go on', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n2');
    tickGroup(group, 5 * timeoutTicks);
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
  });
});

describe('leadership transfer (thesis §3.10)', () => {
  function transfer(group: ReturnType<typeof groupLedBy>, to?: string): number {
    const id = nextRequestId();
    const wanted = to === undefined ? undefined : nodeId(to);
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'transfer', id, to: wanted });
    return id;
  }

  it('the target leads the next term without waiting for silence', () => {
    const group = groupLedBy(three);
    const id = transfer(group, 'n3');
    runUntilIdle(group);
    expect(leadingRaftCoreOf(group)?.id).toBe('n3');
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'transfer_ended')).toEqual([
      { kind: 'transfer_ended', id, outcome: 'done' },
    ]);
  });

  it('the target first gets the whole log; meanwhile proposals are rejected with its name', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    transfer(group, 'n3');
    const id = proposeText(group, 'n1', 'y');
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'proposal_rejected')).toEqual([
      { kind: 'proposal_rejected', id, reason: 'transferring', leader: 'n3' },
    ]);
    healPartitions(group);
    for (let ticks = 0; ticks < timeoutTicks && leadingRaftCoreOf(group)?.id !== 'n3'; ticks++) tickGroup(group);
    expect(leadingRaftCoreOf(group)?.id).toBe('n3');
    expect(formatRaftLog(raftCoreNamed(group, 'n3'))).toBe('1:1 2:1 3:2');
  });

  it('without a target the follower that is furthest takes over', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n2');
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    healPartitions(group);
    transfer(group);
    runUntilIdle(group);
    expect(leadingRaftCoreOf(group)?.id).toBe('n3');
  });

  it('of two that have as much, the one that fell silent is not chosen', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    tickGroup(group, 5);
    partitionPair(group, 'n1', 'n2');
    tickGroup(group, 5);
    transfer(group);
    tickGroup(group, 5);
    expect(leadingRaftCoreOf(group)?.id).toBe('n3');
  });

  it('a transfer to somebody silent ends, and the leader takes proposals again', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    const id = transfer(group, 'n3');
    tickGroup(group, group.options.electionTicksMax);
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'transfer_ended')).toEqual([
      { kind: 'transfer_ended', id, outcome: 'timed_out' },
    ]);
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    expect(leadingRaftCoreOf(group)?.raft.commit).toBe(2);
  });

  it.each([
    { from: 'n1', to: 'n1', outcome: 'no_such_voter' },
    { from: 'n1', to: 'n9', outcome: 'no_such_voter' },
    { from: 'n1', to: 'w1', outcome: 'no_such_voter' },
    { from: 'n2', to: 'n1', outcome: 'not_leader' },
  ])('from $from to $to ends at once: $outcome', ({ from, to, outcome }) => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness']);
    const id = nextRequestId();
    giveRaftEvent(group, raftCoreNamed(group, from), { kind: 'transfer', id, to: nodeId(to) });
    expect(raftNoticesOf(raftCoreNamed(group, from), 'transfer_ended')).toEqual([
      { kind: 'transfer_ended', id, outcome },
    ]);
  });
});

describe('an appointed leader', () => {
  const appointed = { leaderChoice: 'appointed' } as const;

  function promoted(group: ReturnType<typeof createRaftCoreGroup>, name: string): string | undefined {
    const id = nextRequestId();
    giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'promote', id });
    tickGroup(group, timeoutTicks);
    return raftNoticesOf(raftCoreNamed(group, name), 'promotion_ended').find((notice) => notice.id === id)?.outcome;
  }

  it('nobody leads until somebody is promoted', () => {
    const group = createRaftCoreGroup({ names: three, options: appointed });
    tickGroup(group, 10 * timeoutTicks);
    expect(leadingRaftCoreOf(group)).toBeUndefined();
    expect(promoted(group, 'n2')).toBe('elected');
    expect(leadingRaftCoreOf(group)?.id).toBe('n2');
  });

  it('promoting another one fences the leader by a higher term', () => {
    const group = createRaftCoreGroup({ names: three, options: appointed });
    promoted(group, 'n1');
    expect(promoted(group, 'n2')).toBe('elected');
    expect(raftCoreNamed(group, 'n1').raft.role).toMatchObject({ kind: 'follower', leader: 'n2' });
    expect(raftCoreNamed(group, 'n1').raft.term).toBe(2);
  });

  it('when the leader is lost the others wait for an operator', () => {
    const group = createRaftCoreGroup({ names: three, options: appointed });
    promoted(group, 'n1');
    crashRaftCore(raftCoreNamed(group, 'n1'));
    tickGroup(group, 10 * timeoutTicks);
    expect(leadingRaftCoreOf(group)).toBeUndefined();
    // After so long a silence, a leader is no longer shown as one.
    expect(raftCoreNamed(group, 'n2').raft.role).toMatchObject({ kind: 'follower', leader: undefined });
    expect(promoted(group, 'n3')).toBe('elected');
  });

  it('the one appointed last leads again by itself after it was away', () => {
    const group = createRaftCoreGroup({ names: three, options: appointed });
    promoted(group, 'n1');
    crashRaftCore(raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
  });

  it('a minority cannot promote, and its attempt raises no term', () => {
    const group = createRaftCoreGroup({ names: three, options: appointed });
    promoted(group, 'n1');
    partitionPair(group, 'n2', 'n1');
    partitionPair(group, 'n2', 'n3');
    expect(promoted(group, 'n2')).toBe('not_elected');
    expect(raftCoreNamed(group, 'n2').raft.term).toBe(1);
  });

  it('a replica that lacks committed entries is not elected, whoever wants it', () => {
    const group = groupWithLogs({ n1: [1, 1], n2: [1, 1], n3: [1] }, { options: appointed });
    expect(promoted(group, 'n3')).toBe('not_elected');
  });

  it('in a group with elections a promotion is for when there is no leader', () => {
    const group = groupLedBy(three);
    expect(promoted(group, 'n1')).toBe('already_leader');
    expect(promoted(group, 'n2')).toBe('leader_alive');
    const other = createRaftCoreGroup({ names: three });
    tickGroup(other, other.options.electionTicksMin - 1);
    for (const { raft } of other.replicas.values()) raft.electionTicks = 1000;
    tickGroup(other, 1);
    expect(promoted(other, 'n3')).toBe('elected');
  });

  it('a witness never leads, promoted or not', () => {
    const group = createRaftCoreGroup({ names: ['n1', 'n2', 'w1:witness'] });
    expireElectionTimer(group, 'w1');
    expect(leadingRaftCoreOf(group)).toBeUndefined();
    expect(promoted(group, 'w1')).toBe('no_voter');
  });

  it('whoever was about to stand, and learns that it is no voter, does not', () => {
    const group = createRaftCoreGroup({ names: [...three, 'n4:learner'], options: appointed });
    const n4 = raftCoreNamed(group, 'n4');
    const append = (term: number, previous: number, bodies: readonly RaftLogEntry['body'][]): AppendEntriesRequest => ({
      kind: 'append_request',
      term: asRaftTerm(term),
      lineage,
      commit: asLogIndex(0),
      previous: { index: asLogIndex(previous), term: asRaftTerm(Math.min(previous, 1)) },
      entries: bodies.map((body, at) => ({ index: asLogIndex(previous + at + 1), term: asRaftTerm(term), body })),
    });
    const asVoter: RaftMembership = { members: parseRaftMembers('n1', 'n2', 'n3', 'n4'), lineage };
    const began = (leader: string): RaftLogEntry['body'] => ({ kind: 'epoch', leader: nodeId(leader) });
    deliverFromPeer(group, 'n1', 'n4', append(1, 0, [began('n1'), { kind: 'membership', membership: asVoter }]));
    deliverFromPeer(group, 'n3', 'n4', { kind: 'fenced', term: asRaftTerm(2), lineage });
    giveRaftEvent(group, n4, { kind: 'promote', id: nextRequestId() });
    expect(n4.raft.role.kind).toBe('pre_candidate');
    // n2 was elected in the meantime, and never heard that n4 is a voter.
    deliverFromPeer(group, 'n2', 'n4', append(2, 1, [began('n2')]));
    const answer = { kind: 'pre_vote_response', term: asRaftTerm(2), standingFor: asRaftTerm(3), lineage } as const;
    for (const voter of ['n1', 'n3']) deliverFromPeer(group, voter, 'n4', { ...answer, granted: true });
    expect([n4.raft.role.kind, n4.raft.term]).toEqual(['follower', 2]);
  });
});
