/** Devices and clients find the `upgrade` of a config file, and survive the usual mistakes in such a function. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Doc } from '../../src/sdk/client/client.ts';
import { declaredUpgradeOf } from '../../src/sdk/client/documents/upgrade-function.ts';
import { newSharedDatabaseName } from '../../src/sdk/client/people/shared-database-names.ts';
import { define, defineApp } from '../../src/sdk/config/config.ts';
import { userDatabase } from '../../src/sdk/device/device.ts';
import { LoneNode } from './lone-node.ts';

type Item = { name?: string; title?: string | undefined; count?: number };

it('each kind of database has the upgrade of its own definition', () => {
  const [list, news, perUser] = [1, 2, 3].map(() => define<Item>({ upgrade: (item) => item }));
  const app = defineApp({ name: 'shop', templates: { list: list! }, databases: { news: news! }, perUser: perUser! });
  const names = [newSharedDatabaseName('list', undefined), 'news', userDatabase('anna'), 'list', 'constructor'];
  const found = names.map((name) => declaredUpgradeOf(app, name));
  expect(found).toEqual([list!.upgrade, news!.upgrade, perUser!.upgrade, undefined, undefined]);
});

describe.each(['device', 'client'])('a %s with the option app', (kind) => {
  async function notesWith(upgrade: (item: Doc<Item>) => unknown, fields = {}, more = {}) {
    const world = await LoneNode.withNotes({ fields: { '*': 'latest' } });
    const remote = world.client.database<Item>('notes');
    await remote.attach(await remote.put({ _id: 'a', name: 'milk', ...more }), 'photo', new Blob(['content']));
    const app = defineApp({ name: 'shop', databases: { notes: define<Item>({ fields, upgrade: upgrade as never }) } });
    const device = kind === 'device' ? world.phone('notes', { app }).device : undefined;
    await device?.database('notes').synced();
    const notes = (device ?? connect(world.node, { app })).database<Item>('notes');
    const edit = async () => {
      await notes.update('a', (item) => ({ ...item, count: 1 }));
      await device?.database('notes').sent();
    };
    return { edit, notes, stored: () => remote.get('a') };
  }

  it('keeps the id and the attachments when its upgrade lists the fields', async () => {
    const { edit, notes, stored } = await notesWith(({ count, name, title }) => ({ title: name ?? title, count }));
    await edit();
    expect(await notes.get('a')).toMatchObject({ _id: 'a', title: 'milk', count: 1 });
    expect(await stored()).toMatchObject({ count: 1, _attachments: { photo: { length: 7 } } });
  });

  it('stores nothing when its upgrade changes its own result', async () => {
    const { edit, stored } = await notesWith(({ name, ...item }) => ({ ...item, title: name }));
    const before = await stored();
    await expect(edit()).rejects.toThrow('changes its own result for "a"');
    expect(await stored()).toEqual(before);
  });

  it('stores nothing until the file has the rule for a move that a push cannot find', async () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const rename = ({ name, ...item }: Item) => ({ ...item, title: name ?? item.title });
    const upgrade = (item: Item) => rename({ count: 0, ...item });
    const ruled = await notesWith(upgrade, { 'name -> title': 'conflict' });
    await ruled.edit();
    expect(await ruled.notes.get('a')).toMatchObject({ count: 1, title: 'milk' });
    expect(warn).not.toHaveBeenCalled();

    const { edit, notes, stored } = await notesWith(upgrade);
    const before = await stored();
    await expect(edit()).rejects.toThrow('Add {"name -> title":"conflict"} to `fields`');
    expect(await stored()).toEqual(before);
    expect(await notes.get('a')).toMatchObject({ title: 'milk' });
  });

  it('offers a rule with `*` for a move inside the items of a map', async () => {
    type Notes = Record<string, { text?: string; body?: string }>;
    const upgrade = ({ notes, ...item }: Item & { notes?: Notes }) => {
      const items = Object.entries(notes ?? {}).map(([id, { text, body }]) => [id, { body: text ?? body }]);
      return { ...item, notes: Object.fromEntries(items) };
    };
    const stored = { notes: { n1: { text: 'cold' } } };
    const rule = 'notes.*.text -> notes.*.body';
    await expect((await notesWith(upgrade, {}, stored)).edit()).rejects.toThrow(`write the rule as "${rule}"`);
    await (await notesWith(upgrade, { [rule]: 'conflict' }, stored)).edit();
  });

  it("finds the upgrade of the users' databases under their prefix", async () => {
    const world = await LoneNode.withNotes({});
    const name = 'own-616e6e61';
    await world.client.createDatabase(name);
    await world.client.database<Item>(name).put({ _id: 'a', name: 'milk' });
    const perUser = define<Item>({ upgrade: ({ name, ...item }) => ({ ...item, title: name ?? item.title }) });
    const app = defineApp({ name: 'shop', perUser, perUserPrefix: 'own-' });
    const device = kind === 'device' ? world.phone(name, { app }).device : undefined;
    await device?.database(name).synced();
    expect(await (device ?? connect(world.node, { app })).database(name).get('a')).toMatchObject({ title: 'milk' });
  });

  it('says that an upgrade cannot be async', async () => {
    const { notes } = await notesWith(async (item) => item);
    await expect(notes.get('a')).rejects.toThrow('must not be async');
  });

  it('shows no emptied document if an upgrade returns the value of an assignment', async () => {
    const { notes } = await notesWith(() => []);
    await expect(notes.get('a')).rejects.toThrow('must be a document, and not this Array');
  });
});
