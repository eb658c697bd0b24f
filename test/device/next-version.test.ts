/** Version 2 of an app meets the edits of version 1, on each path of the device. upgrade-law.test.ts has the random stories. */

import { describe, expect, it, onTestFinished } from 'vitest';
import { type Doc, openDevice } from '../../src/sdk/device/device.ts';
import { collect } from '../client/scene.ts';
import { type Card, type Line, noNetwork, pullsOnly, RuledWorld, soon } from './ruled-world.ts';
import { type Item, ShoppingList, sidesIn } from './shopping-list.ts';

const world = new RuledWorld();
const needsTitle = `if (!arguments[0]._deleted && typeof arguments[0].title !== 'string') throw { forbidden: 'needs a title' };`;

async function household(fields: Parameters<typeof ShoppingList.create>[1], first: Item = { name: 'milk' }) {
  const list = await ShoppingList.create(world, fields, first);
  return { list, anna: await list.person(true), ben: await list.person(false) };
}

describe('a renamed field', () => {
  const recipes: Record<string, (item: Doc<Item>) => Doc<Item>> = {
    '??': ({ name, ...item }) => ({ ...item, title: name ?? item.title }),
    '=== undefined': ({ name, ...item }) => (name === undefined ? item : { ...item, title: name }),
    in: (item) => ('name' in item ? { ...item, title: item.name, name: undefined } : item),
  };

  it.each(Object.keys(recipes).flatMap((recipe) => [true, false].map((isSent) => [recipe, isSent] as const)))(
    'has the value of the old app beside a tick of the new one (recipe %s, sent before the update: %s)',
    async (recipe, isSent) => {
      const { anna, ben, list } = await household({ '*': 'latest' });
      list.upgrade = recipes[recipe]!;
      await ben.patch({ set: { name: 'oat milk' } });
      world.letTimePass();
      await anna.patch({ set: { note: 'ticked' } });
      await anna.sync();
      if (isSent) await ben.sync();
      ben.isUpdated = true;
      expect(await list.sidesAfter(ben, anna)).toEqual([{ title: 'oat milk', note: 'ticked' }]);
    },
  );

  it.each([true, false])('has the rule of its new name (upgraded before: %s)', async (isUpgraded) => {
    const { anna, ben, list } = await household({ title: 'conflict', '*': 'latest' });
    if (isUpgraded) await anna.patch({ set: { note: 'ticked' } });
    await list.sidesAfter(anna);
    await ben.sync();
    await anna.patch({ set: { title: 'soy milk' } });
    world.letTimePass();
    await ben.patch({ set: { name: 'oat milk' } });
    await ben.sync();
    expect((await list.sidesAfter(anna)).map(({ title }) => title).sort()).toEqual(['oat milk', 'soy milk']);
  });

  it.each([{ note: 'ticked' }, { title: 'soy milk' }])('conflicts if the old app removes it beside %j', async (set) => {
    const { anna, ben, list } = await household({ '*': 'latest' });
    await anna.patch({ set });
    world.letTimePass();
    await ben.tab(noNetwork, (items) => items.update('a', (item) => ({ ...item, name: undefined })));
    await ben.sync();
    expect(await list.sidesAfter(anna)).toHaveLength(2);
  });

  it.each([true, false])(
    'keeps a deleted document only for an edit that the deletion has missed: %s',
    async (isMissed) => {
      const { anna, ben, list } = await household({ '*': 'latest' });
      await ben.patch({ set: { name: 'oat milk' } });
      if (!isMissed) await ben.sync();
      await anna.sync();
      await anna.tab(noNetwork, async (items) => items.remove((await items.get('a'))!));
      ben.isUpdated = true;
      // This edit is nothing but the upgrade.
      await ben.tab(noNetwork, async (items) => items.put((await items.get('a'))!));
      expect(await list.sidesAfter(anna, ben)).toEqual(isMissed ? [{ aisle: 'none', title: 'oat milk' }] : []);
    },
  );

  it('shows each of three contested values, whichever name it has', async () => {
    // Which side wins depends on random ids.
    for (let round = 0; round < 8; round++) {
      const { anna, ben, list } = await household({ '*': 'conflict' });
      const cleo = await list.person(false);
      await anna.patch({ set: { title: 'soy' } });
      await ben.patch({ set: { name: 'oat' } });
      await ben.patch({ set: { note: 'a' } });
      await ben.patch({ set: { note: 'b' } });
      await cleo.patch({ set: { name: 'rice' } });
      await ben.sync();
      ben.isUpdated = cleo.isUpdated = true;
      expect((await list.sidesAfter(anna, cleo, ben)).map(({ title }) => title).sort()).toEqual(['oat', 'rice', 'soy']);
    }
  });

  it('conflicts if the upgrade also changes its value', async () => {
    const { anna, ben, list } = await household({ '*': 'latest' });
    list.upgrade = ({ name, ...item }) => ({ ...item, title: name?.toUpperCase() ?? item.title });
    await anna.patch({ set: { note: 'ticked' } });
    await ben.patch({ set: { name: 'oat milk' } });
    await ben.sync();
    expect((await list.sidesAfter(anna)).map(({ title }) => title).sort()).toEqual(['MILK', 'OAT MILK']);
  });

  it('conflicts too if the old app writes into the result of such an upgrade', async () => {
    const { anna, ben, list } = await household({ '*': 'latest' });
    list.upgrade = ({ name, ...item }) => ({ ...item, title: name?.toUpperCase() ?? item.title });
    await anna.patch({ set: { note: 'ticked' } });
    await anna.sync();
    await ben.sync();
    await ben.patch({ set: { name: 'oat milk' } });
    world.letTimePass();
    await anna.patch({ set: { title: 'SOY' } });
    await ben.sync();
    expect((await list.sidesAfter(anna)).map(({ title }) => title).sort()).toEqual(['OAT MILK', 'SOY']);
  });
});

