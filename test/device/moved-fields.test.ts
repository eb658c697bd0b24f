/**
 * The law of moved values: an old app's value never hides a concurrent one of version 2 without a conflict, unless it is the later one
 * under `latest`. That holds for each way in which `upgrade` moves the value, for each writer that has the upgrade, and for each past
 * of the document. If the database has a rule for the move, it holds for every writer. A plain rename ends as its rule says.
 */

import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { foundMoveRulesOf } from '../../src/sdk/client/documents/move-rules.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { noNetwork, RuledWorld, strategies } from './ruled-world.ts';
import { ShoppingList } from './shopping-list.ts';

// biome-ignore lint/suspicious/noExplicitAny: the documents have a different shape in each case
type Fields = Record<string, any>;

interface Move {
  readonly upgrade: (item: Fields) => Fields;
  /** The fields by which an old app shows a text. */
  readonly old: (text: string, item?: Fields) => Fields;
  /** The text that version 2 shows, if that is not its `title`. */
  readonly shown?: (item: Fields) => string;
  readonly written?: (text: string) => Fields;
  readonly isRename?: boolean;
  /** The rule that the app has to state, because only a document with the old field tells its name. */
  readonly statedRule?: string;
}

const world = new RuledWorld();
const byName = (name: string) => ({ name });
const inLabel = (name: string, item?: Fields) => ({ label: { ...item?.label, name } });
const codes: Fields = { m: 'milk', o: 'oat' };

const moves: Record<string, Move> = {
  renamed: {
    upgrade: ({ name, ...item }) => ({ aisle: 'none', ...item, title: name ?? item.title }),
    old: byName,
    isRename: true,
  },
  'renamed twice': {
    upgrade: ({ caption, name, ...item }) => ({ ...item, title: name ?? caption ?? item.title }),
    old: byName,
    isRename: true,
  },
  'renamed in place': {
    upgrade: (item) => {
      if (Object.hasOwn(item, 'name')) [item.title, item.name] = [item.name, undefined];
      return item;
    },
    old: byName,
    isRename: true,
  },
  'renamed among many nulls': {
    upgrade: (item) => ({ ...item, name: undefined, title: item.name ?? item.title }),
    old: byName,
    written: (title) => ({ ...Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`a${at}`, null])), title }),
    isRename: true,
  },
  'renamed in a clone': {
    upgrade: (given) => {
      const { name, ...item } = structuredClone(given);
      return { ...item, title: name ?? item.title };
    },
    old: byName,
    statedRule: 'name -> title',
  },
  changed: { upgrade: ({ name, ...item }) => ({ ...item, title: name?.trim() ?? item.title }), old: byName },
  'looked up': {
    upgrade: ({ code, ...item }) => ({ ...item, title: codes[code] ?? item.title }),
    old: (text) => ({ code: text[0] }),
    statedRule: 'code -> title',
  },
  split: {
    upgrade: ({ name, ...item }) => (name ? { ...item, title: name.split(' ')[1], kind: name.split(' ')[0] } : item),
    old: (text) => ({ name: `fresh ${text}` }),
  },
  joined: {
    upgrade: ({ kind, name, ...item }) => (kind && name ? { ...item, title: `${kind}${name}` } : item),
    old: (text) => ({ kind: text[0], name: text.slice(1) }),
  },
  'out of an object that stays': {
    upgrade: ({ label: { name, ...label } = {}, ...item }) => ({ ...item, label, title: name ?? item.title }),
    old: inLabel,
  },
  'out of an optional object': {
    upgrade: (item) =>
      item.label?.name ? { ...item, label: { ...item.label, name: undefined }, title: item.label.name } : item,
    old: inLabel,
  },
  'out of an object that was null': {
    upgrade: (item) => ({ ...item, label: null, title: item.label?.name ?? item.title }),
    old: inLabel,
  },
  'out of an object that goes': {
    upgrade: ({ label, ...item }) => ({ ...item, title: label?.name ?? item.title }),
    old: inLabel,
  },
  'into an object': {
    upgrade: ({ name, ...item }) => (name ? { ...item, label: { ...item.label, name } } : item),
    old: byName,
    shown: (item) => item.label.name,
    written: (name) => ({ label: { name } }),
  },
  'within an object': {
    upgrade: ({ label: { name, ...label } = {}, ...item }) => ({
      ...item,
      label: { ...label, text: name ?? label.text },
    }),
    old: inLabel,
    shown: (item) => item.label.text,
    written: (text) => ({ label: { text } }),
  },
};

const writersWithUpgrade = ['device', 'put', 'bulk', 'update', 'transact'] as const;
/** These programs know the new shape, but tell nobody of the move. */
const otherWriters = ['plain device', 'plain put', 'replicator'] as const;
const isOtherWriter = (writer: string) => otherWriters.some((other) => other === writer);

