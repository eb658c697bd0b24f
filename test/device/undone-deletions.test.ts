/** A save that brings a deleted card back writes only what the person has changed. */

import { describe, expect, it } from 'vitest';
import type { Settings } from '../../src/sdk/device/device.ts';
import { type Cards, fields, noNetwork, RuledWorld, soon, vote } from './ruled-world.ts';

const world = new RuledWorld();

async function deleteAndUndo(cards: Cards): Promise<void> {
  const seen = (await cards.get('a'))!;
  await cards.remove(seen);
  await cards.save(seen, {});
}

async function syncAll(...people: { sync(): Promise<unknown> }[]) {
  for (const person of [...people, ...people]) expect(await person.sync()).toEqual([]);
}

const databases: (Settings & { readonly isValidated?: boolean })[] = [
  { resolver: 'merge' },
  { strategy: 'multi-leader', resolver: 'text' },
  { strategy: 'leaderless', fields: { '*': 'latest' } },
  { strategy: 'multi-leader', fields: { '*': 'latest', _deleted: 'latest' } },
  { fields: { '*': 'latest', _deleted: 'latest' }, isValidated: true },
];

describe.each(databases)('under %j', ({ isValidated, ...settings }) => {
  async function board() {
    const made = await world.board(settings, { col: 'todo', title: 'tea' });
    const source = "function (card) { if (card.col === 'secret') throw { forbidden: 'no' }; }";
    if (isValidated) await made.remote.put({ _id: '_design/rules', validate_doc_update: source } as never);
    return made;
  }

  it.each(['undo', 'edit'])("an undo replaces nobody's value, if the %s arrives first", async (first) => {
    const { name, shows } = await board();
    const ben = await world.person(name);
    const cleo = await world.person(name, { upgrade: (card) => ({ labels: [], updatedAt: 0, ...card }) });
    await ben.edit(() => ({ col: 'done', updatedAt: 1 }));
    world.letTimePass();
    await cleo.tab(noNetwork, deleteAndUndo);
    await syncAll(...(first === 'undo' ? [cleo, ben] : [ben, cleo]));
    await shows({ col: 'done', labels: [], title: 'tea', updatedAt: 1 });
  });

  it.each(['save', 'draft'])("a %s after somebody's deletion writes only its own fields", async (call) => {
    const { name, remote, shows } = await board();
    const [ben, cleo] = [await world.person(name), await world.person(name)];
    await ben.edit(() => ({ col: 'done' }));
    await cleo.tab(undefined, async (cards) => {
      const [seen, draft] = [(await cards.get('a'))!, cards.draft('a')];
      await draft.ready;
      await remote.remove(seen);
      await expect.poll(() => cards.get('a'), soon).toBeUndefined();
      world.letTimePass();
      for (const title of ['oat', 'oat milk']) {
        if (call === 'draft') draft.change({ title });
        await (call === 'draft' ? draft.flush() : cards.save(seen, { title }));
      }
      await draft.close();
    });
    await syncAll(cleo, ben);
    await shows({ col: 'done', title: 'oat milk' });
  });

  it.each(['undo', 'deletion'])('an undo outlives an earlier deletion, if the %s arrives first', async (first) => {
    const { name, remote, shows } = await board();
    const [ann, cleo] = [await world.person(name), await world.person(name)];
    await ann.tab(noNetwork, async (cards) => cards.remove((await cards.get('a'))!));
    world.letTimePass();
    await cleo.tab(noNetwork, deleteAndUndo);
    await syncAll(...(first === 'undo' ? [cleo, ann] : [ann, cleo]));
    await shows({ col: 'todo', title: 'tea' });
    // An edit without changes has no write of its own.
    await cleo.tab(noNetwork, async (cards) => cards.put((await cards.get('a'))!));
    await syncAll(cleo);
    await remote.put((await remote.get('a'))!);
    await syncAll(ann, cleo);
    await shows({ col: 'todo', title: 'tea' });
    await ann.tab(noNetwork, async (cards) => cards.remove((await cards.get('a'))!));
    await syncAll(ann, cleo);
    await shows({});
  });
});

it.each(['undo', 'deletion'])('a card that is brought back has all counts, if the %s arrives first', async (first) => {
  const { name, shows } = await world.board({ strategy: 'multi-leader', fields }, { votes: 3 });
  const people = [await world.person(name), await world.person(name), await world.person(name)];
  const [ann, ben, cleo] = people;
  for (const person of people) await person.edit(vote);
  await ann!.tab(noNetwork, async (cards) => cards.remove((await cards.get('a'))!));
  for (const person of [ben!, cleo!]) await person.tab(noNetwork, deleteAndUndo);
  await syncAll(...(first === 'undo' ? people.toReversed() : people));
  await shows({ votes: 6 });
});

it('a new device that undoes the deletion of a default writes only what the person has changed', async () => {
  const { name, remote, shows } = await world.emptyBoard({ strategy: 'multi-leader', fields: { '*': 'latest' } });
  const [ben, cleo] = [await world.person(name), await world.person(name, { isNew: true })];
  const sample = { _id: 'a', col: 'todo', title: 'tea' };
  for (const person of [ben, cleo]) await person.tab(noNetwork, (cards) => cards.seed([sample]));
  await syncAll(ben);
  await remote.patch('a', { set: { col: 'done', title: 'milk' } });
  world.letTimePass();
  for (const title of ['jam', 'tea']) await cleo.edit(() => ({ title }));
  await cleo.tab(noNetwork, deleteAndUndo);
  await syncAll(cleo);
  await shows({ col: 'done', title: 'tea' });
});
