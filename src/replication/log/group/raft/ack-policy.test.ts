import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../../../test/support/raft-cores.ts';
import type { AckPolicy, LogDurabilityState, MemberDurableIndex } from './ack-policy.ts';
import { buildProposalAckReceipt, highestAcknowledgeableIndex } from './ack-policy.ts';
import type { RaftMemberKind } from './log-entry.ts';
import { asLogIndex, asRaftTerm } from './log-entry.ts';

function member(id: string, durableThrough: number, kind: RaftMemberKind = 'voter'): MemberDurableIndex {
  return { id: nodeId(id), kind, isLeader: id === 'n1', durableThrough: asLogIndex(durableThrough) };
}

const majority: AckPolicy = { kind: 'semi_sync', followers: 'majority' };
const semiSync = (followers: number): AckPolicy => ({ kind: 'semi_sync', followers });

describe('ack policies', () => {
  const five: LogDurabilityState = {
    commit: asLogIndex(9),
    durableIndexes: [member('n1', 9), member('n2', 9), member('n3', 9), member('n4', 7), member('n5', 4)],
  };

  it.each([
    { policy: { kind: 'async' }, through: 9, why: "the leader's disk" },
    { policy: majority, through: 9, why: 'what is committed' },
    { policy: semiSync(2), through: 9, why: 'two followers' },
    { policy: semiSync(3), through: 7, why: 'three followers' },
    { policy: { kind: 'sync' }, through: 4, why: 'every voter' },
  ] as const)('$policy allows what $why has, $through', ({ policy, through }) => {
    expect(highestAcknowledgeableIndex(policy, five)).toBe(through);
  });

  it('semi-sync and sync never tell what is not committed, however many have it', () => {
    const early = { ...five, commit: asLogIndex(3) };
    for (const policy of [majority, semiSync(1), { kind: 'sync' } as const])
      expect(highestAcknowledgeableIndex(policy, early)).toBe(3);
    expect(highestAcknowledgeableIndex({ kind: 'async' }, early)).toBe(9);
  });

  it('async waits for the disk of the leader, though followers were faster', () => {
    const slow = { ...five, durableIndexes: [member('n1', 2), ...five.durableIndexes.slice(1)] };
    expect(highestAcknowledgeableIndex({ kind: 'async' }, slow)).toBe(2);
    expect(highestAcknowledgeableIndex(majority, slow)).toBe(9);
  });

  it('a witness counts for sync, and not as one of k followers, for it has no documents', () => {
    const durableIndexes = [member('n1', 9), member('n2', 5), member('w1', 9, 'witness')];
    const durability = { commit: asLogIndex(9), durableIndexes };
    expect(highestAcknowledgeableIndex(semiSync(1), durability)).toBe(5);
    expect(highestAcknowledgeableIndex({ kind: 'sync' }, durability)).toBe(5);
  });

  it('a learner counts for nothing', () => {
    const durableIndexes = [member('n1', 9), member('n2', 5), member('l1', 9, 'learner'), member('l2', 1, 'learner')];
    const durability = { commit: asLogIndex(9), durableIndexes };
    expect(highestAcknowledgeableIndex(semiSync(1), durability)).toBe(5);
    expect(highestAcknowledgeableIndex({ kind: 'sync' }, durability)).toBe(5);
  });

  it('more followers than there are is never reached', () => {
    expect(highestAcknowledgeableIndex(semiSync(5), five)).toBe(0);
  });

  it('a stronger policy never allows more than a weaker one', async () => {
    const index = fc.nat(20);
    await fc.assert(
      fc.property(fc.array(index, { minLength: 1, maxLength: 7 }), index, (durable, commit) => {
        const durableIndexes = durable.map((through, at) => member(`n${at + 1}`, through));
        const durability = { commit: asLogIndex(commit), durableIndexes };
        const byStrength = [
          ...durable.map((_, followers) => highestAcknowledgeableIndex(semiSync(followers), durability)),
          highestAcknowledgeableIndex({ kind: 'sync' }, durability),
        ];
        expect(byStrength).toEqual([...byStrength].sort((left, right) => right - left));
        // If all followers are asked for, semi-sync is as strong as sync.
        expect(byStrength.at(-2)).toBe(byStrength.at(-1));
      }),
    );
  });

  it('a receipt names who had the entry durable', () => {
    const position = { index: asLogIndex(8), term: asRaftTerm(3) };
    expect(buildProposalAckReceipt(position, majority, five)).toEqual({
      index: 8,
      term: 3,
      policy: majority,
      durableOn: ['n1', 'n2', 'n3'].map((id) => ({ id, kind: 'voter' })),
      committed: true,
    });
  });
});