const stories = fc.record({
  strategy: fc.constantFrom(...strategies),
  rule: fc.constantFrom('latest', 'conflict'),
  isValidated: fc.boolean(),
  /** The database has the rules for the moves, as after a push. Other writers need them. */
  isDeclared: fc.boolean(),
  /** Who has created the document. Version 2 does so by its first write. */
  creator: fc.constantFrom('old app', 'version 2'),
  /** The writes of version 2. The old app has seen all but the last, so both may create the document. */
  writers: fc.array(fc.constantFrom(...writersWithUpgrade, ...otherWriters), { minLength: 1, maxLength: 3 }),
  /** Version 2 then changes other fields, at the top and in the object. */
  editsMore: fc.boolean(),
  isOldAppLast: fc.boolean(),
  isSentByOldApp: fc.boolean(),
});
type Story = typeof stories extends fc.Arbitrary<infer Each> ? Each : never;

/** Stores an edit as PouchDB sends it: with an id of its own, and without field versions. */
async function replicate(database: string, { _rev, ...fields }: Fields): Promise<void> {
  const [generation = 0, ...parent] = _rev?.split('-') ?? [];
  const _revisions = { start: Number(generation) + 1, ids: [randomBytes(16).toString('hex'), ...parent] };
  const docs = [{ ...fields, _rev: `${_revisions.start}-${_revisions.ids[0]}`, _revisions }];
  const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ docs, new_edits: false })];
  expect(await (await world.fetch(`/${database}/_bulk_docs`, { method: 'POST', headers, body })).json()).toEqual([]);
}

async function play(move: Move, story: Story) {
  const { isOldAppLast, isSentByOldApp, isValidated, rule, strategy, writers } = story;
  const { old, shown = (item) => item.title, written = (title) => ({ title }) } = move;
  const upgrade = move.upgrade as never;
  const isDeclared = story.isDeclared || writers.some(isOtherWriter);
  const moveRules = move.statedRule ? { [move.statedRule]: 'conflict' as const } : foundMoveRulesOf({ upgrade });
  const fields = { '*': rule, ...(isDeclared && moveRules) };
  const isCreatedOld = story.creator === 'old app' || (move.statedRule && !isDeclared);
  const list = await ShoppingList.create(world, fields, isCreatedOld ? old('milk') : undefined, strategy);
  list.upgrade = upgrade;
  if (isValidated) await world.validateBy('', list.name);
  const [anna, ben] = [await list.person(true), await list.person(false)];
  const items = connect(world.node).database<Fields>(list.name, { upgrade });
  const write = async (writer: Story['writers'][number], text: string) => {
    world.letTimePass();
    const change = (item: object | undefined): Fields & { _id: string } => ({ ...item, ...written(text), _id: 'a' });
    const changeStored = (item: object | undefined) => change(item && move.upgrade(item));
    const plain = world.client.database<Fields>(list.name);
    if (writer === 'device' || writer === 'plain device') {
      const person = writer === 'device' ? anna : await list.person(false);
      await person.sync();
      await person.tab(noNetwork, (own) => own.update('a', (writer === 'device' ? change : changeStored) as never));
      await person.sync();
    } else if (writer === 'plain put') await plain.update('a', changeStored);
    else if (writer === 'replicator') await replicate(list.name, changeStored(await plain.get('a')));
    else if (writer === 'put') {
      // Calls of one tick may share a request.
      const documents = [{ _id: `before ${text}` }, change(await items.get('a'))];
      await Promise.all(documents.map((document) => items.put(document)));
    } else if (writer === 'bulk') await items.bulk([change(await items.get('a')), written('tea')]);
    else if (writer === 'update' || strategy !== 'single-leader') await items.update('a', change);
    else await items.transact(async (tx) => tx.put(change(await tx.get('a'))));
  };
  for (const [at, writer] of writers.slice(0, -1).entries()) await write(writer, `rice ${at}`);
  await ben.sync();
  if (isOldAppLast) await write(writers.at(-1)!, 'soy');
  world.letTimePass();
  await ben.tab(noNetwork, (own) => own.update('a', (item) => ({ ...item, ...old('oat', item) })));
  if (!isOldAppLast) await write(writers.at(-1)!, 'soy');
  if (story.editsMore)
    await items.update('a', (item) => ({ ...item, label: { ...item!.label, color: 'red' }, done: true }));
  if (isSentByOldApp) await ben.sync();
  ben.isUpdated = true;
  const texts = [...new Set((await list.sidesAfter(ben, anna)).map(shown))].sort();

  const ruled = rule === 'conflict' ? ['oat', 'soy'] : [isOldAppLast ? 'oat' : 'soy'];
  // A creation has no rename. Under a validation function, a client's write has one only if it removes the old field.
  const isKnown = isCreatedOld || writers.slice(1).some((writer) => writer === 'device' || !isValidated);
  if (move.isRename && isKnown && !writers.some(isOtherWriter)) expect(texts).toEqual(ruled);
  else expect([ruled, ['oat', 'soy']]).toContainEqual(texts);
}

describe.each(Object.keys(moves))('a value that is %s', (name) => {
  it('is never hidden by the old app', { timeout: sizeOfRun(120_000, 1_200_000) }, () =>
    fc.assert(
      fc.property(stories, (story) => play(moves[name]!, story)),
      { numRuns: sizeOfRun(12, 300) },
    ),
  );
});

