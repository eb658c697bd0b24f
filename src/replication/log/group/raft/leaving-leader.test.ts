/** A leader that removes itself. The others need it until its removal is committed (thesis §4.2.2, Figure 4.6). */

import { describe, expect, it } from 'vitest';
import type { TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  addRaftCore,
  crashRaftCore,
  createRaftCoreGroup,
  flushDisk,
  formatRaftLog,
  giveRaftEvent,
  groupLedBy,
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

const timeoutTicks = 120;
const n1 = nodeId('n1');

/** n1 logs its own removal, and no other member hears of it. */
function removeUnheard(group: TestRaftCoreGroup): void {
  const leader = raftCoreNamed(group, 'n1');
  const change = { kind: 'remove', node: n1 } as const;
  giveRaftEvent(group, leader, { kind: 'change_membership', id: nextRequestId(), change });
  group.network = [];
  flushDisk(group, leader);
}

function removedUnheard(...names: readonly string[]): TestRaftCoreGroup {
  const group = groupLedBy(names);
  removeUnheard(group);
  crashRaftCore(raftCoreNamed(group, 'n1'));
  return group;
}

function membersSeenBy(group: TestRaftCoreGroup, name: string): string[] | undefined {
  const { memberships } = raftCoreNamed(group, name).raft;
  return memberships.at(-1)?.membership.members.map(({ id }) => id);
}

/** Returns all leaders from here on, in order. */
function leadersDuring(group: TestRaftCoreGroup, ticks: number): string[] {
  const leaders: string[] = [];
  for (let passed = 0; passed < ticks; passed++) {
    tickGroup(group);
    const leader = leadingRaftCoreOf(group)?.id;
    if (leader !== undefined && leader !== leaders.at(-1)) leaders.push(leader);
  }
  return leaders;
}

describe('a leader that removed itself and stopped before anybody heard of it (thesis §4.2.2)', () => {
  it('of two stands again, or the other one, whose log is shorter, would wait for ever (Figure 4.6)', () => {
    const group = removedUnheard('n1', 'n2');
    expect(leadersDuring(group, timeoutTicks)).toEqual([]);
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    expect(leadingRaftCoreOf(group)?.id).toBe('n2');
    expect(membersSeenBy(group, 'n2')).toEqual(['n2']);
    expect(raftCoreNamed(group, 'n1').raft.role.kind).toBe('follower');
  });

  it('of four stands again while one of the others is away', () => {
    const group = removedUnheard('n1', 'n2', 'n3', 'n4');
    crashRaftCore(raftCoreNamed(group, 'n4'));
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    const leader = leadingRaftCoreOf(group)?.id ?? '';
    expect(['n2', 'n3']).toContain(leader);
    expect(membersSeenBy(group, leader)).toEqual(['n2', 'n3', 'n4']);
    proposeText(group, leader, 'x');
    tickGroup(group, 3);
    expect(raftCoreNamed(group, 'n2').applied).toEqual(raftCoreNamed(group, 'n3').applied);
  });

  it('does not count its own vote', () => {
    const group = removedUnheard('n1', 'n2', 'n3');
    crashRaftCore(raftCoreNamed(group, 'n3'));
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    expect(leadersDuring(group, 2 * timeoutTicks)).toEqual([]);
    expect(raftCoreNamed(group, 'n1').raft.term).toBe(1);
    restartRaftCore(group, raftCoreNamed(group, 'n3'));
    tickGroup(group, timeoutTicks);
    expect(leadingRaftCoreOf(group)).toBeDefined();
  });

  it('stays as it was where the others elect one of them without it', () => {
    const group = removedUnheard('n1', 'n2', 'n3');
    tickGroup(group, timeoutTicks);
    const term = leadingRaftCoreOf(group)?.raft.term;
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    expect(membersSeenBy(group, 'n1')).toEqual(['n1', 'n2', 'n3']);
    expect(formatRaftLog(raftCoreNamed(group, 'n1'))).toBe(formatRaftLog(raftCoreNamed(group, 'n2')));
    expect(leadingRaftCoreOf(group)?.raft.term).toBe(term);
  });

  it('stands by itself where leaders are appointed, if it was appointed last', () => {
    const group = createRaftCoreGroup({ names: ['n1', 'n2'], options: { leaderChoice: 'appointed' } });
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'promote', id: nextRequestId() });
    runUntilIdle(group);
    removeUnheard(group);
    crashRaftCore(raftCoreNamed(group, 'n1'));
    restartRaftCore(group, raftCoreNamed(group, 'n1'));
    tickGroup(group, timeoutTicks);
    expect(membersSeenBy(group, 'n2')).toEqual(['n2']);
    expect(raftCoreNamed(group, 'n2').raft.memberships.at(-1)?.index).toBeLessThanOrEqual(
      raftCoreNamed(group, 'n2').raft.commit,
    );
  });
});

