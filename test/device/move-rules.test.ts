/** The rules of `fields` that name a move: which ones a push finds, and what they do. moved-fields.test.ts tries them on each kind of move. */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { foundMoveRulesOf, requireMoveRules } from '../../src/sdk/client/documents/move-rules.ts';
import { findMovedFields } from '../../src/sdk/client/documents/moved-fields.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { noNetwork, RuledWorld, strategies } from './ruled-world.ts';
import { ShoppingList, sidesIn } from './shopping-list.ts';

// biome-ignore lint/suspicious/noExplicitAny: the documents have a different shape in each case
type Fields = Record<string, any>;
type Upgrade = (item: Fields) => Fields;

const world = new RuledWorld();
const rename: Upgrade = ({ name, ...item }) => ({ ...item, title: name ?? item.title });
const rules = { '*': 'latest', count: 'counter', 'name -> title': 'conflict' } as const;

describe('a push', () => {
  it.each<[string, Upgrade, string[]]>([
    ['a rename', rename, ['name -> title']],
    [
      'a second rename',
      ({ name, title, ...item }) => ({ ...item, label: name ?? title ?? item.label }),
      ['name -> label', 'title -> label', 'name -> title'],
    ],
    [
      'a split',
      ({ name, ...item }) => (name ? { ...item, first: name.split(' ')[0], last: name.split(' ')[1] } : item),
      ['name -> first', 'name -> last'],
    ],
    [
      'a move into an object',
      ({ city, ...item }) => (city ? { ...item, address: { ...item.address, city } } : item),
      ['city -> address.city'],
    ],
    [
      'the join of two objects',
      ({ old, ...item }) => (old ? { ...item, address: { ...item.address, ...old } } : item),
      ['old -> address'],
    ],
    [
      'a move out of an object',
      ({ label, ...item }) => ({ ...item, title: label?.name ?? item.title }),
      ['label.name -> title'],
    ],
    ['a union', ({ tag, ...item }) => (tag ? { ...item, tags: [...new Set([...(item.tags ?? []), tag])] } : item), []],
    ['a random default', ({ legacy: _, ...item }) => ({ key: Math.random(), ...item }), []],
    ['an odd name', ({ 'Name* ': name, ...item }) => ({ ...item, title: name ?? item.title }), ['Name*  -> title']],
  ])('finds the rules of %s, and nodes take them', async (_, upgrade, expected) => {
    const fields = foundMoveRulesOf({ upgrade });
    expect(Object.keys(fields)).toEqual(expected);
    await world.emptyBoard({ fields });
    requireMoveRules(findMovedFields({ label: { name: 'a' }, legacy: 1, name: 'a b', 'Name* ': 'a' }, upgrade), {
      upgrade,
    });
  });

  it('gives an old name the rule of its new one', () => {
    expect(foundMoveRulesOf({ fields: { title: 'latest' }, upgrade: rename })).toMatchObject({ name: 'latest' });
  });

  it('needs a rule with * where the names are data', () => {
    const upgrade: Upgrade = (item) => ({ ...item, people: { anna: rename(item.people.anna) } });
    const moved = findMovedFields({ people: { anna: { name: 'Anna' } } }, upgrade);
    const requiring = (rule: string) => () => requireMoveRules(moved, { upgrade, fields: { [rule]: 'conflict' } });
    expect(requiring('people -> people')).toThrow('"people.anna.name -> people.anna.title"');
    expect(requiring('people.*.name -> people.*.title')).not.toThrow();
  });
});

/** Only this resolver merges a `text` apart from the other fields. Leaderless databases lack it. */
const resolverOf = (documents: readonly Fields[], strategy: string | undefined) =>
  documents.some(({ text }) => text) && strategy !== 'leaderless' ? { resolver: 'text' as const } : {};

