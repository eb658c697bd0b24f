import { afterEach, expect, it } from 'vitest';
import {
  closeMembers,
  followersOf,
  leaderOf,
  restart,
  startMembers,
  type TestMember,
  untilApplied,
  write,
} from '../../../test/support/group-members.ts';
import { until } from '../../../test/support/peer-nodes.ts';

afterEach(closeMembers);

it('a follower whose disk lost what it had synced says so, and is taken in anew under another id', async () => {
  const members = await startMembers('n1', 'n2', 'n3');
  const leader = await leaderOf(members);
  const [follower, other] = followersOf(members, leader) as [TestMember, TestMember];
  await write(leader, 'a');
  await untilApplied(members, ['a']);
  const forgetful = await follower.disk.copy();
  await write(leader, 'b');
  await untilApplied(members, ['a', 'b']);
  const before = follower.group.status().id;

  const peers = [leader.name, other.name];
  const back = await restart(follower, { peers, disk: forgetful });
  await until(() => expect(back.group.status().isForgetful).toBe(true));
  await untilApplied([back], ['a', 'b']);
  await until(() => expect(back.group.status().isForgetful).toBe(false));
  const { id, members: known } = back.group.status();
  expect(id).not.toBe(before);
  expect(known.map((member) => [member.id, member.kind])).toContainEqual([id, 'voter']);
  expect(known).toHaveLength(3);
  expect(leader.warnings.join()).toContain('lacks writes that its disk had confirmed');
  expect(back.defects).toEqual([]);

  // The node keeps its new id after another restart.
  const again = await restart(back, { peers });
  await leaderOf([leader, other, again]);
  expect(again.group.status()).toMatchObject({ id, isForgetful: false });
});
