/** Another node takes the place of a removed owner: what it needs to know first, and which answers no longer count. */

import { afterEach, expect, it } from 'vitest';
import { buildLeaderlessSettings } from '../../../../simulation/leaderless/settings.ts';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNode,
} from '../../../../test/support/leaderless-nodes.ts';
import { documentEdit, readBodyValue } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import type { DatabaseReplicationConfig } from '../../../storage/database/model.ts';
import type { QuorumWriteReceipt } from '../../../storage/database/writing/write-path.ts';

afterEach(closeLeaderlessNodes);

const names = ['n1', 'n2', 'n3', 'n4'];
/** Long time-outs: the assertions depend on answers, not on late ones. */
const longTimeouts = { writeTimeoutMs: 20_000, readTimeoutMs: 20_000 };
const quiet = { ...longTimeouts, readRepair: 'off', antiEntropy: false, quorum: 'strict' } as const;
const settings = buildLeaderlessSettings(quiet, 3);

/** Starts the owners n1, n2 and n3, and a node that is no owner. */
async function started(members: () => readonly string[] = () => names) {
  const nodes: LeaderlessTestNode[] = [];
  for (const name of names) nodes.push(await startLeaderlessNode(name, { names, settings, members }));
  return nodes as [LeaderlessTestNode, LeaderlessTestNode, LeaderlessTestNode, LeaderlessTestNode];
}

/** Tells these nodes of the replacement, as the log does. */
async function replace(nodes: readonly LeaderlessTestNode[], joined: string): Promise<void> {
  for (const { databases } of nodes) {
    const present = databases.replication('carts') as Extract<DatabaseReplicationConfig, { strategy: 'leaderless' }>;
    const owners = present.owners!.map((owner) =>
      owner.node === 'n2' ? { node: 'n4', disk: '00000000', joined, replaced: ['n2'] } : owner,
    );
    await databases.configure('carts', { ...present, owners });
  }
}

async function receiptOf({ database }: LeaderlessTestNode, id: string): Promise<QuorumWriteReceipt> {
  const receipts: QuorumWriteReceipt[] = [];
  await database.edit([documentEdit(id, { n: 1 })], { onQuorum: (receipt) => receipts.push(receipt) });
  return receipts[0]!;
}

it('bootstraps before it counts for reads, and gets the hints of the one that is gone', async () => {
  const [n1, n2, n3, n4] = await started();
  await n1.database.edit([documentEdit('old', { n: 1 })], { quorum: { w: 3 } });
  await n2.close();
  await n1.database.edit([documentEdit('missed', { n: 1 })], { quorum: { w: 2 } });
  await retryUntilPassing(() => expect(n1.replicas.metrics().hintsPending.get('n2')?.hints).toBeGreaterThan(0));

  await replace([n1, n3, n4], 'T1');
  expect(n4.replicas.placementOf('carts')).toMatchObject({ isOwner: true, isCaughtUp: false });
  expect(n1.replicas.placementOf('carts')).toMatchObject({ owners: ['n1', 'n4', 'n3'], fallbackNodes: ['n2'] });
  await retryUntilPassing(() => expect(n4.replicas.placementOf('carts')!.isCaughtUp).toBe(true));
  expect(n4.database.hasLostData).toBe(false);
  for (const id of ['old', 'missed']) expect(readBodyValue(n4.database, id)).toEqual({ n: 1 });
  await retryUntilPassing(() => expect(n1.replicas.metrics().hintsPending.size).toBe(0));
  const { handed_on: handedOn } = n1.replicas.metrics().hints;
  expect(handedOn).toBeGreaterThan(0);

  await n3.close();
  expect((await n1.replicas.read('carts', 'old', { r: 2 })).from.toSorted()).toEqual(['n1', 'n4']);
  await n4.close();
  const { store } = n4;
  const again = await startLeaderlessNode('n4', { names, settings, store });
  expect(again.replicas.placementOf('carts')!.isCaughtUp).toBe(true);
});

it('is no owner where nobody is left from whom it could bootstrap', async () => {
  const alone = buildLeaderlessSettings(quiet, 1);
  const n1 = await startLeaderlessNode('n1', { names, settings: alone, members: () => ['n2', 'n3', 'n4'] });
  const owner = n1.replicas.placementOf('carts')!.owners[0]!;
  const by = names.find((name) => name !== owner)!;
  const members = () => names.filter((name) => name !== owner);
  const n4 = await startLeaderlessNode(by, { names, settings: alone, members });
  await expect(n4.replicas.confirmRemoved('carts', { node: owner, by })).rejects.toMatchObject({
    code: 'precondition_failed',
    reason: expect.stringContaining('would be empty'),
  });
});

