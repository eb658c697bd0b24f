/** The option `upgrade` of a client's database: reads give the new shape, and writes store only what the program has changed. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Doc, type Schema, type Settings } from '../../src/sdk/client/client.ts';
import { newSharedDatabaseName } from '../../src/sdk/client/people/shared-database-names.ts';
import { followTemplate } from '../../src/sdk/worker/worker.ts';
import { initialSharedDatabaseSecurity } from '../../src/server/sharing/rights.ts';
import { type Card, RuledWorld, shownBy } from '../device/ruled-world.ts';
import { collect } from './scene.ts';

interface Item extends Card {
  readonly name?: string;
  readonly likes?: number;
  readonly done?: boolean;
  readonly look?: { readonly color?: string; readonly size?: string };
}

const world = new RuledWorld();
const latest: Settings = { strategy: 'multi-leader', fields: { votes: 'counter', '*': 'latest' } };
const upgrade = ({ name, ...item }: Doc<Item>): Doc<Item> => ({
  col: 'none',
  ...item,
  title: [item.title, name].filter(Boolean).join(' / '),
});
const upgraded = { _id: 'a', col: 'none', title: 'milk' };
const refusal = { status: 400, error: 'not_upgraded' };

async function list(settings: Settings = {}, first: Item = { name: 'milk' }, by = upgrade) {
  const { name, remote } = await world.board(settings, first);
  const items = world.client.database<Item>(name, { upgrade: by, stableFields: ['done'] });
  return { name, items, remote, stored: () => shownBy(remote) };
}

async function firstOf<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

it('each read gives the upgraded shape', async () => {
  const { items, remote } = await list({}, { name: 'milk', done: false });
  const { _rev } = (await remote.get('a'))!;
  const query = { selector: { $or: [{ done: false }, { _id: 'a' }] } };
  const change = await firstOf(items.changes({ includeDocuments: true }));
  const read = [
    ...(await Promise.all([items.get('a'), items.get('a', { rev: _rev })])),
    ...(await Promise.all([items.get('a'), items.get('a')])),
    ((await items.get('a', { open_revs: 'all' } as never)) as unknown as [{ ok: Item }])[0].ok,
    await firstOf(items.all()),
    await firstOf(items.find(query)),
    (await items.find(query).page()).documents[0],
    (await firstOf(items.live(query)))![0],
    change!.document,
    change!.doc,
    await items.update('a', () => undefined),
    await items.transact((tx) => tx.get('a')),
  ];
  expect(read).toEqual(read.map(() => ({ ...upgraded, _rev, done: false })));
});

it('a live query keeps the objects of unchanged documents, and hooks can tell it from one without the upgrade', async () => {
  const { items, remote } = await list();
  const results = [];
  for await (const result of items.live({})) {
    if (results.push(result) === 2) break;
    await remote.put({ _id: 'b' });
  }
  expect(results[1]![0]).toBe(results[0]![0]);
  expect(results[1]![1]).toMatchObject({ col: 'none' });
  expect(items.key).not.toBe(remote.key);
});

it('design documents and deletions stay as they are', async () => {
  const { items, remote } = await list();
  await remote.put({ _id: '_design/x' });
  await items.remove((await items.get('a'))!);
  expect(JSON.stringify(await collect(items.changes({ includeDocuments: true })))).not.toContain('none');
});

it('the sides of a conflict are upgraded', async () => {
  const { items, name, remote } = await list({ strategy: 'multi-leader', resolver: 'keep' });
  const ben = await world.person(name);
  await ben.edit(() => ({ votes: 1 }));
  await remote.patch('a', { set: { votes: 2 } });
  await ben.sync();
  const { ancestor, sides } = (await firstOf(items.conflicts()))!;
  expect([ancestor, ...sides.map(({ document }) => document)]).toMatchObject([upgraded, upgraded, upgraded]);
});

it('a worker gets the upgraded shape', async () => {
  await world.client.createDatabase('_templates');
  await world.client.database('_templates').put({ _id: '_design/list' });
  const name = newSharedDatabaseName('list', 'ann');
  await world.client.createDatabase(name);
  await world.client.database(name).setAccess(initialSharedDatabaseSecurity('ann') as never);
  await world.client.database<Item>(name).put({ _id: 'a', name: 'milk' });
  const change = await firstOf(followTemplate<Item>(world.client, 'list', { checkpoint: 'w', upgrade }));
  expect(change!.document).toMatchObject(upgraded);
});

it('a node judges only by the stable fields', async () => {
  const { items, stored } = await list();
  const selector = { $and: [{ done: true }, { $not: { col: 'none' } }] };
  for (const call of [
    () => firstOf(items.find({ selector })),
    () => firstOf(items.live({ selector })),
    () => firstOf(items.changes({ selector })),
    () => items.find({ sort: ['title'] }).page(),
    () => items.find({ sort: [{ title: 'desc' }] }).page(),
    () => items.find({ fields: ['done'] } as never).page(),
    () => items.patch('a', { increment: { votes: 1 } }),
    () => items.patch('a', { unset: ['look.size'] }),
  ])
    await expect(call()).rejects.toMatchObject(refusal);
  await items.patch('a', { set: { done: true } });
  expect(await stored()).toEqual({ name: 'milk', done: true });
});

it("a released program that hands on a device's options is warned once, and its calls go on", async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const items = world.client.database<Item>((await list()).name, { upgrade });
  // No release had `patch`, and this one would stay hidden behind the old name.
  await expect(items.patch('a', { set: { title: 'soy' } })).rejects.toMatchObject(refusal);
  await items.update('a', (item) => ({ ...item!, done: true }));
  expect(await firstOf(items.find({ selector: { done: true } }))).toMatchObject(upgraded);
  const parts = { selector: { done: true }, fields: ['_id', 'name'] } as never;
  expect([await firstOf(items.find(parts)), ...(await firstOf(items.live(parts)))!]).toMatchObject([
    { name: 'milk' },
    { name: 'milk' },
  ]);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('A node sees "done" as it is stored')]]);
});

type Items = Awaited<ReturnType<typeof list>>['items'];

describe.each<[string, (items: Items, read: Doc<Item>) => Promise<unknown>]>([
  ['update', (items) => items.update('a', (item) => ({ ...item, done: true }))],
  ['put', (items, read) => items.put({ ...read, done: true })],
  ['bulk', (items, read) => items.bulk([{ ...read, done: true }, { title: 'tea' }])],
  ['transact', (items) => items.transact(async (tx) => tx.put({ ...(await tx.get('a'))!, done: true }))],
])('a program that ticks by %s', (_, tick) => {
  it('leaves the aisle and the name that Ben has written offline', async () => {
    const { items, name } = await list({ fields: { '*': 'latest' } });
    const ben = await world.person(name);
    await ben.edit(() => ({ col: 'dairy', name: 'oat milk' }));
    world.letTimePass();
    // Another process may have read the document.
    await tick(connect(world.node).database<Item>(name, { upgrade }), (await items.get('a'))!);
    expect(await ben.sync()).toEqual([]);
    await world.node.databases.get(name).conflictsSettled();
    expect(await shownBy(items)).toEqual({ col: 'dairy', done: true, title: 'oat milk' });
  });
});

it('a change of a renamed field ends the old one, and stores no other part of the upgrade', async () => {
  const { items, stored } = await list(latest);
  expect(await items.update('a', (item) => ({ ...item, title: 'tea' }))).toMatchObject({ col: 'none', title: 'tea' });
  expect(await stored()).toEqual({ title: 'tea' });
});

it('a default stays out of an object in which the program changes another field', async () => {
  const by = (item: Doc<Item>) => ({ ...item, look: { color: 'grey', ...item.look } });
  const { items, stored } = await list(latest, { look: { size: 's' } }, by);
  await items.update('a', (item) => ({ look: { ...item!.look, size: 'l' } }));
  expect(await stored()).toEqual({ look: { size: 'l' } });
});

it('an update that changes nothing makes no revision, and the schema sees the upgraded shape', async () => {
  const { name, remote } = await list();
  const validate = (value: unknown) => ((value as Item).title ? { value } : { issues: [{ message: 'no title' }] });
  const schema: Schema<Item> = { '~standard': { validate } };
  const items = world.client.database(name, { schema, upgrade });
  const before = await remote.get('a');
  await items.update('a', (item) => item);
  expect(await remote.get('a')).toEqual(before);
  await items.update('a', (item) => ({ ...item, done: true }));
});

it('a counter with the default 0 counts, and one that the upgrade has moved is refused', async () => {
  const by = ({ likes = 0, ...item }: Doc<Item>) => ({ votes: likes, ...item });
  const vote = (items: Items) => items.update('a', (item) => ({ ...item, votes: item!.votes! + 1 }));
  const fresh = await list(latest, {}, by);
  const ben = await world.person(fresh.name, { upgrade: by });
  await ben.edit(({ votes }) => ({ votes: votes! + 1 }));
  await vote(fresh.items);
  await ben.sync();
  expect(await fresh.stored()).toEqual({ votes: 2 });

  const moved = await list(latest, { likes: 10 }, by);
  await expect(vote(moved.items)).rejects.toMatchObject({ ...refusal, writeOutcome: 'did_not_happen' });
  expect(await vote((await list({}, { likes: 10 }, by)).items)).toMatchObject({ votes: 11 });
});

/** Brings the card of one database into another, as a replication between clusters does. */
async function replicate(source: string, target: string): Promise<void> {
  const post = async (path: string, body: object) => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    return JSON.parse(await (await world.fetch(path, init)).text());
  };
  const { results } = await post(`/${source}/_bulk_get?origins=true&revs=true`, { docs: [{ id: 'a' }] });
  const [{ ok, origin }] = results[0].docs;
  expect(await post(`/${target}/_bulk_docs`, { new_edits: false, docs: [ok], origins: [origin] })).toEqual([]);
  await world.node.databases.get(target).conflictsSettled();
}

