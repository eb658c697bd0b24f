/** A retried edit counts as made now. */

import { describe, expect, it } from 'vitest';
import type { Settings } from '../../src/sdk/device/device.ts';
import { type Card, type Cards, editCard, fields, noNetwork, RuledWorld, soon, strategies } from './ruled-world.ts';

const world = new RuledWorld();
const removeCard = async (cards: Cards) => cards.remove((await cards.get('a'))!);
const moving =
  (...columns: string[]) =>
  async (cards: Cards) => {
    for (const col of columns) await editCard(cards, () => ({ col }));
  };

async function lockedBoard(settings: Settings) {
  const board = await world.board(settings, { col: 'todo' });
  const ann = await world.person(board.name);
  const validate = (body: string) => world.validateBy(body, board.name);
  async function retry(): Promise<void> {
    const refused = await ann.sync();
    expect(refused).toHaveLength(1);
    world.letTimePass();
    await ann.tab(noNetwork, (cards) => cards.retry(refused[0]!));
    expect(await ann.sync()).toEqual([]);
  }
  return { ...board, ann, retry, lock: () => validate("throw { forbidden: 'locked' };"), unlock: () => validate('') };
}

describe.each(strategies)('in a %s database', (strategy) => {
  it.each<[string, Settings, (cards: Cards) => Promise<unknown>, Card]>([
    ['a value wins under `latest`', { fields }, moving('done'), { col: 'done' }],
    ['a value that has returned wins', { fields }, moving('done', 'todo'), { col: 'todo' }],
    ['a deletion wins under `latest`', { fields: { _deleted: 'latest' } }, removeCard, {}],
    ['a deletion wins under `last-write-wins`', { resolver: 'last-write-wins' }, removeCard, {}],
    ['a deletion leaves an edit without such a rule', { fields }, removeCard, { col: 'doing' }],
  ])('after an edit that has followed the refusal, %s', async (_, settings, act, end) => {
    const { ann, lock, remote, retry, shows, unlock } = await lockedBoard({ strategy, ...settings } as Settings);
    await ann.tab(noNetwork, act);
    await lock();
    await ann.sync();
    await unlock();
    world.letTimePass();
    await remote.patch('a', { set: { col: 'doing' } });
    await retry();
    await shows(end);
    expect(await ann.sync().then(ann.shown)).toEqual(end);
  });

  it("the undo of somebody's deletion brings the card back", async () => {
    const { ann, lock, remote, retry, shows, unlock } = await lockedBoard({ strategy, fields });
    await ann.tab(undefined, async (cards) => {
      const seen = (await cards.get('a'))!;
      await remote.remove(seen);
      await expect.poll(() => cards.get('a'), soon).toBeUndefined();
      await lock();
      await cards.save(seen, {});
      await cards.sent();
    });
    await unlock();
    await retry();
    await shows({ col: 'todo' });
  });
});
