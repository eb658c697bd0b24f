import { afterEach, describe, expect, it } from 'vitest';
import {
  closeRaftMembers,
  fastRaftGroupSettings,
  followersAmongMembers,
  proposeOnMember,
  startRaftMember,
  startRaftMembers,
  type TestRaftMember,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { asLogIndex, asRaftTerm } from './raft/log-entry.ts';
import type { LoggedMembership } from './raft/membership.ts';
import {
  committedMembershipOf,
  committedMembershipShape,
  detectRemovalFromGroup,
  formatNodeWasRemovedText,
  MemberRemovalMonitor,
  type PeerReportedMembership,
} from './removal.ts';

const [n1, n2, n3] = ['n1#00000001', 'n2#00000002', 'n3#00000003'] as [NodeId, NodeId, NodeId];
const founders = [n1, n2, n3];

function logged(index: number, ids: readonly NodeId[], lineage = 0): LoggedMembership {
  const members = ids.map((id) => ({ id, kind: 'voter' as const }));
  return { index: asLogIndex(index), membership: { members, lineage: asRaftTerm(lineage) } };
}

function reported(by: string, index: number, members: readonly NodeId[], lineage = 0): PeerReportedMembership {
  return { by, founders, index, lineage, members };
}

const own = { self: n3, memberships: [logged(50, [n1, n2, n3])] };

describe('whether a node was removed', () => {
  it('is what a newer membership says', () => {
    expect(detectRemovalFromGroup(own, [reported('n1', 120, [n1, n2])])).toEqual({ by: 'n1', index: 120 });
    expect(detectRemovalFromGroup(own, [])).toBeUndefined();
  });

  it('is not believed of a membership that is as old as its own or older', () => {
    for (const index of [10, 50])
      expect(detectRemovalFromGroup(own, [reported('n1', index, [n1, n2])])).toBeUndefined();
    const ofNewerLineage = { self: n3, memberships: [logged(50, founders, 7)] };
    expect(detectRemovalFromGroup(ofNewerLineage, [reported('n1', 120, [n1, n2])])).toBeUndefined();
    expect(detectRemovalFromGroup(own, [reported('n1', 20, [n1, n2], 7)])).toEqual({ by: 'n1', index: 20 });
  });

  it('is decided by the newest of several answers, in whatever order they come', () => {
    const out = reported('n1', 120, [n1, n2]);
    const inAgain = reported('n2', 130, [n1, n2, n3]);
    for (const reports of [
      [out, inAgain],
      [inAgain, out],
    ])
      expect(detectRemovalFromGroup(own, reports)).toBeUndefined();
    expect(detectRemovalFromGroup(own, [reported('n2', 50, founders), out])).toMatchObject({ by: 'n1' });
  });

  it('takes its own log for what it belongs to, but not for its removal', () => {
    const sawIt = { self: n3, memberships: [...own.memberships, logged(120, [n1, n2])] };
    expect(detectRemovalFromGroup(sawIt, [])).toBeUndefined();
    expect(detectRemovalFromGroup(sawIt, [reported('n1', 120, [n1, n2])])).toEqual({ by: 'n1', index: 120 });
    const isTakenInAgain = { self: n3, memberships: [...sawIt.memberships, logged(130, founders)] };
    expect(detectRemovalFromGroup(isTakenInAgain, [reported('n1', 120, [n1, n2])])).toBeUndefined();
  });

  it('is not asked of one that never belonged: it waits to be taken in', () => {
    const waiting = { self: n3, memberships: [logged(50, [n1, n2])] };
    expect(detectRemovalFromGroup(waiting, [reported('n1', 120, [n1, n2])])).toBeUndefined();
  });

  it('is seen by the disk: another one under the same name has taken its seat, and has to go first', () => {
    const successor = 'n3#0000000f' as NodeId;
    const removal = detectRemovalFromGroup(own, [reported('n1', 120, [n1, n2, successor])]);
    expect(removal).toEqual({ by: 'n1', index: 120, successor });
    expect(formatNodeWasRemovedText(n3, removal!)).toContain(
      '"tercet node remove n3#0000000f" at n1, and then "tercet node add" it',
    );
  });
});

describe('what a node tells one that asks', () => {
  it('is the last committed membership, if it belongs to that', () => {
    const memberships = [logged(50, founders), logged(120, [n1, n2])];
    const at = (self: NodeId, commit: number) =>
      committedMembershipOf({ self, commit: asLogIndex(commit), memberships }, founders);
    expect(at(n1, 119)).toEqual({ founders, index: 50, lineage: 0, members: founders });
    expect(at(n1, 120)).toEqual({ founders, index: 120, lineage: 0, members: [n1, n2] });
    expect([at(n3, 120), at(n1, 49)]).toEqual([undefined, undefined]);
  });

  it('is read back from JSON, and nothing else is', () => {
    const { by: _, ...sent } = reported('n1', 120, [n1, n2]);
    expect(committedMembershipShape.decode(Buffer.from(JSON.stringify(sent)))).toEqual(sent);
    for (const broken of [undefined, null, {}, { ...sent, index: '1' }, { ...sent, members: ['n1'] }])
      expect(committedMembershipShape.fits(broken)).toBe(false);
  });
});

describe('a watch', () => {
  it('asks now and then, keeps what the silent said, and believes no other group', async () => {
    let now = 0;
    let asked = 0;
    const reports: Partial<Record<string, PeerReportedMembership>> = { n1: reported('n1', 120, [n1, n2]) };
    const watch = new MemberRemovalMonitor({
      now: () => now,
      peers: () => ['n1', 'n2'],
      pauseMs: 100,
      fetchMembership: async (peer) => {
        asked += 1;
        return reports[peer];
      },
    });
    const raft = own as Parameters<typeof watch.removal>[0];
    await watch.pollIfDue(founders);
    now = 99;
    await watch.pollIfDue(founders);
    expect([asked, watch.removal(raft)]).toEqual([0, undefined]);
    now = 100;
    await watch.pollIfDue([n1]);
    expect([asked, watch.removal(raft)]).toEqual([2, undefined]);
    now = 200;
    await watch.pollIfDue(founders);
    expect(watch.removal(raft)).toEqual({ by: 'n1', index: 120 });
    delete reports.n1;
    now = 300;
    await watch.pollIfDue(founders);
    expect(watch.removal(raft)).toEqual({ by: 'n1', index: 120 });
    watch.forget();
    expect(watch.removal(raft)).toBeUndefined();
  });
});

describe('a member of a running group', () => {
  afterEach(closeRaftMembers);

  /** Removes a member that does not hear of its removal. */
  async function removeUnheard() {
    const members = await startRaftMembers('n1', 'n2', 'n3', 'n4');
    const leader = await waitForRaftLeader(members);
    const [removed, ...others] = followersAmongMembers(members, leader) as [
      TestRaftMember,
      TestRaftMember,
      TestRaftMember,
    ];
    await proposeOnMember(leader, 'a');
    await untilTextsApplied(members, ['a']);
    removed.setCut(true);
    expect(await leader.group.removeMember(removed.name)).toBe('committed');
    await retryUntilPassing(() => expect(removed.group.status().leader).toBeUndefined());
    return { leader, removed, rest: [leader, ...others] };
  }

  it('that is cut off is not told that it was removed, until it can ask', async () => {
    const { removed, rest } = await removeUnheard();
    const names = rest.map(({ name }) => name);
    expect(removed.group.status()).toMatchObject({ leader: undefined, removal: undefined });
    const barrier = removed.group.readBarrier().then(
      () => 'read',
      (error: unknown) => error,
    );
    removed.setCut(false);
    await retryUntilPassing(() => {
      const { removal } = removed.group.status();
      expect(names).toContain(removal?.by);
    });
    expect(await barrier).toMatchObject({ code: 'removed_from_cluster' });
    const { id, removal } = removed.group.status();
    expect(formatNodeWasRemovedText(id, removal!)).toContain(`${removed.name} was removed from the cluster`);
  });

  it('that was removed and has not heard of it yet cannot be forced', async () => {
    const { removed } = await removeUnheard();
    expect(removed.group.status().removal).toBeUndefined();
    removed.setCut(false);
    expect(await removed.group.forcePromotion([])).toBe('no_voter');
    expect(removed.group.status().role).not.toBe('leader');
  });

  it('that was taken out before it told the leader that it had arrived is removed, not waiting', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const peers = members.map(({ name }) => name);
    const joined = await startRaftMember({ name: 'n4', peers, settings: { retryMs: 500 } });
    await retryUntilPassing(() => expect(joined.group.status().founded).toBe(true));
    expect(await leader.group.addMember({ name: 'n4', kind: 'learner' })).toBe('committed');
    await proposeOnMember(leader, 'a');
    await untilTextsApplied([...members, joined], ['a']);
    expect(await leader.group.removeMember('n4')).toBe('committed');
    await retryUntilPassing(() => expect(peers).toContain(joined.group.status().removal?.by));
  });

  it('is a member again when it is added, under the identity that it had', async () => {
    const { leader, removed, rest } = await removeUnheard();
    removed.setCut(false);
    await retryUntilPassing(() => expect(removed.group.status().removal).toBeDefined());
    expect(await leader.group.addMember({ name: removed.name, kind: 'learner' })).toBe('committed');
    await proposeOnMember(leader, 'b');
    await untilTextsApplied([...rest, removed], ['a', 'b']);
    await retryUntilPassing(() => expect(removed.group.status()).toMatchObject({ removal: undefined }));
    expect(removed.group.status().leader).toBe(leader.name);
  });

  it('that only lost the majority is told by another one that it belongs', async () => {
    const names = ['n1', 'n2', 'n3', 'n4'];
    // The read waits in vain for ten rounds of questions.
    const settings = { readMsMax: 10 * fastRaftGroupSettings.removalCheckIntervalMs };
    const members = await Promise.all(
      names.map((name) => startRaftMember({ name, peers: names.filter((peer) => peer !== name), settings })),
    );
    const leader = await waitForRaftLeader(members);
    const [follower, other, silent] = followersAmongMembers(members, leader) as [
      TestRaftMember,
      TestRaftMember,
      TestRaftMember,
    ];
    await Promise.all([leader.close(), silent.close()]);
    expect(other.group.committedMembership()?.members).toContain(follower.group.status().id);
    await retryUntilPassing(() => expect(follower.group.status().leader).toBeUndefined());
    await expect(follower.group.readBarrier()).rejects.toMatchObject({ code: 'service_unavailable' });
    expect(follower.group.status().removal).toBeUndefined();
  });
});
