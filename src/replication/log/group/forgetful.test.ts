import { afterEach, expect, it } from 'vitest';
import {
  closeRaftMembers,
  followersAmongMembers,
  proposeOnMember,
  restartRaftMember,
  startRaftMembers,
  type TestRaftMember,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';

afterEach(closeRaftMembers);

it('a follower whose disk lost what it had synced says so, and is taken in anew under another id', async () => {
  const members = await startRaftMembers('n1', 'n2', 'n3');
  const leader = await waitForRaftLeader(members);
  const [follower, other] = followersAmongMembers(members, leader) as [TestRaftMember, TestRaftMember];
  await proposeOnMember(leader, 'a');
  await untilTextsApplied(members, ['a']);
  const forgetful = await follower.disk.copy();
  await proposeOnMember(leader, 'b');
  await untilTextsApplied(members, ['a', 'b']);
  const before = follower.group.status().id;

  const peers = [leader.name, other.name];
  const back = await restartRaftMember(follower, { peers, disk: forgetful });
  await retryUntilPassing(() => expect(back.group.status().isForgetful).toBe(true));
  await untilTextsApplied([back], ['a', 'b']);
  await retryUntilPassing(() => expect(back.group.status().isForgetful).toBe(false));
  const { id, members: known } = back.group.status();
  expect(id).not.toBe(before);
  expect(known.map((member) => [member.id, member.kind])).toContainEqual([id, 'voter']);
  expect(known).toHaveLength(3);
  expect(leader.warnings.join()).toContain('lacks writes that its disk had confirmed');
  expect(back.defects).toEqual([]);

  // The node keeps its new id after another restart.
  const again = await restartRaftMember(back, { peers });
  await waitForRaftLeader([leader, other, again]);
  expect(again.group.status()).toMatchObject({ id, isForgetful: false });
});