/** Each person has no upgrade, and makes one of these edits offline. */
async function race(fields: Fields, first: Fields, edits: readonly Fields[], strategy?: (typeof strategies)[number]) {
  const list = await ShoppingList.create(world, fields, first, strategy, resolverOf([first, ...edits], strategy));
  const people = await Promise.all(edits.map(() => list.person(false)));
  for (const [at, person] of people.entries()) {
    world.letTimePass();
    await person.tab(noNetwork, (items) => items.update('a', (item) => ({ ...item, ...edits[at] })));
  }
  const sidesNow = async () =>
    (await list.sidesAfter(...people)).sort((a, b) => Number('name' in a) - Number('name' in b));
  return { list, people, sidesNow };
}

/** Version 2 changes another field on each side of the conflict, and so stores its upgrade. */
async function saveEachSide(list: ShoppingList): Promise<void> {
  const person = await list.person(true);
  for (const at of [0, 1])
    await person.tab(noNetwork, async (items) => items.put({ ...(await sidesIn(items))[at]!, note: `side ${at}` }));
  await person.sync();
}

describe('a merge', () => {
  it.each<[string, Fields, Fields, Fields]>([
    ['nobody writes either name', { title: 'milk' }, { done: true }, { note: 'cold' }],
    ['the old app has seen the title', { title: 'milk' }, { done: true }, { name: 'oat' }],
    ['the document uses both names', { name: 'a', title: 'milk' }, { title: 'soy' }, { name: 'oat' }],
    ['another part of the object changes', { address: { zip: 1 } }, { address: { zip: 2 } }, { city: 'Oslo' }],
  ])('leaves no conflict if %s', async (_, first, ...edits) => {
    const { sidesNow } = await race({ ...rules, 'city -> address.city': 'conflict' }, first, edits);
    expect(await sidesNow()).toEqual([Object.assign({}, first, ...edits)]);
  });

  it.each(strategies)('of a %s database contests only the moved value', async (strategy) => {
    const edits = [
      { title: 'soy', count: 1 },
      { name: 'oat', count: 10 },
      { note: 'cold', count: 100 },
    ];
    const { sidesNow } = await race(rules, { title: 'milk', count: 0 }, edits, strategy);
    const merged = { count: 111, note: 'cold', title: 'soy' };
    expect(await sidesNow()).toEqual([merged, { ...merged, name: 'oat', title: 'milk' }]);
  });

  it.each(strategies)('of a %s database merges the text beside a contested value', async (strategy) => {
    const edits = [
      { title: 'soy', count: 1, text: 'cold and fresh' },
      { name: 'oat', count: 10 },
    ];
    const { sidesNow } = await race(rules, { title: 'milk', count: 0, text: 'fresh' }, edits, strategy);
    const merged = { count: 11, text: 'cold and fresh', title: 'soy' };
    expect(await sidesNow()).toMatchObject([merged, { ...merged, name: 'oat', title: 'milk' }]);
  });

  it.each([
    ['text', 'body'],
    ['body', 'text'],
  ])('keeps both values of a move from %s to %s', async (from, to) => {
    const edits = [{ [to]: 'soy' }, { [from]: 'oat' }];
    const { sidesNow } = await race({ [`${from} -> ${to}`]: 'conflict' }, { [to]: 'milk' }, edits);
    expect((await sidesNow()).map((side: Fields) => side[from] ?? side[to]).sort()).toEqual(['oat', 'soy']);
  });

  it('lets no script that rewrites the old shape win against an offline edit', async () => {
    const edits = [{ name: 'oat' }, { name: undefined, title: 'milk' }];
    const { list, sidesNow } = await race(rules, { name: 'milk' }, edits);
    const titles = async () => (await sidesNow()).map((side) => rename(side).title).sort();
    expect(await titles()).toEqual(['milk', 'oat']);
    await saveEachSide(list);
    expect(await titles()).toEqual(['milk', 'oat']);
  });

  it.each<[string, string, Fields[]]>([
    ['name', 'title', [{ name: 'milk' }, { name: 'oat' }, { title: 'soy' }]],
    ['place', 'address', [{ place: { a: 0, b: 0 } }, { place: { a: 1, b: 0 } }, { address: { a: 0, b: 2 } }]],
    ['body', 'text', [{ body: 'milk' }, { body: 'oat' }, { text: 'soy' }]],
  ])('lets no script that rewrites %s as %s end a conflict', async (from, to, [first, old, written]) => {
    const fields = { '*': 'latest', [`${from} -> ${to}`]: 'conflict' };
    const { list, sidesNow } = await race(fields, first!, [old!, { ...written, [from]: undefined }]);
    await sidesNow();
    const items = world.client.database<Fields>(list.name);
    const { [from]: value, ...side } = (await sidesIn(items as never)).find((each) => from in each) as Fields;
    world.letTimePass();
    await items.put({ ...side, [to]: value } as never);
    // Two texts are merged by their lines.
    const shown = (await sidesNow()).flatMap((each: Fields) => each.text?.split('\n') ?? each[to]);
    expect(new Set(shown)).toEqual(new Set([old![from], written![to]]));
  });

  it.each([true, false])(
    'lets no rewrite of an object win against an offline edit (of version 2: %s)',
    async (isUpdated) => {
      const first = { place: { a: 0, b: 0 } } as Fields;
      const list = await ShoppingList.create(world, { '*': 'latest', 'place -> address': 'conflict' }, first);
      const upgrade: Upgrade = ({ place, ...item }) => ({ ...item, address: place ?? item.address });
      list.upgrade = upgrade as never;
      const anna = await list.person(isUpdated);
      await anna.patch({ set: { [isUpdated ? 'address.a' : 'place.a']: 1 } });
      world.letTimePass();
      await world.client.database<Fields>(list.name).update('a', upgrade as never);
      expect((await list.sidesAfter(anna)).map((side) => upgrade(side).address.a)).toContain(1);
    },
  );

  it.each([true, false])(
    'lets an old app replace only the title of its side (writers know the move: %s)',
    async (knows) => {
      const fields: Fields = { '*': 'conflict', ...(!knows && { 'name -> title': 'conflict' }) };
      const list = await ShoppingList.create(world, fields, { name: 'milk' });
      const [anna, cleo, ben] = [await list.person(knows), await list.person(knows), await list.person(false)];
      await anna.patch({ set: { title: 'soy' }, unset: ['name'] });
      await cleo.patch({ set: { title: 'rice' }, unset: ['name'] });
      for (const person of [anna, cleo]) await person.sync();
      const [, loser] = await list.sidesAfter(ben);
      await ben.patch({ set: { name: 'oat' } });
      const titles = async () => (await list.sidesAfter(ben)).map((side) => rename(side).title).sort();
      expect(await titles()).toEqual(['oat', loser!.title]);
      await saveEachSide(list);
      expect(await titles()).toEqual(['oat', loser!.title]);
    },
  );

  it('reads * as any name', async () => {
    const [first, ...edits] = [{}, { title: 'soy' }, { name: 'oat' }].map((anna) => ({ people: { anna } }));
    const { sidesNow } = await race({ 'people.*.name -> people.*.title': 'conflict' }, first!, edits);
    expect(await sidesNow()).toHaveLength(2);
  });

  it('pairs the names that * stands for', async () => {
    const shapes = [{}, { anna: { title: 'soy' } }, { ben: { name: 'oat' } }];
    const [first, ...edits] = shapes.map((shape) => ({ people: { anna: {}, ben: {}, ...shape } }));
    const { sidesNow } = await race({ 'people.*.name -> people.*.title': 'conflict' }, first!, edits);
    expect(await sidesNow()).toEqual([{ people: Object.assign({}, ...shapes) }]);
  });

  it('does not bring back an old value whose side was deleted', async () => {
    const { list, people, sidesNow } = await race(rules, { title: 'milk' }, [{ title: 'soy' }, { name: 'oat' }]);
    await sidesNow();
    const items = world.client.database<Fields>(list.name);
    const { _conflicts = [], _rev } = (await items.get('a', { conflicts: true }))!;
    const sides = await Promise.all([_rev, ..._conflicts].map((rev) => items.get('a', { rev })));
    const rejected = sides.find((side) => side?.name)!;
    await people[1]!.tab(noNetwork, (own) => own.put({ ...rejected, note: 'cold' }));
    await items.bulk([{ _id: 'a', _rev: rejected._rev, _deleted: true }]);
    expect(await sidesNow()).toEqual([{ note: 'cold', title: 'soy' }]);
  });
});

