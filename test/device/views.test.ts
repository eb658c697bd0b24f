/** A program calls a device's `database` several times with one name. */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { openNode } from '../../src/node.ts';
import { type Schema, SchemaError } from '../../src/sdk/client/client.ts';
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
