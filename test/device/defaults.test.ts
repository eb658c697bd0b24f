/** Defaults, and documents that a device creates before its first sync, replace nothing that a person has written. */

import { describe, expect, it } from 'vitest';
import type { Database } from '../../src/sdk/client/client.ts';
import { type DeviceStorage, memoryStorage, type Settings, StorageFullError } from '../../src/sdk/device/device.ts';
import {
  type Card,
  type Cards,
  editCard,
  type Line,
  noNetwork,
  pullsOnly,
  RuledWorld,
  shownBy,
  soon,
  strategies,
} from './ruled-world.ts';
import { typeInto } from './text-stories.ts';
import { DeviceWorld, password } from './world.ts';

const world = new RuledWorld();
const fields = { votes: 'counter', '*': 'latest' } as const;
const defaults = { _id: 'a', title: 'EUR', col: 'light', votes: 10 };
const seed = (cards: Cards) => cards.seed([defaults]);

async function sidesOf(remote: Database<Card>) {
  const winner = (await remote.get('a', { conflicts: true }))!;
  return [winner, ...(await Promise.all((winner._conflicts ?? []).map((rev) => remote.get('a', { rev }))))];
}

const databases: Settings[] = [
  {},
  { strategy: 'multi-leader', resolver: 'merge' },
  { resolver: 'last-write-wins' },
  ...strategies.map((strategy) => ({ strategy, fields })),
];

