/** Which states a replica may build upon: after a forced membership, and after it stopped being a witness. */

import { describe, expect, it } from 'vitest';
import {
  addRaftCore,
  crashRaftCore,
  createRaftCoreGroup,
  deliverFromPeer,
  expireElectionTimer,
  flushDisk,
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
  restartRaftCore,
  runUntilIdle,
  type TestRaftCore,
  type TestRaftCoreGroup,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { mayInstallSnapshot } from './follower.ts';
import { forcedMembershipPosition } from './log-changes.ts';
import { asLogIndex, asRaftTerm, type RaftMembership, type RaftSnapshotMetadata } from './log-entry.ts';
import type { MembershipChange } from './membership.ts';

const forcedTerm = asRaftTerm(1_000_000);
const timeoutTicks = 60;

function force(group: TestRaftCoreGroup, name: string, ...names: readonly string[]): void {
  const id = nextRequestId();
  giveRaftEvent(group, raftCoreNamed(group, name), {
    kind: 'force',
    id,
    term: forcedTerm,
    members: parseRaftMembers(...names),
  });
  runUntilIdle(group);
}

function isolate(group: TestRaftCoreGroup, name: string): void {
  for (const id of group.replicas.keys()) if (id !== name) partitionPair(group, name, id);
}

function pointOf(index: number, membership: RaftMembership): RaftSnapshotMetadata {
  return { index: asLogIndex(index), term: membership.lineage, membership, epochs: [] };
}

/** Installs a state as a driver does, with the scope of the last `state_needed`. */
function install(group: TestRaftCoreGroup, replica: TestRaftCore, source: TestRaftCore): boolean {
  const { scope } = raftNoticesOf(replica, 'state_needed').at(-1)!;
  const point = pointOf(source.raft.commit, source.raft.memberships.at(-1)!.membership);
  if (!mayInstallSnapshot(replica.raft, scope, point)) return false;
  installSnapshotFrom(group, replica, source);
  return true;
}

function recoveredBy(replica: TestRaftCore): string[] {
  return raftNoticesOf(replica, 'recovered').flatMap(({ entries }) =>
    entries.map(({ body }) => (body.kind === 'data' ? new TextDecoder().decode(body.data) : body.kind)),
  );
}

function change(
  group: TestRaftCoreGroup,
  kind: Exclude<MembershipChange['kind'], 'demote' | 'move'>,
  node: string,
): void {
  const leader = leadingRaftCoreOf(group)!;
  giveRaftEvent(group, leader, {
    kind: 'change_membership',
    id: nextRequestId(),
    change: { kind, node: nodeId(node) },
  });
  tickGroup(group, 3);
}

describe('a snapshot fetched across a forced membership', () => {
  const forced: RaftMembership = { members: parseRaftMembers('n1'), lineage: forcedTerm };
  const before: RaftMembership = { members: parseRaftMembers('n1', 'n2', 'n3'), lineage: asRaftTerm(0) };

  it('is not laid as changes over what another lineage had', () => {
    const { raft } = raftCoreNamed(groupLedBy(['n1', 'n2', 'n3']), 'n3');
    expect(mayInstallSnapshot(raft, 'changes', pointOf(9, before))).toBe(true);
    // The sender has gone over to the forced membership, and this replica has not heard of it.
    expect(mayInstallSnapshot(raft, 'changes', pointOf(9, forced))).toBe(false);
  });

  it('is dropped when it is asked for as what this replica no longer needs', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    const { raft } = raftCoreNamed(group, 'n3');
    const stamp = { term: forcedTerm, lineage: forcedTerm };
    deliverFromPeer(group, 'n1', 'n3', { kind: 'heartbeat_request', ...stamp, commit: asLogIndex(0), round: 1 });
    // This replica is fenced out, so no changes may be laid over its state.
    expect(mayInstallSnapshot(raft, 'changes', pointOf(9, forced))).toBe(false);
    expect(mayInstallSnapshot(raft, 'whole', pointOf(9, forced))).toBe(true);
    const previous = { index: raft.commit, term: asRaftTerm(1) };
    const index = asLogIndex(raft.commit + 1);
    const entries = [{ index, term: forcedTerm, body: { kind: 'membership', membership: forced } }] as const;
    deliverFromPeer(group, 'n1', 'n3', { kind: 'append_request', ...stamp, previous, entries, commit: index });
    // This replica caught up by the log. It has promised to keep its entries, and an older state would drop them.
    expect(mayInstallSnapshot(raft, 'whole', pointOf(1, forced))).toBe(false);
  });

  it('hands over all that is given up, also when the core that asked for it has ended since', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    isolate(group, 'n1');
    for (const { raft } of group.replicas.values()) raft.electionTicks = 15;
    tickGroup(group, timeoutTicks);
    proposeText(group, leadingRaftCoreOf(group)!.id, 'lost side');
    runUntilIdle(group);
    force(group, 'n1', 'n1', 'n2:learner', 'n3:learner');
    for (const text of ['a', 'b', 'c', 'd']) proposeText(group, 'n1', text);
    runUntilIdle(group);
    healPartitions(group);
    tickGroup(group, timeoutTicks);
    const n2 = raftCoreNamed(group, 'n2');
    // After a failed disk, a new core does not know which state was asked for.
    n2.raft.requestedSnapshot = undefined;
    installSnapshotFrom(group, n2, raftCoreNamed(group, 'n1'));
    expect(recoveredBy(n2)).toEqual(['lost side']);
  });

  it('hands over nothing from before the sides parted, though both were in one epoch then', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    for (const text of ['a', 'b']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    isolate(group, 'n3');
    for (const text of ['first given up', 'last given up']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    force(group, 'n3', 'n3', 'n1:learner', 'n2:learner');
    for (const text of ['c', 'd', 'e', 'f']) proposeText(group, 'n3', text);
    runUntilIdle(group);
    healPartitions(group);
    tickGroup(group, timeoutTicks);
    for (const name of ['n1', 'n2']) {
      const replica = raftCoreNamed(group, name);
      installSnapshotFrom(group, replica, raftCoreNamed(group, 'n3'));
      expect(recoveredBy(replica)).toEqual(['first given up', 'last given up']);
    }
  });
});

