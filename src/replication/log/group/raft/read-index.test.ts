/** Linearizable reads (thesis §6.4). */

import { describe, expect, it } from 'vitest';
import type { TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  createRaftCoreGroup,
  deliverFromPeer,
  flushDisk,
  giveRaftEvent,
  groupLedBy,
  healPartitions,
  nextRequestId,
  partitionPair,
  proposeText,
  raftCoreNamed,
  raftNoticesOf,
  runUntilIdle,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import { asRaftTerm } from './log-entry.ts';

const three = ['n1', 'n2', 'n3'];
const lease = { leaseTicks: 8 };

function read(group: TestRaftCoreGroup, name: string): number {
  const id = nextRequestId();
  giveRaftEvent(group, raftCoreNamed(group, name), { kind: 'read', id });
  return id;
}

/** The answer as `2 by quorum`, or the reason for a refusal. */
function answerTo(group: TestRaftCoreGroup, name: string, id: number): string | undefined {
  const replica = raftCoreNamed(group, name);
  const ready = raftNoticesOf(replica, 'read_ready').find((notice) => notice.id === id);
  const refused = raftNoticesOf(replica, 'read_refused').find((notice) => notice.id === id);
  return ready === undefined ? refused?.reason : `${ready.index} by ${ready.by}`;
}

describe('ReadIndex', () => {
  it('a leader answers once a majority has confirmed that it leads', () => {
    const group = groupLedBy(three);
    const id = read(group, 'n1');
    expect(answerTo(group, 'n1', id)).toBeUndefined();
    runUntilIdle(group);
    expect(answerTo(group, 'n1', id)).toBe('1 by quorum');
  });

  it('reads that come while a round is on its way share the next one', () => {
    const group = groupLedBy(three);
    const ids = [read(group, 'n1'), read(group, 'n1'), read(group, 'n1')];
    const rounds = () => group.network.filter(({ message }) => message.kind === 'heartbeat_request').length;
    expect(rounds()).toBe(2);
    runUntilIdle(group);
    expect(ids.map((id) => answerTo(group, 'n1', id))).toEqual(ids.map(() => '1 by quorum'));
    const { role } = raftCoreNamed(group, 'n1').raft;
    const before = role.kind === 'leader' ? role.reads.round : 0;
    expect(before - 2).toBe(Math.floor(group.now / 2) - 6);
  });

  it('a leader that was replaced without knowing answers nothing', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    const id = read(group, 'n1');
    runUntilIdle(group);
    expect(answerTo(group, 'n1', id)).toBeUndefined();
    tickGroup(group, 60);
    expect(answerTo(group, 'n1', id)).toBe('leadership_lost');
  });

  it('a new leader answers once it has committed an entry of its own term', () => {
    const group = groupLedBy(three);
    proposeText(group, 'n1', 'x');
    runUntilIdle(group);
    deliverFromPeer(group, 'n1', 'n2', { kind: 'timeout_now', term: asRaftTerm(1), lineage: asRaftTerm(0) });
    const n2 = raftCoreNamed(group, 'n2');
    flushDisk(group, n2);
    deliverFromPeer(group, 'n3', 'n2', {
      kind: 'vote_response',
      granted: true,
      term: asRaftTerm(2),
      lineage: asRaftTerm(0),
    });
    expect(n2.raft.role.kind).toBe('leader');
    const id = read(group, 'n2');
    expect(answerTo(group, 'n2', id)).toBeUndefined();
    runUntilIdle(group);
    expect(answerTo(group, 'n2', id)).toBe('3 by quorum');
  });

  it('a leader alone is its own majority', () => {
    const group = groupLedBy(['n1']);
    expect(answerTo(group, 'n1', read(group, 'n1'))).toBe('1 by quorum');
  });

  it('a follower asks its leader, once for all reads that wait', () => {
    const group = groupLedBy(three);
    const first = read(group, 'n2');
    const later = [read(group, 'n2'), read(group, 'n2')];
    const indexRequests = () => group.network.filter(({ message }) => message.kind === 'read_index_request');
    expect(indexRequests()).toHaveLength(1);
    runUntilIdle(group);
    for (const id of [first, ...later]) expect(answerTo(group, 'n2', id)).toBe('1 by quorum');
  });

  it.each([
    ['is a majority with its leader, and so needs no round', three, 0],
    ['needs a round among five', [...three, 'n4', 'n5'], 4],
  ])('a follower that asks %s', (_, names, heartbeats) => {
    const group = groupLedBy(names);
    read(group, 'n2');
    const { message } = group.network.pop()!;
    deliverFromPeer(group, 'n2', 'n1', message);
    const kinds = group.network.map((sent) => sent.message.kind);
    expect(kinds).toEqual(heartbeats ? Array(heartbeats).fill('heartbeat_request') : ['read_index_response']);
  });

  it('a leader that was replaced without knowing gives no index to a follower that knows', () => {
    const group = groupLedBy(three);
    deliverFromPeer(group, 'n2', 'n1', {
      kind: 'read_index_request',
      request: 1,
      term: asRaftTerm(2),
      lineage: asRaftTerm(0),
    });
    expect(group.network.filter(({ message }) => message.kind === 'read_index_response')).toEqual([]);
  });

  it('a learner proves nothing by asking', () => {
    const group = groupLedBy(three);
    const [n1, n3] = [raftCoreNamed(group, 'n1'), raftCoreNamed(group, 'n3')];
    giveRaftEvent(group, n1, {
      kind: 'change_membership',
      id: nextRequestId(),
      change: { kind: 'demote', node: n3.id, successor: n1.id },
    });
    runUntilIdle(group);
    partitionPair(group, 'n1', 'n2');
    const id = read(group, 'n3');
    runUntilIdle(group);
    expect(answerTo(group, 'n3', id)).toBeUndefined();
  });

  it('a follower asks again when request or response is lost', () => {
    const group = groupLedBy(three);
    const id = read(group, 'n2');
    group.network = [];
    tickGroup(group, 5);
    expect(answerTo(group, 'n2', id)).toBe('1 by quorum');
  });

  it('a follower takes an answer that comes after it has asked again, for the reads that began before that request', () => {
    const group = groupLedBy(three);
    const n2 = raftCoreNamed(group, 'n2');
    const early = read(group, 'n2');
    const [indexRequest] = group.network.filter(({ message }) => message.kind === 'read_index_request');
    const request = indexRequest?.message.kind === 'read_index_request' ? indexRequest.message.request : 0;
    partitionPair(group, 'n1', 'n2');
    tickGroup(group, 2);
    const late = read(group, 'n2');
    tickGroup(group, 3);
    healPartitions(group);
    const stamp = { term: n2.raft.term, lineage: asRaftTerm(0) };
    const answer = { kind: 'read_index_response', request, index: n2.raft.commit, by: 'quorum' } as const;
    deliverFromPeer(group, 'n1', 'n2', { ...answer, ...stamp });
    expect(answerTo(group, 'n2', early)).toBe('1 by quorum');
    expect(answerTo(group, 'n2', late)).toBeUndefined();
    tickGroup(group, 5);
    runUntilIdle(group);
    expect(answerTo(group, 'n2', late)).toBe('1 by quorum');
  });

  it('an answer from before a restart does not pass for one to a new request', () => {
    const group = groupLedBy(three);
    const indexRequest = () => {
      read(group, 'n2');
      const sent = group.network.find(({ message }) => message.kind === 'read_index_request');
      group.network = [];
      return sent?.message.kind === 'read_index_request' ? sent.message.request : undefined;
    };
    const before = indexRequest();
    const [n2] = [raftCoreNamed(group, 'n2')];
    const restarted = createRaftCoreGroup({ names: three, seed: 7 });
    restarted.now = group.now;
    n2.raft = raftCoreNamed(restarted, 'n2').raft;
    tickGroup(group, 3);
    expect(indexRequest()).not.toBe(before);
  });

  it('a follower refuses when it knows no leader, or waits in vain', () => {
    const group = groupLedBy(three, { readTicksMax: 8 });
    partitionPair(group, 'n2', 'n1');
    const id = read(group, 'n2');
    tickGroup(group, 9);
    expect(answerTo(group, 'n2', id)).toBe('timed_out');
    tickGroup(group, 60);
    healPartitions(group);
    const alone = createRaftCoreGroup({ names: three });
    expect(answerTo(alone, 'n1', read(alone, 'n1'))).toBe('no_leader');
  });
});

