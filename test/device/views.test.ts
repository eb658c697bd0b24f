/** A program calls a device's `database` several times with one name. */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { limits } from '../../src/core/config/config.ts';
import { openNode } from '../../src/node.ts';
import { type Doc, type Schema, SchemaError } from '../../src/sdk/client/client.ts';
import { collect } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import type { Note } from './world.ts';

const world = new LoneNode();
beforeAll(async () => {
  world.node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
});
afterAll(() => world.node.close());

const [low, high] = [{ selector: { n: { $lt: 2 } } }, { selector: { n: { $gt: 2 } } }];
const idsOf = (documents: readonly { _id: string }[]) => documents.map(({ _id }) => _id);

async function database() {
  const name = `d${crypto.randomUUID()}`;
  await world.client.createDatabase(name, { strategy: 'multi-leader', resolver: 'keep' });
  const remote = world.client.database<Note>(name);
  await remote.bulk([0, 1, 2, 3].map((n) => ({ _id: `${n}`, n })));
  return { name, remote };
}

function requiring(field: string) {
  const issues = [{ message: `needs ${field}` }];
  const validate = (value: unknown) => (field in Object(value) ? { value } : { issues });
  return { field, '~standard': { validate } } as Schema<Note>;
}

it.each(['before', 'after'])('gives a part and the whole, when the part is opened %s the whole', async (order) => {
  const { name, remote } = await database();
  const { device, notes: first } = world.phone(name, order === 'before' ? low : {});
  await first.synced();
  const [part, whole] = [device.database<Note>(name, low), device.database<Note>(name)];
  await whole.synced();
  expect(await idsIn(whole)).toEqual(['0', '1', '2', '3']);
  expect(await idsIn(part)).toEqual(['0', '1']);
  expect(idsOf(await collect(part.all({ descending: true, skip: 1, limit: 1 })))).toEqual(['0']);
  expect(idsOf(await collect(part.find({ selector: { n: { $gt: 0 } } })))).toEqual(['1']);
  expect(part.key).not.toBe(whole.key);

  const live = part.live({})[Symbol.asyncIterator]();
  expect(idsOf((await live.next()).value)).toEqual(['0', '1']);
  await whole.update('1', () => ({ n: 9 }));
  expect(idsOf((await live.next()).value)).toEqual(['0']);
  await live.return?.();
  await whole.remove((await whole.get('0'))!);
  expect(await collect(part.changes())).toMatchObject([{ id: '0', deleted: true }]);
  await whole.adopt([{ _id: '3', _rev: '1-a', n: 4 } as never]);
  expect([(await collect(part.conflicts())).length, (await collect(whole.conflicts())).length]).toEqual([0, 1]);
  await part.sent();
  expect(await remote.get('1')).toMatchObject({ n: 9 });
});

it('syncs the documents of two selectors, and no others', async () => {
  const { name } = await database();
  const { device, notes } = world.phone(name, low);
  await notes.synced();
  const other = device.database<Note>(name, high);
  await other.synced();
  expect([await idsIn(notes), await idsIn(other), await other.get('2')]).toEqual([['0', '1'], ['3'], undefined]);
});

it('does not call a part synced while the rest cannot come', async () => {
  const { name } = await database();
  const { device, notes, offline } = world.phone(name, low);
  await notes.synced();
  await offline(async () => {
    const whole = device.database(name);
    expect(whole.sync.state).toBe('connecting');
    await expect.poll(() => whole.sync.state).toBe('offline');
  });
});

it('gives the same object, and does not begin anew, for options that each render builds', async () => {
  const { name } = await database();
  const options = () => ({
    schema: requiring('n'),
    upgrade: <Document>(document: Document) => document,
    create: { strategy: 'multi-leader' as const },
    resolver: 'merge' as const,
  });
  const { device, notes } = world.phone(name, options());
  await notes.synced();
  for (const again of [options(), options(), {}, undefined]) expect(device.database<Note>(name, again)).toBe(notes);
  expect(notes.sync.state).toBe('synced');
  expect(device.database<Note>(name, structuredClone(low))).toBe(device.database<Note>(name, structuredClone(low)));
});

it('checks the writes of each view by its schema, and keeps a schema for calls without one', async () => {
  const { name } = await database();
  const { device, notes: first } = world.phone(name);
  const numbers = device.database(name, { schema: requiring('n') });
  const texts = device.database(name, { schema: requiring('text') });
  await Promise.all([numbers.add({ n: 1 }), texts.add({ text: 'a' })]);
  for (const view of [first, numbers, device.database<Note>(name, low)])
    await expect(view.add({ text: 'a' })).rejects.toThrow('needs n');
  const seen = await texts.update('a', () => ({ text: 'a' }));
  await expect(texts.save(seen!, { text: undefined } as never)).rejects.toThrow(SchemaError);
  const draft = texts.draft('b');
  draft.change({ n: 1 });
  await expect(draft.flush()).rejects.toThrow('needs text');
  draft.change({ text: 'b' });
  await draft.close();
});