describe('a witness that is to be something else, on the disk that it has', () => {
  /** w1 had the positions of `a` and `b` as a witness, was removed, and is now a learner. */
  function formerWitness(options = {}): TestRaftCoreGroup {
    const group = groupLedBy(['n1', 'n2', 'w1:witness'], options);
    for (const text of ['a', 'b']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    change(group, 'remove', 'w1');
    proposeText(group, 'n1', 'c');
    tickGroup(group, 3);
    change(group, 'add_learner', 'w1');
    tickGroup(group, timeoutTicks);
    return group;
  }

  it.each([
    { appendBytesMax: 1_000_000, how: 'in one append' },
    { appendBytesMax: 1, how: 'one entry after the other' },
  ])('needs the whole state, whether it hears of it $how', ({ appendBytesMax }) => {
    const group = formerWitness({ appendBytesMax });
    const w1 = raftCoreNamed(group, 'w1');
    expect(raftNoticesOf(w1, 'state_needed').at(-1)).toMatchObject({ from: 'n1', scope: 'whole' });
    expect(w1.raft.log.entries.map(({ body }) => body.kind)).toEqual(['epoch', 'withheld', 'withheld']);
    change(group, 'promote_learner', 'w1');
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'membership_change_ended').at(-1)?.outcome).toBe('lagging');
  });

  it('takes no data as the witness that it thinks it is, when it has been behind all the while', () => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness'], { appendBytesMax: 1 });
    isolate(group, 'w1');
    for (const text of ['a', 'b']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    change(group, 'remove', 'w1');
    change(group, 'add_learner', 'w1');
    healPartitions(group);
    tickGroup(group, timeoutTicks);
    const w1 = raftCoreNamed(group, 'w1');
    expect(w1.raft.log.entries.map(({ body }) => body.kind)).toEqual(['epoch']);
    expect(raftNoticesOf(w1, 'state_needed').at(-1)).toMatchObject({ scope: 'whole' });
    expect(install(group, w1, raftCoreNamed(group, 'n1'))).toBe(true);
    tickGroup(group, timeoutTicks);
    expect(w1.applied).toEqual(raftCoreNamed(group, 'n1').applied);
  });

  it('goes on with the log once it has the snapshot, and may be a voter then', () => {
    const group = formerWitness();
    const w1 = raftCoreNamed(group, 'w1');
    expect(install(group, w1, raftCoreNamed(group, 'n1'))).toBe(true);
    proposeText(group, 'n1', 'd');
    tickGroup(group, timeoutTicks);
    expect(w1.raft.log.entries.map(({ body }) => body.kind)).toEqual(['data']);
    expect(w1.applied).toEqual(raftCoreNamed(group, 'n1').applied);
    change(group, 'promote_learner', 'w1');
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'membership_change_ended').at(-1)?.outcome).toBe('committed');
  });

  it('needs a full snapshot also where the log does not reach back to it', () => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness']);
    change(group, 'remove', 'w1');
    for (const text of ['a', 'b', 'c']) proposeText(group, 'n1', text);
    tickGroup(group, 3);
    const { commit } = raftCoreNamed(group, 'n1').raft;
    for (const name of ['n1', 'n2'])
      giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'truncate_prefix', through: commit });
    change(group, 'add_learner', 'w1');
    tickGroup(group, timeoutTicks);
    expect(raftNoticesOf(raftCoreNamed(group, 'w1'), 'state_needed').at(-1)).toMatchObject({ scope: 'whole' });
  });
});