describe('leases', () => {
  it('spare the round while the majority has promised to elect nobody else', () => {
    const group = groupLedBy(three, lease);
    tickGroup(group, 4);
    expect(answerTo(group, 'n1', read(group, 'n1'))).toBe('1 by lease');
    const id = read(group, 'n2');
    runUntilIdle(group);
    expect(answerTo(group, 'n2', id)).toBe('1 by lease');
  });

  it('last as long as they say after the round that gave them', () => {
    const group = groupLedBy(three, lease);
    tickGroup(group, 4);
    const { role } = raftCoreNamed(group, 'n1').raft;
    const until = role.kind === 'leader' ? role.reads.leaseUntil : 0;
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    tickGroup(group, until - group.now - 1);
    expect(answerTo(group, 'n1', read(group, 'n1'))).toBe('1 by lease');
    tickGroup(group);
    expect(answerTo(group, 'n1', read(group, 'n1'))).toBeUndefined();
  });

  it('end before anybody else can be elected', () => {
    const group = groupLedBy(three, lease);
    tickGroup(group, 4);
    partitionPair(group, 'n1', 'n2');
    partitionPair(group, 'n1', 'n3');
    for (const { raft } of group.replicas.values()) raft.electionTicks = group.options.electionTicksMin;
    for (let ticks = 0; ticks < 60; ticks++) {
      const answer = answerTo(group, 'n1', read(group, 'n1'));
      const isElected = ['n2', 'n3'].some((name) => raftCoreNamed(group, name).raft.role.kind === 'leader');
      expect(isElected && answer?.endsWith('lease')).toBe(false);
      tickGroup(group);
    }
    expect(raftCoreNamed(group, 'n2').raft.term).toBeGreaterThan(1);
  });

  it('are over for good once the leader has told somebody to stand', () => {
    const group = groupLedBy(three, lease);
    tickGroup(group, 4);
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'transfer', id: nextRequestId(), to: undefined });
    group.network = [];
    for (const replica of group.replicas.values()) replica.queue = [];
    tickGroup(group, group.options.electionTicksMax);
    const id = read(group, 'n1');
    expect(answerTo(group, 'n1', id)).toBeUndefined();
    runUntilIdle(group);
    expect(answerTo(group, 'n1', id)).toBe('1 by quorum');
  });

  it('are not given where an operator may appoint somebody else at any moment', () => {
    const group = createRaftCoreGroup({ names: three, options: { ...lease, leaderChoice: 'appointed' } });
    giveRaftEvent(group, raftCoreNamed(group, 'n1'), { kind: 'promote', id: nextRequestId() });
    tickGroup(group, 10);
    const id = read(group, 'n1');
    runUntilIdle(group);
    expect(answerTo(group, 'n1', id)).toBe('1 by quorum');
  });
});
