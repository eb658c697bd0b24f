/** A witness in a real group: it votes, and confirms the order of writes without holding any of them. */

import { afterEach, expect, it } from 'vitest';
import {
  closeRaftMembers,
  createTestDisk,
  followersAmongMembers,
  proposeOnMember,
  restartRaftMember,
  startRaftMember,
  type TestRaftMember,
  type TestRaftMemberOptions,
  untilTextsApplied,
  waitForRaftLeader,
} from '../../../../test/support/group-members.ts';
import { retryUntilPassing, untilLinkUp } from '../../../../test/support/peer-nodes.ts';
import { raftDefaults } from './raft/state.ts';

afterEach(closeRaftMembers);

/** Writes until it succeeds: on a busy machine the leader may lose its term for a moment. A rejected write did not happen. */
async function writeSoon(member: TestRaftMember, text: string): Promise<void> {
  await retryUntilPassing(async () => {
    const result = await proposeOnMember(member, text);
    if (result.kind === 'rejected') throw new Error(result.reason);
    expect(result).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
  });
}

async function addWitness(leader: TestRaftMember, witness: TestRaftMember): Promise<void> {
  await untilLinkUp(leader.node, witness.node);
  expect(await leader.group.addMember({ name: 'w', kind: 'witness' })).toBe('committed');
}

/**
 * The members wait so long for a leader that a busy machine causes no election. Only the nodes that a test cuts off are missing.
 */
const slowElections = { raft: { ...raftDefaults, electionTicksMin: 80, electionTicksMax: 160 } };

function startWithSlowElections(name: string, more: Partial<TestRaftMemberOptions> = {}): Promise<TestRaftMember> {
  const peers = ['n1', 'n2'].filter((peer) => peer !== name);
  return startRaftMember({ name, peers, ...more, settings: { ...slowElections, ...more.settings } });
}

async function startVoters(more: Partial<TestRaftMemberOptions> = {}) {
  const voters = await Promise.all(['n1', 'n2'].map((name) => startWithSlowElections(name, more)));
  // A member drops a request for its vote until it has founded the group.
  for (const { group } of voters) await retryUntilPassing(() => expect(group.status().founded).toBe(true));
  await voters[0]!.group.promote();
  const leader = await waitForRaftLeader(voters);
  const [follower] = followersAmongMembers(voters, leader) as [TestRaftMember];
  return { leader, follower };
}

async function startWithWitness() {
  const { leader, follower } = await startVoters();
  const witness = await startWithSlowElections('w');
  await addWitness(leader, witness);
  return { leader, follower, witness };
}

async function untilWitnessHas(witness: TestRaftMember, leader: TestRaftMember): Promise<void> {
  await retryUntilPassing(() => expect(witness.group.status().commit).toBe(leader.group.status().commit));
}

it('makes a majority with a leader, keeps no writes, also over a restart, and never leads', async () => {
  const { leader, follower, witness } = await startWithWitness();
  follower.setCut(true);
  await writeSoon(leader, 'a');
  await untilWitnessHas(witness, leader);
  expect(witness.disk.texts()).toEqual([]);
  expect(await witness.group.promote()).not.toBe('elected');
  const again = await restartRaftMember(witness, { peers: ['n1', 'n2'] });
  await writeSoon(leader, 'b');
  await untilWitnessHas(again, leader);
  expect(again.disk.texts()).toEqual([]);
  follower.setCut(false);
  await untilTextsApplied([leader, follower], ['a', 'b']);
});

it('elects the voter that is left, once that one has what the leader and the witness agreed on', async () => {
  const { leader, follower, witness } = await startWithWitness();
  await writeSoon(leader, 'a');
  await untilTextsApplied([leader, follower], ['a']);
  // A member that has heard of no membership yet has no vote.
  await untilWitnessHas(witness, leader);
  leader.setCut(true);
  expect((await waitForRaftLeader([follower, witness])).name).toBe(follower.name);
  await writeSoon(follower, 'b');
  leader.setCut(false);
  await untilTextsApplied([leader, follower], ['a', 'b']);
  expect(witness.disk.texts()).toEqual([]);
});

it('begins where the log does that it is too late for, without fetching a snapshot', async () => {
  const { leader, follower } = await startVoters({ settings: { logEntriesKept: 3 } });
  const texts = Array.from({ length: 20 }, (_, at) => `${at}`);
  for (const text of texts) await writeSoon(leader, text);
  await untilTextsApplied([leader, follower], texts);
  await retryUntilPassing(() => expect(leader.group.snapshotMetadataAt(5)).toBeUndefined());
  const disk = createTestDisk();
  const witness = await startWithSlowElections('w', { disk });
  await addWitness(leader, witness);
  follower.setCut(true);
  await writeSoon(leader, 'more');
  const again = await restartRaftMember(witness, { peers: ['n1', 'n2'] });
  await writeSoon(leader, 'and more');
  await untilWitnessHas(again, leader);
  expect(disk.texts()).toEqual([]);
  expect([...witness.defects, ...again.defects]).toEqual([]);
});

it('comes back as a witness when its disk was lost', async () => {
  const { leader, follower, witness } = await startWithWitness();
  await writeSoon(leader, 'a');
  const back = await restartRaftMember(witness, { peers: ['n1', 'n2'], disk: createTestDisk() });
  await retryUntilPassing(() => {
    const kinds = leader.group.status().members.map(({ id, kind }) => `${id} ${kind}`);
    expect(kinds).toContain(`${back.group.status().id} witness`);
    expect(kinds).toHaveLength(3);
  });
  follower.setCut(true);
  await writeSoon(leader, 'b');
  expect(back.disk.texts()).toEqual([]);
});

it('takes no part after a forced promotion until it has an empty disk: counted before, it would hold up all writes', async () => {
  const { leader, follower, witness } = await startWithWitness();
  await writeSoon(leader, 'a');
  await untilTextsApplied([leader, follower], ['a']);
  await untilWitnessHas(witness, leader);
  await leader.close();
  witness.setCut(true);
  await retryUntilPassing(() => expect(follower.group.status().leader).toBeUndefined());
  expect(await follower.group.forcePromotion([])).toBe('elected');
  witness.setCut(false);
  await retryUntilPassing(() => expect(witness.group.status().fencedOut).toBe(true));
  await retryUntilPassing(() => expect(witness.warnings.join()).toContain('it cannot be taken in again'));
  await writeSoon(follower, 'b');
  expect(await follower.group.addMember({ name: 'w', kind: 'witness' })).toBe('outdated_witness');
  expect(follower.group.status().members.map(({ name }) => name)).toEqual([follower.name]);
  expect(await follower.group.removeMember(leader.name)).toBe('committed');
  await restartRaftMember(witness, { peers: ['n1', 'n2'], disk: createTestDisk() });
  await retryUntilPassing(() =>
    expect(follower.group.status().members.map(({ kind }) => kind)).toEqual(['voter', 'witness']),
  );
  await writeSoon(follower, 'c');
});
