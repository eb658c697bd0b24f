import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  ackByLeader,
  closeRaftMembers,
  createTestDisk,
  followersAmongMembers,
  proposeOnMember,
  startRaftMember,
  startRaftMembers,
  type TestRaftMember,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { concatMessageBuffers, MalformedMessageError } from '../../peers/peer-frames.ts';
import { encodeRaftEnvelope } from './envelope-codec.ts';
import { buildNodeId } from './node-id.ts';
import { asRaftTerm } from './raft/log-entry.ts';
import type { RaftProposalResult } from './raft-group.ts';
import type { RaftStateMachine } from './state-machine.ts';

afterEach(closeRaftMembers);

async function startThree() {
  const members = await startRaftMembers('n1', 'n2', 'n3');
  const leader = await waitForRaftLeader(members);
  const [follower, other] = followersAmongMembers(members, leader) as [TestRaftMember, TestRaftMember];
  return { members, leader, follower, other };
}

describe('leadership of a group', () => {
  it('goes to whom an operator names, whichever node is told', async () => {
    const { members, follower, other } = await startThree();
    expect(await follower.group.transferLeadership(other.name)).toBe('done');
    expect((await waitForRaftLeader(members)).name).toBe(other.name);
    expect(await follower.group.transferLeadership('n9')).toBe('no_such_voter');
  });

  it('goes to a node that is told to take it', async () => {
    const { members, follower, leader } = await startThree();
    expect(await follower.group.promote()).toBe('elected');
    expect((await waitForRaftLeader(members)).name).toBe(follower.name);
    expect(await follower.group.promote()).toBe('already_leader');
    expect(leader.group.status().role).toBe('follower');
  });

  it('goes on by force where the majority is lost, which is fenced out until it is taken in again', async () => {
    const { members, leader, follower, other } = await startThree();
    await proposeOnMember(leader, 'a');
    await untilTextsApplied(members, ['a']);
    follower.setCut(true);
    other.setCut(true);
    await retryUntilPassing(() => expect(leader.group.status().role).not.toBe('leader'));
    expect(await leader.group.forcePromotion([])).toBe('elected');
    expect(await proposeOnMember(leader, 'b')).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
    follower.setCut(false);
    other.setCut(false);
    await retryUntilPassing(() => {
      const kinds = leader.group.status().members.map(({ kind }) => kind);
      expect(kinds).toEqual(['voter', 'voter', 'voter']);
    });
    await untilTextsApplied(members, ['a', 'b']);

    follower.setCut(true);
    other.setCut(true);
    await retryUntilPassing(() => expect(leader.group.status().role).not.toBe('leader'));
    const { term } = leader.group.status();
    vi.spyOn(Date, 'now').mockReturnValue(term - 5 * 3_600_000);
    expect(await leader.group.forcePromotion([])).toBe('elected');
    expect(leader.group.status().term).toBeGreaterThan(term);
  });
});

describe('members of a group', () => {
  it('are taken out by a word to any node, and taken in again by another', async () => {
    const { leader, follower, other } = await startThree();
    expect(await other.group.removeMember(follower.name)).toBe('committed');
    expect(leader.group.status().members.map(({ name }) => name)).not.toContain(follower.name);
    expect(await other.group.addMember({ name: follower.name, kind: 'learner' })).toBe('committed');
    await proposeOnMember(leader, 'a');
    await untilTextsApplied([follower], ['a']);
    expect(await other.group.promoteLearner(follower.name)).toBe('committed');
    expect(await other.group.addMember({ name: 'n9', kind: 'learner' })).toBe('unreachable');
    expect(await other.group.removeMember('n9')).toBe('no_such_member');
  });

  it('are taken in though their first answers are lost', async () => {
    const { leader, follower, other } = await startThree();
    expect(await other.group.removeMember(follower.name)).toBe('committed');
    follower.setCut(true);
    const asking = vi.spyOn(leader.node.transport, 'request');
    const added = leader.group.addMember({ name: follower.name, kind: 'learner' });
    const lost = () => asking.mock.settledResults.filter(({ type }) => type === 'rejected');
    await retryUntilPassing(() => expect(lost().length).toBeGreaterThan(2));
    follower.setCut(false);
    expect(await added).toBe('committed');
  });
});

