import { describe, expect, it } from 'vitest';
import type { TestRaftCoreGroup } from '../../../../../test/support/raft-cores.ts';
import {
  deliverFromPeer,
  flushDisk,
  groupLedBy,
  healPartitions,
  partitionPair,
  proposeText,
  raftCoreNamed,
  raftNoticesOf,
  runUntilIdle,
  tickGroup,
} from '../../../../../test/support/raft-cores.ts';
import type { AckPolicyWithTimeout } from './ack-policy.ts';
import { asRaftTerm } from './log-entry.ts';

const three = ['n1', 'n2', 'n3'];

function rule(
  policy: AckPolicyWithTimeout['policy'],
  onTimeout: AckPolicyWithTimeout['onTimeout'] = 'block',
): AckPolicyWithTimeout {
  return { policy, onTimeout, timeoutTicks: 5 };
}

const majority = { kind: 'semi_sync', followers: 'majority' } as const;

function outcomes(group: TestRaftCoreGroup, id: number): string[] {
  const acknowledged = raftNoticesOf(raftCoreNamed(group, 'n1'), 'acknowledged').filter((notice) => notice.id === id);
  return acknowledged.map(({ outcome }) => outcome);
}

describe('acknowledging proposals', () => {
  it('async is told when the disk of the leader has it, before anyone else does', () => {
    const group = groupLedBy(three);
    const id = proposeText(group, 'n1', 'x', rule({ kind: 'async' }));
    expect(outcomes(group, id)).toEqual([]);
    flushDisk(group, raftCoreNamed(group, 'n1'));
    const [notice] = raftNoticesOf(raftCoreNamed(group, 'n1'), 'acknowledged');
    expect(notice).toMatchObject({
      id,
      outcome: 'met',
      receipt: { term: 1, index: 2, durableOn: [{ id: 'n1', kind: 'voter' }], committed: false },
    });
  });

  it('majority is told by the disks of two followers while the disk of the leader is slow', () => {
    const group = groupLedBy(three);
    const id = proposeText(group, 'n1', 'x', rule(majority));
    const queue = raftCoreNamed(group, 'n1').queue.splice(0);
    runUntilIdle(group);
    expect(outcomes(group, id)).toEqual(['met']);
    expect(raftNoticesOf(raftCoreNamed(group, 'n1'), 'acknowledged')[0]?.receipt.durableOn.map(({ id }) => id)).toEqual(
      ['n2', 'n3'],
    );
    expect(queue.length).toBeGreaterThan(0);
  });

  it('sync waits for the last voter', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    const id = proposeText(group, 'n1', 'x', rule({ kind: 'sync' }));
    tickGroup(group, 20);
    expect(outcomes(group, id)).toEqual([]);
    healPartitions(group);
    tickGroup(group, 20);
    expect(outcomes(group, id)).toEqual(['met']);
  });

  it.each([
    { onTimeout: 'block', expected: [] },
    { onTimeout: 'degrade', expected: ['degraded'] },
    { onTimeout: 'fail', expected: ['timed_out'] },
  ] as const)('after the timeout, $onTimeout tells $expected', ({ onTimeout, expected }) => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    const id = proposeText(group, 'n1', 'x', rule({ kind: 'sync' }, onTimeout));
    tickGroup(group, 4);
    expect(outcomes(group, id)).toEqual([]);
    tickGroup(group, 1);
    expect(outcomes(group, id)).toEqual(expected);
  });

  it('degrades to nothing less than the disk of the leader', () => {
    const group = groupLedBy(three);
    const id = proposeText(group, 'n1', 'x', rule(majority, 'degrade'));
    const n1 = raftCoreNamed(group, 'n1');
    const held = n1.queue.splice(0);
    group.network = [];
    tickGroup(group, 6);
    expect(outcomes(group, id)).toEqual([]);
    n1.queue = held;
    flushDisk(group, n1);
    expect(outcomes(group, id)).toEqual(['degraded']);
  });

  describe('of a leader that is deposed', () => {
    function depose(group: TestRaftCoreGroup): void {
      deliverFromPeer(group, 'n2', 'n1', { kind: 'fenced', term: asRaftTerm(7), lineage: asRaftTerm(0) });
    }

    /** A leader that was replaced. No other member has the entry of its last proposal. */
    function deposedAlone(): { readonly group: TestRaftCoreGroup; readonly id: number } {
      const group = groupLedBy(three);
      const id = proposeText(group, 'n1', 'x', rule(majority));
      group.network = [];
      depose(group);
      for (const other of ['n2', 'n3']) partitionPair(group, 'n1', other);
      return { group, id };
    }

    it('are told when the next leader commits them', () => {
      const group = groupLedBy(three);
      const id = proposeText(group, 'n1', 'x', rule(majority));
      const beyondCommit = proposeText(group, 'n1', 'y', rule({ kind: 'sync' }));
      depose(group);
      expect([outcomes(group, id), outcomes(group, beyondCommit)]).toEqual([[], ['unknown']]);
      tickGroup(group, 2 * group.options.electionTicksMax - 1);
      expect(outcomes(group, id)).toEqual(['met']);
      const [acknowledged] = raftNoticesOf(raftCoreNamed(group, 'n1'), 'acknowledged').filter(
        (notice) => notice.id === id,
      );
      expect(acknowledged?.receipt).toMatchObject({ term: 1, index: 2, committed: true });
    });

    it('are unknown when the next leader has something else there', () => {
      const { group, id } = deposedAlone();
      while (
        raftCoreNamed(group, 'n2').raft.role.kind !== 'leader' &&
        raftCoreNamed(group, 'n3').raft.role.kind !== 'leader'
      )
        tickGroup(group);
      expect(outcomes(group, id)).toEqual([]);
      healPartitions(group);
      while (raftNoticesOf(raftCoreNamed(group, 'n1'), 'recovered').length === 0) tickGroup(group);
      expect(outcomes(group, id)).toEqual(['unknown']);
    });

    it('are unknown when nobody tells for two elections', () => {
      const { group, id } = deposedAlone();
      tickGroup(group, 2 * group.options.electionTicksMax - 1);
      expect(outcomes(group, id)).toEqual([]);
      tickGroup(group);
      expect(outcomes(group, id)).toEqual(['unknown']);
    });
  });

  it('policies differ from proposal to proposal', () => {
    const group = groupLedBy(three);
    partitionPair(group, 'n1', 'n3');
    const waits = proposeText(group, 'n1', 'x', rule({ kind: 'sync' }));
    const acknowledged = proposeText(group, 'n1', 'y', rule(majority));
    runUntilIdle(group);
    expect([outcomes(group, waits), outcomes(group, acknowledged)]).toEqual([[], ['met']]);
  });

  it('rejects what it cannot take, and says who can', () => {
    const group = groupLedBy(three);
    const id = proposeText(group, 'n2', 'x');
    expect(raftNoticesOf(raftCoreNamed(group, 'n2'), 'proposal_rejected')).toEqual([
      { kind: 'proposal_rejected', id, reason: 'not_leader', leader: 'n1' },
    ]);
  });

  it('rejects more than it may hold uncommitted, and takes proposals again once they are committed', () => {
    const group = groupLedBy(three, { uncommittedBytesMax: 10 });
    const n1 = raftCoreNamed(group, 'n1');
    const ids = ['123456', '123456', '123456'].map((text) => proposeText(group, 'n1', text));
    expect(raftNoticesOf(n1, 'proposal_rejected')).toEqual([
      { kind: 'proposal_rejected', id: ids[2], reason: 'overloaded', leader: 'n1' },
    ]);
    runUntilIdle(group);
    const id = proposeText(group, 'n1', 'again');
    runUntilIdle(group);
    expect(outcomes(group, id)).toEqual(['met']);
  });
});
