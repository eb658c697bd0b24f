/**
 * The law: only people change formats. Yjs makes that hard, because each editor removes the format marks that look
 * needless after a change has arrived. A long run tries more stories.
 */

import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { toBase64 } from 'lib0/buffer';
import { afterEach, expect, it, vi } from 'vitest';
import { encodeStateAsUpdate, mergeUpdates, type Text } from 'yjs';
import {
  cloneYjsDoc,
  createEmptyYjsDoc,
  decodeStoredYjsState,
  yjsDocHasAllEditsOf,
  yjsDocToBodyFields,
} from '../../src/core/document/text/shared-text.ts';
import type { LiveEditor } from '../end-to-end/live-editors.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { closeAll, open, openTwo, type World } from './live-world.ts';

afterEach(closeAll);

const numRuns = sizeOfRun(10, 200);
const soon = { interval: 2, timeout: 5_000 };
const limits = { pauseMs: 1, waitMsMax: 1, beatMs: 60_000 };

const words = 600;

const strokes = fc.array(
  fc.record({
    kind: fc.constantFrom('type', 'format', 'format', 'delete'),
    at: fc.nat(),
    length: fc.integer({ min: 1, max: 9 }),
    format: fc.constantFrom<object>({ bold: true }, { bold: null }, { color: 'red' }, { color: 'blue' }),
  }),
  { minLength: 1, maxLength: 400, size: 'max' },
);
type Strokes = typeof strokes extends fc.Arbitrary<infer Value> ? Value : never;

/** A new colour puts its mark before the old one, where it looks needless until the old one is deleted. */
const eachWordIn = (color: string): Strokes =>
  Array.from({ length: words }, (_, word) => ({
    kind: 'format',
    at: 6 * word,
    length: 5,
    format: { color },
  }));

/** Makes one change of many strokes, as pasting or "replace all" does. */
function change(text: Text, all: Strokes): void {
  text.doc!.transact(() => {
    for (const { at, format, kind, length } of all) {
      const place = at % (text.length + 1);
      const reach = Math.min(length, text.length - place);
      if (kind === 'type') text.insert(place, 'tea '.repeat(length), { ...format });
      else if (kind === 'format') text.format(place, reach, format);
      else text.delete(place, reach);
    }
  });
}

function lettersOf(text: Text | undefined): string {
  const parts: readonly { insert: string; attributes?: Record<string, unknown> }[] = text?.toDelta() ?? [];
  return parts
    .map(({ attributes, insert }) => insert.replace(/./gs, `$&(${attributes?.bold} ${attributes?.color})`))
    .join('');
}

async function storedLetters({ app }: World, id: string): Promise<string> {
  return lettersOf(decodeStoredYjsState((await app.request('GET', `/pages/${id}`)).json)?.getText('text'));
}

/** A node reads the messages of an editor in order, so the presence arrives behind all earlier edits. */
async function heard({ doc, provider }: LiveEditor, by: LiveEditor): Promise<void> {
  const marker = randomUUID();
  provider.awareness.setLocalState({ mark: marker });
  await expect.poll(() => by.provider.awareness.getStates().get(doc.clientID)?.mark, soon).toBe(marker);
}

it.each(['the same', 'another'])(
  'a change keeps its formats while somebody watches at %s node',
  { timeout: 60_000 + numRuns * 2_000 },
  async (where) => {
    const [here, there] = await openTwo({ limits });
    const story = fc.property(strokes, strokes, async (first, second) => {
      const id = randomUUID();
      const [writer, watcher] = [here.edit(id), (where === 'another' ? there : here).edit(id)];
      await heard(watcher, writer);
      writer.text.insert(0, 'toast '.repeat(words));
      for (const each of [first, second]) {
        change(writer.text, each);
        const wanted = lettersOf(writer.text);
        await expect.poll(() => lettersOf(watcher.text), soon).toBe(wanted);
        await expect.poll(() => storedLetters(here, id), soon).toBe(wanted);
        await expect.poll(() => yjsDocHasAllEditsOf(writer.doc, watcher.doc), soon).toBe(true);
        expect(lettersOf(writer.text)).toBe(wanted);
      }
      for (const editor of [writer, watcher]) editor.close();
    });
    await fc.assert(story, {
      numRuns,
      endOnFailure: true,
      examples: [[eachWordIn('red'), eachWordIn('blue')]],
    });
  },
);

