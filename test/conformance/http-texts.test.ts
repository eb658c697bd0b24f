/** Every reader gets a text as it was sent, whichever way it came. A long run tries more stories. */

import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  createEmptyYjsDoc,
  decodeStoredYjsState,
  yjsDocToBodyFields,
} from '../../src/core/document/text/shared-text.ts';
import type { LiveEditor } from '../end-to-end/live-editors.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { closeAll, open, openLiveDocuments, openTwo, type World } from './live-world.ts';

afterEach(closeAll);

const numRuns = sizeOfRun(20, 200);
const timeout = 60_000 + numRuns * 1_000;
const soon = { interval: 2, timeout: 5_000 };
const limits = { pauseMs: 1, beatMs: 60_000 };
const picture = { image: 'cat.png' };

const word = fc.constantFrom(
  'milk',
  'a',
  ' ',
  '. ',
  '[ ]',
  '우유',
  '牛乳',
  'حليب',
  'e\u0301',
  '😀',
  '😁',
  '👩‍👧',
  '𠀀',
  '\ufeff',
  '\0',
);
const lineEnd = fc.constantFrom('\n', '\r\n', '\r', '\n\n', '\u2028');
const words = fc.array(word, { maxLength: 4 }).map((all) => all.join(''));
const someText = fc.array(fc.oneof(words, lineEnd), { maxLength: 14, size: 'max' }).map((all) => all.join(''));
const splices = fc.array(fc.tuple(fc.nat(200), fc.nat(3), fc.oneof(words, lineEnd)), {
  minLength: 1,
  maxLength: 4,
});

interface Stored {
  readonly _rev?: string;
  readonly _revisions?: { readonly start: number; readonly ids: readonly string[] };
  readonly text: string;
  readonly yjs?: string | undefined;
}

const forEditors = (text: string) => text.replace(/\r+\n/g, '\n');

/** One document, the ways to write it, and its readers. */
function documentIn({ app, edit }: World) {
  const id = randomUUID();
  const send = async (method: string, path: string, body?: object) => {
    const { json, status } = await app.request(method, `/pages/${path}`, body);
    expect(status, JSON.stringify(json)).toBeLessThan(300);
    return json;
  };
  const get = (): Promise<Stored> => send('GET', `${id}?revs=true`);
  const put = ({ _revisions, ...body }: Stored) => send('PUT', id, body);
  let editor: LiveEditor | undefined;
  const opened = async () => {
    editor ??= edit(id);
    await expect.poll(() => editor?.provider.synced, soon).toBe(true);
    return editor;
  };
  const expectText = async (text: string) => {
    await expect.poll(async () => (await get()).text, soon).toBe(text);
    const feed = await send('POST', '_changes?include_docs=true&filter=_doc_ids', { doc_ids: [id] });
    expect(feed.results[0].doc.text).toBe(text);
    if (editor !== undefined) await expect.poll(editor.read, soon).toBe(forEditors(text));
  };
  return {
    get,
    put,
    opened,
    expectText,
    conflicts: async (): Promise<readonly string[]> => (await send('GET', `${id}?conflicts=true`))._conflicts ?? [],
    /** Opens the document again with the text of the editor that was closed. */
    reconnect() {
      editor = edit(id, { doc: editor!.doc });
      return editor;
    },
    async bulk({ _revisions, ...body }: Stored) {
      const [row] = await send('POST', '_bulk_docs', { docs: [{ ...body, _id: id }] });
      expect(row.error).toBeUndefined();
    },
    remove: ({ _rev }: Stored) => send('DELETE', `${id}?rev=${_rev}`),
    /** Brings a child of the revision, as a device does. */
    async replicate({ _revisions: { ids, start } = { start: 0, ids: [] }, ...body }: Stored, digit = 'd') {
      const _revisions = { start: start + 1, ids: [digit.repeat(32), ...ids] };
      const child = { ...body, _id: id, _rev: `${start + 1}-${digit.repeat(32)}`, _revisions };
      await send('POST', '_bulk_docs', { new_edits: false, docs: [child] });
      await app.databases.get('pages').whenConflictsResolved();
      return child;
    },
    async typeBehind(text: string) {
      const { read, text: shared } = await opened();
      await expect.poll(read, soon).toBe(forEditors(text));
      shared.insert(shared.length, '!');
      await expectText(`${forEditors(text)}!`);
    },
    close: () => editor?.close(),
  };
}

