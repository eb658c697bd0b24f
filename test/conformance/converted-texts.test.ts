/** A plain text becomes a rich one. Each word of it stays once, or is in a clash, whoever converts it or edits it at the same time. */

import { afterEach, expect, it, vi } from 'vitest';
import { applyUpdate, encodeStateAsUpdate } from 'yjs';
import { listConcurrentLineEdits } from '../../src/core/document/text/concurrent-line-edits.ts';
import { SharedText, type TextMembers } from '../../src/sdk/device/text/text.ts';
import { LoneNode } from '../device/lone-node.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { blocksOf, paragraph } from '../support/rich-texts.ts';
import { editInTiptap, linesShownBy, typing } from '../support/tiptap.ts';
import { closeAll, open } from './live-world.ts';
import { clashesIn, mergeOf, type OpenText, openText, RichTextStory, wordsIn } from './rich-text-story.ts';

afterEach(closeAll);

const soon = { interval: 2, timeout: 10_000 };
const seeds = sizeOfRun(60, 3_000);
const plan = 'Plan\nBuy tea';

function openRich(name: string, value?: TextMembers): OpenText {
  const text = openText(name, value);
  text.makeRich();
  return text;
}

function typed(text: string): TextMembers {
  const writer = openText('Eve');
  writer.replace(text);
  return writer.draft.value!;
}

function append<Editor extends Pick<OpenText, 'doc'>>(editor: Editor, line: number, words: string): Editor {
  editInTiptap(editor.doc, [line, Number.POSITIVE_INFINITY], typing(words));
  return editor;
}

const kinds = [
  ['without a state', (text: string) => ({ text })],
  ['with a state', typed],
  ['with an old state', (text: string) => ({ ...typed('old'), text })],
  ['after an erasure', (text: string) => ({ text, yjs: null as never })],
] as const;

it.each(kinds)('shows a plain text %s as paragraphs, and stores them with the first edit', (_, stored) => {
  const before = stored('Plan\n\nBuy tea');
  const ann = openRich('Ann', before);
  expect([linesShownBy(ann.doc), ann.isGuessed]).toEqual([['Plan', '', 'Buy tea'], true]);
  expect(ann.draft.value).toBe(before);
  append(ann, 2, ' now');
  expect([ann.draft.value?.text, ann.isGuessed, ann.clashes.size]).toEqual(['Plan\nBuy tea now', false, 0]);
  expect(linesShownBy(openRich('Ben', ann.draft.value).doc)).toEqual(['Plan', '', 'Buy tea now']);
});

it.each(kinds)('merges the words of two people who convert a text %s at once', (_, stored) => {
  const before = stored(plan);
  const [ann, ben, eve] = ['Ann', 'Ben', 'Eve'].map((name) => openRich(name, before)) as [OpenText, OpenText, OpenText];
  const merged = mergeOf(before, append(ann, 0, 's').draft.value, append(ben, 1, ' now').draft.value);
  expect([merged.text, clashesIn(merged)]).toEqual(['Plans\nBuy tea now', []]);
  eve.draft.change(merged);
  expect([linesShownBy(eve.doc), eve.isGuessed, eve.clashes.size]).toEqual([['Plans', 'Buy tea now'], false, 0]);
});

it.each(['an editor', 'PouchDB'])('makes a clash of the line that %s changes meanwhile', (writer) => {
  const before = typed(plan);
  const ben = openText('Ben', before);
  ben.replace('Plan\nBuy ham');
  const side = writer === 'PouchDB' ? { ...before, text: 'Plan\nBuy ham' } : ben.draft.value;
  const merged = mergeOf(before, append(openRich('Ann', before), 0, 's').draft.value, side);
  expect([merged.text, clashesIn(merged)]).toEqual(['Plans\nBuy tea', [['Buy tea', 'Buy ham']]]);
});

it('follows the plain text until somebody types', () => {
  const ann = openRich('Ann');
  for (const text of ['Plan', plan, '', 'Plan', 'Plan\nBuy ham']) {
    ann.draft.change({ text });
    expect([linesShownBy(ann.doc).join('\n'), ann.clashes.size, ann.draft.value]).toEqual([text, 0, { text }]);
  }
  const before = ann.draft.value!;
  const ben = append(openRich('Ben', before), 1, ' now');
  const merged = mergeOf(before, append(ann, 0, 's').draft.value, ben.draft.value);
  expect([merged.text, clashesIn(merged)]).toEqual(['Plans\nBuy ham now', []]);
});

it('is outdated when somebody has typed into a version that it has left behind', () => {
  const onOutdated = vi.fn();
  const ben = openText('Ben', { text: plan }, { onOutdated });
  ben.makeRich();
  ben.draft.change({ text: 'Plan\nBuy ham' });
  const merged = mergeOf({ text: plan }, append(openRich('Ann', { text: plan }), 0, 's').draft.value, ben.draft.value);
  ben.draft.change(merged);
  expect([onOutdated.mock.calls.length, ben.draft.value]).toEqual([1, merged]);
});

it('adds no second conversion to the one that a provider has brought', () => {
  const ann = append(openRich('Ann', { text: plan }), 0, 's');
  const ben = openText('Ben', { text: plan });
  applyUpdate(ben.doc, encodeStateAsUpdate(ann.doc), 'provider');
  ben.makeRich();
  expect([linesShownBy(ben.doc), ben.clashes.size]).toEqual([['Plans', 'Buy tea'], 0]);
});