describe('promises of a group', () => {
  it('all end when it closes, those that may come about as unknown', async () => {
    const { leader, follower, other } = await startThree();
    follower.setCut(true);
    other.setCut(true);
    const results: RaftProposalResult[] = [];
    const logged = proposeOnMember(leader, 'never heard of').then((result) => results.push(result));
    await proposeOnMember(leader, 'logged after it', ackByLeader);
    const applied = leader.group.appliedThrough(1_000, 60_000).catch((error: unknown) => error);
    const read = leader.group.readBarrier().catch((error: unknown) => error);
    await leader.close();
    await logged;
    expect(results).toEqual([{ kind: 'unknown' }]);
    expect(await applied).toBeInstanceOf(TercetError);
    expect(await read).toBeInstanceOf(TercetError);
    expect(await proposeOnMember(leader, 'too late')).toEqual({
      kind: 'rejected',
      reason: 'no_group',
      leader: undefined,
    });
    expect(await leader.group.promote()).toBe('no_voter');
  });

  it('reject writes and reads of a node that has no group', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: ['n2'], settings: { readMsMax: 50 } });
    expect(alone.group.status()).toMatchObject({ founded: false, members: [], leader: undefined });
    expect(await proposeOnMember(alone, 'a')).toEqual({ kind: 'rejected', reason: 'no_group', leader: undefined });
    await expect(alone.group.readBarrier()).rejects.toMatchObject({ code: 'service_unavailable' });
    await expect(alone.group.appliedThrough(1, 10)).rejects.toMatchObject({ code: 'service_unavailable' });
  });

  it('outlive a full disk, also one that the log is on: what was on its way is unknown, and later writes come after it', async () => {
    const warn = () => {
      throw new Error('no space left');
    };
    const alone = await startRaftMember({ name: 'n1', peers: [], log: { info: () => {}, warn, error: () => {} } });
    await waitForRaftLeader([alone]);
    await proposeOnMember(alone, 'a');
    await untilTextsApplied([alone], ['a']);
    alone.disk.setFull(true);
    expect(await proposeOnMember(alone, 'lost')).toEqual({ kind: 'unknown' });
    expect(alone.group.status()).toMatchObject({ stopped: true, leaderReady: false });
    expect(await proposeOnMember(alone, 'refused')).toMatchObject({ kind: 'rejected', reason: 'no_group' });
    alone.disk.setFull(false);
    await waitForRaftLeader([alone]);
    expect(await proposeOnMember(alone, 'b')).toMatchObject({ kind: 'acknowledged' });
    await untilTextsApplied([alone], ['a', 'b']);
    expect(alone.defects).toEqual([]);
  });

  it('tell how far what can be read here may reach: also while that is being applied, and while the disk is full', async () => {
    const disk = createTestDisk();
    let letApply = () => {};
    const mayApply = new Promise<void>((resolve) => {
      letApply = resolve;
    });
    const machine: RaftStateMachine = {
      appliedIndex: disk.machine.appliedIndex,
      enterLineage: disk.machine.enterLineage,
      async apply(entries, ...rest) {
        if (entries.length > 0) await mayApply;
        return disk.machine.apply(entries, ...rest);
      },
    };
    const alone = await startRaftMember({ name: 'n1', peers: [], disk: { ...disk, machine } });
    await waitForRaftLeader([alone]);
    const result = await proposeOnMember(alone, 'a');
    const { index, term } = result as Extract<typeof result, { kind: 'acknowledged' }>;
    await retryUntilPassing(() => expect(alone.group.statusSummary().visible).toEqual({ index, term }));
    expect(alone.group.status().applied).toBeLessThan(index);
    letApply();
    await untilTextsApplied([alone], ['a']);
    disk.setFull(true);
    await proposeOnMember(alone, 'lost');
    expect(alone.group.status().stopped).toBe(true);
    expect(alone.group.statusSummary().visible).toEqual({ index, term });
  });

  it('are not touched by messages to a disk that is no more', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: [] });
    const { term, id } = (await waitForRaftLeader([alone])).group.status();
    const from = buildNodeId('n2', 'aaaaaaaa');
    const message = { kind: 'fenced', term: asRaftTerm(term + 7), lineage: asRaftTerm(0) } as const;
    alone.group.receive(
      'n2',
      16,
      concatMessageBuffers(encodeRaftEnvelope({ from, to: buildNodeId('n1', 'bbbbbbbb'), message })),
    );
    expect(alone.group.status()).toMatchObject({ term, role: 'leader' });
    alone.group.receive('n2', 16, concatMessageBuffers(encodeRaftEnvelope({ from, to: id as NodeId, message })));
    expect(alone.group.status().term).toBeGreaterThan(term);
  });

  it('are not touched by garbage', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: [] });
    const leader = await waitForRaftLeader([alone]);
    expect(() => leader.group.receive('n2', 16, Buffer.from('nonsense'))).toThrow(MalformedMessageError);
    expect(() => leader.group.receive('n2', 18, Buffer.from('nonsense'))).toThrow(MalformedMessageError);
    expect(leader.group.serve('n2', 99, Buffer.from(''))).toBeUndefined();
    await expect(leader.group.serve('n2', 17, Buffer.from('{"op":"rule"}'))).rejects.toThrow('body.op is not');
    expect(await proposeOnMember(leader, 'a')).toMatchObject({ kind: 'acknowledged' });
  });
});