it.each([
  [{ title: 'soy' }, { name: 'oat' }],
  [{ name: 'oat' }, { title: 'soy' }],
])('a save of %j hides nothing after an unseen %j', async (saved, unseen) => {
  const { people, sidesNow } = await race(rules, { title: 'milk' }, [{}, unseen]);
  const seen = await people[0]!.tab(noNetwork, (items) => items.get('a'));
  await sidesNow();
  await people[0]!.tab(noNetwork, (items) => items.save(seen!, saved));
  expect((await sidesNow()).map((side) => rename(side).title)).toEqual(['soy', 'oat']);
});

it('a title shows that a device without the upgrade writes beside the old name', async () => {
  const { sidesNow } = await race(rules, { name: 'milk' }, [{ title: 'soy' }]);
  const titles = (await sidesNow()).map((side) => rename(side).title);
  knownDefect(() => expect(titles).toContain('soy'));
});

describe.each(strategies)('in a %s database, a script', (strategy) => {
  const fieldsUpTo = (length: number) =>
    Object.fromEntries(Array.from({ length }, (_, at) => [`f${at}`, { name: at }]));
  const manyFields = fieldsUpTo(5_000);
  const fields = { ...rules, 'up.* -> votes.*': 'conflict', 'up.* -> total': 'conflict' } as const;
  async function itemsWith(first: Fields, options = {}) {
    const { name } = await ShoppingList.create(world, fields, first, strategy);
    return connect(world.node, options).database<Fields>(name);
  }

  it('cannot write a title that the old name would hide', async () => {
    const items = await itemsWith({ name: 'milk' });
    const [stored, reason] = [(await items.get('a'))!, expect.stringContaining('the new shape, without "name"')];
    await expect(items.put({ ...stored, title: 'soy' })).rejects.toMatchObject({ status: 400, reason });
    await expect(items.patch('a', { set: { title: 'soy' } })).rejects.toMatchObject({ status: 400, reason });
    expect(await items.bulk([{ ...stored, title: 'soy' }])).toMatchObject([{ reason }]);
    expect(await items.get('a')).toEqual(stored);
  });

  it.each<[string, string, Fields, Fields]>([
    ['an empty text', 'name', { name: '' }, { title: 'soy' }],
    ['a null', 'name', { name: null }, { title: 'soy' }],
    ['a flag that is off', 'name', { name: false }, { title: 'soy' }],
    ['a copy, which the upgrade may convert', 'name', { name: true }, { title: true }],
    ['an item of a list', 'up.0', { up: [1] }, { total: 3 }],
    ['an object', 'name', { name: { en: 'milk' }, title: { en: 'oat' } }, { title: { en: 'soy' } }],
    ['a large document', 'name', { ...manyFields, name: 'milk' }, { title: 'soy' }],
    ['a field that * stands for', 'up.anna', { up: { anna: 1, ben: 2 } }, { votes: { anna: 3 } }],
    ['one of many fields that fill one', 'up.anna', { up: { anna: 1 } }, { total: 3 }],
  ])('cannot write beside the old value in %s', async (_, from, first, set) => {
    const items = await itemsWith(first);
    const reason = expect.stringContaining(`keeps "${from}"`);
    await expect(items.patch('a', { set })).rejects.toMatchObject({ status: 400, reason });
  });

  it('cannot have more fields under the rules than a node compares', async () => {
    const items = await itemsWith({ up: { ...fieldsUpTo(10_000), anna: 1 } });
    const reason = expect.stringContaining('match over 20000 names');
    await expect(items.patch('a', { set: { votes: {}, total: 1 } })).rejects.toMatchObject({ status: 400, reason });
    await items.patch('a', { set: { done: true } });
    expect(await items.get('a')).toMatchObject({ done: true });
  });

  it.each<[string, Fields, Fields, object?]>([
    ['removes the old name', { name: 'milk' }, { title: 'soy' }],
    ['writes both names', { name: 'milk' }, { name: 'soy', title: 'Soy' }],
    ['changes another field', { name: 'oat', title: 'milk' }, { name: 'oat', title: 'milk', done: true }],
    ['keeps the old field of another name', { up: { ben: 2 } }, { up: { ben: 2 }, votes: { anna: 3 } }],
    ['writes a large document that has the old name further in', manyFields, { ...manyFields, title: 'soy' }],
    ['keeps thousands of other old fields', { up: manyFields }, { up: manyFields, votes: { anna: 3 } }],
    ['names its app', { name: 'milk' }, { name: 'milk', title: 'soy' }, { app: { name: 'shop', version: 1 } }],
  ])('passes if it %s', async (_, first, next, options) => {
    const items = await itemsWith(first, options);
    await items.update('a', () => next);
    expect(await items.get('a')).toMatchObject(next);
  });
});