it('keeps the blocks that somebody has typed beside the plain text', () => {
  const ann = openText('Ann', { text: plan });
  blocksOf(ann.doc).push([paragraph('Ham')]);
  const ben = append(openRich('Ben', ann.draft.value), 0, '!');
  expect(ben.draft.value?.text).toBe(`Ham!\n${plan}`);
});

it('shows and restores the versions from before the conversion', () => {
  const ann = append(openRich('Ann', typed(plan)), 0, 's');
  expect(ann.changes({ since: 0, version: 1 })).toEqual([{ text: plan, change: 'added', by: 'Eve' }]);
  const changes = ann.changes({ since: 1, version: 2 });
  const words = (change: string) => changes.flatMap((each) => (each.change === change ? each.text : [])).join('');
  expect([words('removed'), words('added')]).toEqual([plan, 'Plans\nBuy tea']);
  ann.restore(1);
  expect([ann.draft.value?.text, linesShownBy(ann.doc)]).toEqual([plan, ['Plan', 'Buy tea']]);
});

it('has each word in random stories of people who convert different versions', {
  timeout: 30_000 + seeds * 500,
}, () => {
  for (let seed = 0; seed < seeds; seed++) {
    const story = new RichTextStory(seed);
    const { random, revisions } = story;
    const before = random.pick(kinds.slice(0, 2))[1](`${story.newWord()}\n${story.newWord()}`);
    const writer = story.open('Eve', before);
    const people: OpenText[] = [];
    function openAt(at: number, value: TextMembers | undefined): void {
      people[at] = story.open(`p${at}`, value, { onOutdated: () => openAt(at, people[at]!.draft.value) });
      people[at].makeRich();
    }
    for (const at of [0, 1, 2]) openAt(at, before);
    revisions.push(before);
    for (let step = 0; step < 14; step++) {
      const person = random.pick(people);
      const kind = random.pick(['write', 'type', 'pull', 'pull', 'merge'] as const);
      const some = () => random.pick(revisions.slice(-5));
      if (kind === 'write') writer.shared.insert(writer.shared.length, `${random.pick([' ', '\n'])}${story.newWord()}`);
      else if (kind === 'type') story.type(person);
      else if (kind === 'merge') revisions.push(mergeOf(before, some(), some()));
      else person.draft.change(mergeOf(before, person.draft.value, some()));
      revisions.push((kind === 'write' ? writer : person).draft.value!);
    }
    const end = story.end(before);
    const inText = wordsIn(end.text);
    expect(inText, `seed ${seed}`).toEqual([...new Set(inText)]);
    expect(inText, `seed ${seed}`).toEqual(expect.arrayContaining([...wordsIn(before.text)]));
    expect([...inText, ...wordsIn(clashesIn(end))], `seed ${seed}`).toEqual(expect.arrayContaining(story.typed));
    for (const person of people) person.draft.change(end);
    for (const person of people) {
      expect(wordsIn(linesShownBy(person.doc)).toSorted(), `seed ${seed}`).toEqual(inText.toSorted());
    }
  }
});

it('is converted by two offline devices, while a program changes a line', async () => {
  const lone = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'text' });
  const remote = lone.client.database<TextMembers>('notes');
  await lone.post('/notes', { _id: 'a', text: `${plan}\nCall Eve` });
  async function device(name: string) {
    const phone = lone.phone('notes');
    await phone.notes.synced();
    const draft = phone.notes.draft('a');
    await draft.ready;
    const text = new SharedText(draft, { author: () => name });
    text.makeRich();
    await draft.flush();
    expect(phone.notes.sync.unsent).toBe(0);
    return { ...phone, draft, text, doc: text.doc };
  }
  const [ann, ben] = [await device('Ann'), await device('Ben')];
  await ann.offline(() =>
    ben.offline(async () => {
      await Promise.all([append(ann, 0, 's').draft.flush(), append(ben, 1, ' now').draft.flush()]);
      await remote.update('a', (now) => ({ ...now, text: `${plan}\nCall Joe` }));
    }),
  );
  const [text, sides] = ['Plans\nBuy tea now\nCall Eve', ['Call Eve', 'Call Joe']];
  await expect.poll(() => lone.sidesOf('a'), soon).toMatchObject([{ text }]);
  for (const person of [ann, ben])
    await expect
      .poll(() => [linesShownBy(person.doc).join('\n'), [...person.text.clashes.values()]], soon)
      .toEqual([text, [{ sides }]]);
});

it('reaches the editors of a live text, whose further plain words become a clash', async () => {
  const world = await open();
  const { rev } = (await world.app.request('PUT', '/pages/a', { text: plan })).json;
  const eve = world.edit('a');
  await expect.poll(eve.read, soon).toBe(plan);
  const ann = append(openRich('Ann', { text: plan }), 0, 's');
  await world.app.request('PUT', '/pages/a', { ...ann.draft.value, _rev: rev });
  await expect.poll(() => [eve.read(), linesShownBy(eve.doc)], soon).toEqual(['', ['Plans', 'Buy tea']]);
  eve.text.insert(0, 'Ham');
  await expect.poll(() => [...listConcurrentLineEdits(eve.doc).values()], soon).toEqual([{ sides: ['', 'Ham'] }]);
  await expect.poll(async () => clashesIn(await world.stored('a')), soon).toEqual([['', 'Ham']]);
  expect((await world.stored('a')).text).toBe('Plans\nBuy tea');
});