describe('a client writes the new name of an upgraded document, and the old app writes the old one', () => {
  async function upgradedList(rule: 'latest' | 'conflict', upgrade?: ShoppingList['upgrade']) {
    const { anna, ben, list } = await household({ '*': rule }, { name: 'milk', memo: 'cold' } as Item);
    list.upgrade = upgrade ?? list.upgrade;
    await anna.patch({ set: { aisle: 'dairy' } });
    await anna.sync();
    await ben.sync();
    const remote = world.client.database<Item>(list.name);
    const write = async (title: string) => remote.put({ ...(await remote.get('a'))!, title });
    return { anna, ben, list, write };
  }

  it.each([
    ['latest', 'client', ['soy']],
    ['latest', 'old app', ['oat']],
    ['conflict', 'client', ['oat', 'soy']],
  ] as const)('under %s, with the %s last, they end as %j', async (rule, last, titles) => {
    const { anna, ben, list, write } = await upgradedList(rule);
    await write('rice');
    await ben.sync();
    const writes = [() => write('soy'), () => ben.patch({ set: { name: 'oat' } })];
    for (const each of last === 'client' ? writes.toReversed() : writes) {
      world.letTimePass();
      await each();
    }
    await ben.sync();
    expect((await list.sidesAfter(anna)).map(({ title }) => title).sort()).toEqual(titles);
  });

  it('the old app keeps its value of another renamed field', async () => {
    const { anna, ben, list, write } = await upgradedList(
      'latest',
      ({ name, memo, ...item }: Doc<Item> & { memo?: string }) => ({
        ...item,
        title: name ?? item.title,
        note: memo ?? item.note!,
      }),
    );
    await ben.patch({ set: { memo: 'warm' } as Item });
    world.letTimePass();
    await write('soy');
    await ben.sync();
    expect(await list.sidesAfter(anna)).toEqual([{ aisle: 'dairy', note: 'warm', title: 'soy' }]);
  });
});