function likeZod3(field: string) {
  const schema = { '~standard': requiring(field)['~standard'] };
  return Object.defineProperty(schema, 'shape', { get: () => ({ [field]: 'required' }) });
}

function recursive(field: string) {
  const tree = requiring(field);
  return Object.assign(tree, { children: [tree] });
}

it.each([
  ['Zod 3', likeZod3],
  ['a tree', recursive],
])('tells the schemas of %s apart, and recognises one that is built again', async (_, schemaOf) => {
  const { name } = await database();
  const { device } = world.phone(name);
  const open = (field: string) => device.database<Note>(name, { schema: schemaOf(field) as never });
  const [numbers, texts] = [open('n'), open('text')];
  await Promise.all([numbers.add({ n: 1 }), texts.add({ text: 'a' })]);
  await expect(numbers.add({ text: 'a' })).rejects.toThrow(SchemaError);
  expect(open('n')).toBe(numbers);
});

it('applies the options that only a later call gives', async () => {
  const name = `d${crypto.randomUUID()}`;
  const { device, notes, offline } = world.phone(name);
  await expect.poll(() => notes.sync.state).toBe('denied');
  device.database<Note>(name, {
    create: { strategy: 'multi-leader', resolver: 'keep' },
    resolver: 'merge',
    upgrade: (note) => ({ n: 0, ...note }),
  });
  await notes.put({ _id: 'a', text: 'first' });
  await notes.synced();
  expect(await notes.get('a')).toMatchObject({ n: 0 });
  await offline(async () => {
    await notes.update('a', () => ({ text: 'first', n: 1 }));
    await world.client.database(name).update('a', () => ({ text: 'second' }));
  });
  await expect.poll(() => notes.get('a'), { timeout: 5_000 }).toMatchObject({ text: 'second', n: 1 });
});

it.each([{ resolver: 'text' }, { create: { strategy: 'leaderless' } }, { upgrade: () => ({}) }])(
  'refuses %j for a replica that has another one, until it is closed',
  async (other) => {
    const { name } = await database();
    const { device, notes } = world.phone(name, { resolver: 'merge', create: {}, upgrade: (note) => note });
    expect(() => device.database(name, other as never)).toThrow(`is open with another "${Object.keys(other)}"`);
    await notes.close();
    await device.database(name, other as never).synced();
  },
);

it('moves a document to a view, by the schema of that view', async () => {
  const [from, to] = [await database(), await database()];
  const { device, notes } = world.phone(from.name);
  device.database(to.name, { schema: requiring('n') });
  await notes.put({ _id: 'a', text: 'a' });
  await expect(notes.move('a', device.database<Note>(to.name))).rejects.toThrow('needs n');
  await notes.move('a', device.database(to.name, { schema: requiring('text') }));
  expect(await to.remote.get('a')).toMatchObject({ text: 'a' });
});

const stored = [
  { _id: 'old', type: 'card', name: 'a', look: { size: 1 } },
  { _id: 'new', type: 'card', title: 'a', archived: false, look: { size: 1, color: 'red' } },
  { _id: 'other', type: 'list', title: 'b', archived: true, look: { size: 2, color: 'blue' } },
];
type Card = { type: string; name?: string; title?: string; archived?: boolean; look: object };
const upgrade = ({ name, ...card }: Doc<Card>) => ({
  archived: false,
  title: name!,
  ...card,
  look: { color: 'red', ...card.look },
});

async function oldAndNewCards() {
  const name = `d${crypto.randomUUID()}`;
  await world.client.createDatabase(name);
  await world.client.database(name).bulk(stored);
  return name;
}

it.each<[object, string[]]>([
  [{ archived: false }, ['new', 'old']],
  [{ type: 'card', title: { $gte: 'a', $lt: 'b' } }, ['new', 'old']],
  [{ 'look.color': 'red' }, ['new', 'old']],
  [{ look: { size: 1, color: { $in: ['red'] } } }, ['new', 'old']],
  [{ $and: [{ $or: [{ title: 'a' }, { type: 'none' }] }], $or: [{ archived: false }] }, ['new', 'old']],
  [{ $not: { archived: true } }, ['new', 'old']],
  [{ archived: { $not: { $eq: true } } }, ['new', 'old']],
  [{ $nor: [{ archived: true }, { title: 'b' }] }, ['new', 'old']],
  [{ $not: { $nor: [{ title: 'a' }] } }, ['new', 'old']],
  [{ _id: { $gt: 'new' }, archived: false }, ['old']],
  [{ title: 'c' }, []],
])('shows the documents that match %j after their upgrade, and syncs none whose value fails', async (selector, ids) => {
  const { notes } = world.phone(await oldAndNewCards(), { selector, upgrade } as never);
  await notes.synced();
  expect([await idsIn(notes), notes.sync.isLoading, await notes.get('other')]).toEqual([ids, false, undefined]);
});

