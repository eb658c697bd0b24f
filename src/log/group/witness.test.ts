/** A witness in a real group: it votes, and confirms the order of writes without holding any of them. */

import { afterEach, expect, it } from 'vitest';
import {
  closeMembers,
  createDisk,
  followersOf,
  leaderOf,
  type MemberStart,
  restart,
  startMember,
  type TestMember,
  untilApplied,
  write,
} from '../../../test/support/group-members.ts';
import { until, untilUp } from '../../../test/support/peer-nodes.ts';
import { raftDefaults } from './raft/state.ts';

afterEach(closeMembers);

/** Writes until it succeeds: on a busy machine the leader may lose its term for a moment. A rejected write did not happen. */
async function writeSoon(member: TestMember, text: string): Promise<void> {
  await until(async () => {
    const result = await write(member, text);
    if (result.kind === 'rejected') throw new Error(result.reason);
    expect(result).toMatchObject({ kind: 'acknowledged', outcome: 'met' });
  });
}

async function addWitness(leader: TestMember, witness: TestMember): Promise<void> {
  await untilUp(leader.node, witness.node);
  expect(await leader.group.addMember({ name: 'w', kind: 'witness' })).toBe('committed');
}

/**
 * The members wait so long for a leader that a busy machine causes no election. Only the nodes that a test cuts off are missing.
 */
const patient = { raft: { ...raftDefaults, electionTicksMin: 80, electionTicksMax: 160 } };

function startPatient(name: string, more: Partial<MemberStart> = {}): Promise<TestMember> {
  const peers = ['n1', 'n2'].filter((peer) => peer !== name);
  return startMember({ name, peers, ...more, settings: { ...patient, ...more.settings } });
}

async function startVoters(more: Partial<MemberStart> = {}) {
  const voters = await Promise.all(['n1', 'n2'].map((name) => startPatient(name, more)));
  // A member drops a request for its vote until it has founded the group.
  for (const { group } of voters) await until(() => expect(group.status().founded).toBe(true));
  await voters[0]!.group.promote();
  const leader = await leaderOf(voters);
  const [follower] = followersOf(voters, leader) as [TestMember];
  return { leader, follower };
}

async function startWithWitness() {
  const { leader, follower } = await startVoters();
  const witness = await startPatient('w');
  await addWitness(leader, witness);
  return { leader, follower, witness };
}

async function untilWitnessHas(witness: TestMember, leader: TestMember): Promise<void> {
  await until(() => expect(witness.group.status().commit).toBe(leader.group.status().commit));
}

it('makes a majority with a leader, keeps no writes, also over a restart, and never leads', async () => {
  const { leader, follower, witness } = await startWithWitness();
  follower.setCut(true);
  await writeSoon(leader, 'a');
  await untilWitnessHas(witness, leader);
  expect(witness.disk.texts()).toEqual([]);
  expect(await witness.group.promote()).not.toBe('elected');
  const again = await restart(witness, { peers: ['n1', 'n2'] });
  await writeSoon(leader, 'b');
  await untilWitnessHas(again, leader);
  expect(again.disk.texts()).toEqual([]);
  follower.setCut(false);
  await untilApplied([leader, follower], ['a', 'b']);
});

it('elects the voter that is left, once that one has what the leader and the witness agreed on', async () => {
  const { leader, follower, witness } = await startWithWitness();
  await writeSoon(leader, 'a');
  await untilApplied([leader, follower], ['a']);
  // A member that has heard of no membership yet has no vote.
  await untilWitnessHas(witness, leader);
  leader.setCut(true);
  expect((await leaderOf([follower, witness])).name).toBe(follower.name);
  await writeSoon(follower, 'b');
  leader.setCut(false);
  await untilApplied([leader, follower], ['a', 'b']);
  expect(witness.disk.texts()).toEqual([]);
});

it('begins where the log does that it is too late for, without fetching any state', async () => {
  const { leader, follower } = await startVoters({ settings: { logEntriesKept: 3 } });
  const texts = Array.from({ length: 20 }, (_, at) => `${at}`);
  for (const text of texts) await writeSoon(leader, text);
  await untilApplied([leader, follower], texts);
  await until(() => expect(leader.group.statePoint(5)).toBeUndefined());
  const disk = createDisk();
  const witness = await startPatient('w', { disk });
  await addWitness(leader, witness);
  follower.setCut(true);
  await writeSoon(leader, 'more');
  const again = await restart(witness, { peers: ['n1', 'n2'] });
  await writeSoon(leader, 'and more');
  await untilWitnessHas(again, leader);
  expect(disk.texts()).toEqual([]);
  expect([...witness.defects, ...again.defects]).toEqual([]);
});

it('comes back as a witness when its disk was lost', async () => {
  const { leader, follower, witness } = await startWithWitness();
  await writeSoon(leader, 'a');
  const back = await restart(witness, { peers: ['n1', 'n2'], disk: createDisk() });
  await until(() => {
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
  await untilApplied([leader, follower], ['a']);
  await untilWitnessHas(witness, leader);
  await leader.close();
  witness.setCut(true);
  await until(() => expect(follower.group.status().leader).toBeUndefined());
  expect(await follower.group.forcePromotion([])).toBe('elected');
  witness.setCut(false);
  await until(() => expect(witness.group.status().fencedOut).toBe(true));
  await until(() => expect(witness.warnings.join()).toContain('it cannot be taken in again'));
  await writeSoon(follower, 'b');
  expect(await follower.group.addMember({ name: 'w', kind: 'witness' })).toBe('outdated_witness');
  expect(follower.group.status().members.map(({ name }) => name)).toEqual([follower.name]);
  expect(await follower.group.removeMember(leader.name)).toBe('committed');
  await restart(witness, { peers: ['n1', 'n2'], disk: createDisk() });
  await until(() => expect(follower.group.status().members.map(({ kind }) => kind)).toEqual(['voter', 'witness']));
  await writeSoon(follower, 'c');
});