it('a snapshot is offered again at once to one that has started again, and forgot what it was fetching', () => {
  const group = groupLedBy(['n1', 'n2']);
  for (const text of ['a', 'b']) proposeText(group, 'n1', text);
  tickGroup(group, 3);
  const n1 = raftCoreNamed(group, 'n1');
  giveRaftEvent(group, n1, { kind: 'truncate_prefix', through: n1.raft.commit });
  const n3 = addRaftCore(group, nodeId('n3'));
  change(group, 'add_learner', 'n3');
  tickGroup(group, timeoutTicks);
  expect(raftNoticesOf(n3, 'state_needed')).toHaveLength(1);
  crashRaftCore(n3);
  restartRaftCore(group, n3);
  tickGroup(group, 2 * group.options.heartbeatTicks);
  expect(raftNoticesOf(n3, 'state_needed')).toHaveLength(1);
});

describe('a witness that is offered a position', () => {
  it('applies what it held all along and did not know to be committed', () => {
    const group = groupLedBy(['n1', 'n2', 'w1:witness']);
    const w1 = raftCoreNamed(group, 'w1');
    const last = w1.raft.log.entries.at(-1)!;
    const membership = w1.raft.memberships.at(-1)!.membership;
    const stamp = { term: asRaftTerm(1), lineage: asRaftTerm(0) };
    const index = asLogIndex(last.index + 1);
    const entries = [{ index, term: asRaftTerm(1), body: { kind: 'withheld' } }] as const;
    deliverFromPeer(group, 'n1', 'w1', {
      kind: 'append_request',
      ...stamp,
      previous: last,
      entries,
      commit: last.index,
    });
    const point = { index, term: asRaftTerm(1), membership, epochs: w1.raft.epochs };
    deliverFromPeer(group, 'n1', 'w1', { kind: 'state_offer', ...stamp, point });
    expect(w1.raft.commit).toBe(index);
    expect(w1.applied.at(-1)).toEqual({ index, term: 1 });
  });
});