describe.each<[string, Fields]>([
  ['adds a word', { text: 'one two three' }],
  ['deletes a word', { text: 'one' }],
  ['changes another field', { note: 'cold' }],
])('if an old app %s', (_, set) => {
  it.each<Fields>([{ done: true }, { body: 'new' }])(
    'a device that moves the text away and saves %j loses none',
    async (saved) => {
      const first = { text: 'one two' } as Fields;
      const list = await ShoppingList.create(world, { '*': 'latest' }, first, 'multi-leader', { resolver: 'text' });
      list.upgrade = (({ text, ...item }: Fields) => ({ ...item, body: text ?? item.body })) as never;
      const [anna, ben] = [await list.person(true), await list.person(false)];
      await ben.patch({ set });
      await anna.patch({ set: saved });
      for (const person of [anna, ben]) await person.sync();
      const bodies = new Set((await list.sidesAfter(anna)).map((side: Fields) => side.body));
      expect(bodies).toEqual(new Set([saved.body ?? first.text, set.text ?? saved.body ?? first.text]));
    },
  );
});

it('a selector for the new name finds a document in which an old app has written the old one', async () => {
  const list = await ShoppingList.create(world, rules, { name: 'oat', title: 'milk' });
  const options = { isNew: true, selector: { title: 'oat' }, upgrade: rename };
  const shown = await (await world.person(list.name, options as object)).tab(undefined, async (items) => {
    await items.synced();
    return items.get('a');
  });
  expect(shown).toMatchObject({ title: 'oat' });
});