/** A stored text that two people have both made bold, so that it has each mark twice. */
async function boldTwice({ app }: World): Promise<string> {
  const doc = createEmptyYjsDoc();
  doc.getText('text').insert(0, 'tea\r\ntoast');
  const copies = [cloneYjsDoc(doc), cloneYjsDoc(doc)];
  for (const copy of copies) copy.getText('text').format(0, 3, { bold: true });
  const yjs = toBase64(mergeUpdates(copies.map((copy) => encodeStateAsUpdate(copy))));
  return (await app.request('PUT', '/pages/list', { text: 'tea\r\ntoast', yjs })).json.rev;
}

it('an editor that removes needless marks causes no revision', async () => {
  const world = await open({ limits });
  const _rev = await boldTwice(world);
  const [one, other] = [world.edit('list'), world.edit('list')];
  await expect.poll(one.read, soon).toBe('tea\ntoast');
  await heard(one, other);
  await world.liveDocuments.close();
  expect(await world.stored('list')).toMatchObject({ _rev, text: 'tea\r\ntoast' });
});

it('an editor that removes marks with an effect causes one', async () => {
  const world = await open({ limits });
  await boldTwice(world);
  const { read, text } = world.edit('list');
  await expect.poll(read, soon).toBe('tea\ntoast');
  text.format(0, 3, { bold: null });
  await expect.poll(() => storedLetters(world, 'list'), soon).toBe(lettersOf(text));
});

it('a reader is refused for an edit, and not for needless marks', async () => {
  const world = await open({ limits });
  await boldTwice(world);
  const rule = "function () { throw { forbidden: 'Only for reading.' }; }";
  await world.app.request('PUT', '/pages/_design/rules', { validate_doc_update: rule });
  const told = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const [reader, other] = [world.edit('list'), world.edit('list')];
  await expect.poll(reader.read, soon).toBe('tea\ntoast');
  await heard(reader, other);
  await heard(other, reader);
  expect(told).not.toHaveBeenCalled();
  reader.text.format(0, 3, { bold: null });
  await expect.poll(() => told.mock.calls.join(), soon).toContain('Only for reading.');
});

it('a write over HTTP keeps the formats, and a new word gets that of the one that it replaces', async () => {
  const world = await open();
  const word = fc.record({
    attributes: fc.constantFrom({}, { bold: true }, { color: 'red' }, { bold: true, color: 'blue' }),
    isShort: fc.boolean(),
    fate: fc.constantFrom('kept', 'replaced', 'deleted'),
  });
  const story = fc.property(fc.array(word, { minLength: 1, maxLength: 12 }), async (all) => {
    const [id, before, after] = [randomUUID(), createEmptyYjsDoc(), createEmptyYjsDoc()];
    for (const [at, { attributes, fate, isShort }] of all.entries()) {
      const old = isShort ? String.fromCharCode(97 + at) : `old${at}`;
      const add = (text: Text, insert: string) =>
        text.applyDelta([
          { retain: text.length },
          { insert, attributes: { ...attributes } },
          { insert: `, and${at}:` },
        ]);
      add(before.getText('text'), old);
      add(after.getText('text'), { kept: old, replaced: `new${at}`, deleted: '' }[fate]);
    }
    const { json } = await world.app.request('PUT', `/pages/${id}`, yjsDocToBodyFields(before));
    await world.app.request('PUT', `/pages/${id}`, { _rev: json.rev, text: yjsDocToBodyFields(after).text });
    expect(await storedLetters(world, id)).toBe(lettersOf(after.getText('text')));
  });
  await fc.assert(story, { numRuns: numRuns * 5 });
});
