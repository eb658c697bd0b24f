/** Rich texts and documents without a history, at nodes and on devices. text-law.test.ts has their merges in random stories. */

import * as fc from 'fast-check';
import { toBase64 } from 'lib0/buffer';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Doc, encodeStateAsUpdate, UndoManager } from 'yjs';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { listConcurrentLineEdits } from '../../src/core/document/text/concurrent-line-edits.ts';
import { yjsStateForCopy } from '../../src/core/document/text/copied-state.ts';
import { attachCrdtState, decodeStoredYjsState } from '../../src/core/document/text/shared-text.ts';
import { mergeTextFields } from '../../src/core/document/text/text-merge.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';
import { openNode } from '../../src/node.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { LoneNode } from '../device/lone-node.ts';
import { blocksOf, element, paragraph, textOfBlock } from '../support/rich-texts.ts';
import { closeAll, open, type World } from './live-world.ts';
import { openText } from './rich-text-story.ts';

afterEach(closeAll);

const soon = { interval: 2, timeout: 10_000 };
const words = 'Plan\nBuy tea';
const markup = '<heading level="2">Plan</heading><paragraph>Buy <bold>tea</bold></paragraph>';

function writePlan<Editor extends { readonly doc: Doc }>(editor: Editor): Editor {
  const heading = element('heading', 'Plan');
  heading.setAttribute('level', 2 as never);
  editor.doc.transact(() => {
    blocksOf(editor.doc).push([heading, paragraph('Buy tea')]);
    textOfBlock(editor.doc, 1).format(4, 3, { bold: {} });
  });
  return editor;
}

const stateOf = (doc: Doc) => toBase64(encodeStateAsUpdate(doc));
const markupOf = (body: object | undefined) => String(blocksOf(decodeStoredYjsState({ ...body })!));
const merge = (before: object | undefined, ...sides: readonly (object | undefined)[]) =>
  mergeTextFields(sides as JsonObject[], { bodies: [{ ...before }] }, digest) as TextMembers | 'conflict';

