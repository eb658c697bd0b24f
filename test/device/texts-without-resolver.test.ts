/** A document with a shared text merges by the rule `text` under every resolver but `last-write-wins`, and no other document does. */

import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../simulation/random.ts';
import type { Settings } from '../../src/sdk/device/device.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { admin } from '../client/scene.ts';
import { isLong } from '../runner/cases.ts';
import { noNetwork, RuledWorld, shownBy, soon, strategies } from './ruled-world.ts';
import { runTextStory, typeInto, wordsOf } from './text-stories.ts';
import { DeviceWorld } from './world.ts';

const merging = strategies.flatMap((strategy): Settings[] => [
  { strategy, resolver: 'merge' },
  { strategy, fields: { '*': 'latest' } },
]);
/** In the story 33, no device has the ancestors that the merge needs. */
const seeds = isLong ? Array.from({ length: 40 }, (_, at) => at + 1) : [1, 2, 5, 33];

describe('devices', () => {
  const world = new RuledWorld();

  /** Ann and Ben change the card `a` at the same time. */
  async function meet(settings: Settings, first: object, edit: (person: Person, at: number) => Promise<unknown>) {
    const { name, remote } = await world.board(settings, first);
    const people = [await world.person(name), await world.person(name)];
    for (const [at, person] of people.entries()) {
      await edit(person, at);
      world.letTimePass();
    }
    for (const person of people) await person.sync();
    return () => shownBy(remote);
  }
  type Person = Awaited<ReturnType<typeof world.person>>;

  describe.each([...strategies.map((strategy) => ({ strategy })), ...merging])('under %j', (settings) => {
    it.each(seeds)("keep everybody's words in the story %i", (seed) =>
      runTextStory(world, settings, new SeededRandom(seed), (name) =>
        Promise.all([0, 1, 2].map(() => world.person(name))),
      ),
    );
  });

  it.each([{}, { resolver: 'merge' }, { fields: { '*': 'latest' } }] as const)(
    'merge under a validation function and %j',
    async (settings) => {
      for (const seed of seeds)
        await runTextStory(world, settings, new SeededRandom(seed), async (name) => {
          await world.post(`/${name}`, { _id: '_design/rules', validate_doc_update: 'function () {}' });
          return Promise.all([0, 1, 2].map(() => world.person(name)));
        });
    },
  );

  it('leave the conflict of a document without a shared text', async () => {
    const shown = await meet({}, { text: 'milk' }, (person, at) => person.edit(() => ({ [`of${at}`]: 1 })));
    expect(await shown()).toHaveProperty('_conflicts');
  });

  it("take an app's own field `yjs` for no shared text", async () => {
    const first = { text: '1 apples', yjs: '13.6.27', more: { yjs: 'AAAA' } };
    const shown = await meet({ resolver: 'merge' }, first, (person, at) =>
      person.edit(() => ({ text: `${3 + 3 * at} apples` })),
    );
    expect(await shown()).toMatchObject({ yjs: first.yjs, _conflicts: [expect.any(String)] });
  });

  it('let the later text win under `last-write-wins`', async () => {
    const shown = await meet({ resolver: 'last-write-wins' }, { text: 'tea' }, (person, at) =>
      person.tab(noNetwork, (cards) => typeInto(cards, ({ shared }) => shared.insert(0, `w${at} `))),
    );
    await expect.poll(shown, soon).toEqual({ text: 'w1 tea', yjs: expect.any(String) });
  });
});

describe('three nodes', () => {
  const world = new DeviceWorld();
  const headers = {
    authorization: `Basic ${btoa(`${admin.name}:${admin.password}`)}`,
    'content-type': 'application/json',
  };

  function withWord(value: TextMembers, word: string): TextMembers {
    let changed = value;
    const draft = { value, change: (fields: TextMembers) => (changed = fields), subscribe: () => () => {} };
    new SharedText(draft, { author: () => '' }).shared.insert(0, `${word} `);
    return changed;
  }

  it.each([...strategies.map((strategy) => ({ strategy })), ...merging])(
    'merge the shared texts that each of them gets under %j',
    async (settings) => {
      const { name, remote } = await world.database(settings);
      const { device, notes } = world.phone('ann', name);
      await notes.put({ _id: 'a' });
      const first = withWord({}, 'tea');
      await notes.update('a', () => first);
      await notes.sent();
      await device.close();
      const { _rev: rev } = (await remote.get('a'))!;
      const words = ['green', 'hot', 'sweet'];
      const send = (path: string, at: number, init?: RequestInit) =>
        fetch(`${world.cluster.urls[at]}/${name}/${path}`, { ...init, headers });
      await Promise.all(
        words.map((word, at) => {
          const _revisions = { start: 3, ids: [`${at}`.repeat(32), rev.slice(2)] };
          const docs = [{ _id: 'a', _revisions, ...withWord(first, word) }];
          return send('_bulk_docs', at, { method: 'POST', body: JSON.stringify({ docs, new_edits: false }) });
        }),
      );
      for (const at of words.keys()) {
        const shown = async () => {
          const { _conflicts, text } = (await (await send('a?conflicts=true', at)).json()) as Record<string, unknown>;
          return { _conflicts, words: wordsOf(text).sort() };
        };
        await expect.poll(shown, soon).toEqual({ words: [...words, 'tea'] });
      }
    },
  );
});