it('a request with several kinds of documents loses no value that only one kind renames', async () => {
  const upgrade = (item: Fields) => (item.kind === 'person' ? item : moves.renamed!.upgrade(item));
  const list = await ShoppingList.create(world, { '*': 'latest' }, { kind: 'person', title: 'Mr' } as Fields);
  list.upgrade = upgrade as never;
  const ben = await list.person(true);
  await ben.patch({ set: { name: 'Ben' } });
  world.letTimePass();
  const items = world.client.database<Fields>(list.name, { upgrade: upgrade as never });
  await items.bulk([{ ...(await items.get('a'))!, title: 'Dr' }, { title: 'tea' }]);
  expect(await list.sidesAfter(ben)).toEqual([{ kind: 'person', name: 'Ben', title: 'Dr' }]);
});

/** The titles after an old app has written `caption`, and then a client the title, in a document that version 2 has created. */
async function titlesAfterRace(upgrade: Move['upgrade'], ofClient: object, rules = {}) {
  const list = await ShoppingList.create(world, { '*': 'latest', ...rules }, { title: 'milk' });
  list.upgrade = upgrade as never;
  const [anna, ben] = [await list.person(true), await list.person(false)];
  await ben.patch({ set: { caption: 'oat' } as Fields });
  world.letTimePass();
  await world.client.database<Fields>(list.name, ofClient).update('a', () => ({ title: 'soy' }));
  await ben.sync();
  return (await list.sidesAfter(anna)).map(({ title }) => title).sort();
}

const renameCaption = ({ caption, ...item }: Fields) => ({ ...item, title: caption ?? item.title });
const captionRule = { 'caption -> title': 'conflict' };

it('the later title of a writer without the upgrade stays', async () => {
  expect(await titlesAfterRace(renameCaption, { upgrade: renameCaption }, captionRule)).toEqual(['soy']);
  expect(await titlesAfterRace(renameCaption, {}, captionRule)).toEqual(['oat', 'soy']);
  const withoutRule = await titlesAfterRace(renameCaption, {});
  knownDefect(() => expect(withoutRule).toContain('soy'));
});

it('an upgrade that looks for an old field in a copy needs the rule, and gets one warning from the first document with that field', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const upgrade = ({ memo, ...item }: Fields) => renameCaption({ ...item, note: memo ?? item.note });
  expect(await titlesAfterRace(upgrade, { upgrade }, captionRule)).toEqual(['oat', 'soy']);
  const { name, remote } = await world.emptyBoard({});
  for (const _id of 'ab') {
    await remote.put({ _id, caption: 'milk', memo: 'cold' } as never);
    await world.client
      .database<Fields>(name, { upgrade: upgrade as never })
      .update(_id, (item) => ({ ...item, done: true }));
  }
  expect(warn.mock.calls).toEqual([[expect.stringContaining('moves "caption"')]]);
});

it.each(['old app', 'version 2'])(
  'the old shape, which a restore puts back, hides no offline edit of the %s',
  async (writer) => {
    const list = await ShoppingList.create(world, { '*': 'latest' }, { name: 'milk' });
    const [anna, ben] = [await list.person(true), await list.person(writer === 'version 2')];
    await ben.patch({ set: { [ben.isUpdated ? 'title' : 'name']: 'oat' } });
    await anna.patch({ set: { note: 'ticked' } });
    await anna.sync();
    world.letTimePass();
    await world.client.database<Fields>(list.name).update('a', () => ({ name: 'milk' }));
    await ben.sync();
    expect((await list.sidesAfter(anna)).map(({ title }) => title)).toContain('oat');
  },
);

it.each(['milk', 'MILK'])('a restore hides no offline edit after a script has stored the title %s', async (title) => {
  const list = await ShoppingList.create(world, { '*': 'latest', 'name -> title': 'conflict' }, { name: 'milk' });
  const items = world.client.database<Fields>(list.name);
  await items.update('a', () => ({ title }));
  const anna = await list.person(true);
  await anna.patch({ set: { title: 'oat' } });
  world.letTimePass();
  await items.update('a', () => ({ name: 'milk' }));
  expect((await list.sidesAfter(anna)).map((side) => side.title).sort()).toEqual(['milk', 'oat']);
});

it.each(
  [
    {},
    [[]],
    [{ moved: [{ from: 'name', to: 'title' }] }],
    [{ moved: [{ from: ['_attachments'], to: 'title' }] }],
    [{ applied: [['a']] }],
    [{ replaced: [[]] }],
    [{ replaced: [Array(9).fill('a')] }],
    [{ replaced: Array(257).fill(['a']) }],
  ].map((upgrades) => JSON.stringify(upgrades)),
)('a node refuses upgrades=%.60s, and names the parameter', async (upgrades) => {
  const { name, remote } = await world.emptyBoard({});
  const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{}' };
  const answer = await world.fetch(`/${name}/a?upgrades=${encodeURIComponent(upgrades)}`, init);
  expect([answer.status, await answer.text()]).toEqual([400, expect.stringContaining('`upgrades`')]);
  expect(await remote.get('a')).toBeUndefined();
});