function withPictures(parts: readonly string[]): Stored {
  const doc = createEmptyYjsDoc();
  const delta = parts.flatMap((insert) => [{ insert: picture }, { insert, attributes: { bold: true } }]);
  doc.getText('text').applyDelta(delta);
  return yjsDocToBodyFields(doc);
}

async function compact({ app }: World): Promise<void> {
  const database = app.databases.get('pages');
  database.compact();
  await expect.poll(async () => (await database.info()).compactRunning, soon).toBe(false);
}

async function openWith(resolver: 'keep' | 'text' | 'last-write-wins', pauseMs = limits.pauseMs): Promise<World> {
  const world = await open({ limits: { ...limits, pauseMs, waitMsMax: pauseMs } });
  await world.app.databases.get('pages').setResolver(resolver);
  return world;
}

describe.each(['keep', 'text'] as const)('a text in a database with the rule %s', (resolver) => {
  it('is read as it was sent', { timeout }, async () => {
    const world = await openWith(resolver);
    const way = fc.constantFrom(
      'put',
      'bulk',
      'replicate',
      'replicate',
      'restore',
      'create again',
      'open',
      'type',
      'compact',
    );
    const story = fc.record({
      parts: fc.array(someText, { minLength: 1, maxLength: 3 }),
      hasPictures: fc.boolean(),
      first: fc.constantFrom('put', 'replicate'),
      steps: fc.array(fc.record({ way, splices, hasState: fc.boolean() }), { minLength: 2, maxLength: 8 }),
    });
    const property = fc.property(story, async ({ first, hasPictures, parts, steps }) => {
      const document = documentIn(world);
      await document[first](hasPictures ? withPictures(parts) : { text: parts.join('') });
      await document.expectText(parts.join(''));
      const backup = await document.get();
      for (const { hasState, splices, way } of steps) {
        const now = await document.get();
        const letters = [...now.text];
        for (const [at, count, put] of splices) letters.splice(at % (letters.length + 1), count, put);
        const { text, yjs } =
          way === 'restore' ? backup : { text: letters.join(''), yjs: hasState ? now.yjs : undefined };
        if (way === 'open') await document.opened();
        else if (way === 'type') await document.typeBehind(now.text);
        else if (way === 'compact') await compact(world);
        else {
          if (way === 'create again') await document.remove(now).then(() => document.put({ text, yjs }));
          else await document[way === 'restore' ? 'bulk' : way]({ ...now, text, yjs });
          await document.expectText(text);
        }
      }
      await document.typeBehind((await document.get()).text);
      document.close();
    });
    await fc.assert(property, { numRuns, endOnFailure: true });
  });

  it('has the lines of two writers once, also when a device writes on after a merge', {
    timeout,
  }, async () => {
    const world = await openWith(resolver);
    const edit = fc.record({
      by: fc.constantFrom('device', 'put', 'replicate'),
      at: fc.subarray([0, 2, 4], { minLength: 1 }),
      words,
    });
    const story = fc.record({
      end: fc.constantFrom('\n', '\r\n', '\r', '\n\n'),
      first: fc.constantFrom('put', 'replicate', 'pictures'),
      isOpen: fc.boolean(),
      edits: fc.array(edit, { minLength: 2, maxLength: 6 }),
    });
    const property = fc.property(story, async ({ end, first, isOpen, edits }) => {
      const document = documentIn(world);
      const lines = ['one', '둘', '三', 'vier', '🖐', 'шесть'].map((name, at) => `L${at} ${name} E${at}${end}`);
      let wanted = lines.join('');
      await (first === 'pictures' ? document.put(withPictures(lines)) : document[first]({ text: wanted }));
      if (isOpen) await document.opened();
      let device = await document.get();
      // Without a rule, the other writer would go on with the side that happens to win.
      const ordered =
        resolver === 'text' ? edits : edits.toSorted((a, b) => Number(a.by === 'device') - Number(b.by === 'device'));
      if (edits[0]?.by === 'device') await document.put({ ...device, text: wanted });
      for (const [count, { at, by, words }] of ordered.entries()) {
        const anchors = at.map((line) => `E${by === 'device' ? line : line + 1}`);
        const changed = (text: string) =>
          anchors.reduce((all, anchor) => all.replace(anchor, `${words} w${count} ${anchor}`), text);
        const now = by === 'device' ? device : await document.get();
        const next = { ...now, text: changed(now.text) };
        if (by === 'device') device = await document.replicate(next, 'a');
        else await document[by](next);
        wanted = changed(wanted);
        if (resolver === 'text') await document.expectText(wanted);
      }
      await document.typeBehind(wanted);
      document.close();
    });
    await fc.assert(property, { numRuns, endOnFailure: true });
  });
});