describe.each(databases)('under %j', (settings) => {
  /** Anna has begun with the defaults, or with a document of her own, and has chosen CHF and taken 6. Ben's phone is new. */
  async function household(begin: (cards: Cards) => Promise<unknown> = seed) {
    const { name, remote, shows } = await world.emptyBoard(settings);
    const anna = await world.person(name);
    await anna.tab(undefined, async (cards) => {
      await begin(cards);
      await cards.sent();
      await editCard(cards, () => ({ title: 'CHF', votes: 4 }));
      await cards.synced();
    });
    world.letTimePass();
    return { anna, remote, shows, ben: await world.person(name, { isNew: true }) };
  }
  const beginnings = {
    'the same defaults': seed,
    'other defaults': (cards: Cards) => cards.seed([{ ...defaults, updatedAt: 1 }]),
    'a document of a person': (cards: Cards) => cards.put(defaults),
  };
  const withoutTime = async (cards: Parameters<typeof shownBy>[0]) => ({ ...(await shownBy(cards)), updatedAt: 0 });

  describe.each(Object.entries(beginnings))('after %s', (_, begin) => {
    it.each([undefined, noNetwork])('defaults replace no value, and double no counter', async (line) => {
      const { ben, remote } = await household(begin);
      const before = await remote.get('a');
      await ben.tab(line, seed);
      expect(await ben.sync()).toEqual([]);
      expect(await remote.get('a', { conflicts: true })).toEqual(before);
      expect(await ben.shown()).toEqual(await shownBy(remote));
    });

    it('defaults bring no deleted sample back', async () => {
      const { ben, remote } = await household(begin);
      await remote.remove((await remote.get('a'))!);
      await ben.tab(noNetwork, seed);
      expect(await ben.shown()).toMatchObject({ title: 'EUR' });
      expect(await ben.sync()).toEqual([]);
      await ben.tab(undefined, seed);
      expect([await shownBy(remote), await ben.shown()]).toEqual([{}, {}]);
    });

    it('an offline edit of the defaults merges, or loses visibly', async () => {
      const { ben, remote, shows } = await household(begin);
      await ben.tab(noNetwork, seed);
      await ben.edit(() => ({ col: 'dark' }));
      expect(await ben.sync()).toEqual([]);
      if (begin === seed && (settings.fields || settings.resolver === 'merge'))
        return shows({ title: 'CHF', col: 'dark', votes: 4 });
      expect(await sidesOf(remote)).toMatchObject([{ title: 'CHF', votes: 4 }, { col: 'dark' }]);
    });
  });

  it.each(['the same defaults', 'other defaults'] as const)('a deleted sample takes %s along', async (beginning) => {
    const { name, remote } = await world.emptyBoard(settings);
    const [anna, ben] = [await world.person(name), await world.person(name, { isNew: true })];
    await anna.tab(noNetwork, beginnings[beginning]);
    await ben.tab(noNetwork, (cards) => seed(cards).then(async () => cards.remove((await cards.get('a'))!)));
    for (const person of [anna, ben]) expect(await person.sync()).toEqual([]);
    expect(await remote.get('a')).toBeUndefined();
  });

  it('devices that send different defaults at once leave one of them', async () => {
    const { name, remote } = await world.emptyBoard(settings);
    const people = [await world.person(name), await world.person(name)];
    // Each hears that the id is free before the other one's default arrives.
    for (const [at, { tab }] of people.entries())
      await tab(pullsOnly, async (cards) => {
        await cards.seed([{ ...defaults, updatedAt: at }]);
        await expect.poll(() => cards.sync.reason, soon).toBeDefined();
      });
    for (const person of [...people, ...people]) expect(await person.sync()).toEqual([]);
    await expect.poll(() => withoutTime(remote), soon).toEqual({ title: 'EUR', col: 'light', votes: 10, updatedAt: 0 });
  });

  it.each(['before', 'while'])(
    'a default brings back nothing that was created and deleted %s it was sent',
    async (when) => {
      const { name, remote } = await world.emptyBoard(settings);
      const ben = await world.person(name);
      let used: Promise<unknown> | undefined;
      const overtaken: Line = async (url, send) => {
        if (!url.endsWith('/_bulk_docs')) return send();
        used ??= remote.put(defaults).then((written) => remote.remove(written));
        await used;
        return when === 'while' ? send() : noNetwork(url, send);
      };
      await ben.tab(overtaken, async (cards) => {
        await seed(cards);
        await expect.poll(() => used, soon).toBeDefined();
      });
      expect(await ben.sync()).toEqual([]);
      expect(await remote.get('a')).toBeUndefined();
    },
  );

  it.each([0, 3])('a document that a new device creates offline, with %i edits, loses visibly', async (edits) => {
    const { ben, remote } = await household();
    await ben.tab(noNetwork, (cards) => cards.update('a', (now) => now ?? defaults));
    for (let count = 0; count < edits; count += 1) await ben.edit(() => ({ updatedAt: count }));
    expect(await ben.sync()).toEqual([]);
    expect(await sidesOf(remote)).toMatchObject([{ title: 'CHF' }, { title: 'EUR' }]);
  });

  it('a save from a default that the sync has taken back replaces no other value', async () => {
    const { name, remote } = await world.board(settings, { title: 'CHF', col: 'dark', votes: 4 });
    const ben = await world.person(name, { isNew: true });
    const seen = await ben.tab(noNetwork, (cards) => seed(cards).then(() => cards.get('a')));
    await ben.sync();
    world.letTimePass();
    await ben.tab(noNetwork, (cards) => cards.save(seen!, { title: 'USD' }));
    expect(await ben.sync()).toEqual([]);
    await world.node.databases.get(name).conflictsSettled();
    const sides = await sidesOf(remote);
    expect(sides[0]).toMatchObject({ col: 'dark', votes: 4 });
    expect(sides.map((side) => side?.title)).toContain('USD');
  });

  it('a form that goes on saving an early creation replaces no value', async () => {
    const { name, remote } = await world.board(settings, { title: 'CHF', col: 'dark' });
    world.letTimePass();
    const { notes, offline } = world.phone(name);
    await offline(() => notes.put({ _id: 'a', title: 'EUR' }));
    const seen = (await notes.get('a'))!;
    for (const text of ['x', 'xy', 'xyz']) {
      await notes.synced();
      await notes.save(seen, { text });
    }
    await notes.synced();
    await world.node.databases.get(name).conflictsSettled();
    expect((await sidesOf(remote)).map((side) => side?.title).sort()).toEqual(['CHF', 'EUR']);
  });

  it('the retry of a refused early creation replaces no value', async () => {
    const { name, remote } = await world.board(settings, { title: 'CHF' });
    const rules = { _id: '_design/rules', validate_doc_update: `function () { throw { forbidden: 'No.' }; }` };
    const { rev } = (await world.post(`/${name}`, rules)) as { rev: string };
    const ben = await world.person(name, { isNew: true });
    await ben.tab(noNetwork, (cards) => cards.put({ _id: 'a', title: 'EUR' }));
    const [refused] = await ben.sync();
    await world.post(`/${name}`, { _id: rules._id, _rev: rev, _deleted: true });
    world.letTimePass();
    await ben.tab(noNetwork, (cards) => cards.retry(refused!));
    expect(await ben.sync()).toEqual([]);
    await world.node.databases.get(name).conflictsSettled();
    expect(await sidesOf(remote)).toMatchObject([{ title: 'CHF' }, { title: 'EUR' }]);
  });

  it('a new device that creates and deletes a document deletes no other one', async () => {
    const { ben, shows } = await household();
    await ben.tab(noNetwork, async (cards) => cards.remove(await cards.put(defaults)));
    await ben.sync();
    await shows({ title: 'CHF', col: 'light', votes: 4 });
  });
});