describe('an open rich text', () => {
  it('has each block on a line of its own, at any depth and in any fragment', () => {
    const { doc, draft } = openText('Ann');
    const items = ['milk', 'eggs'].map((item) => element('listItem', paragraph(item)));
    const broken = element('paragraph', 'a', element('hardBreak'), 'b ', element('image'), 'c');
    blocksOf(doc).push([element('bulletList', ...items), element('paragraph'), broken]);
    doc.getXmlFragment('body').push([paragraph('first')]);
    doc.getArray('shapes').push(['no word']);
    expect(draft.value?.text).toBe('first\nmilk\neggs\na\nb c');
  });

  it('shows the changes between any two versions, and restores each with its formats', async () => {
    const edit = fc.record({ kind: fc.constantFrom('add', 'drop', 'type', 'cut'), place: fc.nat() });
    const story = fc.property(fc.array(edit, { maxLength: 6 }), fc.nat(), fc.nat(), (edits, one, other) => {
      let text = writePlan(openText('p0'));
      const seen = [{ words: '', markup: '' }];
      const look = () => seen.push({ words: text.draft.value!.text!, markup: String(blocksOf(text.doc)) });
      look();
      for (const [at, { kind, place }] of edits.entries()) {
        text = openText(`p${at + 1}`, text.draft.value);
        const blocks = blocksOf(text.doc);
        const index = place % blocks.length;
        if (kind === 'type') textOfBlock(text.doc, index).insert(1, ` new${at} `, { italic: {} });
        else if (kind === 'cut' && textOfBlock(text.doc, index).length > 1) textOfBlock(text.doc, index).delete(0, 1);
        else if (kind === 'drop' && blocks.length > 1) blocks.delete(index);
        else blocks.insert(index, [paragraph(`line${at}`)]);
        look();
      }
      expect(text.versions().map(({ by }) => by)).toEqual(seen.slice(1).map((_, at) => [`p${at}`]));
      const version = 1 + (one % (seen.length - 1));
      const since = other % version;
      const changes = text.changes({ since, version });
      const without = (change: string) => changes.flatMap((each) => (each.change === change ? [] : each.text)).join('');
      expect([without('added'), without('removed')]).toEqual([seen[since]!.words, seen[version]!.words]);
      text.restore(version);
      expect({ words: text.draft.value?.text, markup: markupOf(text.draft.value) }).toEqual(seen[version]);
    });
    await fc.assert(story, { numRuns: 40 });
  });

  it('names who added and who removed a word', () => {
    const ben = openText('Ben', writePlan(openText('Ann')).draft.value);
    textOfBlock(ben.doc, 1).delete(0, 3);
    textOfBlock(ben.doc, 1).insert(0, 'Make');
    expect(ben.changes({ since: 1, version: 2 }).filter(({ change }) => change)).toEqual([
      { text: 'Buy', change: 'removed', by: 'Ben' },
      { text: 'Make', change: 'added', by: 'Ben' },
    ]);
  });

  it('has the blocks of two people who have created it apart', () => {
    const [ann, ben] = [writePlan(openText('Ann')), openText('Ben')];
    blocksOf(ben.doc).push([paragraph('Ham')]);
    const merged = merge(undefined, ann.draft.value, ben.draft.value) as TextMembers;
    expect(merged.text!.split('\n').sort()).toEqual(['Buy tea', 'Ham', 'Plan']);
    expect(merge(undefined, ann.draft.value, { text: 'Ham' })).toBe('conflict');
  });

  it('leaves `text` to an app that writes a plain text beside it', () => {
    const ann = writePlan(openText('Ann'));
    const ben = openText('Ben', ann.draft.value);
    ann.replace('Title');
    ben.draft.change(ann.draft.value!);
    textOfBlock(ben.doc, 0).insert(4, 's');
    expect([ann.draft.value?.text, markupOf(ann.draft.value)]).toEqual(['Title', markup]);
    expect(ben.draft.value?.text).toBe('Title');
  });

  it('is merged as a plain text when a replicating client writes a `text` of its own', () => {
    const yjs = stateOf(writePlan({ doc: new Doc() }).doc);
    const [before, ...sides] = ['a b', 'x a b', 'a b y'].map((text) => ({ text, yjs }));
    const merged = mergeTextFields(sides, { bodies: [before!], text: 'a b' }, digest) as TextMembers;
    expect([merged.text, markupOf(merged)]).toEqual(['x a b y', markup]);
  });

  it('does not grow by a clash with each edit of an app that writes its own `text` into the draft', () => {
    const { doc, draft } = writePlan(openText('Ann'));
    for (let typed = 0; typed < 120; typed++) {
      textOfBlock(doc, 0).insert(0, 'x');
      draft.change({ ...draft.value, text: String(blocksOf(doc)) });
    }
    expect(listConcurrentLineEdits(doc).size).toBeLessThanOrEqual(100);
    expect(draft.value?.text).toBe(markupOf(draft.value));
  });

  it('opens what an earlier release has stored without a write, and gets its words with the next edit', () => {
    const stored = { text: '', yjs: stateOf(writePlan({ doc: new Doc() }).doc) };
    const { doc, draft, isGuessed } = openText('Ann', stored);
    expect([String(blocksOf(doc)), isGuessed, draft.value]).toEqual([markup, false, stored]);
    textOfBlock(doc, 0).insert(4, 's');
    expect(draft.value?.text).toBe('Plans\nBuy tea');
  });

  it('has its words once after an earlier release has copied them into the plain text', () => {
    const ann = writePlan(openText('Ann'));
    const [before, older] = [ann.draft.value, decodeStoredYjsState({ ...ann.draft.value })!];
    older.getText('text').insert(0, words);
    textOfBlock(older, 0).insert(0, 'Our ');
    textOfBlock(ann.doc, 1).insert(0, 'Go! ');
    expect(merge(before, ann.draft.value, { text: words, yjs: stateOf(older) })).toMatchObject({
      text: 'Our Plan\nGo! Buy tea',
    });
  });

  it('leaves `text` to a plain text until that one is emptied', () => {
    const ann = openText('Ann', { text: 'Title' });
    expect(writePlan(ann).draft.value?.text).toBe('Title');
    ann.replace('');
    expect(ann.draft.value?.text).toBe(words);
  });

  it.each(['passes on', 'drops'])('keeps the line of a replicating client that %s the state as a clash', (how) => {
    const ann = writePlan(openText('Ann'));
    ann.draft.change({ ...(how === 'passes on' && ann.draft.value), text: 'Plan\nBuy ham' });
    textOfBlock(ann.doc, 0).insert(4, 's');
    expect(ann.draft.value?.text).toBe('Plans\nBuy tea');
    expect([...openText('Ben', ann.draft.value).clashes.values()]).toEqual([{ sides: ['Buy tea', 'Buy ham'] }]);
  });

  it('merges with a side that has left the text alone, and not with one that has erased or replaced it', () => {
    const ann = writePlan(openText('Ann'));
    const before = ann.draft.value;
    textOfBlock(ann.doc, 0).insert(4, 's');
    const typed = ann.draft.value;
    for (const side of [before, { text: words }]) expect(merge(before, typed, side)).toEqual(typed);
    for (const side of [{ text: words, yjs: null }, { text: 'Ham' }, { ...before, text: 'Ham' }])
      expect(merge(before, typed, side)).toBe('conflict');
  });

  it('is copied with its formats and without its deleted words', () => {
    const ann = writePlan(openText('Ann'));
    blocksOf(ann.doc).push([paragraph('SECRET')]);
    blocksOf(ann.doc).delete(2);
    const yjs = yjsStateForCopy({ ...ann.draft.value })!;
    expect([markupOf({ yjs }), /SECRET|Ann/.test(atob(yjs))]).toEqual([markup, false]);
    expect(yjsStateForCopy({ yjs })).toBe(yjs);
  });
});

