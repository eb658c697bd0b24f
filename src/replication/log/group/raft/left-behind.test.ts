/** Members that a forced membership left behind: the leader speaks to them until one of the two sides has given way. */

import { describe, expect, it } from 'vitest';
import {
  crashRaftCore,
  createRaftCoreGroup,
  giveRaftEvent,
  groupLedBy,
  healPartitions,
  leadingRaftCoreOf,
  nextRequestId,
  nodeId,
  parseRaftMembers,
  partitionPair,
  raftCoreNamed,
  raftNoticesOf,
  restartRaftCore,
  type TestRaftCoreGroup,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { currentMembershipOf, isFencedByForcedMembership } from './log-changes.ts';
import { asRaftTerm, type RaftMembership } from './log-entry.ts';
import { applyMembershipChange, buildForcedMembership } from './membership.ts';

const three = ['n1', 'n2', 'n3'];
const [earlier, later] = [1_000_000, 2_000_000];

function cutAll(group: TestRaftCoreGroup): void {
  for (const one of three) for (const other of three) if (one !== other) partitionPair(group, one, other);
}

function force(group: TestRaftCoreGroup, name: string, term: number): void {
  const request = {
    kind: 'force',
    id: nextRequestId(),
    term: asRaftTerm(term),
    members: parseRaftMembers(name),
  } as const;
  giveRaftEvent(group, raftCoreNamed(group, name), request);
  tickGroup(group);
}

function leadersOf(group: TestRaftCoreGroup): string[] {
  return [...group.replicas.values()].flatMap(({ id, raft }) => (raft.role.kind === 'leader' ? [id] : []));
}

describe('two sides that know nothing of each other', () => {
  it.each([
    { first: 'n1', second: 'n2' },
    { first: 'n2', second: 'n1' },
  ])('become one when both were forced: $second, which was forced later, leads', ({ first, second }) => {
    const group = groupLedBy(three);
    cutAll(group);
    force(group, first, earlier);
    force(group, second, later);
    expect(leadersOf(group).toSorted()).toEqual(['n1', 'n2']);
    healPartitions(group);
    tickGroup(group, 40);
    expect(leadersOf(group)).toEqual([second]);
    expect(raftNoticesOf(raftCoreNamed(group, first), 'fenced_out')).toMatchObject([{ lineage: later }]);
  });

  it('become one when a majority removed a replica that was forced since, also after a restart of that', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n3', 'n1');
    partitionPair(group, 'n3', 'n2');
    const change = { kind: 'remove', node: nodeId('n3') } as const;
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'change_membership', id: nextRequestId(), change });
    tickGroup(group, 3);
    force(group, 'n3', earlier);
    crashRaftCore(raftCoreNamed(group, 'n3'));
    restartRaftCore(group, raftCoreNamed(group, 'n3'));
    tickGroup(group, 60);
    expect(leadersOf(group)).toEqual(['n1', 'n3']);
    healPartitions(group);
    tickGroup(group, 40);
    expect(leadersOf(group)).toEqual(['n3']);
    expect(three.filter((name) => isFencedByForcedMembership(raftCoreNamed(group, name).raft))).toEqual(['n1', 'n2']);
  });

  it('hear of each other although the leader is asked for reads all the time', () => {
    const group = groupLedBy(three);
    cutAll(group);
    force(group, 'n1', earlier);
    force(group, 'n2', later);
    healPartitions(group);
    for (let round = 0; round < 40; round += 1) {
      giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'read', id: nextRequestId() });
      giveRaftEvent(group, raftCoreNamed(group, 'n2'), { kind: 'read', id: nextRequestId() });
      tickGroup(group);
    }
    expect(leadingRaftCoreOf(group)?.id).toBe('n2');
    expect(leadersOf(group)).toEqual(['n2']);
  });
});

describe('whom a forced membership went on without', () => {
  const before: RaftMembership = { members: parseRaftMembers('n1', 'n2', 'w1:witness'), lineage: asRaftTerm(0) };
  const alone = buildForcedMembership(before, { members: parseRaftMembers('n1'), lineage: asRaftTerm(9) });

  it('is remembered as what it was, also when the next one is forced', () => {
    expect(alone).toEqual({
      members: parseRaftMembers('n1'),
      lineage: 9,
      leftBehind: parseRaftMembers('n2', 'w1:witness'),
    });
    const next = buildForcedMembership(alone, { members: parseRaftMembers('n2'), lineage: asRaftTerm(10) });
    expect(next.leftBehind).toEqual(parseRaftMembers('n1', 'w1:witness'));
    expect(buildForcedMembership(before, { ...before, lineage: asRaftTerm(9) })).toEqual({ ...before, lineage: 9 });
  });

  it('is expected until it is taken in again, or removed', () => {
    const added = applyMembershipChange(alone, { kind: 'add_learner', node: nodeId('n2') });
    const membership: RaftMembership = {
      members: parseRaftMembers('n1', 'n2:learner'),
      lineage: asRaftTerm(9),
      leftBehind: parseRaftMembers('w1:witness'),
    };
    expect(added).toEqual({ kind: 'changed', membership });
    const removed = applyMembershipChange(membership, { kind: 'remove', node: nodeId('w1') });
    expect(removed).toEqual({
      kind: 'changed',
      membership: { members: parseRaftMembers('n1', 'n2:learner'), lineage: 9 },
    });
    expect(applyMembershipChange(alone, { kind: 'remove', node: nodeId('n9') })).toEqual({ kind: 'no_such_member' });
  });

  it('counts for nothing: the leader goes on alone', () => {
    const group = createRaftCoreGroup({ names: three });
    cutAll(group);
    force(group, 'n1', earlier);
    tickGroup(group, 60);
    const { raft } = raftCoreNamed(group, 'n1');
    expect([raft.role.kind, currentMembershipOf(raft)?.leftBehind]).toEqual(['leader', parseRaftMembers('n2', 'n3')]);
    expect(raft.commit).toBe(raft.log.persisted);
  });
});
