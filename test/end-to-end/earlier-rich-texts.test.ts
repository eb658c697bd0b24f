/** A device of 0.5.0, compiled from git's history, merges rich texts by its own code, and still agrees with this release. */

import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { clashesIn } from '../conformance/rich-text-story.ts';
import { LoneNode } from '../device/lone-node.ts';
import { blockCommands, editInTiptap, typing } from '../support/tiptap.ts';
import { releasedLibrary } from './build.ts';

const soon = { interval: 5, timeout: 10_000 };

it.for(['earlier', 'present'])(
  'comes to one revision when the %s device merges a converted text',
  { timeout: 60_000 },
  async (away, context) => {
    const path = releasedLibrary('0.5.0', 'device');
    if (path === undefined)
      return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
    const openEarlier: typeof openDevice = (await import(pathToFileURL(path).href)).openDevice;
    const lone = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'text' });
    await lone.post('/notes', { _id: 'a', text: 'Plan\nBuy tea' });
    async function person(open: typeof openDevice) {
      const line = { isCut: false };
      const fetch: typeof lone.fetch = (url, init) =>
        line.isCut ? Promise.reject(new TypeError('no network')) : lone.fetch(url, init);
      const device = open('http://localhost', { storage: memoryStorage(), fetch });
      onTestFinished(() => device.close());
      const notes = device.database<TextMembers>('notes', { resolver: 'text' });
      await notes.synced();
      const draft = notes.draft('a');
      await draft.ready;
      const text = new SharedText(draft, { author: () => 'Ann' });
      text.makeRich();
      return { line, notes, draft, doc: text.doc };
    }
    const people = [await person(openEarlier), await person(openDevice)];
    const [late, early] = away === 'earlier' ? people : people.toReversed();
    late!.line.isCut = true;
    editInTiptap(late!.doc, [0, 4], typing('s'));
    editInTiptap(late!.doc, [1, 7], typing(' and ham'));
    await late!.draft.close();
    editInTiptap(early!.doc, [1, 0], blockCommands.heading);
    await early!.draft.close();
    await early!.notes.sent();
    await expect.poll(async () => (await lone.sidesOf('a')).length, soon).toBe(1);
    late!.line.isCut = false;
    await late!.notes.sent();
    await expect.poll(() => lone.sidesOf('a'), soon).toMatchObject([{ text: 'Plans\nBuy tea' }]);
    const [stored] = await lone.sidesOf<{ _rev: string }>('a');
    for (const { notes } of people)
      await expect.poll(async () => (await notes.get('a'))?._rev, soon).toBe(stored!._rev);
    // A merge of 0.5.0 records no lost words.
    expect(clashesIn(stored)).toEqual(away === 'earlier' ? [] : [['', 'and ham']]);
  },
);
