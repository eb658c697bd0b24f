/** Random stories of people who edit one shared text and one plain field `text` offline, in a database without the resolver `text`. */

import { expect } from 'vitest';
import type { SeededRandom } from '../../simulation/random.ts';
import type { Settings } from '../../src/sdk/device/device.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import { type Cards, noNetwork, type RuledWorld, shownBy, soon } from './ruled-world.ts';

type Person = Awaited<ReturnType<RuledWorld['person']>>;

export const wordsOf = (text: unknown) => String(text).split(/\s+/).filter(Boolean);

/** Edits the shared text of the card `a`. */
export async function typeInto(cards: Cards, edit: (text: SharedText) => void): Promise<void> {
  const draft = cards.draft('a');
  await draft.ready;
  const text = new SharedText(draft, { author: () => '' });
  edit(text);
  text.close();
  await draft.close();
}

/**
 * The card `a` ends without a conflict, and has each word once that somebody typed and nobody deleted. Each side of the card `b` has
 * a text that somebody wrote.
 */
export async function runTextStory(
  world: RuledWorld,
  settings: Settings,
  random: SeededRandom,
  openPeople: (name: string) => Promise<Person[]>,
): Promise<void> {
  const { name, remote } = await world.board(settings, { text: 'first last ' });
  await remote.put({ _id: 'b', text: '1 apples' });
  const people = await openPeople(name);
  const [words, amounts] = [new Set(['first', 'last']), ['1 apples']];
  const own: Record<string, number> = {};
  const type = (step: number) => (text: SharedText) => {
    const starts = Array.from(String(text.shared).matchAll(/\S+ /g), ({ index }) => index);
    text.shared.insert(random.pick([0, ...starts]), `w${step} `);
    words.add(`w${step}`);
  };
  const erase = (text: SharedText) => {
    const found = [...String(text.shared).matchAll(/(w\d+) /g)];
    if (found.length === 0) return;
    const { 0: spaced, 1: word, index } = random.pick(found);
    text.shared.delete(index, spaced.length);
    words.delete(word!);
  };
  await people[0]!.tab(noNetwork, (cards) => typeInto(cards, type(0)));
  for (let step = 1; step <= 16; step++) {
    const person = random.pick(people);
    const field = `of${people.indexOf(person)}`;
    await random.pick([
      () => person.sync(),
      () => person.sync(),
      () => person.tab(noNetwork, (cards) => typeInto(cards, type(step))),
      () => person.tab(noNetwork, (cards) => typeInto(cards, type(step))),
      () => person.tab(noNetwork, (cards) => typeInto(cards, erase)),
      () => {
        own[field] = step;
        return person.edit(() => ({ [field]: step }));
      },
      () => {
        amounts.push(`${step} apples`);
        return person.tab(noNetwork, (cards) => cards.update('b', () => ({ text: amounts.at(-1)! })));
      },
    ])();
  }
  const summaryOf = ({ text, yjs, ...fields }: Record<string, unknown>) => ({ ...fields, words: wordsOf(text).sort() });
  const shownByAll = async () => {
    for (const person of people) expect(await person.sync()).toEqual([]);
    return (await Promise.all([shownBy(remote), ...people.map((person) => person.shown())])).map(summaryOf);
  };
  await expect.poll(shownByAll, soon).toEqual([remote, ...people].map(() => ({ ...own, words: [...words].sort() })));
  const sides = [await remote.get('b')];
  for await (const conflict of remote.conflicts()) sides.push(...conflict.sides.map(({ document }) => document));
  for (const side of sides) expect(amounts).toContain(side!.text);
}
