import { afterEach, describe, expect, it } from 'vitest';
import {
  ackByLeader,
  ackByMajority,
  closeRaftMembers,
  createTestDisk,
  followersAmongMembers,
  proposeOnMember,
  restartRaftMember,
  startRaftMember,
  startRaftMembers,
  type TestRaftMember,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { readStoredRaftGroup } from './founding.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';

afterEach(closeRaftMembers);

describe('a group whose members come and go', () => {
  it('has another leader right after its leader closed, and the returning one catches up', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    await proposeOnMember(leader, 'a');
    await leader.close();
    const rest = followersAmongMembers(members, leader);
    const next = await waitForRaftLeader(rest);
    expect(await proposeOnMember(next, 'b')).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
    const peers = rest.map(({ name }) => name);
    const back = await startRaftMember({ name: leader.name, peers, disk: leader.disk });
    await untilTextsApplied([...rest, back], ['a', 'b']);
    expect(back.group.status().id).toBe(leader.group.status().id);
  });

  it('gives a vote to a learner that had stopped asking, if no operator promotes its members', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const { group } = await waitForRaftLeader(members);
    const learner = members.find((member) => member.group !== group)!;
    const { disk, name } = learner;
    const kindAt = (at: typeof group) => at.status().members.find((member) => member.name === name)?.kind;
    expect(await group.removeMember(name)).toBe('committed');
    expect(await group.addMember({ name, kind: 'learner' })).toBe('committed');
    await retryUntilPassing(() => expect(kindAt(learner.group)).toBe('learner'));
    await learner.close();
    const peers = members.map((member) => member.name).filter((other) => other !== name);
    const back = await startRaftMember({ name, peers, disk, promotesAll: true });
    await retryUntilPassing(() => expect(kindAt(back.group)).toBe('voter'));
  });

  it('elects another leader when its leader is cut off, which learns of it afterwards', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    const leader = await waitForRaftLeader(members);
    leader.setCut(true);
    const rest = followersAmongMembers(members, leader);
    const next = await waitForRaftLeader(rest);
    expect(await proposeOnMember(next, 'b')).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
    await retryUntilPassing(() => expect(leader.group.status().role).not.toBe('leader'));
    leader.setCut(false);
    await untilTextsApplied(members, ['b']);
    expect(leader.group.status().leader).toBe(next.name);
  });

  it('hands over what only a deposed leader had, by its epoch, and forgets it then', async () => {
    const { deposed, term, rest } = await deposeLeader();
    deposed.setCut(false);
    await retryUntilPassing(() => expect(deposed.recovered).toEqual([{ texts: ['only here'], epoch: term }]));
    await retryUntilPassing(async () => expect(await recoveredOn(deposed)).toEqual([]));
    await untilTextsApplied([...rest, deposed], ['everywhere']);
  });

  it('keeps what a deposed leader had until somebody takes it, also over a restart', async () => {
    const { deposed, term, rest } = await deposeLeader();
    deposed.refuseRecovered();
    deposed.setCut(false);
    await retryUntilPassing(() => expect(deposed.recovered.length).toBeGreaterThanOrEqual(2));
    expect(await recoveredOn(deposed)).toEqual(['only here']);
    const again = await restartRaftMember(deposed, { peers: rest.map(({ name }) => name) });
    await retryUntilPassing(() => expect(again.recovered).toEqual([{ texts: ['only here'], epoch: term }]));
    await retryUntilPassing(async () => expect(await recoveredOn(again)).toEqual([]));
  });

  it('takes its founder with a new disk in under a new id, and lets the old one go', async () => {
    const members = await startRaftMembers('n1', 'n2', 'n3');
    await proposeOnMember(await waitForRaftLeader(members), 'a');
    const [founder, ...rest] = members as [TestRaftMember, ...TestRaftMember[]];
    const before = founder.group.status().id;
    const back = await restartRaftMember(founder, { peers: ['n2', 'n3'], disk: createTestDisk() });
    await retryUntilPassing(() => {
      for (const { group } of rest) {
        const ids = group.status().members.map(({ id, kind }) => `${id} ${kind}`);
        expect(ids).toContain(`${back.group.status().id} voter`);
        expect(ids).toHaveLength(3);
      }
    });
    expect(back.group.status().id).not.toBe(before);
    expect(await proposeOnMember(await waitForRaftLeader([...rest, back]), 'b')).toMatchObject({
      kind: 'acknowledged',
    });
    await untilTextsApplied([...rest, back], ['a', 'b']);
  });

  it('goes on without the beginning of its log, on all members', async () => {
    const names = ['n1', 'n2', 'n3'];
    const start = (name: string) =>
      startRaftMember({ name, peers: names.filter((peer) => peer !== name), settings: { logEntriesKept: 3 } });
    const members = await Promise.all(names.map(start));
    const leader = await waitForRaftLeader(members);
    const texts = Array.from({ length: 20 }, (_, at) => `${at}`);
    for (const text of texts) await proposeOnMember(leader, text);
    await untilTextsApplied(members, texts);
    // A follower that has not applied enough when the leader truncates catches up with the next truncation, so writes go on.
    await retryUntilPassing(async () => {
      texts.push(`${texts.length}`);
      await proposeOnMember(leader, texts.at(-1)!);
      for (const { disk } of members)
        expect(
          (await readStoredRaftGroup({ store: disk.store, group: clusterRaftGroupNumber }))?.log.bounds.start,
        ).toBeGreaterThan(10);
    });
    const [follower] = followersAmongMembers(members, leader) as [TestRaftMember];
    const back = await restartRaftMember(follower, { peers: names.filter((name) => name !== follower.name) });
    await proposeOnMember(leader, 'more');
    await untilTextsApplied([back], [...texts, 'more']);
  });
});