it('a rule does not concern design documents', async () => {
  const { name } = await ShoppingList.create(world, rules, undefined);
  const designs = world.client.database<Fields>(name);
  await designs.put({ _id: '_design/a', name: 'milk' });
  expect(await designs.update('_design/a', (design) => ({ ...design, title: 'soy' }))).toMatchObject({ title: 'soy' });
});

it('a script is not told to remove a field that may be of the new shape', async () => {
  const { name } = await ShoppingList.create(world, { '* -> count': 'conflict' }, { title: 'milk', count: 1 });
  const reason = expect.stringContaining('(rule "* -> count"). If the document has no old field, name your app');
  const patched = world.client.database<Fields>(name).patch('a', { set: { count: 2 } });
  await expect(patched).rejects.toMatchObject({ status: 400, reason });
});

it('a script can keep any side of a conflict, but cannot merge them into a hidden title', async () => {
  const { list, sidesNow } = await race(rules, { title: 'milk' }, [{ title: 'soy' }, { name: 'oat' }]);
  await sidesNow();
  const { _conflicts = [], _rev } = (await world.client.database(list.name).get('a', { conflicts: true }))!;
  const settle = async (choice: object) => {
    const body = JSON.stringify({ sides: [_rev, ..._conflicts], ...choice });
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    return (await world.fetch(`/${list.name}/_conflicts/a`, init)).status;
  };
  expect(await settle({ merged: { name: 'oat', title: 'oat and soy' } })).toBe(400);
  expect(await settle({ keep: _conflicts[0] })).toBe(201);
});

