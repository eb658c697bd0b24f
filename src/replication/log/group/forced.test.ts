import { afterEach, expect, it, vi } from 'vitest';
import {
  closeRaftMembers,
  createTestDisk,
  proposeOnMember,
  restartRaftMember,
  startRaftMember,
  startRaftMembers,
  type TestRaftMember,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { promoteSelfToLeader } from '../../cluster/leader-promotion.ts';

afterEach(async () => {
  vi.restoreAllMocks();
  await closeRaftMembers();
});

/** Each of two nodes is forced to lead a group of one. The second one gets the higher lineage. */
async function startTwoSides(): Promise<[TestRaftMember, TestRaftMember]> {
  const [first, second] = (await startRaftMembers('n1', 'n2')) as [TestRaftMember, TestRaftMember];
  await proposeOnMember(await waitForRaftLeader([first, second]), 'both');
  await untilTextsApplied([first, second], ['both']);
  for (const member of [first, second]) {
    member.setCut(true);
    await retryUntilPassing(() => expect(member.group.status().role).not.toBe('leader'));
  }
  expect(await first.group.forcePromotion([])).toBe('elected');
  expect(await second.group.forcePromotion([])).toBe('elected');
  return [first, second];
}

it('of two sides that are forced in the same millisecond one gives way', async () => {
  vi.spyOn(Date, 'now').mockReturnValue(Date.now());
  const [first, second] = await startTwoSides();
  first.setCut(false);
  second.setCut(false);
  await retryUntilPassing(() => expect(first.group.status()).toMatchObject({ leader: 'n2', fencedOut: true }));
});

function kindsOn({ group }: TestRaftMember): readonly string[] {
  return group.status().members.map(({ name, kind }) => `${name} ${kind}`);
}

it('two sides that were both forced find each other again, and the one that was forced later leads', async () => {
  const [first, second] = await startTwoSides();
  expect(await proposeOnMember(first, 'first')).toMatchObject({ kind: 'acknowledged' });
  expect(await proposeOnMember(second, 'second')).toMatchObject({ kind: 'acknowledged' });
  first.setCut(false);
  second.setCut(false);
  await retryUntilPassing(() => expect(first.group.status()).toMatchObject({ leader: 'n2', fencedOut: true }));
});

it('a node that is expected back comes back on a new disk as what it was, and the old one is let go', async () => {
  const [first, second] = await startTwoSides();
  second.setCut(false);
  expect(second.group.status().leftBehind).toMatchObject([{ name: 'n1' }]);
  const back = await restartRaftMember(first, { peers: ['n2'], disk: createTestDisk() });
  await retryUntilPassing(() => expect(kindsOn(second).toSorted()).toEqual(['n1 voter', 'n2 voter']));
  await retryUntilPassing(() => expect(second.group.status().leftBehind).toBeUndefined());
  await untilTextsApplied([back], ['both']);
});

it('a node that is expected back can be given up', async () => {
  const [, second] = await startTwoSides();
  expect(await second.group.removeMember('n1')).toBe('committed');
  expect(second.group.status().leftBehind).toBeUndefined();
  expect(await second.group.removeMember('n1')).toBe('no_such_member');
});

it('a learner goes on alone where no voter is left, with all that it has', async () => {
  const [first, second] = (await startRaftMembers('n1', 'n2')) as [TestRaftMember, TestRaftMember];
  const leader = await waitForRaftLeader([first, second]);
  const learner = leader === first ? second : first;
  await proposeOnMember(leader, 'a');
  expect(await leader.group.removeMember(learner.name)).toBe('committed');
  expect(await leader.group.addMember({ name: learner.name, kind: 'learner' })).toBe('committed');
  await untilTextsApplied([learner], ['a']);
  await retryUntilPassing(() => expect(kindsOn(learner)).toContain(`${learner.name} learner`));
  await leader.close();
  const request = { dryRun: false, force: true };
  expect(await promoteSelfToLeader(learner.group, request, 'elected')).toMatchObject({
    ok: true,
    leader: learner.name,
  });
  expect(await proposeOnMember(learner, 'b')).toMatchObject({ kind: 'acknowledged' });
  expect(kindsOn(learner)).toEqual([`${learner.name} voter`]);
});

it('whom a forced leader went on without is forced in turn, where that one is gone for good before it took anybody in', async () => {
  const names = ['n1', 'n2', 'n3'];
  const members = await Promise.all(
    names.map((name) =>
      startRaftMember({ name, peers: names.filter((other) => other !== name), settings: { absentThirdMsMax: 50 } }),
    ),
  );
  await proposeOnMember(await waitForRaftLeader(members), 'a');
  await untilTextsApplied(members, ['a']);
  const [first, second, third] = members as [TestRaftMember, TestRaftMember, TestRaftMember];
  for (const other of [first, second]) other.setCut(true);
  await retryUntilPassing(() => expect(third.group.status().leader).toBeUndefined());
  expect(await third.group.forcePromotion([])).toBe('elected');
  // The first node hears of the new leader, but its request to be taken in never arrives.
  for (const { group } of [first, third]) vi.spyOn(group, 'serve').mockRejectedValue(new Error('lost'));
  first.setCut(false);
  await retryUntilPassing(() => expect(first.group.status().fencedOut).toBe(true));
  await third.close();
  const request = { dryRun: false, force: true };
  await retryUntilPassing(async () => expect(first.group.status().leader).toBeUndefined());
  expect(await promoteSelfToLeader(first.group, request, 'elected')).toMatchObject({ ok: true, leader: 'n1' });
  vi.restoreAllMocks();
  second.setCut(false);
  await retryUntilPassing(() => expect(kindsOn(first).toSorted()).toEqual(['n1 voter', 'n2 voter']));
  await proposeOnMember(first, 'b');
  await untilTextsApplied([first, second], ['a', 'b']);
});
