/** The members of a group (thesis §4), and the fate of those that a forced membership leaves behind. */

import { describe, expect, it } from 'vitest';
import type { TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  addRaftCore,
  crashRaftCore,
  createRaftCoreGroup,
  deliverFromPeer,
  flushDisk,
  formatRaftLog,
  giveRaftEvent,
  groupLedBy,
  healPartitions,
  installSnapshotFrom,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  parseRaftMembers,
  partitionPair,
  proposeText,
  raftCoreNamed,
  raftNoticesOf,
  runUntilIdle,
  testLogEntry,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { currentMembershipOf } from './log-changes.ts';
import { asLogIndex, asRaftTerm } from './log-entry.ts';
import type { MembershipChange } from './membership.ts';
import { applyMembershipChange } from './membership.ts';

const three = ['n1', 'n2', 'n3'];

function change(kind: Exclude<MembershipChange['kind'], 'demote' | 'move'>, node: string): MembershipChange {
  return { kind, node: nodeId(node) };
}

function ask(group: TestRaftCoreGroup, name: string, wanted: MembershipChange): number {
  const id = nextRequestId();
  giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'change_membership', id, change: wanted });
  return id;
}

function outcomeOf(group: TestRaftCoreGroup, name: string, id: number): string | undefined {
  return raftNoticesOf(raftCoreNamed(group, name), 'membership_change_ended').find((notice) => notice.id === id)
    ?.outcome;
}

function membersSeenBy(group: TestRaftCoreGroup, name: string): string[] {
  const membership = currentMembershipOf(raftCoreNamed(group, name).raft);
  return (membership?.members ?? []).map(({ id, kind }) => (kind === 'voter' ? id : `${id}:${kind}`));
}

describe('changes of a membership', () => {
  const membership = { members: parseRaftMembers('n1', 'l1:learner', 'w1:witness'), lineage: asRaftTerm(0) };

  it.each([
    [change('add_learner', 'n2'), ['n1', 'l1:learner', 'w1:witness', 'n2:learner']],
    [change('add_witness', 'w2'), ['n1', 'l1:learner', 'w1:witness', 'w2:witness']],
    [change('promote_learner', 'l1'), ['n1', 'l1', 'w1:witness']],
    [change('remove', 'w1'), ['n1', 'l1:learner']],
  ])('%o', (wanted, expected) => {
    const result = applyMembershipChange(membership, wanted);
    expect(result).toEqual({ kind: 'changed', membership: { members: parseRaftMembers(...expected), lineage: 0 } });
  });

  it.each([
    [change('add_learner', 'n1'), 'already_so'],
    [change('promote_learner', 'n1'), 'already_so'],
    [change('promote_learner', 'n9'), 'no_such_member'],
    [change('remove', 'n9'), 'no_such_member'],
    [change('remove', 'n1'), 'last_voter'],
  ])('%o changes nothing: %s', (wanted, kind) => {
    expect(applyMembershipChange(membership, wanted)).toEqual({ kind });
  });
});

