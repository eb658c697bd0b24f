/**
 * Under `fields`, values that nobody has edited are not counted: neither those that the option `upgrade` moves, nor those that a
 * device brings from a deleted database to a copy of its documents.
 */

import { describe, expect, it } from 'vitest';
import type { Doc, Settings } from '../../src/sdk/client/types/client-types.ts';
import {
  type Card,
  type Cards,
  editCard,
  fields,
  type Line,
  noNetwork,
  pullsOnly,
  RuledWorld,
  shownBy,
  soon,
  vote,
} from './ruled-world.ts';

const world = new RuledWorld();
const settings = { strategy: 'multi-leader', fields } as const;

describe('the option `upgrade`', () => {
  const old = { title: 't', likes: 10, status: 'todo' };
  const upgrade = ({ likes, status, ...card }: Doc<Card> & Partial<typeof old>): Doc<Card> =>
    likes === undefined ? card : { ...card, votes: likes, col: status!, labels: ['new'] };

  async function oldBoard() {
    const board = await world.board(settings, old);
    const [ann, ben] = [await world.person(board.name, { upgrade }), await world.person(board.name, { upgrade })];
    return { ...board, ann, ben };
  }

  const ways: Record<string, (cards: Cards, change: Card) => Promise<unknown>> = {
    put: async (cards, change) => cards.put({ ...(await cards.get('a'))!, ...change }),
    update: (cards, change) => editCard(cards, () => change),
    save: async (cards, change) => cards.save((await cards.get('a'))!, change),
    async draft(cards, change) {
      const draft = cards.draft('a');
      await draft.ready;
      draft.change({ updatedAt: 0 });
      await draft.flush();
      draft.change({ ...change, updatedAt: undefined as never });
      await draft.close();
    },
  };

  it.each(Object.keys(ways))('is no part of the edit that %s makes', async (way) => {
    const { ann, ben, shows } = await oldBoard();
    await ann.tab(noNetwork, (cards) => ways[way]!(cards, { col: 'done', votes: 11, labels: [] }));
    world.letTimePass();
    await ben.tab(noNetwork, (cards) => ways[way]!(cards, { title: 'n', votes: 12 }));
    await ann.sync();
    await ben.sync();
    await shows({ title: 'n', votes: 13, col: 'done', labels: [] });
  });

  it('is no part of a save that clashes with an upgraded edit', async () => {
    const { ann, ben, remote } = await oldBoard();
    const seen = await ben.tab(noNetwork, (cards) => cards.get('a'));
    await ann.edit(() => ({ title: 'Ann', votes: 11 }));
    await ann.sync();
    await ben.sync();
    await ben.tab(noNetwork, (cards) => cards.save(seen!, { title: 'Ben', votes: 11 }));
    await ben.sync();
    await expect.poll(() => shownBy(remote), soon).toMatchObject({ votes: 12, _conflicts: { length: 1 } });
  });

  it.each([true, false])('meets an edit of the old shape as a conflict (upgraded too: %s)', async (isUpgraded) => {
    const { ann, ben, remote } = await oldBoard();
    await ann.edit(vote);
    await remote.update('a', (card) => ({ ...card, likes: 15 }) as Card);
    await ben.sync();
    if (isUpgraded) await ben.edit(vote);
    await ben.sync();
    await ann.sync();
    expect(await shownBy(remote)).toHaveProperty('_conflicts');
  });

  it('lets a counter that it adds count from 0, whichever revision it meets', async () => {
    const { name, remote, shows } = await world.board(settings, { title: 't' });
    const options = { upgrade: (card: Doc<Card>) => ({ votes: 0, ...card }) };
    const ann = await world.person(name, options);
    await remote.update('a', (card) => ({ ...card, title: 'n' }));
    for (const person of [await world.person(name, options), ann]) {
      await person.edit(vote);
      await person.sync();
    }
    await shows({ title: 'n', votes: 2 });
  });
});

