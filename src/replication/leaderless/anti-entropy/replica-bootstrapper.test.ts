import { afterEach, expect, it, vi } from 'vitest';
import {
  closeLeaderlessNodes,
  type LeaderlessTestNode,
  startLeaderlessNode,
  startLeaderlessNodes,
} from '../../../../test/support/leaderless-nodes.ts';
import { documentEdit, readBodyValue } from '../../../../test/support/memory-database.ts';
import { retryUntilPassing } from '../../../../test/support/peer-nodes.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';

afterEach(closeLeaderlessNodes);

function isCaughtUp({ replicas }: LeaderlessTestNode): boolean | undefined {
  return replicas.placementOf('carts')?.isCaughtUp;
}

it('counts for no read with a disk that was lost, also after a restart, until it has what it acknowledged', async () => {
  const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false, antiEntropy: false, readRepair: 'off' });
  const names = ['n1', 'n2', 'n3'];
  const { settings } = n1!.replicas.placementOf('carts')!;
  expect([n1!, n2!, n3!].map(isCaughtUp)).toEqual([true, true, true]);
  await n3!.close();
  await n1!.database.edit([documentEdit('c1', { n: 1 })], { quorum: { w: 2 } });
  expect(readBodyValue(n2!.database, 'c1')).toEqual({ n: 1 });
  await n1!.close();
  await n2!.close();
  const stale = await startLeaderlessNode('n3', { names, settings, store: n3!.store });

  const lost = { names, settings, store: createMemoryStore(), disk: 'ffffffff' };
  const empty = await startLeaderlessNode('n2', lost);
  const refused = { code: 'consistency_unavailable', reason: expect.stringContaining('only n3 answered') };
  await expect(empty.replicas.read('carts', 'c1', { r: 2 })).rejects.toMatchObject(refused);
  await expect(stale.replicas.read('carts', 'c1', { r: 2 })).rejects.toMatchObject(refused);
  expect(await empty.replicas.read('carts', 'c1', { r: 1 })).toMatchObject({ from: ['n3'] });
  await empty.database.edit([documentEdit('c2', { n: 2 })], { quorum: { w: 2 } });
  expect(readBodyValue(stale.database, 'c2')).toEqual({ n: 2 });
  await empty.close();
  const again = await startLeaderlessNode('n2', lost);
  await expect(stale.replicas.read('carts', 'c1', { r: 2 })).rejects.toMatchObject(refused);

  await startLeaderlessNode('n1', { names, settings, store: n1!.store });
  await retryUntilPassing(() => expect(isCaughtUp(again)).toBe(true));
  expect(readBodyValue(again.database, 'c1')).toEqual({ n: 1 });
  const { from } = await again.replicas.read('carts', 'c1', { r: 3 });
  expect(from.toSorted()).toEqual(names);
  await again.close();
  expect(isCaughtUp(await startLeaderlessNode('n2', lost))).toBe(true);
});

it('has caught up with what all others have, where too few of them know their own state', async () => {
  const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false, antiEntropy: false });
  const names = ['n1', 'n2', 'n3'];
  const { settings } = n1!.replicas.placementOf('carts')!;
  await n1!.database.edit([documentEdit('c1', { n: 1 })], { quorum: { w: 3 } });
  await n2!.close();
  await n3!.close();
  const lost = () => ({ names, settings, store: createMemoryStore(), disk: 'ffffffff' });
  const second = await startLeaderlessNode('n2', lost());
  await retryUntilPassing(() => expect(readBodyValue(second.database, 'c1')).toEqual({ n: 1 }));
  expect(isCaughtUp(second)).toBe(false);
  const fill = { taken: [{ node: 'n1', isWhole: true }], needed: 1, documents: 1, expected: 1, error: null };
  await retryUntilPassing(async () => {
    for (const asked of [n1!, second]) {
      const readinessByNode = await asked.replicas.readinessOfOwners('carts');
      expect(readinessByNode.get('n1')).toMatchObject({ isWhole: true });
      expect(readinessByNode.get('n2')).toMatchObject({ isWhole: false, fill });
      expect(readinessByNode.has('n3')).toBe(false);
    }
  });
  expect(second.replicas.activeTasks()).toMatchObject([
    {
      type: 'replica_fill',
      node: 'n2',
      database: 'carts',
      filled_from: ['n1'],
      replicas_needed: 1,
      documents_done: 1,
      documents_total: 1,
    },
  ]);
  const third = await startLeaderlessNode('n3', lost());
  await retryUntilPassing(() => expect([isCaughtUp(second), isCaughtUp(third)]).toEqual([true, true]));
  expect(readBodyValue(third.database, 'c1')).toEqual({ n: 1 });
  expect([...second.replicas.activeTasks(), ...third.replicas.activeTasks()]).toEqual([]);
  expect([second, third].map(({ database }) => database.hasLostData)).toEqual([false, false]);
});