describe.each([{ '*': 'latest' } as const, undefined])('under a validation of the new shape, and %j', (fields) => {
  it.each([true, false])('an old edit arrives upgraded (refused before the update: %s)', async (isRefused) => {
    const { ben, list } = await household(fields);
    await world.validateBy(needsTitle, list.name);
    await ben.patch({ set: { name: 'oat milk' } });
    if (isRefused) expect(await ben.sync()).toMatchObject([{ reason: 'needs a title' }]);
    ben.isUpdated = true;
    if (isRefused)
      await ben.tab(noNetwork, async (items) => {
        await expect.poll(() => items.sync.refused, soon).toMatchObject([{ document: { title: 'oat milk' } }]);
        await items.retry(items.sync.refused[0]!);
      });
    expect(await ben.sync()).toEqual([]);
    expect(await world.client.database(list.name).get('a')).toMatchObject({ aisle: 'none', title: 'oat milk' });
  });
});

describe('a number that becomes a counter', () => {
  async function eggs() {
    const { anna, ben, list } = await household({ '*': 'latest' }, { count: 10 });
    await ben.patch({ increment: { count: -3 } });
    async function changeRuleAndTakeTwo() {
      await anna.patch({ set: { note: 'eggs' } });
      await anna.sync();
      await world.configure(list.name, { fields: { count: 'counter', '*': 'latest' } });
      await anna.sync();
      await anna.patch({ increment: { count: -2 } });
      await anna.sync();
    }
    return { anna, ben, changeRuleAndTakeTwo, list };
  }

  it('counts the offline edit of a device that hears of the rule first', async () => {
    const { anna, ben, changeRuleAndTakeTwo, list } = await eggs();
    await changeRuleAndTakeTwo();
    await ben.tab(pullsOnly, (items) => expect.poll(() => items.get('a'), soon).toMatchObject({ count: 5 }));
    expect(await list.sidesAfter(ben, anna)).toMatchObject([{ count: 5 }]);
  });

  it('counts an edit that was on its way to the node', async () => {
    const { anna, ben, changeRuleAndTakeTwo, list } = await eggs();
    let change: Promise<void> | undefined;
    const slowPush: Line = (url, send) => {
      if (!url.endsWith('/_bulk_docs')) return change || !url.includes('/_sync') ? noNetwork(url, send) : send();
      change ??= changeRuleAndTakeTwo();
      return change.then(send);
    };
    const remote = world.client.database<Item>(list.name);
    await ben.tab(slowPush, () => expect.poll(() => remote.get('a'), soon).toMatchObject({ count: 5 }));
    expect(await list.sidesAfter(ben, anna)).toMatchObject([{ count: 5 }]);
  });

  it('adds no seed to another creation, also if the node has forgotten the first revision', async () => {
    const { name, remote } = await world.emptyBoard({ strategy: 'multi-leader', fields: { '*': 'latest' } });
    const [anna, ben] = [await world.person(name), await world.person(name)];
    await anna.tab(noNetwork, (cards) => cards.seed([{ _id: 'a', votes: 5 }]));
    await ben.tab(noNetwork, (cards) => cards.put({ _id: 'a', votes: 10 }));
    await anna.sync();
    const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '2' };
    expect((await world.fetch(`/${name}/_revs_limit`, init)).status).toBe(200);
    for (const title of 'abcdef') await remote.update('a', (card) => ({ ...card, title }));
    await world.configure(name, { fields: { votes: 'counter', '*': 'latest' } });
    for (const person of [ben, anna, ben]) expect(await person.sync()).toEqual([]);
    expect((await sidesIn(remote as never)).map((side) => (side as Card).votes).sort()).toEqual([10, 5]);
  });

  it('conflicts with a change that the node took under the former rule', async () => {
    const { anna, ben, changeRuleAndTakeTwo, list } = await eggs();
    await anna.patch({ increment: { count: -1 } });
    await changeRuleAndTakeTwo();
    expect((await list.sidesAfter(ben, anna)).map(({ count }) => count)).toEqual([7, 7]);
  });
});

