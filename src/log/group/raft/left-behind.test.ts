/** Members that a forced membership left behind: the leader speaks to them until one of the two sides has given way. */

import { describe, expect, it } from 'vitest';
import {
  crash,
  createGroup,
  cut,
  give,
  groupLedBy,
  heal,
  leaderOf,
  members,
  nextId,
  nodeId,
  noticesOf,
  replicaOf,
  restart,
  type TestGroup,
  tick,
} from '../../../../test/support/raft-cores.ts';
import { asTerm, type Membership } from './entry.ts';
import { isFencedOut, membershipOf } from './log-changes.ts';
import { changed, forced } from './membership.ts';

const three = ['n1', 'n2', 'n3'];
const [earlier, later] = [1_000_000, 2_000_000];

function cutAll(group: TestGroup): void {
  for (const one of three) for (const other of three) if (one !== other) cut(group, one, other);
}

function force(group: TestGroup, name: string, term: number): void {
  const request = { kind: 'force', id: nextId(), term: asTerm(term), members: members(name) } as const;
  give(group, replicaOf(group, name), request);
  tick(group);
}

function leadersOf(group: TestGroup): string[] {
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
    heal(group);
    tick(group, 40);
    expect(leadersOf(group)).toEqual([second]);
    expect(noticesOf(replicaOf(group, first), 'fenced_out')).toMatchObject([{ lineage: later }]);
  });

  it('become one when a majority removed a replica that was forced since, also after a restart of that', () => {
    const group = groupLedBy(three);
    cut(group, 'n3', 'n1');
    cut(group, 'n3', 'n2');
    const change = { kind: 'remove', node: nodeId('n3') } as const;
    give(group, replicaOf(group, 'n1'), { kind: 'change_membership', id: nextId(), change });
    tick(group, 3);
    force(group, 'n3', earlier);
    crash(replicaOf(group, 'n3'));
    restart(group, replicaOf(group, 'n3'));
    tick(group, 60);
    expect(leadersOf(group)).toEqual(['n1', 'n3']);
    heal(group);
    tick(group, 40);
    expect(leadersOf(group)).toEqual(['n3']);
    expect(three.filter((name) => isFencedOut(replicaOf(group, name).raft))).toEqual(['n1', 'n2']);
  });

  it('hear of each other although the leader is asked for reads all the time', () => {
    const group = groupLedBy(three);
    cutAll(group);
    force(group, 'n1', earlier);
    force(group, 'n2', later);
    heal(group);
    for (let turn = 0; turn < 40; turn += 1) {
      give(group, replicaOf(group, 'n1'), { kind: 'read', id: nextId() });
      give(group, replicaOf(group, 'n2'), { kind: 'read', id: nextId() });
      tick(group);
    }
    expect(leaderOf(group)?.id).toBe('n2');
    expect(leadersOf(group)).toEqual(['n2']);
  });
});

describe('whom a forced membership went on without', () => {
  const before: Membership = { members: members('n1', 'n2', 'w1:witness'), lineage: asTerm(0) };
  const alone = forced(before, { members: members('n1'), lineage: asTerm(9) });

  it('is remembered as what it was, also when the next one is forced', () => {
    expect(alone).toEqual({ members: members('n1'), lineage: 9, leftBehind: members('n2', 'w1:witness') });
    const next = forced(alone, { members: members('n2'), lineage: asTerm(10) });
    expect(next.leftBehind).toEqual(members('n1', 'w1:witness'));
    expect(forced(before, { ...before, lineage: asTerm(9) })).toEqual({ ...before, lineage: 9 });
  });

  it('is expected until it is taken in again, or removed', () => {
    const added = changed(alone, { kind: 'add_learner', node: nodeId('n2') });
    const membership: Membership = {
      members: members('n1', 'n2:learner'),
      lineage: asTerm(9),
      leftBehind: members('w1:witness'),
    };
    expect(added).toEqual({ kind: 'changed', membership });
    const removed = changed(membership, { kind: 'remove', node: nodeId('w1') });
    expect(removed).toEqual({
      kind: 'changed',
      membership: { members: members('n1', 'n2:learner'), lineage: 9 },
    });
    expect(changed(alone, { kind: 'remove', node: nodeId('n9') })).toEqual({ kind: 'no_such_member' });
  });

  it('counts for nothing: the leader goes on alone', () => {
    const group = createGroup({ names: three });
    cutAll(group);
    force(group, 'n1', earlier);
    tick(group, 60);
    const { raft } = replicaOf(group, 'n1');
    expect([raft.role.kind, membershipOf(raft)?.leftBehind]).toEqual(['leader', members('n2', 'n3')]);
    expect(raft.commit).toBe(raft.log.persisted);
  });
});