it('records the loss of all copies, and passes the record on to a replica that bootstraps from it', async () => {
  const founders = await startLeaderlessNodes(2, { hints: false, antiEntropy: false });
  const { settings } = founders[0]!.replicas.placementOf('carts')!;
  for (const node of founders) await node.close();
  const emptied = (name: string) =>
    startLeaderlessNode(name, { names: ['n1', 'n2'], settings, store: createMemoryStore(), disk: 'ffffffff' });
  const [n1, n2] = [await emptied('n1'), await emptied('n2')];
  await retryUntilPassing(() => expect([n1, n2].map(isCaughtUp)).toEqual([true, true]));
  expect([n1, n2].map(({ database }) => database.hasLostData)).toEqual([true, true]);

  await n2.close();
  const again = await emptied('n2');
  await retryUntilPassing(() => expect(isCaughtUp(again)).toBe(true));
  expect(again.database.hasLostData).toBe(true);
});

it('does not trust a single owner while it replays the log, which may name more owners later', async () => {
  const [n1] = await startLeaderlessNodes(1, { hints: false, antiEntropy: false });
  const { settings } = n1!.replicas.placementOf('carts')!;
  await n1!.close();
  const isReplaying = vi.fn(() => true);
  const empty = await startLeaderlessNode('n1', { names: ['n1'], settings, isReplaying, disk: 'ffffffff' });
  await retryUntilPassing(() => expect(isReplaying.mock.calls.length).toBeGreaterThan(1));
  expect([isCaughtUp(empty), empty.database.hasLostData]).toEqual([false, false]);
  isReplaying.mockReturnValue(false);
  await retryUntilPassing(() => expect([isCaughtUp(empty), empty.database.hasLostData]).toEqual([true, true]));
});

it('records no loss when the only disk has forgotten some writes', async () => {
  const [n1] = await startLeaderlessNodes(1, { hints: false, antiEntropy: false });
  const { settings } = n1!.replicas.placementOf('carts')!;
  await n1!.close();
  const back = await startLeaderlessNode('n1', {
    names: ['n1'],
    settings,
    store: n1!.store,
    renewedDisk: () => '11111111',
  });
  await retryUntilPassing(() => expect(isCaughtUp(back)).toBe(true));
  expect(back.database.hasLostData).toBe(false);
});

it('does not take for new what its lost disk has forgotten', async () => {
  const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false, antiEntropy: false, readRepair: 'off' });
  const names = ['n1', 'n2', 'n3'];
  const { settings } = n1!.replicas.placementOf('carts')!;
  const both = await n1!.database.edit([documentEdit('c1', { n: 1 }), documentEdit('c0', {})], { quorum: { w: 3 } });
  expect(both).toMatchObject([{ kind: 'written' }, { kind: 'written' }]);
  await n2!.close();
  await n3!.close();
  const empty = await startLeaderlessNode('n3', { names, settings, store: createMemoryStore(), disk: 'ffffffff' });
  expect(isCaughtUp(empty)).toBe(false);
  for (const [id, options] of [
    ['c1', { quorum: { w: 1 } }],
    ['c0', { coordinator: 'client' }],
  ] as const) {
    const [again] = await empty.database.edit([documentEdit(id, { n: 2 })], options);
    expect(again).toMatchObject({ kind: 'failed', error: { code: 'conflict' } });
  }
  const [fresh] = await empty.database.edit([documentEdit('c2', {})], { quorum: { w: 1 } });
  expect(fresh).toMatchObject({ kind: 'written' });
});

it('bootstraps again, and counts for no read until then, once its disk is found to have forgotten writes', async () => {
  const [n1, n2, n3] = await startLeaderlessNodes(3, { hints: false, antiEntropy: false, readRepair: 'off' });
  const names = ['n1', 'n2', 'n3'];
  const { settings } = n1!.replicas.placementOf('carts')!;
  await n3!.close();
  await n1!.database.edit([documentEdit('c1', { n: 1 })], { quorum: { w: 2 } });
  let renewed: string | undefined;
  const forgetful = { names, settings, store: n3!.store, renewedDisk: () => renewed };
  const back = await startLeaderlessNode('n3', forgetful);
  expect(await back.replicas.read('carts', 'c1', { r: 1 })).toMatchObject({ from: ['n3'] });
  for (const disk of ['11111111', '22222222']) {
    renewed = disk;
    expect(isCaughtUp(back)).toBe(false);
    const { from } = await back.replicas.read('carts', 'c1', { r: 1 });
    expect(from).not.toContain('n3');
    await retryUntilPassing(() => expect(isCaughtUp(back)).toBe(true));
  }
  expect(readBodyValue(back.database, 'c1')).toEqual({ n: 1 });
  await back.close();
  expect(isCaughtUp(await startLeaderlessNode('n3', forgetful))).toBe(true);
  expect(isCaughtUp(n2!)).toBe(true);
});
