/** A field that the option `upgrade` adds meets a value that a person has written at the same time. */

import { describe, expect, it } from 'vitest';
import type { Doc, Settings } from '../../src/sdk/device/device.ts';
import { type Card, noNetwork, RuledWorld } from './ruled-world.ts';

const world = new RuledWorld();

interface Item extends Card {
  readonly version?: number;
  readonly name?: string;
  readonly price?: number | string | null;
  readonly parts?: readonly { readonly name: string; readonly done?: boolean }[];
  readonly look?: { readonly color?: string | null; readonly size?: string };
}

type Upgrade = (item: Doc<Item>) => Doc<Item>;

const addsDefault: Upgrade = (item) => ({ col: 'none', ...item });
const renames: Upgrade = ({ name, ...item }) => (name === undefined ? item : { col: 'none', title: name, ...item });

const databases: Settings[] = [
  { resolver: 'merge' },
  { strategy: 'multi-leader', resolver: 'text' },
  { strategy: 'leaderless', fields: { votes: 'counter', labels: 'set' } },
  { strategy: 'multi-leader', fields: { '*': 'latest' } },
];

describe.each(databases)('under %j', (settings) => {
  async function household(first: Item, upgrade: Upgrade) {
    const { name, remote } = await world.board(settings, first);
    const set = (fields: Item) => remote.patch('a', { set: fields });
    async function sidesAfter(...people: { sync(): Promise<unknown> }[]): Promise<Item[]> {
      for (const person of [...people, ...people]) {
        expect(await person.sync()).toEqual([]);
        await world.node.databases.get(name).conflictsSettled();
      }
      const winner = (await remote.get('a', { conflicts: true }))!;
      const others = await Promise.all((winner._conflicts ?? []).map((rev) => remote.get('a', { rev })));
      return [winner, ...others].map((side) => {
        const { _conflicts, _id, _rev, ...item } = side!;
        return item;
      });
    }
    return { name, set, sidesAfter, person: () => world.person(name, { upgrade }) };
  }

  it.each(['a program', 'an old app', 'a new app that is an edit ahead'])('the value of %s stays', async (writer) => {
    const { name, person, set, sidesAfter } = await household({ votes: 1 }, addsDefault);
    const cleo = await person();
    await set({ title: 'milk' });
    const ben = writer === 'an old app' ? await world.person(name) : await person();
    await (writer === 'a program' ? set({ col: 'dairy' }) : ben.edit(() => ({ col: 'dairy' })));
    world.letTimePass();
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(ben, cleo)).toEqual([{ col: 'dairy', title: 'milk', votes: 2 }]);
  });

  it('the default of a version that also counts up and renames loses too', async () => {
    const upgrade: Upgrade = (item) => (item.version === 1 ? { ...renames(item), version: 2 } : item);
    const { person, set, sidesAfter } = await household({ version: 1, name: 'milk' }, upgrade);
    await set({ name: 'oat milk' });
    const ben = await person();
    await set({ votes: 1 });
    const cleo = await person();
    await ben.edit(() => ({ col: 'dairy', title: 'soy milk' }));
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(ben, cleo)).toEqual([{ version: 2, col: 'dairy', title: 'soy milk', votes: 2 }]);
  });

  it('an added object gives only the fields that nobody has written', async () => {
    const upgrade: Upgrade = (item) => ({ look: { color: 'grey', size: 'm' }, labels: ['new'], ...item });
    const { person, set, sidesAfter } = await household({ votes: 1 }, upgrade);
    const cleo = await person();
    await set({ look: { color: 'red' }, labels: ['shop'] });
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(cleo)).toEqual([{ look: { color: 'red', size: 'm' }, labels: ['shop'], votes: 2 }]);
  });

  const converts: Upgrade = ({ look, parts = [], price, ...item }) => ({
    col: 'none',
    ...item,
    look: { color: look?.color ?? 'grey' },
    parts: parts.map((part) => ({ done: false, ...part })),
    price: Number(price),
  });
  const unconverted = { look: { color: null }, parts: [{ name: 'lid' }], price: '3' };
  const converted = { col: 'none', look: { color: 'grey' }, parts: [{ name: 'lid', done: false }], price: 3 };

  it.each([{ look: { color: 'red' } }, { parts: [{ name: 'pot' }] }, { price: '4' }, { col: 'dairy' }])(
    'what an upgrade converts in its place loses to %j',
    async (written) => {
      const { name, person, set, sidesAfter } = await household({ ...unconverted, price: '2' }, converts);
      await set({ price: '3' });
      const [ben, cleo] = [await world.person(name), await person()];
      await ben.edit(() => written);
      world.letTimePass();
      await cleo.edit(() => ({ votes: 2 }));
      expect(await sidesAfter(ben, cleo)).toEqual([{ ...converted, ...written, votes: 2 }]);
    },
  );

  it('a converted value does not lose to somebody who had not seen it', async () => {
    const { name, person, set, sidesAfter } = await household(unconverted, converts);
    const ben = await world.person(name);
    await set({ price: '5' });
    const cleo = await person();
    await cleo.edit(() => ({ votes: 2 }));
    await sidesAfter(cleo);
    await ben.edit(() => ({ price: '4' }) as Card);
    expect((await sidesAfter(ben, cleo)).map(({ price }) => Number(price)).sort()).toEqual([4, 5]);
  });

  it.each<[string, Upgrade]>([
    ['a version', (item) => (item.version === 1 ? { ...item, version: 2, price: Number(item.price) * 100 } : item)],
    ['a copy', (item) => (item.price === '3' ? { ...item, name: '3 euros', price: 300 } : item)],
    [
      'a field that it must not meet in the other shape',
      (item) => {
        if (item.version === 2 && typeof item.price === 'string') throw new Error('A price is a number.');
        return item.version === 1 ? { ...item, version: 2, price: 300 } : item;
      },
    ],
  ])('a change that belongs to %s stays in conflict with a value of the old shape', async (_, upgrade) => {
    const { person, set, sidesAfter } = await household({ version: 1, price: '3' }, upgrade);
    const cleo = await person();
    await set({ price: '4' });
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(cleo)).toEqual([
      expect.objectContaining({ price: 300, votes: 2 }),
      { version: 1, price: '4' },
    ]);
  });

  it("the manual's upgrade keeps what an old app writes under the old name, beside the new app's value", async () => {
    const upgrade: Upgrade = ({ name, ...item }) => ({
      ...item,
      title: [item.title, name].filter(Boolean).join(' / '),
    });
    const { name, person, sidesAfter } = await household({ votes: 1 }, upgrade);
    const [ben, cleo] = [await world.person(name), await person()];
    const rounds = [
      ['milk', { votes: 2 }, 'milk'],
      ['oat milk', { title: 'soy milk' }, 'soy milk / oat milk'],
    ] as const;
    for (const [ofBen, ofCleo, title] of rounds) {
      await ben.edit(() => ({ name: ofBen }) as Card);
      await cleo.edit(() => ofCleo);
      await sidesAfter(ben, cleo);
      await cleo.edit(() => ({ votes: 3, col: ofBen }));
      expect(await sidesAfter(cleo, ben)).toEqual([{ col: ofBen, title, votes: 3 }]);
    }
  });

  it('a moved value of a person is no default for somebody who had not seen it', async () => {
    const { person, set, sidesAfter } = await household({ name: 'milk' }, renames);
    const ben = await person();
    await set({ name: 'oat milk' });
    const cleo = await person();
    await ben.edit(() => ({ title: 'soy milk' }));
    await cleo.edit(() => ({ votes: 2 }));
    await sidesAfter(ben, cleo);
    // The sides have taken each other's writes of the other fields by now.
    await set({ votes: 3 });
    expect((await sidesAfter(ben, cleo)).map(({ title }) => title).sort()).toEqual(['oat milk', 'soy milk']);
  });

  it('a value that the old app has removed does not return under its new name without a conflict', async () => {
    const { name, person, sidesAfter } = await household({ name: 'milk' }, renames);
    const [ben, cleo] = [await world.person(name), await person()];
    await ben.edit(() => ({ name: undefined }) as Card);
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(ben, cleo)).toEqual([{ col: 'none', title: 'milk', votes: 2 }, {}]);
  });

  it('a person who keeps a side of the old shape takes no value back', async () => {
    const { name, person, set, sidesAfter } = await household({ labels: ['a'] }, addsDefault);
    const [ben, cleo] = [await world.person(name), await person()];
    await ben.edit(() => ({ labels: undefined as never }));
    await set({ labels: ['b'] });
    await sidesAfter(ben, cleo);
    await set({ col: 'dairy' });
    world.letTimePass();
    await cleo.tab(noNetwork, async (cards) => {
      for await (const conflict of cards.conflicts()) await cards.settle(conflict, { keep: conflict.sides[0]!.rev });
    });
    expect((await sidesAfter(cleo)).map(({ col }) => col)).toEqual(['dairy']);
  });

  it('the value of somebody who has created the same id stays', async () => {
    const { name, person, sidesAfter } = await household({ votes: 0 }, addsDefault);
    const [ann, ben, cleo] = [await world.person(name), await world.person(name, { isNew: true }), await person()];
    await ann.edit(() => ({ title: 'milk' }));
    await cleo.edit(() => ({ votes: 2 }));
    await sidesAfter(ann, cleo);
    await ben.edit(() => ({ col: 'dairy' }));
    expect(await sidesAfter(ben, cleo)).toEqual([{ col: 'dairy', title: 'milk', votes: 2 }]);
  });

  it("a new device's offline edit of a seeded document keeps the value", async () => {
    const { name, remote, shows } = await world.emptyBoard(settings);
    const [ben, cleo] = [await world.person(name), await world.person(name, { upgrade: addsDefault, isNew: true })];
    for (const person of [ben, cleo]) await person.tab(noNetwork, (cards) => cards.seed([{ _id: 'a', votes: 1 }]));
    await ben.sync();
    await remote.patch('a', { set: { col: 'dairy' } });
    world.letTimePass();
    await cleo.edit(() => ({ votes: 2 }));
    await cleo.sync();
    await shows({ col: 'dairy', votes: 2 });
  });
});

it('an edit of the old app that is made again under new rules takes no value back', async () => {
  const { name, remote, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 1 });
  const cleo = await world.person(name);
  await world.configure(name, { fields: { '*': 'latest' } });
  await remote.patch('a', { set: { col: 'dairy' } });
  world.letTimePass();
  await cleo.edit(() => ({ votes: 2 }));
  await cleo.tab(undefined, (_, device) => device.database<Item>(name, { upgrade: addsDefault }).synced());
  await shows({ col: 'dairy', votes: 2 });
});

it('an upgrade that throws for an unsent edit does not stop the sync', async () => {
  const { name, shows } = await world.board({ strategy: 'multi-leader' }, { votes: 1 });
  const cleo = await world.person(name);
  await world.configure(name, { resolver: 'merge' });
  await cleo.edit(() => ({ votes: 2 }));
  const upgrade: Upgrade = (item) => ({ ...item, title: item.name!.trim() });
  await cleo.tab(undefined, async (cards, device) => {
    await device.database<Item>(name, { upgrade }).synced();
    await expect(cards.get('a')).rejects.toThrow('trim');
  });
  await shows({ votes: 2 });
});