it('a counter that a write stores with its part of the upgrade is no addition, and a converted one is refused', async () => {
  type Boxed = Item & { box?: { votes: number; color?: string; size?: string }; isCents?: true };
  const fields = { votes: 'counter', 'box.votes': 'counter', '*': 'latest' } as const;
  const settings = { strategy: 'multi-leader', fields } as const;
  const addBox = (item: Doc<Boxed>): Doc<Boxed> => ({ box: { votes: 10 }, ...item });
  const [here, there] = [await list(settings, {}, addBox), await world.emptyBoard(settings)];
  await replicate(here.name, there.name);
  for (const [name, change] of [
    [here.name, { color: 'red' }],
    [there.name, { size: 's' }],
  ] as const)
    await world.client
      .database<Boxed>(name, { upgrade: addBox })
      .update('a', (item) => ({ ...item, box: { ...item!.box!, ...change } }));
  await replicate(there.name, here.name);
  expect(await here.stored()).toMatchObject({ box: { votes: 10, color: 'red', size: 's' } });

  const inCents = (item: Doc<Boxed>) =>
    item.isCents ? item : { ...item, isCents: true as const, likes: item.likes! * 100, votes: item.votes! * 100 };
  const converted = await list({ fields }, { likes: 1, votes: 2 }, inCents);
  await expect(converted.items.update('a', (item) => ({ ...item, likes: 150 }))).rejects.toMatchObject(refusal);
});

it('a change of one value stores a large map that the upgrade converts', async () => {
  type Priced = Item & { prices?: Record<string, number>; isCents?: true };
  const pricesOf = (price: number) =>
    Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`item${at}`, price]));
  const inCents = (item: Doc<Priced>) =>
    item.isCents ? item : { ...item, isCents: true as const, prices: pricesOf(item.prices!.item1! * 100) };
  const { items, stored } = await list(latest, { prices: pricesOf(2) } as Item, inCents);
  await items.update('a', (item: Priced = {}) => ({ ...item, prices: { ...item.prices, item0: 250 } }));
  expect(await stored()).toEqual({ isCents: true, prices: { ...pricesOf(200), item0: 250 } });
});