describe('a rich text at a node', () => {
  async function typedPlan() {
    const world = await open();
    const editor = world.edit('a');
    editor.provider.awareness.setLocalState({ user: { name: 'Ann' } });
    writePlan(editor);
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: words });
    return { world, editor };
  }
  const read = async ({ app }: World) => (await app.request('GET', '/pages/a')).json;
  const put = async (world: World, fields: object) =>
    world.app.request('PUT', '/pages/a', { _rev: (await read(world))._rev, ...fields });

  it('has a history with its words and authors', async () => {
    const { world } = await typedPlan();
    expect((await world.app.request('GET', '/pages/_collaborate/a?version=1&since=0')).json).toMatchObject({
      by: ['Ann'],
      time: expect.any(String),
      text: words,
      changes: [{ text: 'Plan', change: 'added', by: 'Ann' }, { text: '\n' }, { text: 'Buy ' }, { text: 'tea' }],
    });
  });

  it('outlasts writes of other fields, and refuses other words', async () => {
    const { editor, world } = await typedPlan();
    const { yjs } = await read(world);
    for (const fields of [{ text: words, yjs }, { text: words }, { yjs }, {}]) {
      expect((await put(world, { ...fields, title: 'new' })).status).toBe(201);
      const stored = await read(world);
      expect([stored.text, markupOf(stored)]).toEqual([words, markup]);
    }
    // A thread takes the long one.
    for (const fields of [{ text: '', yjs }, { text: 'Ham', yjs }, { text: 'Ham '.repeat(5_000) }, { text: 7 }])
      expect(await put(world, fields)).toMatchObject({
        status: 400,
        json: { reason: expect.stringContaining('rich') },
      });
    textOfBlock(editor.doc, 0).insert(4, 's');
    await expect.poll(() => read(world), soon).toMatchObject({ text: 'Plans\nBuy tea', title: 'new' });
  });

  it('takes the state of an earlier release, and an earlier revision', async () => {
    const { editor, world } = await typedPlan();
    const first = await read(world);
    const older = decodeStoredYjsState(first)!;
    textOfBlock(older, 1).delete(3, 4);
    await put(world, { text: '', yjs: stateOf(older) });
    expect(await read(world)).toMatchObject({ text: 'Plan\nBuy' });
    await expect.poll(() => String(textOfBlock(editor.doc, 1)), soon).toBe('Buy');
    await put(world, { text: first.text, yjs: first.yjs });
    await expect.poll(() => String(blocksOf(editor.doc)), soon).toBe(markup);
  });

  it.each([true, false])('leaves `text` to a program that sends its own states (rule `text`: %s)', (always) => {
    const { doc } = writePlan({ doc: new Doc() });
    let stored: Uint8Array | undefined;
    for (const text of ['One', 'Two', 'Three']) {
      textOfBlock(doc, 0).insert(0, text);
      stored = attachCrdtState(Buffer.from(JSON.stringify({ text, yjs: stateOf(doc) })), stored, { always, digest });
      const body = JSON.parse(Buffer.from(stored).toString());
      expect([body.text, markupOf(body)]).toEqual([text, String(blocksOf(doc))]);
      expect(openText('Ann', body).clashes.size).toBe(0);
    }
  });

  it('names the cause when its blocks are nested too deeply for a copy', async () => {
    const world = await open();
    const { doc, draft } = writePlan(openText('Ann'));
    doc.transact(() => {
      for (let [parent, depth] = [blocksOf(doc), 0]; depth < 5_000; depth++) {
        const child = element('blockquote');
        parent.push([child]);
        parent = child;
      }
    });
    await world.app.request('PUT', '/pages/a', draft.value);
    expect(await put(world, { text: words, yjs: null })).toMatchObject({
      status: 400,
      json: { reason: expect.stringContaining('nested') },
    });
  });

  it('keeps the line of a replicated revision as a clash', async () => {
    const { editor, world } = await typedPlan();
    const stored = await read(world);
    const [start, parent] = stored._rev.split('-');
    const _revisions = { start: Number(start) + 1, ids: ['a'.repeat(32), parent] };
    const docs = [{ ...stored, _rev: `${_revisions.start}-${_revisions.ids[0]}`, _revisions, text: 'Plan\nHam' }];
    await world.app.request('POST', '/pages/_bulk_docs', { docs, new_edits: false });
    await expect
      .poll(() => [...listConcurrentLineEdits(editor.doc).values()], soon)
      .toEqual([{ sides: ['Buy tea', 'Ham'] }]);
    expect(String(blocksOf(editor.doc))).toBe(markup);
  });

  it('loses its history and not its formats to `"yjs": null`, and no old state brings the history back', async () => {
    const { editor, world } = await typedPlan();
    blocksOf(editor.doc).push([paragraph('SECRET')]);
    await expect.poll(() => read(world), soon).toMatchObject({ text: `${words}\nSECRET` });
    blocksOf(editor.doc).delete(2);
    await expect.poll(() => read(world), soon).toMatchObject({ text: words });
    const { yjs } = await read(world);
    const closed = new Promise((resolve) => editor.provider.on('connection-close', (event) => resolve(event?.code)));
    await put(world, { text: words, yjs: null });
    expect(await closed).toBe(4404);
    const next = world.edit('a');
    await expect.poll(() => String(blocksOf(next.doc)), soon).toBe(markup);
    textOfBlock(next.doc, 0).insert(4, 's');
    await expect.poll(() => read(world), soon).toMatchObject({ text: 'Plans\nBuy tea' });
    for (const between of [{}, { text: words, yjs: null }, { text: 'plain', yjs: null }]) {
      await put(world, between);
      await put(world, { text: words, yjs });
      const stored = await read(world);
      expect([stored.text, markupOf(stored), atob(stored.yjs).includes('SECRET')]).toEqual([words, markup, false]);
    }
  });

  it('is emptied by a deletion, after which the document can come back, or have a plain text', async () => {
    const { editor, world } = await typedPlan();
    const { text, yjs } = await read(world);
    await put(world, { _deleted: true });
    await expect.poll(() => blocksOf(editor.doc).length, soon).toBe(0);
    await world.app.request('PUT', '/pages/a', { text, yjs });
    await expect.poll(() => String(blocksOf(editor.doc)), soon).toBe(markup);
    textOfBlock(editor.doc, 0).insert(4, 's');
    await expect.poll(() => read(world), soon).toMatchObject({ text: 'Plans\nBuy tea' });
    await put(world, { _deleted: true });
    await expect.poll(() => blocksOf(editor.doc).length, soon).toBe(0);
    await world.app.request('PUT', '/pages/a', { text: 'plain' });
    await expect.poll(editor.read, soon).toBe('plain');
  });
});

