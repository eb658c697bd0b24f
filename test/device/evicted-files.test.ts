/**
 * A file that only this device had has left its storage, as when a tab of an older release trims the cache.
 * The law: the edit goes to a node without that file only if the app says so, and is listed until then.
 */

import { describe, expect, it } from 'vitest';
import type { Settings } from '../../src/sdk/client/types/client-types.ts';
import { type Cards, editCard, fields, noNetwork, RuledWorld } from './ruled-world.ts';

const world = new RuledWorld();
const validate_doc_update = 'function () { throw { forbidden: "closed" }; }';

describe.for<[string, Settings]>([
  ['without rules', {}],
  ['under merge', { strategy: 'leaderless', resolver: 'merge' }],
  ['under fields', { strategy: 'multi-leader', fields }],
])('%s', ([, settings]) => {
  it.for([
    ['unsent', 'adds'],
    ['unsent', 'replaces'],
    ['unsent', 'begins with'],
    ['refused', 'adds'],
    ['refused', 'replaces'],
    ['refused', 'begins with'],
    ['deleted', 'adds'],
    ['deleted', 'replaces'],
    ['lost', 'adds'],
    ['lost', 'replaces'],
  ])('an edit that is %s, and %s a file that has gone, is listed whole', async ([state, kind]) => {
    const { name, remote } = await world.emptyBoard(settings);
    if (kind !== 'begins with') await remote.put({ _id: 'a', title: 'old' });
    if (kind === 'replaces') await remote.attach((await remote.get('a'))!, 'photo', new Blob(['dog']));
    const asJson = { headers: { accept: 'application/json' } };
    const backup = await (await world.fetch(`/${name}/a?revs=true&attachments=true`, asJson)).json();
    const ann = await world.person(name);
    const spaces = new Set<string>();
    const { setFile } = ann.storage;
    ann.storage.setFile = (space, ...rest) => setFile(spaces.add(space) && space, ...rest);
    await ann.tab(noNetwork, async (cards) => {
      await editCard(cards, () => ({ title: 'new' }));
      await cards.attach((await cards.get('a'))!, 'photo', new Blob(['cat']));
      if (state === 'deleted') await cards.remove((await cards.get('a'))!);
    });
    if (state === 'lost') {
      await ann.sync();
      await world.client.deleteDatabase(name);
      await world.client.createDatabase(name, settings);
      await world.post(`/${name}/_bulk_docs`, { new_edits: false, docs: [backup] });
    } else if (state !== 'unsent') {
      const design = await remote.put({ _id: '_design/rules', validate_doc_update } as never);
      expect(await ann.sync()).toMatchObject([{ error: 'forbidden' }]);
      await remote.remove(design);
    }
    for (const space of spaces) for (const { hash } of await ann.storage.files(space)) await setFile(space, hash);

    const before = await remote.get('a');
    const retry = (withoutMissingAttachments: boolean) => async (cards: Cards) => {
      await cards.synced();
      for (const each of cards.sync.refused) await cards.retry(each.deletedEdit ?? each, { withoutMissingAttachments });
    };
    for (let round = 0; round < 2; round++) {
      await ann.tab(undefined, retry(false));
      const document = { title: 'new', _attachments: { photo: { length: 3 } } };
      expect(await ann.sync()).toMatchObject([{ error: 'missing_stub', document }]);
      expect(await remote.get('a')).toEqual(before);
    }
    await ann.tab(undefined, retry(true));
    expect(await ann.sync()).toEqual([]);
    expect(await remote.get('a', { conflicts: true })).toEqual({ _id: 'a', _rev: expect.any(String), title: 'new' });
  });
});