it.each([1_000, 4_000])('syncs a selector with %i alternatives and an upgrade', async (length) => {
  const selector = { $or: Array.from({ length }, (_, at) => ({ title: at ? `t${at}` : 'a' })) };
  const { notes } = world.phone(await oldAndNewCards(), { selector, upgrade } as never);
  await notes.synced();
  expect([await idsIn(notes), await notes.get('other')]).toEqual([['new', 'old'], undefined]);
});

it("syncs a selector at a node's limit, although the upgrade widens it", async () => {
  const $or = Array.from({ length: limits.selectorConditionsMax / 2 - 1 }, (_, at) => ({ title: at ? `t${at}` : 'a' }));
  const { notes } = world.phone(await oldAndNewCards(), { selector: { $or }, upgrade } as never);
  await notes.synced();
  expect(await idsIn(notes)).toEqual(['new', 'old']);
});

it('syncs by the other conditions, if one has 2,000 fields', async () => {
  const $or = Array.from({ length: 2_000 }, (_, at) => ({ [at ? `f${at}` : 'title']: 'a' }));
  const { notes } = world.phone(await oldAndNewCards(), { selector: { type: 'card', $or }, upgrade } as never);
  await notes.synced();
  expect([await idsIn(notes), await notes.get('other')]).toEqual([['new', 'old'], undefined]);
});

const toUpperCase = (card: Doc<Card>) => Object.assign(card, { type: card.type.toUpperCase() });

it.each([
  [['LIST'], []],
  [['list'], []],
  [['list', 'LIST'], ['other']],
])('syncs by the stored value, and shows by the upgraded one: %j', async ($in, ids) => {
  const faults: unknown[] = [];
  const options = {
    selector: { type: { $in } },
    upgrade: toUpperCase,
    onFault: (fault: unknown) => faults.push(fault),
  };
  const { notes } = world.phone(await oldAndNewCards(), options as never);
  await notes.synced();
  expect([await idsIn(notes), await notes.get('new'), faults]).toEqual([ids, undefined, []]);
});

it.each([
  [['CARD'], true],
  [['card', 'CARD'], false],
  [['list', 'LIST'], false],
])('reports whether the new selector %j misses the stored value of a former document: %s', async ($in, misses) => {
  const name = await oldAndNewCards();
  const { device, notes: former, storage } = world.phone(name, { selector: { type: 'card' } } as never);
  await former.synced();
  await device.close();
  const faults: Error[] = [];
  const options = { selector: { type: { $in } }, upgrade: toUpperCase, onFault: (fault: Error) => faults.push(fault) };
  const { notes } = world.phone(name, { ...options, storage } as never);
  await notes.synced();
  expect(faults.map(({ message }) => message)).toEqual(
    misses ? [expect.stringMatching(/"(old|new)".*stored value/)] : [],
  );
});

it('loads the old documents of an open view when a later call gives the upgrade', async () => {
  const name = await oldAndNewCards();
  const { device, notes } = world.phone(name, { selector: { archived: false } } as never);
  await notes.synced();
  expect([await idsIn(notes), await notes.get('old')]).toEqual([['new'], undefined]);
  device.database<Card>(name, { selector: { _id: 'none' }, upgrade });
  expect(notes.sync.isLoading).toBe(true);
  await notes.ready();
  expect([await idsIn(notes), notes.sync.isLoading]).toEqual([['new', 'old'], false]);
});

it.each([{ $or: 1 }, { $not: 1 }, { n: { $near: 1 } }])(
  'is denied the selector %j with an upgrade',
  async (selector) => {
    const { notes } = world.phone(await oldAndNewCards(), { selector, upgrade } as never);
    await expect.poll(() => notes.sync.state).toBe('denied');
  },
);

it('names the document in the error of an upgrade, also if the app throws one object each time', async () => {
  const fault = new RangeError('a fault of the app');
  const { notes } = world.phone((await database()).name, {
    upgrade(note) {
      if (note.n! > 1) throw fault;
      return note;
    },
  });
  await notes.synced();
  await expect(collect(notes.all())).rejects.toBe(fault);
  expect(fault.message).toBe('The upgrade of "2" failed: a fault of the app');
  await expect(notes.get('3')).rejects.toBe(fault);
  expect(fault.message).toBe('The upgrade of "3" failed: a fault of the app');
  expect(fault.stack).toContain(fault.message);
});