it.each([null, 'unknown'])('a client with `upgrade` writes beside an old %j that its table lacks', async (name) => {
  const upgrade: Upgrade = ({ name, ...item }) => ({ ...item, title: name === 'm' ? 'milk' : item.title });
  const list = await ShoppingList.create(world, rules, { name, title: 'oat' } as Fields);
  const items = world.client.database<Fields>(list.name, { upgrade: upgrade as never });
  await items.update('a', (item) => ({ ...item, title: 'soy' }));
  expect(await items.get('a')).toMatchObject({ title: 'soy' });
});

const writers = ['old app', 'old app', 'plain', 'plain', 'version 2'] as const;
const stories = fc.record({
  strategy: fc.constantFrom(...strategies),
  isValidated: fc.boolean(),
  first: fc.constantFrom(
    { name: 'milk' },
    { title: 'milk' },
    { name: 'milk', text: 'a' },
    { title: 'milk', text: 'a' },
  ),
  /** Who acts, how, and whether that person syncs before and afterwards. */
  steps: fc.array(
    fc.tuple(fc.nat(writers.length - 1), fc.constantFrom('write', 'write', 'count'), fc.boolean(), fc.boolean()),
    {
      minLength: 3,
      maxLength: 8,
    },
  ),
});

it(
  'each value shows until its author, or somebody who has seen it, replaces it, and each count counts',
  { timeout: sizeOfRun(120_000, 1_200_000) },
  () =>
    fc.assert(
      fc.property(stories, async ({ first, isValidated, steps, strategy }) => {
        const [fields, item] = [{ ...rules, '*': 'conflict' } as const, { ...first, count: 0 }];
        const list = await ShoppingList.create(world, fields, item, strategy, resolverOf([first], strategy));
        list.upgrade = rename as never;
        if (isValidated) await world.validateBy('', list.name);
        const people = await Promise.all(writers.map((writer) => list.person(writer === 'version 2')));
        const current = new Set(['milk']);
        const lastTexts: string[] = [];
        let count = 0;
        for (const [at, [who, action, syncsBefore, syncsAfter]] of steps.entries()) {
          const write = (item: Fields) => {
            const text = `text ${at}`;
            for (const replaced of [rename(item).title, lastTexts[who]]) current.delete(replaced);
            current.add(text);
            lastTexts[who] = text;
            return writers[who] === 'old app' ? { ...item, name: text } : { ...rename(item), title: text };
          };
          const change = action === 'write' ? write : (item: Fields) => ({ ...item, count: item.count + 1 });
          if (syncsBefore) await people[who]!.sync();
          await people[who]!.tab(noNetwork, (items) => items.update('a', change as never));
          if (syncsAfter) expect(await people[who]!.sync()).toEqual([]);
          count += Number(action === 'count');
        }
        for (const person of people) await person.sync();
        const sides = (await list.sidesAfter(...people.slice(0, -1))).map(rename);
        expect(sides.map(({ title }) => title)).toEqual(expect.arrayContaining([...current]));
        expect(new Set(sides.map((side) => side.count))).toEqual(new Set([count]));
      }),
      { numRuns: sizeOfRun(30, 1_000) },
    ),
);