describe('membership changes by one (thesis §4.1)', () => {
  it('a node joins as a learner, catches up, and becomes a voter, while writes go on', () => {
    const group = groupLedBy(three);
    addRaftCore(group, nodeId('n4'));
    const added = ask(group, 'n1', change('add_learner', 'n4'));
    proposeText(group, 'n1', 'x');
    tickGroup(group, 5);
    const promoted = ask(group, 'n1', change('promote_learner', 'n4'));
    proposeText(group, 'n1', 'y');
    tickGroup(group, 5);
    expect([outcomeOf(group, 'n1', added), outcomeOf(group, 'n1', promoted)]).toEqual(['committed', 'committed']);
    expect(membersSeenBy(group, 'n4')).toEqual(['n1', 'n2', 'n3', 'n4']);
    expect(formatRaftLog(raftCoreNamed(group, 'n4'))).toBe(formatRaftLog(raftCoreNamed(group, 'n1')));
  });

  it('a new membership counts as soon as it is in the log', () => {
    const group = groupLedBy(['n1']);
    addRaftCore(group, nodeId('n2'));
    ask(group, 'n1', change('add_learner', 'n2'));
    tickGroup(group, 5);
    partitionPair(group, 'n1', 'n2');
    ask(group, 'n1', change('promote_learner', 'n2'));
    runUntilIdle(group);
    const { commit } = raftCoreNamed(group, 'n1').raft;
    expect(commit).toBe(2);
  });

  it('one change at a time', () => {
    const group = groupLedBy(three);
    const first = ask(group, 'n1', change('add_learner', 'n4'));
    const second = ask(group, 'n1', change('add_learner', 'n5'));
    expect([outcomeOf(group, 'n1', first), outcomeOf(group, 'n1', second)]).toEqual([undefined, 'change_in_progress']);
  });

  it('not before the leader has committed an entry of its term (erratum to thesis §4.1)', () => {
    const group = createRaftCoreGroup({ names: three });
    const lineage = asRaftTerm(0);
    deliverFromPeer(group, 'n2', 'n1', { kind: 'timeout_now', term: asRaftTerm(0), lineage });
    flushDisk(group, raftCoreNamed(group, 'n1'));
    deliverFromPeer(group, 'n2', 'n1', { kind: 'vote_response', granted: true, term: asRaftTerm(1), lineage });
    expect(raftCoreNamed(group, 'n1').raft.role.kind).toBe('leader');
    expect(outcomeOf(group, 'n1', ask(group, 'n1', change('add_learner', 'n4')))).toBe('not_ready');
    runUntilIdle(group);
    const later = ask(group, 'n1', change('add_learner', 'n4'));
    runUntilIdle(group);
    expect(outcomeOf(group, 'n1', later)).toBe('committed');
  });

  it('a learner that lags too far behind does not become a voter', () => {
    const group = groupLedBy(three, { promotionLagEntriesMax: 3 });
    ask(group, 'n1', change('add_learner', 'n4'));
    for (const text of ['a', 'b', 'c', 'd']) proposeText(group, 'n1', text);
    runUntilIdle(group);
    expect(outcomeOf(group, 'n1', ask(group, 'n1', change('promote_learner', 'n4')))).toBe('lagging');
  });

  it('a membership that is truncated was never in force', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    const id = ask(group, 'n1', change('remove', 'n3'));
    expect(membersSeenBy(group, 'n1')).toEqual(['n1', 'n2']);
    tickGroup(group, 100);
    healPartitions(group);
    for (const { raft } of group.replicas.values()) raft.electionTicks = 20;
    tickGroup(group, 100);
    expect(outcomeOf(group, 'n1', id)).toBe('unknown');
    expect(membersSeenBy(group, 'n1')).toEqual(three);
  });

  it('a leader that removes itself leads until that is committed, and does not count itself (thesis §4.2.2)', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    const id = ask(group, 'n1', change('remove', 'n1'));
    runUntilIdle(group);
    expect([raftCoreNamed(group, 'n1').raft.role.kind, raftCoreNamed(group, 'n1').raft.commit]).toEqual(['leader', 1]);
    healPartitions(group);
    tickGroup(group, 20);
    expect(outcomeOf(group, 'n1', id)).toBe('committed');
    expect(raftCoreNamed(group, 'n1').raft.role.kind).toBe('follower');
    for (const { raft } of group.replicas.values()) raft.electionTicks = 15;
    tickGroup(group, 100);
    expect(leadingRaftCoreOf(group)?.id).not.toBe('n1');
    expect(leadingRaftCoreOf(group)?.raft.term).toBeGreaterThan(1);
  });

  it('a node that was removed cannot bring about elections (thesis §4.2.3)', () => {
    const group = groupLedBy(three);
    ask(group, 'n1', change('remove', 'n3'));
    runUntilIdle(group);
    raftCoreNamed(group, 'n3').raft.electionTicks = 12;
    tickGroup(group, 200);
    expect(leadingRaftCoreOf(group)?.raft.term).toBe(1);
  });

  it('a node with a wiped disk is another replica: its votes count for nothing', () => {
    const group = groupLedBy(three);
    crashRaftCore(raftCoreNamed(group, 'n2'));
    crashRaftCore(raftCoreNamed(group, 'n3'));
    const wiped = addRaftCore(group, nodeId('n3~2'));
    const last = { index: asLogIndex(9), term: asRaftTerm(9) };
    const base = { term: asRaftTerm(9), lineage: asRaftTerm(0), last } as const;
    deliverFromPeer(group, 'n2', 'n3~2', { kind: 'vote_request', ...base, reason: 'transfer' });
    flushDisk(group, wiped);
    expect(group.network.map(({ message }) => message)).toMatchObject([{ granted: false }]);
  });
});