describe('a text', () => {
  it('keeps its pictures, and the words that are not stored yet, through a write over HTTP', async () => {
    const document = documentIn(await openWith('keep', 60_000));
    await document.put(withPictures(['call Ann\r\nswim\r\n', 'bake\r\n']));
    const { read, text } = await document.opened();
    text.insert(14, ' far');
    await document.put({ ...(await document.get()), text: 'call Ben\r\nswim\r\ncook\r\nrest' });
    await expect.poll(read).toBe('call Ben\nswim far\ncook\nrest');
    const parts = text
      .toDelta()
      .map(({ insert }: { readonly insert: unknown }) => (typeof insert === 'string' ? insert : '▣'));
    expect(parts.join('')).toBe('▣call Ben\nswim far\n▣cook\nrest');
  });

  it('keeps the words of its editors when another side wins by last-write-wins', async () => {
    const document = documentIn(await openWith('last-write-wins'));
    await document.put({ text: 'milk' });
    const before = await document.get();
    await document.typeBehind('milk');
    await document.replicate({ ...before, text: 'tea, milk' }, 'f');
    await document.typeBehind('tea, milk!');
  });

  it('stays in conflict where a client has dropped the state of a merge that only another node has', async () => {
    const [here, there] = [documentIn(await openWith('text')), documentIn(await openWith('text'))];
    const first = await here.replicate({ text: 'tea\ntoast' });
    const withEggs = await here.replicate({ ...first, text: 'tea\ntoast\neggs' }, 'a');
    await here.replicate({ ...first, text: 'milk\ntea\ntoast' }, 'b');
    await here.expectText('milk\ntea\ntoast\neggs');
    await there.replicate({ text: first.text });
    await there.replicate({ ...withEggs, text: 'tea\nham\ntoast\neggs' }, 'a');
    await there.replicate({ ...(await here.get()), text: 'milk\ntea\ntoast', yjs: undefined });
    await there.expectText('milk\ntea\ntoast');
    expect(await there.conflicts()).toHaveLength(1);
  });

  it('is merged when it is long, and both sides change both of its ends', async () => {
    const document = documentIn(await openWith('text'));
    const middle = Array.from({ length: 10_000 }, (_, at) => `line ${at}\n`).join('');
    const before = await document.replicate({ text: `a\nb\n${middle}c\nd` });
    await document.replicate({ ...before, text: `A\nb\n${middle}C\nd` }, 'a');
    await document.replicate({ ...before, text: `a\nB\n${middle}c\nD` }, 'b');
    expect((await document.get()).text.replaceAll(middle, '…')).toBe('A\nB\n…C\nD');
  });

  it.each([
    ['is merged by its states', true, 'tea\n\neggs\nham\n', 0],
    ['stays a conflict if one side has an old state', false, 'milk\n\neggs\nham\n', 1],
  ])('%s when its base was compacted', async (_, hasEdits, wanted, conflicts) => {
    const world = await openWith('text');
    const document = documentIn(world);
    await document.put({ text: 'milk\n\neggs\n' });
    const before = await document.get();
    await document.put({ ...before, text: 'tea\n\neggs\n' });
    await compact(world);
    const typed = decodeStoredYjsState({ ...before })!;
    typed.getText('text').insert(11, 'ham\n');
    const { text, yjs } = yjsDocToBodyFields(typed);
    await document.replicate({ ...before, text, ...(hasEdits && { yjs }) }, 'f');
    await document.expectText(wanted);
    expect(await document.conflicts()).toHaveLength(conflicts);
  });

  it.each(['keep', 'text'] as const)(
    'stays a conflict under the rule %s when nothing tells who deleted a line, and editors keep their side',
    async (rule) => {
      const world = await openWith(rule);
      const document = documentIn(world);
      const before = await document.replicate({ text: 'milk\neggs\n' });
      await document.replicate({ ...before, text: 'eggs\n' }, 'a');
      await compact(world);
      await document.opened();
      const other = await document.replicate({ ...before, text: 'milk\neggs\nham\n' }, 'b');
      await document.typeBehind('eggs\n');
      await document.typeBehind('eggs\n!');
      expect(await document.conflicts()).toEqual([other._rev]);
    },
  );

  it.each([
    ['compaction', '', 'milk\neggs\n'],
    ['compaction', 'hot ', 'milk\neggs\n'],
    ['a write', 'hot ', 'milk\nham\n'],
  ])('is there once when an editor returns after %s, and has typed %j', async (event, typed, text) => {
    const world = await openWith('keep');
    const document = documentIn(world);
    await document.replicate({ ...(await document.replicate({ text: 'milk\n' })), text: 'milk\neggs\n' });
    const editor = await document.opened();
    document.close();
    await world.liveDocuments.close();
    editor.text.insert(0, typed);
    if (event === 'a write') await document.put({ ...(await document.get()), text });
    await compact(world);
    const again = openLiveDocuments(world.app.databases);
    vi.spyOn(world.liveDocuments, 'join').mockImplementation((...asked) => again.join(...asked));
    document.reconnect();
    await expect.poll(async () => (await document.get()).yjs, soon).toBeDefined();
    await document.typeBehind(typed + text);
  });

  it('turns an editor away that returns after its state was removed and compacted', async () => {
    const world = await openWith('text');
    const document = documentIn(world);
    await document.put({ text: 'milk' });
    const editor = await document.opened();
    document.close();
    await world.liveDocuments.close();
    await document.replicate({ ...(await document.get()), text: 'milk, eggs', yjs: undefined });
    await compact(world);
    const again = openLiveDocuments(world.app.databases);
    vi.spyOn(world.liveDocuments, 'join').mockImplementation((...asked) => again.join(...asked));
    const { provider } = document.reconnect();
    const end = await new Promise((resolve) => {
      provider.once('closed', resolve);
      provider.once('sync', resolve);
    });
    expect([end, editor.read()]).toMatchObject([{ code: 4409 }, 'milk']);
  });
});