describe('the upgraded shape is that of', () => {
  it('the differences of a conflict', async () => {
    const { anna, ben, list } = await household({ '*': 'conflict' });
    await anna.patch({ set: { title: 'soy milk' } });
    await ben.patch({ set: { name: 'oat milk' } });
    await ben.sync();
    await anna.sync();
    await anna.tab(noNetwork, async (items) => {
      const [conflict] = await collect(items.conflicts());
      expect(conflict!.differences.map(({ field }) => field)).toEqual(['title']);
      await items.settle(conflict!, { keep: conflict!.sides.find((side) => side.document.title === 'oat milk')!.rev });
    });
    expect(await list.sidesAfter(anna)).toEqual([{ aisle: 'none', title: 'oat milk' }]);
  });

  it('a moved document', async () => {
    const [{ list }, target] = [await household({ '*': 'latest' }), await world.emptyBoard({})];
    const { device } = world.phone(target.name);
    await device.database(list.name, { upgrade: list.upgrade }).move('a', device.database<Item>(target.name));
    await target.shows({ aisle: 'none', title: 'milk' } as object);
  });

  it('a save that the old app has left in the journal', async () => {
    const { anna, ben, list } = await household({ '*': 'latest' });
    const { _rev: rev } = (await ben.tab(noNetwork, (items) => items.get('a')))!;
    const save = { id: 'a', rev, seen: '{"name":"milk"}', wanted: '{"name":"oat milk"}', step: ['draft', 1] };
    ben.storage.notes.set(`saves ${JSON.stringify([undefined, list.name])}draft`, JSON.stringify([save]));
    await anna.patch({ set: { aisle: 'dairy' } });
    world.letTimePass();
    ben.isUpdated = true;
    expect(await list.sidesAfter(ben, anna)).toEqual([{ aisle: 'dairy', title: 'oat milk' }]);
  });

  it('a save in the journal, behind one that cannot be upgraded', async () => {
    const { ben, list } = await household({ '*': 'latest' }, { note: 'no name' });
    const { _rev: rev } = (await ben.tab(noNetwork, (items) => items.get('a')))!;
    const keyOf = (draft: string) => `saves ${JSON.stringify([undefined, list.name])}${draft}`;
    for (const save of [
      { id: 'a', rev, seen: '{"note":"no name"}', wanted: '{"note":"cold"}', step: ['a', 1] },
      { id: 'b', seen: '{}', wanted: '{"name":"tea"}', step: ['b', 1] },
    ])
      ben.storage.notes.set(keyOf(save.id), JSON.stringify([save]));
    const faults: unknown[] = [];
    const { device } = world.phone(list.name, { storage: ben.storage, onFault: (error) => faults.push(error) });
    const items = device.database<Item>(list.name, { upgrade: (item) => ({ ...item, title: item.name!.trim() }) });
    await expect.poll(() => items.get('b'), soon).toMatchObject({ title: 'tea' });
    expect([String(faults[0]), ben.storage.notes.get(keyOf('a'))]).toEqual([
      expect.stringContaining('"a" failed'),
      expect.stringContaining('cold'),
    ]);
  });

  it('no deletion, and `onFault` hears of a refused edit that cannot be upgraded', async () => {
    const { ben, list } = await household({ '*': 'latest' });
    await world.validateBy(needsTitle, list.name);
    await ben.tab(noNetwork, (items) => items.put({ _id: 'b' }));
    await ben.sync();
    await ben.tab(noNetwork, async (items) => items.remove((await items.get('a'))!));
    const faults: string[] = [];
    const onFault = (error: unknown) => faults.push(String(error));
    const options = { storage: ben.storage, fetch: () => Promise.reject(new TypeError('no network')), onFault };
    const device = openDevice('http://localhost', options);
    onTestFinished(() => device.close());
    const items = device.database<Item>(list.name, { upgrade: (item) => ({ ...item, title: item.name!.trim() }) });
    expect(await items.unsentEdits()).toEqual([{ _id: 'a', _rev: expect.any(String), _deleted: true }]);
    expect(items.sync.refused).toMatchObject([{ id: 'b' }]);
    expect(faults.filter((each) => each.includes('upgrade'))).toEqual([expect.stringContaining('"b" failed')]);
  });
});