describe('witnesses and state transfer', () => {
  it('a witness votes and keeps positions, but gets no documents', () => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness']);
    partitionPair(group, 'n1', 'n2');
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    const w1 = raftCoreNamed(group, 'w1');
    expect(raftCoreNamed(group, 'n1').raft.commit).toBe(2);
    expect(w1.raft.log.entries.map(({ body }) => body.kind)).toEqual(['epoch', 'withheld']);
  });

  it('a witness keeps a replica that lacks what it has seen from leading', () => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness']);
    partitionPair(group, 'n1', 'n2');
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    crashRaftCore(raftCoreNamed(group, 'n1'));
    raftCoreNamed(group, 'n2').raft.electionTicks = 12;
    tickGroup(group, 200);
    expect(leadingRaftCoreOf(group)).toBeUndefined();
  });

  function groupWithTruncatedLog(extra: string): TestRaftCoreGroup {
    const group = groupLedBy(['n1', 'n2', extra]);
    const name = extra.split(':')[0] as string;
    partitionPair(group, 'n1', name);
    for (const text of ['a', 'b', 'c']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    for (const leader of ['n1', 'n2'])
      giveRaftEvent(group, raftCoreNamed(group, leader), { kind: 'truncate_prefix', through: asLogIndex(3) });
    runUntilIdle(group);
    healPartitions(group);
    tickGroup(group, 20);
    return group;
  }

  it('a follower too far behind fetches a snapshot, then gets the entries after it', () => {
    const group = groupWithTruncatedLog('n3');
    const n3 = raftCoreNamed(group, 'n3');
    expect(raftNoticesOf(n3, 'state_needed')).toEqual([
      { kind: 'state_needed', from: 'n1', atLeast: 4, scope: 'changes' },
    ]);
    installSnapshotFrom(group, n3, raftCoreNamed(group, 'n1'));
    proposeText(group, 'n1', 'd');
    tickGroup(group, 3);
    expect(formatRaftLog(n3)).toBe('[4:1] 5:1');
    expect(n3.applied).toEqual(raftCoreNamed(group, 'n1').applied);
    expect(n3.raft.epochs).toEqual(raftCoreNamed(group, 'n1').raft.epochs);
  });

  it('a snapshot is offered again when nothing came of it', () => {
    const group = groupWithTruncatedLog('n3');
    tickGroup(group, 2 * group.options.stateTransferTicksMax);
    expect(raftNoticesOf(raftCoreNamed(group, 'n3'), 'state_needed').length).toBeGreaterThan(1);
  });

  it('a witness too far behind needs nothing but the position', () => {
    const group = groupWithTruncatedLog('w1:witness');
    expect(raftNoticesOf(raftCoreNamed(group, 'w1'), 'state_needed')).toEqual([]);
    expect(formatRaftLog(raftCoreNamed(group, 'w1'))).toBe('[4:1]');
  });

  it('a snapshot that replaces a log hands over the entries that were not committed', () => {
    const group = groupLedBy(three);
    const n3 = raftCoreNamed(group, 'n3');
    deliverFromPeer(group, 'n1', 'n3', {
      kind: 'append_request',
      term: asRaftTerm(1),
      lineage: asRaftTerm(0),
      previous: { index: asLogIndex(1), term: asRaftTerm(1) },
      entries: [testLogEntry(2, 1)],
      commit: asLogIndex(1),
    });
    const point = { index: asLogIndex(5), term: asRaftTerm(2), membership: currentMembershipOf(n3.raft), epochs: [] };
    giveRaftEvent(group, n3, { kind: 'state_installed', point });
    expect(raftNoticesOf(n3, 'recovered').flatMap(({ entries }) => entries.map(({ index }) => index))).toEqual([2]);
    expect(formatRaftLog(n3)).toBe('[5:2]');
  });
});