describe.each<Settings>([{}, { strategy: 'multi-leader' }, { resolver: 'merge' }])('a text under %j', (settings) => {
  type Work = (cards: Cards) => Promise<unknown>;
  const welcome = { _id: 'a', col: 'light', text: 'Welcome home' };
  const type: Work = (cards) => typeInto(cards, ({ shared }) => shared.insert(shared.length, ' all'));
  const darken: Work = (cards) => editCard(cards, () => ({ col: 'dark' }));
  const rewrite: Work = (cards) => editCard(cards, () => ({ text: 'Our list' }));

  /** The sides after Anna's work has met that of Ben's new phone. */
  async function meet(ofAnna: Work, ofBen: Work, defaultOfBen: typeof welcome & Card = welcome) {
    const { name, remote } = await world.emptyBoard(settings);
    const [anna, ben] = [await world.person(name), await world.person(name, { isNew: true })];
    await anna.tab(undefined, (cards) => cards.seed([welcome]).then(() => cards.sent()));
    await anna.tab(noNetwork, ofAnna);
    await ben.tab(noNetwork, (cards) => cards.seed([defaultOfBen]).then(() => ofBen(cards)));
    for (const person of [anna, ben]) expect(await person.sync()).toEqual([]);
    await world.node.databases.get(name).conflictsSettled();
    return (await sidesOf(remote)).map((side) => `${side?.col}: ${side?.text}`).sort();
  }

  it('of a default merges with another field, whichever device types', async () => {
    expect(await meet(darken, type)).toEqual(['dark: Welcome home all']);
    expect(await meet(type, darken)).toEqual(['dark: Welcome home all']);
  });

  it('gets no words back that a person has replaced', async () => {
    expect(await meet(rewrite, type)).toEqual(['light: Our list', 'light: Welcome home all']);
  });

  it('gets no words of other defaults', async () => {
    const other = { ...welcome, updatedAt: 1 };
    expect(await meet(rewrite, type, other)).toEqual(['light: Our list', 'light: Welcome home all']);
    expect(await meet(type, darken, other)).toEqual(['dark: Welcome home', 'light: Welcome home all']);
  });
});

describe.each(strategies)('a set under %s', (strategy) => {
  const sample = { _id: 'a', labels: ['sample'] };

  it.each([
    ['the same defaults', (cards: Cards) => cards.seed([sample]), [['anna']]],
    ['other defaults', (cards: Cards) => cards.seed([{ ...sample, updatedAt: 1 }]), [['anna'], ['sample']]],
    ['a document of a person', (cards: Cards) => cards.put(sample), [['anna'], ['sample']]],
  ])('gets no item of a default back after %s', async (_, begin, labels) => {
    const { name, remote } = await world.emptyBoard({ strategy, fields: { labels: 'set' } });
    const [anna, ben] = [await world.person(name), await world.person(name, { isNew: true })];
    await anna.tab(undefined, (cards) => begin(cards).then(() => cards.sent()));
    await anna.edit(() => ({ labels: ['anna'] }));
    await ben.tab(noNetwork, (cards) => cards.seed([sample]));
    await ben.edit(() => ({ col: 'dark' }));
    for (const person of [anna, ben]) expect(await person.sync()).toEqual([]);
    await world.node.databases.get(name).conflictsSettled();
    expect(await sidesOf(remote)).toMatchObject(labels.map((each) => ({ col: 'dark', labels: each })));
  });

  it.each([false, true])('joins the changes of one default; with a validation function: %s', async (isValidated) => {
    const { name, shows } = await world.emptyBoard({ strategy, fields: { labels: 'set' } });
    if (isValidated) await world.post(`/${name}`, { _id: '_design/rules', validate_doc_update: 'function () {}' });
    const people = [await world.person(name), await world.person(name, { isNew: true })];
    for (const [at, person] of people.entries()) {
      await person.tab(noNetwork, (cards) => cards.seed([sample]));
      await person.edit(() => ({ labels: at === 0 ? [] : ['sample', 'ben'] }));
    }
    for (const person of people) expect(await person.sync()).toEqual([]);
    await shows({ labels: ['ben'] });
  });
});