describe('a group of one', () => {
  it('is there at once, and still there after a restart', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: [] });
    await waitForRaftLeader([alone]);
    expect(await proposeOnMember(alone, 'a', ackByMajority)).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
    expect(await alone.group.readBarrier()).toMatchObject({ index: alone.group.status().commit });
    const again = await restartRaftMember(alone, { peers: [] });
    await waitForRaftLeader([again]);
    expect(await proposeOnMember(again, 'b')).toMatchObject({ kind: 'acknowledged' });
    await untilTextsApplied([again], ['a', 'b']);
  });

  it('grows when nodes without a group are told of it', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: [] });
    await waitForRaftLeader([alone]);
    await proposeOnMember(alone, 'a');
    const n1 = await restartRaftMember(alone, { peers: ['n2'] });
    const n2 = await startRaftMember({ name: 'n2', peers: ['n1'] });
    await retryUntilPassing(() => {
      const kinds = n1.group.status().members.map(({ name, kind }) => `${name} ${kind}`);
      expect(kinds).toEqual(['n1 voter', 'n2 voter']);
    });
    await untilTextsApplied([n1, n2], ['a']);
  });

  it('makes nobody a voter whose name it has learned and was not given', async () => {
    const alone = await startRaftMember({ name: 'n1', peers: [] });
    await waitForRaftLeader([alone]);
    await alone.close();
    const n1 = await startRaftMember({ name: 'n1', peers: ['n2'], disk: alone.disk, mayFound: false });
    await waitForRaftLeader([n1]);
    const n2 = await startRaftMember({ name: 'n2', peers: ['n1'], mayFound: false });
    await retryUntilPassing(async () =>
      expect(await n1.group.addMember({ name: 'n2', kind: 'learner' })).toBe('already_so'),
    );
    await retryUntilPassing(async () =>
      expect(
        (await readStoredRaftGroup({ store: n2.disk.store, group: clusterRaftGroupNumber }))?.record.isJoining,
      ).toBe(false),
    );
    const kinds = n1.group.status().members.map(({ name, kind }) => `${name} ${kind}`);
    expect(kinds).toEqual(['n1 voter', 'n2 learner']);
  });
});

async function deposeLeader() {
  const members = await startRaftMembers('n1', 'n2', 'n3');
  const deposed = await waitForRaftLeader(members);
  const { term } = deposed.group.status();
  deposed.setCut(true);
  const alone = await proposeOnMember(deposed, 'only here', ackByLeader);
  expect(alone).toMatchObject({ kind: 'acknowledged', outcome: 'met', receipt: { committed: false } });
  const rest = followersAmongMembers(members, deposed);
  await proposeOnMember(await waitForRaftLeader(rest), 'everywhere');
  return { deposed, term, rest };
}

async function recoveredOn({ disk }: TestRaftMember): Promise<string[]> {
  const stored = await readStoredRaftGroup({ store: disk.store, group: clusterRaftGroupNumber });
  return (stored?.log.recovered ?? []).map(({ body }) =>
    body.kind === 'data' ? Buffer.from(body.data).toString() : body.kind,
  );
}