describe('a rich text on a device', () => {
  const lone = new LoneNode();
  beforeAll(async () => {
    lone.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
  });
  afterAll(() => lone.node.close());

  async function device(name: string) {
    await lone.client.createDatabase(name, { strategy: 'multi-leader', resolver: 'text' });
    const phone = lone.phone(name);
    await phone.notes.synced();
    const draft = phone.notes.draft('a');
    await draft.ready;
    const text = writePlan(new SharedText(draft, { author: () => 'Ann' }));
    await draft.flush();
    return { ...phone, draft, text };
  }

  it('refuses a save of other words, and a draft goes on after one', async () => {
    const { draft, notes, text } = await device('saves');
    await expect(notes.update('a', (now) => ({ ...now, text: 'Ham' }))).rejects.toThrow('rich text');
    await expect(notes.save((await notes.get('a'))!, { text: 'Ham' })).rejects.toThrow('rich text');
    await notes.update('a', (now) => ({ ...now, title: 'new' }));
    draft.change({ text: 'Plan\nHam' });
    await draft.flush();
    textOfBlock(text.doc, 0).insert(4, 's');
    await draft.close();
    await notes.sent();
    expect(await lone.client.database('saves').get('a')).toMatchObject({ title: 'new', text: 'Plans\nBuy tea' });
    expect([...text.clashes.values()]).toEqual([{ sides: ['Buy tea', 'Ham'] }]);
  });

  it('keeps its unsent edits when the draft then saves other words', async () => {
    const { draft, notes, offline, text } = await device('unsent');
    await notes.sent();
    await offline(async () => {
      for (const letter of 'sn') {
        textOfBlock(text.doc, 0).insert(4, letter);
        await draft.flush();
        await expect.poll(() => notes.sync.state, soon).toBe('offline');
      }
      text.close();
      draft.change({ text: 'Ham' });
      await draft.close();
    });
    expect((await notes.get('a'))?.text).toBe('Planns\nBuy tea');
  });

  it('loses its history and not its formats while it is open', async () => {
    const { draft, notes, text } = await device('erased');
    blocksOf(text.doc).push([paragraph('SECRET')]);
    blocksOf(text.doc).delete(2);
    await draft.flush();
    const before = draft.value;
    await notes.update('a', (now) => ({ ...now, yjs: null }));
    await expect.poll(() => draft.value, soon).not.toBe(before);
    expect(String(blocksOf(text.doc))).toBe(markup);
    textOfBlock(text.doc, 0).insert(4, 's');
    await draft.close();
    await notes.sent();
    const stored = (await lone.client.database<Required<TextMembers>>('erased').get('a'))!;
    expect([stored.text, atob(stored.yjs).includes('SECRET')]).toEqual(['Plans\nBuy tea', false]);
  });

  it('moves to another database with its formats', async () => {
    const { device: phone, draft, notes } = await device('source');
    await draft.close();
    await lone.client.createDatabase('target', { strategy: 'multi-leader', resolver: 'text' });
    await notes.move('a', phone.database('target'));
    expect(markupOf(await lone.client.database('target').get('a'))).toBe(markup);
  });
});

