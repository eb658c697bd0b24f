/** A text that only the option `upgrade` has written is nobody's edit. */

import { describe, expect, it } from 'vitest';
import type { Doc, Settings } from '../../src/sdk/device/device.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import { type Card, type Cards, noNetwork, RuledWorld, soon } from './ruled-world.ts';

const world = new RuledWorld();

interface Note extends Card {
  readonly body?: string;
}

type Upgrade = (note: Doc<Note>) => Doc<Note>;

const words = 'one two three';
const moves: Upgrade = ({ body, ...note }) => (body === undefined ? note : { ...note, text: body });
const upgrades: [string, Note, Upgrade][] = [
  ['moved', { body: words }, moves],
  ['added', {}, (note) => ({ text: words, ...note })],
];
const databases: Settings[] = [{ resolver: 'merge' }, { resolver: 'text' }, { fields: { '*': 'latest' } }];

const editing = (edit: (text: SharedText['shared']) => void) => async (cards: Cards) => {
  const draft = cards.draft('a');
  await draft.ready;
  edit(new SharedText(draft).shared);
  await draft.close();
};
const deleteTwo = editing((text) => text.delete(3, 4));
const addFour = editing((text) => text.insert(text.length, ' four'));

describe.each(databases)('under %j', (settings) => {
  async function household(first: Note, upgrade: Upgrade) {
    const { name, remote } = await world.board(settings, { votes: 1, ...first });
    async function sidesAfter(...people: { sync(): Promise<unknown> }[]) {
      for (const person of [...people, ...people]) {
        expect(await person.sync()).toEqual([]);
        await world.node.databases.get(name).conflictsSettled();
      }
      const winner = (await remote.get('a', { conflicts: true }))!;
      const others = await Promise.all((winner._conflicts ?? []).map((rev) => remote.get('a', { rev })));
      return [winner, ...others].map((side) => `${side!.votes} ${side!.text}`).sort();
    }
    const set = (fields: Note) => remote.patch('a', { set: fields });
    return { name, set, sidesAfter, person: () => world.person(name, { upgrade }) };
  }

  describe.each(upgrades)('a text that is %s', (_, first, upgrade) => {
    it.each(['Ben', 'Cleo'])('has only the edit of the person who typed, when %s syncs first', async (early) => {
      const { person, sidesAfter } = await household(first, upgrade);
      const [ben, cleo] = [await person(), await person()];
      await ben.tab(noNetwork, deleteTwo);
      await cleo.edit(() => ({ votes: 2 }));
      expect(await sidesAfter(...(early === 'Ben' ? [ben, cleo] : [cleo, ben]))).toEqual(['2 one three']);
      await cleo.tab(noNetwork, addFour);
      await ben.edit(() => ({ votes: 3 }));
      expect(await sidesAfter(ben, cleo)).toEqual(['3 one three four']);
    });

    it('has the edits of two editors who have upgraded different revisions', async () => {
      const { person, set, sidesAfter } = await household(first, upgrade);
      const ben = await person();
      await set({ votes: 2 });
      const cleo = await person();
      await ben.tab(noNetwork, deleteTwo);
      await cleo.tab(noNetwork, addFour);
      expect(await sidesAfter(ben, cleo)).toEqual(['2 one three four']);
    });

    it('is not doubled when one person uses an editor and the other does not', async () => {
      const { person, sidesAfter } = await household(first, upgrade);
      const [ben, cleo] = [await person(), await person()];
      await ben.tab(noNetwork, deleteTwo);
      await cleo.edit(() => ({ text: `${words} four` }));
      const apart = ['1 one three', '1 one two three four'];
      expect(await sidesAfter(ben, cleo)).toEqual(settings.resolver === 'text' ? ['1 one three four'] : apart);
    });
  });

  describe.each<[string, Upgrade]>([
    ['alone', (note) => ({ ...note, text: note.text!.replace('one', 'ONE') })],
    ['with a version', (note) => (note.col ? note : { ...note, col: 'new', text: note.text!.replace('one', 'ONE') })],
  ])('a text that the upgrade changes %s', (_, upgrade) => {
    it.each(['votes', 'types'])("keeps an old editor's words, while the new app %s", async (deed) => {
      const { name, person, sidesAfter } = await household({ text: words }, upgrade);
      const [ben, cleo] = [await world.person(name), await person()];
      await ben.tab(noNetwork, addFour);
      await (deed === 'votes' ? cleo.edit(() => ({ votes: 2 })) : cleo.tab(noNetwork, deleteTwo));
      const sides = (await sidesAfter(ben, cleo)).map((side) => side.toLowerCase());
      expect(sides).toEqual([deed === 'votes' ? '2 one two three four' : '1 one three four']);
    });
  });

  it("an added text loses to a program's words, also in an open editor", async () => {
    const { person, set, sidesAfter } = await household({}, (note) => ({ text: 'Write here', ...note }));
    const cleo = await person();
    await set({ text: 'my words' });
    await cleo.edit(() => ({ votes: 2 }));
    let isOnline = false;
    await cleo.tab(
      (url, send) => (isOnline ? send() : noNetwork(url, send)),
      async (cards) => {
        const draft = cards.draft('a');
        await draft.ready;
        const { shared } = new SharedText(draft);
        expect(String(shared)).toBe('Write here');
        isOnline = true;
        await expect.poll(() => String(shared), soon).toBe('my words');
        shared.insert(8, '!');
        await draft.close();
      },
    );
    expect(await sidesAfter(cleo)).toEqual(['2 my words!']);
  });

  it('an added text does not enter the typed words with a later edit of another field', async () => {
    const { name, person, sidesAfter } = await household({}, (note) => ({ text: 'Write here', ...note }));
    const [ben, cleo] = [await world.person(name), await person()];
    await ben.tab(noNetwork, addFour);
    await cleo.edit(() => ({ votes: 2 }));
    await cleo.sync();
    expect(await sidesAfter(ben)).toEqual(['2  four']);
    await cleo.edit(() => ({ votes: 3 }));
    // Under `text`, the vectors of that merge look like those of a conflict.
    const other = settings.resolver === 'text' ? ['3 Write here'] : [];
    expect(await sidesAfter(cleo, ben)).toEqual(['3  four', ...other]);
  });

  it('a moved text stays in conflict with the edit of somebody who had not seen its words', async () => {
    const { person, set, sidesAfter } = await household({ body: words }, moves);
    const ben = await person();
    await set({ body: `${words} four` });
    const cleo = await person();
    await ben.tab(noNetwork, deleteTwo);
    await cleo.edit(() => ({ votes: 2 }));
    expect(await sidesAfter(ben, cleo)).toEqual(['2 one three', '2 one two three four']);
    await ben.edit(({ text }) => ({ text: `${text} five` }));
    expect(await sidesAfter(ben, cleo)).toHaveLength(2);
  });
});