describe('editors that have opened different revisions of a plain text on two nodes', () => {
  const revisions = [
    ['a', 'milk\ntea'],
    ['ba', 'milk eggs\nrice\ntea'],
    ['cba', 'milk eggs ham\ntea'],
    ['dba', 'milk eggs\nrice\ngreen tea'],
    ['eba', 'milk eggs\nrice cake\ntea'],
  ].map(([path, text]) => {
    const ids = [...path!].map((digit) => digit.repeat(32));
    return { _id: 'list', _rev: `${ids.length}-${ids[0]}`, _revisions: { start: ids.length, ids }, text };
  });
  const bring = ({ app }: World, ...places: readonly number[]) =>
    app.request('POST', '/pages/_bulk_docs', { new_edits: false, docs: places.map((at) => revisions[at]) });

  async function openAt(world: World, ...places: readonly number[]) {
    for (const place of [0, ...places]) await bring(world, place);
    const editor = world.edit('list');
    await expect.poll(editor.read, soon).toBe(revisions[places.at(-1)!]!.text);
    return editor;
  }

  const closeOf = ({ provider }: LiveEditor) =>
    new Promise((resolve) => provider.once('connection-close', (event) => resolve(event?.code)));

  /** An editor types without a connection, and goes on at a node that shows another revision. */
  async function move(own: number, others: readonly number[], type: (text: LiveEditor['text']) => void) {
    const [here, there] = [await openWith('keep', 60_000), await openWith('keep')];
    const [mover, stayer] = [await openAt(here, own), await openAt(there, ...others)];
    mover.close();
    type(mover.text);
    return { there, stayer, moved: there.edit('list', { doc: mover.doc }) };
  }

  it('have each word once when the one with the older revision changes the node', async () => {
    const { moved, stayer, there } = await move(1, [2], (shared) => shared.insert(9, ' hot'));
    const text = /^milk eggs (hot ham|ham hot)\ntea$/;
    for (const editor of [stayer, moved]) await expect.poll(editor.read, soon).toMatch(text);
    await expect.poll(async () => (await there.stored('list')).text, soon).toMatch(text);
  });

  it.each([
    ['with the same guess for it', [1, 2], 'eggs ham\ntea'],
    ['that cannot tell which word it was', [2], 'milk eggs ham\ntea'],
  ])('get no deleted word back from a node %s', async (_, others, text) => {
    const { moved, stayer } = await move(1, others, (shared) => shared.delete(0, 5));
    const isRefused = others.length === 1;
    if (isRefused) expect(await closeOf(moved)).toBe(4409);
    await expect.poll(moved.read, soon).toBe(isRefused ? 'eggs\nrice\ntea' : text);
    await expect.poll(stayer.read, soon).toBe(text);
  });

  it.each([
    ['a newer one', 2, [1], 'My milk eggs ham\ntea'],
    ['another side', 2, [1, 3], 'My milk eggs ham\ngreen tea'],
  ])('wait at another node for their revision, if it is %s', async (_, own, others, text) => {
    const { moved, stayer, there } = await move(own, others, (shared) => shared.insert(0, 'My '));
    expect(await closeOf(moved)).toBe(1013);
    expect([moved.read(), stayer.read()]).toEqual([`My ${revisions[own]!.text}`, revisions[others.at(-1)!]!.text]);
    await bring(there, own);
    for (const editor of [stayer, moved]) await expect.poll(editor.read, soon).toBe(text);
    await expect.poll(async () => (await there.stored('list')).text, soon).toBe(text);
  });

  it('are turned away by a node that shows another side of a conflict that stays', async () => {
    const { moved, stayer, there } = await move(2, [1, 4], (shared) => shared.insert(0, 'My '));
    const closed = new Promise((resolve) => moved.provider.once('closed', resolve));
    await bring(there, 2);
    expect(await closed).toMatchObject({ code: 4409 });
    expect([moved.read(), stayer.read()]).toEqual([`My ${revisions[2]!.text}`, revisions[4]!.text]);
  });

  it('have each word once when their nodes meet', async () => {
    let isLinked = false;
    const worlds = await openTwo({ limits: { ...limits, takeoverDelayMs: 0, rejoinDelayMs: 5 } }, () => isLinked);
    const [ann, ben] = [await openAt(worlds[0], 1), await openAt(worlds[1], 2)];
    for (const { provider } of [ann, ben]) provider.awareness.setLocalState({ user: {} });
    isLinked = true;
    await expect
      .poll(() => [ann, ben].map(({ provider }) => provider.awareness.getStates().size), soon)
      .toEqual([2, 2]);
    await bring(worlds[0], 2);
    for (const editor of [ann, ben]) await expect.poll(editor.read, soon).toBe(revisions[2]!.text);
  });
});