describe('a forced membership', () => {
  const forcedTerm = asRaftTerm(1_000_000);

  /** n1 went on alone. n2 and n3, which had committed more, come back. */
  function splitGroup(): TestRaftCoreGroup {
    const group = groupLedBy(three);
    proposeText(group, 'n1', 'shared');
    tickGroup(group, 3);
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    for (const { raft } of group.replicas.values()) raft.electionTicks = 15;
    tickGroup(group, 60);
    proposeText(group, leadingRaftCoreOf(group)?.id ?? '', 'lost side');
    runUntilIdle(group);
    const id = nextRequestId();
    const remaining = parseRaftMembers('n1', 'n2:learner', 'n3:learner');
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'force', id, term: forcedTerm, members: remaining });
    runUntilIdle(group);
    proposeText(group, 'n1', 'after');
    runUntilIdle(group);
    return group;
  }

  it('lets a replica without a majority lead', () => {
    const group = splitGroup();
    const n1 = raftCoreNamed(group, 'n1');
    expect(n1.raft.role.kind).toBe('leader');
    expect(formatRaftLog(n1)).toBe('1:1 2:1 3:1000000 4:1000000 5:1000000');
    expect(n1.raft.commit).toBe(5);
    expect(raftNoticesOf(n1, 'promotion_ended')).toMatchObject([{ outcome: 'elected' }]);
  });

  it('fences the other side when it returns, though it was a majority and committed', () => {
    const group = splitGroup();
    healPartitions(group);
    tickGroup(group, 60);
    for (const name of ['n2', 'n3']) {
      const replica = raftCoreNamed(group, name);
      expect(replica.raft.role).toMatchObject({ kind: 'follower', leader: 'n1' });
      expect(raftNoticesOf(replica, 'fenced_out')).toEqual([{ kind: 'fenced_out', lineage: forcedTerm }]);
      expect(raftNoticesOf(replica, 'state_needed')).toMatchObject([{ from: 'n1', scope: 'whole' }]);
    }
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
  });

  it('the other side cannot elect anybody any more, not even alone among themselves', () => {
    const group = splitGroup();
    healPartitions(group);
    tickGroup(group, 60);
    crashRaftCore(raftCoreNamed(group, 'n1'));
    tickGroup(group, 300);
    expect(leadingRaftCoreOf(group)).toBeUndefined();
    expect(raftCoreNamed(group, 'n2').raft.term).toBe(forcedTerm);
  });

  it('a replica that is fenced out does not even ask whether it should stand', () => {
    const group = splitGroup();
    healPartitions(group);
    tickGroup(group, 60);
    crashRaftCore(raftCoreNamed(group, 'n1'));
    group.network = [];
    raftCoreNamed(group, 'n2').raft.electionTicks = 12;
    group.now += 100;
    giveRaftEvent(group, raftCoreNamed(group, 'n2'), { kind: 'tick', now: group.now, random: 0 });
    expect(new Set(group.network.map(({ message }) => message.kind))).toEqual(new Set(['read_index_request']));
  });

  it('has the last word whatever term the other side has reached', () => {
    const group = splitGroup();
    const late = { term: asRaftTerm(forcedTerm + 1), lineage: asRaftTerm(0) };
    const last = { index: asLogIndex(9), term: asRaftTerm(forcedTerm) };
    healPartitions(group);
    deliverFromPeer(group, 'n2', 'n1', { kind: 'fenced', ...late });
    deliverFromPeer(group, 'n2', 'n1', { kind: 'vote_request', ...late, last, reason: 'transfer' });
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
    expect(group.network.at(-1)).toMatchObject({ to: 'n2', message: { kind: 'fenced', lineage: forcedTerm } });
  });

  it('what only the other side holds is handed over when it takes the snapshot of the forced one', () => {
    const group = splitGroup();
    healPartitions(group);
    tickGroup(group, 60);
    const n2 = raftCoreNamed(group, 'n2');
    installSnapshotFrom(group, n2, raftCoreNamed(group, 'n1'));
    tickGroup(group, 10);
    const text = raftNoticesOf(n2, 'recovered').flatMap(({ entries }) =>
      entries.map(({ body }) => (body.kind === 'data' ? new TextDecoder().decode(body.data) : body.kind)),
    );
    expect(text).toEqual(['lost side']);
    expect(n2.applied).toEqual(raftCoreNamed(group, 'n1').applied);
    expect(membersSeenBy(group, 'n2')).toEqual(['n1', 'n2:learner', 'n3:learner']);
  });

  it.each([
    { term: 1, names: ['n1'], outcome: 'not_elected', why: 'a term that is not ahead' },
    { term: 99, names: ['n2'], outcome: 'no_voter', why: 'members without the replica itself' },
  ])('is refused for $why', ({ term, names, outcome }) => {
    const group = groupLedBy(three);
    const id = nextRequestId();
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), {
      kind: 'force',
      id,
      term: asRaftTerm(term),
      members: parseRaftMembers(...names),
    });
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'promotion_ended')).toEqual([
      { kind: 'promotion_ended', id, outcome },
    ]);
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
  });
});
