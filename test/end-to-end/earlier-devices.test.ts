/** The devices of earlier releases, compiled from git's history, cause no wrong value in a database with `fields`. */

import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, it, type TestContext, vi } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { Doc, openDevice } from '../../src/sdk/device/device.ts';
import {
  type Card,
  type Cards,
  fields,
  noNetwork,
  pullsOnly,
  RuledWorld,
  shownBy,
  soon,
  strategies,
  vote,
} from '../device/ruled-world.ts';
import { ShoppingList } from '../device/shopping-list.ts';
import { runTextStory } from '../device/text-stories.ts';
import { isLong } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { releasedLibrary, releasedMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';

const world = new RuledWorld();
const harness = openHarness();
afterAll(() => harness.close());

async function openDeviceOf(version: string, { skip }: TestContext): Promise<typeof openDevice> {
  const path = releasedLibrary(version, 'device');
  if (path === undefined)
    return skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  return (await import(pathToFileURL(path).href)).openDevice;
}

describe.each(isLong ? ['0.3.0', '0.4.0'] : ['0.4.0'])('a device of %s', (version) => {
  const settings = { strategy: 'multi-leader', fields } as const;

  async function earlierPerson(context: TestContext, name: string, options: { resolver?: 'merge' } = {}) {
    const open = await openDeviceOf(version, context);
    return world.person(name, { ...options, open });
  }

  it.for(strategies)('counts its votes in a %s database', async (strategy, context) => {
    const { name, shows } = await world.board({ strategy, fields }, { votes: 0 });
    const [old, ann] = [await earlierPerson(context, name), await world.person(name)];
    for (const round of [1, 2]) {
      for (const person of round === 1 ? [old, ann] : [old, old, ann]) await person.edit(vote);
      for (const person of [ann, old, ann]) expect(await person.sync()).toEqual([]);
    }
    await shows({ votes: 5 });
  });

  it('does not merge by the rule that it has stored before there were `fields`', async (context) => {
    const { name, shows } = await world.board({ strategy: 'multi-leader', resolver: 'merge' }, { votes: 0 });
    const old = await earlierPerson(context, name);
    await world.configure(name, { fields });
    const ann = await world.person(name);
    for (const person of [old, ann]) await person.edit(vote);
    for (const person of [ann, old]) expect(await person.sync()).toEqual([]);
    await shows({ votes: 2 });
  });

  /** The app has the option `resolver`, so the device merges. */
  async function meet(context: TestContext, ofOld: object, ofAnn: object) {
    const board = await world.board(settings, { votes: 0 });
    const old = await earlierPerson(context, board.name, { resolver: 'merge' });
    const ann = await world.person(board.name);
    await old.edit(() => ofOld);
    await ann.edit(() => ofAnn);
    await ann.sync();
    return { ...board, refused: await old.sync() };
  }

  // To 0.3.0, equal edits are one edit, as they are to PouchDB.
  it.for(version === '0.3.0' ? [{ title: 'Tea' }] : [{}, { title: 'Tea' }])(
    'is told to update when it merges two votes into one, beside %o',
    async (more, context) => {
      const { refused, shows } = await meet(context, { votes: 1, ...more }, { votes: 1 });
      expect(refused).toMatchObject([{ error: 'forbidden', reason: expect.stringContaining('Update the app') }]);
      await shows({ votes: 1 });
    },
  );

  it.for([
    [{ title: 'Tea' }, { votes: 1 }, { votes: 1, title: 'Tea' }],
    [{ votes: 1 }, { title: 'Tea' }, { votes: 1, title: 'Tea' }],
    [{ title: 'Tea' }, { title: 'Tea' }, { votes: 0, title: 'Tea' }],
    [{ votes: 2 }, { votes: 1 }, { votes: 3 }],
  ] as const)('merges %o with %o', async ([ofOld, ofAnn, merged], context) => {
    const { refused, shows } = await meet(context, ofOld, ofAnn);
    expect(refused).toEqual([]);
    await shows(merged);
  });

  it('hides no vote behind a conflict about another field', async (context) => {
    const { refused, remote } = await meet(context, { votes: 1, title: 'Tea' }, { votes: 1, title: 'Milk' });
    if (refused.length === 0) await expect.poll(() => shownBy(remote), soon).toMatchObject({ votes: 2 });
  });

  it('keeps its words under the resolver `text`', async (context) => {
    const { name, remote } = await world.board({ ...settings, resolver: 'text' }, { votes: 0, text: 'one two' });
    const [old, ann] = [await earlierPerson(context, name), await world.person(name)];
    await old.tab(noNetwork, async (cards) => {
      const draft = cards.draft('a');
      await draft.ready;
      draft.change({ text: 'zero one two', votes: 1 });
      await draft.close();
    });
    await ann.edit(() => ({ text: 'one two three', votes: 1 }));
    for (const person of [ann, old]) expect(await person.sync()).toEqual([]);
    const merged = { text: 'zero one two three', votes: 2, yjs: expect.any(String) };
    await expect.poll(() => shownBy(remote), soon).toEqual(merged);
  });
});

// It merges the other fields of a text's document by its own rule, while the node and the other device merge the text.
describe.each([{}, { resolver: 'merge' }, { fields: { '*': 'latest' } }] as const)(
  'a device of 0.5.0 under %j',
  (settings) => {
    it.for(isLong ? Array.from({ length: 40 }, (_, at) => at + 1) : [1, 5, 33])(
      'loses no word of a shared text in the story %i',
      async (seed, context) => {
        const open = await openDeviceOf('0.5.0', context);
        await runTextStory(world, settings, new SeededRandom(seed), (name) =>
          Promise.all([world.person(name), world.person(name, { open }), world.person(name, { open })]),
        );
      },
    );
  },
);

it.for([
  ['edits', {}],
  ['deletes', { votes: 1 }],
] as const)(
  'a device of 0.5.0 that %s agrees with a new one under `_deleted: latest`',
  async ([does, end], context) => {
    const open = await openDeviceOf('0.5.0', context);
    const { name, shows } = await world.board({ fields: { ...fields, _deleted: 'latest' } }, { votes: 0 });
    const people = [await world.person(name, { open }), await world.person(name)];
    const [editor, deleter] = does === 'edits' ? people : people.toReversed();
    await editor!.edit(vote);
    world.letTimePass();
    // The deletion of such a device has no time.
    await deleter!.tab(noNetwork, async (cards) => cards.remove((await cards.get('a'))!));
    for (const person of people) expect(await person.sync()).toEqual([]);
    await shows(end);
    for (const person of people) expect(await person.sync().then(person.shown)).toEqual(end);
  },
);

describe.each([{ resolver: 'merge' }, { fields }] as const)('under %j, a device of 0.5.0', (settings) => {
  it.for([
    ['old', false],
    ['old', true],
    ['new', false],
    ['new', true],
  ] as const)('keeps its value beside a default (first: %s, upgrades too: %s)', async ([first, upgrades], context) => {
    const open = await openDeviceOf('0.5.0', context);
    const upgrade = (card: Doc<Card>) => ({ col: 'none', ...card });
    const { name, shows } = await world.board({ strategy: 'multi-leader', ...settings }, { votes: 0 });
    const old = await world.person(name, { open, ...(upgrades && { upgrade }) });
    const ann = await world.person(name, { upgrade });
    await old.edit(() => ({ col: 'dairy' }));
    await ann.edit(vote);
    const people = first === 'old' ? [old, ann] : [ann, old];
    for (const person of people) expect(await person.sync()).toEqual([]);
    await shows({ col: 'dairy', votes: 1 });
    for (const person of people) expect(await person.sync().then(person.shown)).toEqual({ col: 'dairy', votes: 1 });
  });
});

let earlierNode: Promise<TestNode> | undefined;

/** Sends the requests of one test to a node of 0.5.0. */
async function switchToEarlierNode({ onTestFinished }: TestContext): Promise<void> {
  earlierNode ??= harness.startNode({ main: () => releasedMain('0.5.0')! });
  const { url } = await earlierNode;
  const relay = vi
    .spyOn(world.node, 'fetch')
    .mockImplementation((asked, init) => fetch(String(asked).replace('http://localhost', url), init));
  onTestFinished(() => relay.mockRestore());
}

// The undo writes the document itself, which no edit of 0.5.0 does.
describe.each([
  ['this release', { resolver: 'merge' }],
  ['this release', { strategy: 'multi-leader', fields }],
  ['0.5.0', { strategy: 'multi-leader', resolver: 'merge' }],
  ['0.5.0', { strategy: 'multi-leader', fields }],
] as const)('at a node of %s under %j, the undo of a deletion', (release, settings) => {
  const remove = async (cards: Cards) => cards.remove((await cards.get('a'))!);
  const before = { col: 'todo', title: 'tea', votes: 3 };
  const meetings = [
    { does: 'edits', ofOld: { col: 'done' }, ofAnn: { title: 'milk' }, end: { col: 'done', title: 'milk', votes: 3 } },
    { does: 'deletes', end: before },
    ...('fields' in settings
      ? [{ does: 'votes', ofOld: vote(before), ofAnn: vote(before), end: { ...before, votes: 5 } }]
      : []),
  ];
  const cases = meetings.flatMap((meeting) =>
    ['old', 'new'].flatMap((last) => [true, false].map((pullsFirst) => ({ ...meeting, last, pullsFirst }))),
  );

  it.for(cases)(
    'loses nothing when a device of 0.5.0 $does (last: $last, pulls first: $pullsFirst)',
    async ({ end, last, ofAnn = {}, ofOld, pullsFirst }, context) => {
      const open = await openDeviceOf('0.5.0', context);
      if (release === '0.5.0') await switchToEarlierNode(context);
      const { name, shows } = await world.board(settings, before);
      const [old, ann] = [await world.person(name, { open }), await world.person(name)];
      const [first, second] = last === 'old' ? [ann, old] : [old, ann];
      const allShow = async (card: Card) => {
        for (const person of [first, second]) expect(await person.sync()).toEqual([]);
        await shows(card);
        for (const person of [first, second]) expect(await person.sync().then(person.shown)).toEqual(card);
      };
      await (ofOld ? old.edit(() => ofOld) : old.tab(noNetwork, remove));
      world.letTimePass();
      await ann.tab(noNetwork, async (cards) => {
        const seen = (await cards.get('a'))!;
        await cards.remove(seen);
        await cards.save(seen, ofAnn);
      });
      await first.sync();
      // A device that cannot push has to merge by itself.
      if (pullsFirst) await second.tab(pullsOnly, (cards) => expect.poll(() => shownBy(cards), soon).toEqual(end));
      await allShow(end);

      // Later edits and deletions inherit that write.
      await old.edit(() => ({ col: 'archive' }));
      await ann.edit(vote);
      await allShow({ ...end, ...vote(end), col: 'archive' });
      await old.tab(noNetwork, remove);
      await allShow({});
    },
  );

  it('brings back what a device of 0.5.0 has deleted, which can delete it again', async (context) => {
    const open = await openDeviceOf('0.5.0', context);
    if (release === '0.5.0') await switchToEarlierNode(context);
    const { name, shows } = await world.board(settings, before);
    const [old, ann] = [await world.person(name, { open }), await world.person(name)];
    await ann.tab(undefined, async (cards) => {
      const seen = (await cards.get('a'))!;
      await old.tab(noNetwork, remove).then(old.sync);
      await expect.poll(() => cards.get('a'), soon).toBeUndefined();
      await cards.save(seen, {});
    });
    for (const card of [before, {}]) {
      for (const person of [ann, old, ann]) expect(await person.sync()).toEqual([]);
      await shows(card);
      for (const person of [ann, old]) expect(await person.shown()).toEqual(card);
      if (card === before) await old.tab(noNetwork, remove);
    }
  });
});

it('a device of 0.5.0 that merges three sides of a renamed field keeps each value', async (context) => {
  const open = await openDeviceOf('0.5.0', context);
  let titles = new Set<unknown>(['oat', 'rice', 'soy']);
  // The order of the sides depends on random ids.
  for (let round = 0; round < 60 && titles.size === 3; round++) {
    const list = await ShoppingList.create(world, { '*': 'conflict' }, { name: 'milk' });
    const [anna, cleo] = [await list.person(true), await list.person(true)];
    const ben = await world.person(list.name, { open });
    await anna.patch({ set: { title: 'soy' } });
    await cleo.patch({ set: { title: 'rice' } });
    for (const note of 'abcdefg') await ben.edit(() => ({ name: 'oat', note }) as Card);
    for (const person of [anna, cleo, ben, ben]) await person.sync();
    titles = new Set((await list.sidesAfter(anna)).map(({ title }) => title));
  }
  knownDefect(() => expect(titles.size).toBe(3));
});

it.for(['0.5.0', '0.6.0'])(
  'devices of %s come to rest when a conflict meets a corrected type',
  async (version, context) => {
    const open = await openDeviceOf(version, context);
    const { name, remote } = await world.board({ strategy: 'multi-leader', resolver: 'merge' }, {});
    const attach = async (type: string) =>
      remote.attach((await remote.get('a'))!, 'photo', new Blob(['milk'], { type }));
    await attach('text/plain');
    const [anna, ben] = [await world.person(name, { open }), await world.person(name, { open })];
    await ben.edit(() => ({ title: 'Ben' }));
    await attach('image/png');
    await anna.sync();
    await anna.edit(() => ({ title: 'Anna' }));
    const sidesAfterRound = async () => {
      for (const person of [anna, ben]) expect(await person.sync()).toEqual([]);
      await world.node.databases.get(name).conflictsSettled();
      const { _conflicts = [], _rev } = (await remote.get('a', { conflicts: true }))!;
      return Promise.all([_rev, ..._conflicts].map((rev) => remote.get('a', { rev })));
    };
    await sidesAfterRound();
    const sides = await sidesAfterRound();
    const corrected = { _attachments: { photo: { content_type: 'image/png' } } };
    expect(sides).toMatchObject([corrected, corrected]);
    expect(await sidesAfterRound()).toEqual(sides);
  },
);