describe('a membership that is being forced', () => {
  it('is nothing that anybody hears of before it is on the disk, however long that takes', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    const n3 = raftCoreNamed(group, 'n3');
    giveRaftEvent(group, n3, {
      kind: 'force',
      id: nextRequestId(),
      term: forcedTerm,
      members: parseRaftMembers('n3', 'n2'),
    });
    const stamp = { term: asRaftTerm(1), lineage: asRaftTerm(0) };
    deliverFromPeer(group, 'n1', 'n3', { kind: 'heartbeat_request', ...stamp, commit: asLogIndex(0), round: 1 });
    const now = group.now + 10 * timeoutTicks;
    giveRaftEvent(group, n3, { kind: 'tick', now, random: 0 });
    expect(group.network).toEqual([]);
    crashRaftCore(n3);
    restartRaftCore(group, n3);
    expect(n3.raft).toMatchObject({ term: 1, lineage: 0 });
  });

  it('is known wherever something is applied that only it committed, also where that comes entry by entry', () => {
    const known: unknown[] = [];
    const group = createRaftCoreGroup({
      names: ['n1', 'n2', 'n3'],
      options: { appendBytesMax: 1 },
      observe: ({ id, raft }, { kind }) => {
        if (id === 'n2' && kind === 'apply') known.push(forcedMembershipPosition(raft));
      },
    });
    expireElectionTimer(group, 'n1');
    proposeText(group, 'n1', 'everywhere');
    tickGroup(group, 3);
    expect(new Set(known)).toEqual(new Set([undefined]));
    known.length = 0;
    isolate(group, 'n1');
    for (const text of ['a', 'b']) proposeText(group, 'n1', text);
    force(group, 'n1', 'n1', 'n2:learner', 'n3:learner');
    const { index } = raftCoreNamed(group, 'n1').raft.memberships.at(-1)!;
    healPartitions(group);
    tickGroup(group, timeoutTicks);
    expect(raftCoreNamed(group, 'n2').applied).toEqual(raftCoreNamed(group, 'n1').applied);
    expect(known.length).toBeGreaterThan(0);
    for (const forced of known) expect(forced).toEqual({ term: forcedTerm, index });
    const { commit } = raftCoreNamed(group, 'n1').raft;
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'truncate_prefix', through: commit });
    expect(forcedMembershipPosition(raftCoreNamed(group, 'n1').raft)).toEqual({ term: forcedTerm, index });
  });

  it('is followed by the epoch of whoever forced it, also when it is forced again before that', () => {
    const group = groupLedBy(['n1', 'n2', 'n3']);
    isolate(group, 'n3');
    const n3 = raftCoreNamed(group, 'n3');
    const again = (term: number) =>
      giveRaftEvent(group, n3, {
        kind: 'force',
        id: nextRequestId(),
        term: asRaftTerm(term),
        members: parseRaftMembers('n3'),
      });
    again(forcedTerm);
    again(forcedTerm + 1);
    flushDisk(group, n3, 1);
    crashRaftCore(n3);
    restartRaftCore(group, n3);
    again(forcedTerm + 2);
    tickGroup(group, timeoutTicks);
    expect(n3.raft.role.kind).toBe('leader');
    expect(n3.raft.log.entries.map(({ body }) => body.kind)).toEqual(['epoch', 'membership', 'epoch']);
  });
});

describe('who may not stand', () => {
  it.each([
    { name: 'a witness', names: ['n1', 'n2', 'w1:witness'], who: 'w1', leaderChoice: 'elected' as const },
    { name: 'a learner', names: ['n1', 'n2', 'l1:learner'], who: 'l1', leaderChoice: 'elected' as const },
    {
      name: 'a voter, where leaders are appointed',
      names: ['n1', 'n2', 'n3'],
      who: 'n3',
      leaderChoice: 'appointed' as const,
    },
  ])('$name hears all the same that a membership was forced without it', ({ names, who, leaderChoice }) => {
    const group = createRaftCoreGroup({ names, options: { leaderChoice } });
    if (leaderChoice === 'appointed')
      giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'promote', id: nextRequestId() });
    else expireElectionTimer(group, 'n1');
    runUntilIdle(group);
    expect(leadingRaftCoreOf(group)?.id).toBe('n1');
    isolate(group, 'n1');
    force(group, 'n1', 'n1');
    healPartitions(group);
    for (const { raft } of group.replicas.values()) raft.electionTicks = 15;
    isolate(group, 'n2');
    tickGroup(group, timeoutTicks);
    expect(raftNoticesOf(raftCoreNamed(group, who), 'fenced_out')).toEqual([
      { kind: 'fenced_out', lineage: forcedTerm },
    ]);
  });
});