describe('a whiteboard without a history', () => {
  const [shapes, movesOfShape] = [10, 30];

  function drag(doc: Doc, shape: number): void {
    for (let x = 0; x < movesOfShape; x++) doc.getMap('shapes').set(`shape${shape}`, { x, y: shape, color: 'green' });
  }

  const plain = new Doc();
  for (let shape = 0; shape < shapes; shape++) drag(plain, shape);
  const expectSmall = (body: TextMembers | undefined) => {
    expect(
      decodeStoredYjsState({ ...body })!
        .getMap('shapes')
        .toJSON(),
    ).toEqual(plain.getMap('shapes').toJSON());
    expect(body!.yjs!.length).toBeLessThan(stateOf(plain).length + 400);
  };

  it('stays as small as in Yjs alone through merges, also beside an undo stack and for a person who has not chosen it', () => {
    const ann = openText('Ann', undefined, { history: false });
    const undo = new UndoManager(ann.doc.getMap('shapes'), { captureTimeout: 0 });
    drag(ann.doc, 0);
    const ben = openText('Ben', ann.draft.value);
    for (let shape = 1; shape < shapes; shape += 2) {
      const before = ann.draft.value;
      drag(ann.doc, shape);
      if (shape + 1 < shapes) drag(ben.doc, shape + 1);
      const merged = merge(before, ann.draft.value, ben.draft.value) as TextMembers;
      for (const { draft } of [ann, ben]) draft.change(merged);
    }
    expectSmall(ben.draft.value);
    undo.undo();
    expect(ann.doc.getMap('shapes').get('shape9')).toMatchObject({ x: movesOfShape - 2 });
    undo.redo();
    expectSmall(ann.draft.value);
    expect(ben.versions()).toEqual([]);
    expect(() => ben.restore(1)).toThrow('no history');
    expect(() => ben.changes({ since: 0, version: 1 })).toThrow('no history');
  });

  it('writes nothing while a person only looks', () => {
    expect(openText('Ann', undefined, { history: false }).draft.value).toBeUndefined();
  });

  it('stays as small at a node, where its old values count towards no limit', async () => {
    const world = await open({ limits: { piecesMax: 600 } });
    const { doc } = world.edit('a');
    doc.getMap('tercet:settings').set('history', false);
    const stored = async () => (await world.stored('a')) as TextMembers;
    for (let shape = 0; shape < shapes; shape++) {
      drag(doc, shape);
      const moved = async () =>
        decodeStoredYjsState({ ...(await stored()) })
          ?.getMap('shapes')
          .get(`shape${shape}`);
      await expect.poll(moved, soon).toMatchObject({ x: movesOfShape - 1 });
    }
    expectSmall(await stored());
    expect((await world.app.request('GET', '/pages/_collaborate/a')).json.versions).toEqual([]);
  });
});