it('counts the votes of two new devices from the same defaults', async () => {
  const { name, shows } = await world.emptyBoard({ fields });
  const people = [await world.person(name, { isNew: true }), await world.person(name, { isNew: true })];
  for (const person of people) {
    await person.tab(noNetwork, seed);
    await person.edit(({ votes }) => ({ votes: votes! - 1 }));
  }
  for (const person of people) await person.sync();
  await shows({ title: 'EUR', col: 'light', votes: 8 });
});

it('a full device sends its edits unasked and without a time, but no default', async () => {
  const { name, remote } = await world.board({ resolver: 'last-write-wins' });
  await remote.put({ _id: 'b', title: 'CHF' });
  world.letTimePass();
  await remote.remove((await remote.get('a'))!);
  const inner = memoryStorage();
  let isFull = false;
  const pages: DeviceStorage['pages'] = (range, decide) =>
    inner.pages(range, (found) => {
      const write = decide(found);
      if (write && isFull) throw new StorageFullError();
      return write;
    });
  const { notes, offline } = world.phone(name, { storage: { ...inner, pages } });
  await offline(async () => {
    await notes.seed([{ _id: 'a' }]);
    await notes.put({ _id: 'b' });
    isFull = true;
  });
  await expect.poll(() => remote.get('b', { conflicts: true }), soon).toHaveProperty('_conflicts');
  await world.node.databases.get(name).conflictsSettled();
  expect(await remote.get('b', { conflicts: true })).toHaveProperty('_conflicts');
  expect(await remote.get('a')).toBeUndefined();
});

it('sends the files of a default, and refuses one that could not be the same on all devices', async () => {
  const { name, remote } = await world.emptyBoard({});
  await (await world.person(name)).tab(undefined, async (cards) => {
    await cards.seed([{ _id: 'a', _attachments: { logo: { content_type: 'text/plain', data: btoa('hello') } } }]);
    await cards.sent();
    await expect(cards.seed([{} as never])).rejects.toThrow('A default needs an _id');
    await expect(cards.seed([{ _id: 'b' }, { _id: 'b' }])).rejects.toThrow('an _id of its own');
    await expect(cards.seed({ _id: 'b' } as never)).rejects.toThrow('an array');
  });
  expect(await (await remote.attachment('a', 'logo'))?.text()).toBe('hello');
});

describe('at a sign-in', () => {
  const cluster = new DeviceWorld(1);

  it.each([false, true])(
    "what nobody has created replaces none of the person's values; synced before: %s",
    async (hasSynced) => {
      const { name, remote } = await cluster.database({ fields: { '*': 'latest' } });
      await remote.bulk(['created', 'seeded'].map((_id) => ({ _id, title: 'CHF' })));
      await remote.remove(await remote.put({ _id: 'sample' }));
      const storage = memoryStorage();
      if (hasSynced) await cluster.phone('ann', name, { storage }).notes.synced();
      const { device, notes } = cluster.phone(undefined, name, { storage });
      await notes.put({ _id: 'created', title: 'EUR' });
      await notes.seed(['seeded', 'sample', 'free'].map((_id) => ({ _id, title: 'EUR' })));
      await device.signIn('ann', password);
      await notes.synced();
      const all = await Promise.all(
        ['created', 'seeded', 'sample', 'free'].map((id) => remote.get(id, { conflicts: true })),
      );
      expect(all.map((note) => [note?.title, note?._conflicts?.length])).toEqual([
        ['CHF', 1],
        ['CHF', undefined],
        [undefined, undefined],
        ['EUR', undefined],
      ]);
    },
  );
});