describe('a leader outside of its own membership', () => {
  it('counts for nothing: not for commits, not for reads, not for whether it is in touch', () => {
    const group = groupLedBy(['n1', 'n2', 'n3', 'n4']);
    for (const other of ['n3', 'n4']) partitionPair(group, 'n1', other);
    const change = { kind: 'remove', node: n1 } as const;
    const leader = raftCoreNamed(group, 'n1');
    giveRaftEvent(group, leader, { kind: 'change_membership', id: nextRequestId(), change });
    const read = nextRequestId();
    giveRaftEvent(group, leader, { kind: 'read', id: read });
    runUntilIdle(group);
    expect([leader.raft.role.kind, leader.raft.commit]).toEqual(['leader', 1]);
    expect(raftNoticesOf(leader, 'read_ready')).toEqual([]);
    tickGroup(group, group.options.electionTicksMin + 1);
    expect(leader.raft.role.kind).toBe('follower');
    expect(raftNoticesOf(leader, 'read_refused')).toEqual([
      { kind: 'read_refused', id: read, reason: 'leadership_lost' },
    ]);
  });

  it('stands again when it lost a majority for a while, and goes for good once that is committed', () => {
    const group = groupLedBy(['n1', 'n2']);
    removeUnheard(group);
    partitionPair(group, 'n1', 'n2');
    tickGroup(group, group.options.electionTicksMin + 1);
    expect(raftCoreNamed(group, 'n1').raft.role.kind).toBe('follower');
    healPartitions(group);
    expect(leadersDuring(group, timeoutTicks)).toEqual(['n2']);
    crashRaftCore(raftCoreNamed(group, 'n2'));
    const promotion = nextRequestId();
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'promote', id: promotion });
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'promotion_ended')).toEqual([
      { kind: 'promotion_ended', id: promotion, outcome: 'no_voter' },
    ]);
  });

  it('changes nothing more about who is in the group', () => {
    const group = groupLedBy(['n1', 'n2', 'n3', 'n4']);
    removeUnheard(group);
    const id = nextRequestId();
    const change = { kind: 'remove', node: nodeId('n4') } as const;
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'change_membership', id, change });
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'membership_change_ended')).toEqual([
      { kind: 'membership_change_ended', id, outcome: 'change_in_progress' },
    ]);
  });
});

describe('whoever finds in its log that it is no member', () => {
  interface Found {
    readonly why: string;
    readonly before?: string;
    readonly lineageBefore?: number;
    /** The leader at the time of the removal. */
    readonly leader?: string;
    /** The lineage that the replica has heard of. */
    readonly lineage?: number;
    readonly applied?: number;
    readonly stands: boolean;
  }

  function entry(index: number, body: RaftLogEntry['body']): RaftLogEntry {
    return { index: asLogIndex(index), term: asRaftTerm(7), body };
  }

  function outcomeOfPromotion(found: Found): string | undefined {
    const { before = 'n1', lineageBefore = 5, leader = 'n1', lineage = 5, applied = 1 } = found;
    const old: RaftMembership = { members: parseRaftMembers(before, 'n2', 'n3'), lineage: asRaftTerm(lineageBefore) };
    const group = createRaftCoreGroup({ names: [] });
    const replica = addRaftCore(group, n1, {
      hardState: { term: asRaftTerm(7), vote: undefined, lineage: asRaftTerm(lineage) },
      start: { index: asLogIndex(0), term: asRaftTerm(0), membership: old, epochs: [] },
      entries: [
        entry(1, { kind: 'epoch', leader: nodeId(leader) }),
        entry(2, { kind: 'membership', membership: { members: parseRaftMembers('n2', 'n3'), lineage: asRaftTerm(5) } }),
      ],
      applied: asLogIndex(applied),
    });
    group.now = 2 * group.options.electionTicksMin;
    giveRaftEvent(group, replica, { kind: 'tick', now: group.now, random: 0 });
    giveRaftEvent(group, replica, { kind: 'promote', id: nextRequestId() });
    return raftNoticesOf(replica, 'promotion_ended')[0]?.outcome ?? replica.raft.role.kind;
  }

  it.each<Found>([
    { why: 'removed itself, as a voter', stands: true },
    { why: 'removed itself, and knows that it is committed', applied: 2, stands: false },
    { why: 'was removed by another leader, and is being taken in again', leader: 'n2', stands: false },
    { why: 'was a learner', before: 'n1:learner', stands: false },
    { why: 'was a witness', before: 'n1:witness', stands: false },
    { why: 'was left behind by a forced membership', lineageBefore: 0, stands: false },
    { why: 'was fenced out since', lineage: 6, stands: false },
  ])('$why: stands $stands', (found) => {
    expect(outcomeOfPromotion(found)).toBe(found.stands ? 'pre_candidate' : 'no_voter');
  });
});