describe('in a database that was created again', () => {
  async function createAgain(name: string, copy?: Card) {
    await world.client.deleteDatabase(name);
    await world.client.createDatabase(name, settings);
    if (copy) await world.client.database<Card>(name).put({ _id: 'a', ...copy });
  }

  /** The votes of each side, once the device has had its chance to merge. */
  async function sidesAfter(name: string, ...people: { sync(): Promise<unknown> }[]) {
    for (const person of [...people, ...people]) await person.sync();
    const answer = await world.fetch(`/${name}/a?open_revs=all`, { headers: { accept: 'application/json' } });
    const sides = ((await answer.json()) as { ok: Card }[]).flatMap(({ ok }) => ok.votes ?? []);
    return sides.sort((a, b) => a - b);
  }

  it('a lost edit is not added to the copy, nor is an unsent one', async () => {
    const { name } = await world.board(settings, { votes: 3 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    await ann.edit(() => ({ votes: 10 }));
    await ann.sync();
    await ben.edit(vote);
    await createAgain(name, { votes: 10 });
    expect(await sidesAfter(name, ann)).toEqual([10, 10]);
    expect(await sidesAfter(name, ben)).toEqual([10, 11]);
  });

  it('an edit that is pushed before the first pull is not added to the copy', async () => {
    const { name } = await world.board(settings, { votes: 3 });
    const ann = await world.person(name);
    let creation: Promise<void> | undefined;
    const unnoticed: Line = async (url, send) => {
      if (url.endsWith('/_bulk_docs')) creation ??= createAgain(name, { votes: 3, title: 'copy' });
      await creation;
      return send();
    };
    await ann.tab(unnoticed, async (cards) => {
      await editCard(cards, vote);
      await cards.sent();
    });
    expect(await sidesAfter(name, ann)).toEqual([3, 4]);
  });

  it('the first revision of a device is not added to the copy', async () => {
    const { name, remote } = await world.board(settings);
    await world.post(`/${name}/_purge`, { a: [(await remote.get('a'))!._rev] });
    const ann = await world.person(name);
    await ann.edit(() => ({ votes: 5 }));
    await ann.sync();
    await createAgain(name, { votes: 5, title: 'copy' });
    expect(await sidesAfter(name, ann, await world.person(name))).toEqual([5, 5]);
  });

  it('a lost version that the app retries is not added to the copy', async () => {
    const { name } = await world.board(settings, { votes: 3 });
    const ann = await world.person(name);
    await createAgain(name, { votes: 3, title: 'copy' });
    const [lost] = await ann.sync();
    await ann.tab(pullsOnly, (cards) => cards.retry(lost!));
    expect(await sidesAfter(name, ann)).toEqual([3, 3]);
  });

  it('a save of a lost version is not added to the copy', async () => {
    const { name } = await world.board(settings, { votes: 3 });
    const ann = await world.person(name);
    const seen = await ann.tab(noNetwork, (cards) => cards.get('a'));
    await createAgain(name, { votes: 3, title: 'copy' });
    await ann.sync();
    await ann.tab(noNetwork, (cards) => cards.save(seen!, { votes: 4 }));
    expect(await sidesAfter(name, ann)).toEqual([3, 4]);
  });

  it('devices refill an empty one exactly', async () => {
    const { name, shows } = await world.board(settings, { votes: 3 });
    const [ann, ben] = [await world.person(name), await world.person(name)];
    for (const person of [ann, ben]) await person.edit(vote);
    await ann.sync();
    await createAgain(name);
    await sidesAfter(name, ann, ben);
    await shows({ votes: 5 });
  });
});

it('`ifAbsent` refuses a database that has other rules', async () => {
  const [{ name }, plain] = [await world.board(settings), await world.board({})];
  const create = (each: string, more: Settings) => world.client.createDatabase(each, { ifAbsent: true, ...more });
  await create(name, {});
  await create(name, { fields: Object.fromEntries(Object.entries(fields).reverse()) });
  await create(plain.name, { fields: {} });
  await expect(create(name, { fields: { votes: 'latest' } })).rejects.toThrow('switchDatabase');
  await expect(create(plain.name, { fields })).rejects.toThrow('switchDatabase');
});

it('`remove` and `adopt` name a wrong argument', async () => {
  const { name, remote } = await world.board(settings);
  const { notes } = world.phone(name);
  for (const database of [remote, notes]) await expect(database.remove('a' as never)).rejects.toThrow('not an id');
  await expect(notes.adopt({} as never)).rejects.toThrow('takes an array');
});