it('bootstraps again when it becomes an owner another time, whatever it copied before', async () => {
  const [n1, n2, n3, n4] = await started();
  await replace([n1, n2, n3, n4], 'T1');
  await retryUntilPassing(() => expect(n4.replicas.placementOf('carts')!.isCaughtUp).toBe(true));
  await n1.close();
  await n3.close();
  const present = n4.databases.replication('carts') as Extract<DatabaseReplicationConfig, { strategy: 'leaderless' }>;
  const owners = present.owners!.map((owner) => (owner.node === 'n4' ? { ...owner, joined: 'T2' } : owner));
  await n4.databases.configure('carts', { ...present, owners });
  expect(n4.replicas.placementOf('carts')!.isCaughtUp).toBe(false);
});

it("one that has not heard that its place is another's gets no answer that counts", async () => {
  const [n1, n2, n3, n4] = await started();
  await n1.database.edit([documentEdit('c1', { n: 1 })], { quorum: { w: 3 } });
  await replace([n1, n3, n4], 'T1');
  expect(n2.replicas.placementOf('carts')!.owners).toEqual(['n1', 'n2', 'n3']);
  expect(await receiptOf(n2, 'c2')).toMatchObject({ met: false, owners: ['n2'] });
  await expect(n2.replicas.read('carts', 'c1', { r: 2 })).rejects.toMatchObject({ code: 'consistency_unavailable' });
  expect(await receiptOf(n1, 'c3')).toMatchObject({ met: true });
});

it('one that has not heard that it is an owner now has no answer that counts, and is not what others bootstrap from', async () => {
  const [n1, n2, n3, n4] = await started();
  // Writes that a client coordinates stay on the replica that gets them.
  for (const { database } of [n2, n3]) await database.edit([documentEdit('c1', { n: 1 })], { coordinator: 'client' });
  await replace([n1, n3], 'T1');
  await n2.close();
  await n3.close();
  expect(n4.replicas.placementOf('carts')).toMatchObject({ isOwner: false, isCaughtUp: false });
  const read = n1.replicas.read('carts', 'c1', { r: 2 });
  await expect(read).rejects.toMatchObject({ code: 'consistency_unavailable' });
  expect((await n1.replicas.readinessOfOwners('carts')).get('n4')).toMatchObject({ isWhole: false });
});

it('one that was replaced is no owner again before it has heard of that', async () => {
  const [n1, , n3] = await started(() => ['n1', 'n2', 'n3']);
  await replace([n1, n3], 'T1');
  const why = { reason: expect.stringContaining('n2 has not heard yet what the cluster decided') };
  await expect(n1.replicas.confirmRemoved('carts', { node: 'n4', by: 'n2' })).rejects.toMatchObject(why);
});

it('one that was taken out of the cluster is neither asked nor answered', async () => {
  let members: readonly string[] = names;
  const [n1, n2, n3] = await started(() => members);
  expect(await receiptOf(n1, 'c1')).toMatchObject({ met: true });
  await n3.close();
  expect(await receiptOf(n1, 'c2')).toMatchObject({ met: true });
  members = ['n1', 'n3', 'n4'];
  const { owners } = await receiptOf(n1, 'c3');
  expect(owners).toEqual(['n1']);
  expect(await receiptOf(n2, 'c4')).toMatchObject({ met: false, owners: ['n2'] });
  expect(readBodyValue(n1.database, 'c4')).toBeUndefined();
  await expect(n1.replicas.confirmRemoved('carts', { node: 'n2', by: 'n4' })).rejects.toMatchObject({
    reason: expect.stringContaining('n3 does not answer'),
  });
});

it('is replaced when all other owners have heard that it was removed', async () => {
  const heard = new Map(names.map((name) => [name, names]));
  const nodes: LeaderlessTestNode[] = [];
  for (const name of names) {
    nodes.push(await startLeaderlessNode(name, { names, settings, members: () => heard.get(name)! }));
  }
  const rest = ['n1', 'n3', 'n4'];
  heard.set('n1', rest);
  const asked = nodes[3]!.replicas;
  const why = { reason: expect.stringContaining('n3 has not heard yet that n2 was removed') };
  await expect(asked.confirmRemoved('carts', { node: 'n2', by: 'n4' })).rejects.toMatchObject(why);
  heard.set('n3', rest);
  const notYet = { reason: expect.stringContaining('n4 has not heard yet what the cluster decided') };
  await expect(asked.confirmRemoved('carts', { node: 'n2', by: 'n4' })).rejects.toMatchObject(notYet);
  heard.set('n4', rest);
  await asked.confirmRemoved('carts', { node: 'n2', by: 'n4' });
  // An owner that was removed too is not waited for.
  await nodes[2]!.close();
  await expect(asked.confirmRemoved('carts', { node: 'n2', by: 'n4' })).rejects.toMatchObject({
    code: 'service_unavailable',
  });
  heard.set('n4', ['n1', 'n4']);
  await asked.confirmRemoved('carts', { node: 'n2', by: 'n4' });
});
