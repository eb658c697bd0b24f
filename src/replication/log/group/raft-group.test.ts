import { afterEach, describe, expect, it } from 'vitest';
import {
  closeRaftMembers,
  followersAmongMembers,
  proposeOnMember,
  startRaftMember,
  startRaftMembers,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';

afterEach(closeRaftMembers);

describe('a group of three', () => {
  it('is founded by nodes that start for the first time, and elects one of them', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const status = leader.group.status();
    expect(status.members.map(({ name, kind }) => `${name} ${kind}`)).toEqual(['n1 voter', 'n2 voter', 'n3 voter']);
    expect(status).toMatchObject({ role: 'leader', leader: leader.name, founded: true, stopped: false });
    expect(status.epochs).toMatchObject([{ term: status.term, leader: status.id }]);
    expect(members.flatMap(({ defects }) => defects)).toEqual([]);
  });

  it('acknowledges a write that a majority holds, and applies it everywhere in one order', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const results = await Promise.all(['a', 'b', 'c'].map((text) => proposeOnMember(leader, text)));
    for (const result of results) {
      expect(result).toMatchObject({ kind: 'acknowledged', outcome: 'met', receipt: { committed: true } });
      expect(result.kind === 'acknowledged' && result.receipt.durableOn.length).toBeGreaterThanOrEqual(2);
    }
    await untilTextsApplied(members, ['a', 'b', 'c']);
  });

  it('rejects a write on a follower and names the leader', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    for (const follower of followersAmongMembers(members, leader)) {
      const result = await proposeOnMember(follower, 'elsewhere');
      expect(result).toEqual({ kind: 'rejected', reason: 'not_leader', leader: leader.name });
    }
  });

  it('shows a follower, after its read barrier, every write acknowledged before', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    for (const text of ['a', 'b', 'c', 'd']) {
      await proposeOnMember(leader, text);
      for (const member of members) {
        await member.group.readBarrier();
        expect(member.disk.texts()).toContain(text);
      }
    }
  });

  it('bounds how stale a follower is, and says so only once it was confirmed', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const [follower] = followersAmongMembers(members, leader);
    expect(follower?.group.stalenessMs()).toBeUndefined();
    await retryUntilPassing(() => expect(follower?.group.stalenessMs()).toBeGreaterThanOrEqual(0));
  });

  it('tells the leader how far every follower is', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const [away] = followersAmongMembers(members, leader);
    away?.setCut(true);
    await proposeOnMember(leader, 'a');
    await retryUntilPassing(() => {
      const lags = leader.group.status().members.map(({ name, lagEntries }) => [name, lagEntries]);
      expect(Object.fromEntries(lags)).toMatchObject({ [away?.name ?? '']: 1, [leader.name]: 0 });
    });
    away?.setCut(false);
    await untilTextsApplied(members, ['a']);
    await retryUntilPassing(() => {
      for (const { lagEntries, lagMs } of leader.group.status().members) expect([lagEntries, lagMs]).toEqual([0, 0]);
    });
  });

  it('tells listeners of a new leader after its status shows it', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const [follower] = followersAmongMembers(members, leader);
    const seen: (string | undefined)[] = [];
    const stop = follower?.group.onChange((status) => {
      expect(status.leader).toBe(follower.group.status().leader);
      seen.push(status.leader);
    });
    await leader.close();
    const next = await waitForRaftLeader(followersAmongMembers(members, leader));
    expect(seen).toContain(next.name);
    stop?.();
  });

  it('stops handing over once all successors are gone', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    const others = members.filter((member) => member !== leader);
    for (const other of others) other.setCut(true);
    const handing = leader.group.handOver().then(() => 'ended');
    for (const { name } of others) leader.group.peerGone(name);
    expect(await Promise.race([handing, new Promise((resolve) => setImmediate(resolve, 'waits'))])).toBe('ended');
  });

  it('hands over to another one where who was asked first does not answer', async () => {
    const settings = { handOverMsMax: 20_000 };
    const names = ['n1', 'n2', 'n3'];
    const members = await Promise.all(
      names.map((name) => startRaftMember({ name, peers: names.filter((peer) => peer !== name), settings })),
    );
    const leader = await waitForRaftLeader(members);
    // If two members have equally long logs, the leader first asks the one that it lists first.
    const first = leader.group.status().members.find(({ name }) => name !== leader.name);
    members.find(({ name }) => name === first?.name)?.setCut(true);
    await leader.group.handOver();
    expect(leader.group.status().role).not.toBe('leader');
    const other = members.find(({ name }) => name !== leader.name && name !== first?.name);
    await retryUntilPassing(() => expect(other?.group.status().role).toBe('leader'));
  });
});
