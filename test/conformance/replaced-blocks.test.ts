/** The law of a rich text: each typed word is in the text, was deleted by somebody who had seen it, or is in a clash. */

import { createEncoder, toUint8Array, writeVarUint } from 'lib0/encoding';
import { afterEach, describe, expect, it } from 'vitest';
import { writeUpdate } from 'y-protocols/sync';
import { messageSync } from 'y-websocket';
import {
  applyUpdate,
  Doc,
  decodeStateVector,
  encodeStateAsUpdate,
  encodeStateVector,
  UndoManager,
  type XmlElement,
} from 'yjs';
import { listConcurrentLineEdits } from '../../src/core/document/text/concurrent-line-edits.ts';
import { disableTextHistory, dropUnwantedTextHistory } from '../../src/core/document/text/history-setting.ts';
import { attachCrdtState, yjsDocHasAllEditsOf } from '../../src/core/document/text/shared-text.ts';
import { fragmentYjsUpdates } from '../../src/core/document/text/split-updates.ts';
import { sha256Digest128 as digest } from '../../src/core/runtime/digest.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import { TimeSlicedYjsDoc } from '../../src/server/collaborate/time-sliced-yjs-doc.ts';
import { LoneNode } from '../device/lone-node.ts';
import type { LiveEditor } from '../end-to-end/live-editors.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { knownDefect } from '../support/known-defect.ts';
import { blocksOf, element, paragraph, textOfBlock } from '../support/rich-texts.ts';
import {
  blockCommands,
  deleting,
  editInTiptap,
  linesShownBy,
  pressEnter,
  toggling,
  typing,
} from '../support/tiptap.ts';
import { closeAll, open, openTwo } from './live-world.ts';
import { clashesIn, mergeOf, openText, RichTextStory, wordsIn } from './rich-text-story.ts';

afterEach(closeAll);

const soon = { interval: 2, timeout: 10_000 };
const seeds = sizeOfRun(25, 1_000);
const timeout = 30_000 + seeds * 1_000;
const ham = [['', 'and ham']];

type Editor = { readonly doc: Doc };

function writePlan<Given extends Editor>(editor: Given): Given {
  blocksOf(editor.doc).push([paragraph('Plan'), paragraph('Buy tea')]);
  return editor;
}

function typeKeys({ doc }: Editor, column: number, keys: string): void {
  for (const [at, key] of [...keys].entries()) editInTiptap(doc, [1, column + at], typing(key));
}

const addHam = (editor: Editor) => typeKeys(editor, 7, ' and ham');
const picture = [['', '<image alt="a cup" src="tea.png" width=80>']];

function addImage({ doc }: Editor, src = 'tea.png'): XmlElement {
  const image = element('image');
  for (const [name, value] of Object.entries({ src, alt: 'a cup', width: 80 }))
    image.setAttribute(name, value as string);
  (blocksOf(doc).get(1) as XmlElement).push([image]);
  return image;
}

const makeHeading = ({ doc }: Editor) => editInTiptap(doc, [1, 0], blockCommands.heading);
const clashesOf = ({ doc }: Editor) => [...listConcurrentLineEdits(doc).values()].map(({ sides }) => sides);

function apart() {
  const ann = writePlan(openText('Ann'));
  const before = ann.draft.value!;
  return { ann, before, ben: openText('Ben', before) };
}

const blockAt = ({ doc }: Editor, at: number) => blocksOf(doc).get(at) as XmlElement;
const bold = ({ doc }: Editor, column: number, length: number) =>
  editInTiptap(doc, [1, column], toggling('bold', length));
const link = ({ doc }: Editor, column: number, href: string) =>
  editInTiptap(doc, [1, column], toggling('link', 3, { href }));
const linkTag = (href: string) => `<link href="${href}" rel="noopener noreferrer nofollow" target="_blank">`;
const setAttribute = (editor: Editor, name: string, value: unknown) =>
  blockAt(editor, 1).setAttribute(name, value as string);
const tick = (editor: Editor, checked = true) => setAttribute(editor, 'checked', checked);

function makeTask(editor: Editor): void {
  blocksOf(editor.doc).delete(1);
  blocksOf(editor.doc).push([element('taskItem', paragraph('Buy tea'))]);
  tick(editor, false);
}

interface Act {
  /** What both people have seen. */
  readonly before?: (editor: Editor) => void;
  /** Ben does this, while Ann replaces the block. */
  readonly act: (editor: Editor) => void;
  readonly lost: readonly string[];
}

const acts = Object.entries<Act>({
  'a rule': { act: (ben) => blockAt(ben, 1).push([element('horizontalRule')]), lost: ['<horizontalRule>'] },
  'two line breaks': {
    act: (ben) => blockAt(ben, 1).push([element('hardBreak'), element('hardBreak')]),
    lost: ['<hardBreak>', '<hardBreak>'],
  },
  'a mention without strings': {
    act(ben) {
      const mention = element('mention');
      for (const [name, value] of Object.entries({ id: 7, of: { team: 2n } }))
        mention.setAttribute(name, value as never);
      blockAt(ben, 1).push([mention]);
    },
    lost: ['<mention id=7 of={"team":"2"}>'],
  },
  'a format': { act: (ben) => bold(ben, 4, 3), lost: ['<bold>tea'] },
  'a longer format': { before: (ann) => bold(ann, 0, 3), act: (ben) => bold(ben, 0, 7), lost: ['<bold>Buy tea'] },
  'a shorter format': { before: (ann) => bold(ann, 0, 7), act: (ben) => bold(ben, 0, 4), lost: ['<bold>tea'] },
  'a link': { act: (ben) => link(ben, 4, '/tea'), lost: [`${linkTag('/tea')}tea`] },
  'a link among new words': {
    act(ben) {
      addHam(ben);
      link(ben, 8, '/and');
    },
    lost: [`${linkTag('/and')}and`, 'and ham'],
  },
  'a tick': { before: makeTask, act: tick, lost: ['<taskItem checked=true>Buy tea'] },
  'an attribute that was removed and is set again': {
    before(ann) {
      setAttribute(ann, 'textAlign', 'center');
      blockAt(ann, 1).removeAttribute('textAlign');
    },
    act: (ben) => setAttribute(ben, 'textAlign', 'center'),
    lost: ['<paragraph textAlign="center">Buy tea'],
  },
  'plain words behind a format': {
    before: (ann) => bold(ann, 4, 3),
    act({ doc }) {
      textOfBlock(doc, 1).insert(7, ' too');
      textOfBlock(doc, 1).format(7, 4, { bold: null });
    },
    lost: ['too'],
  },
  'a format that is taken back': { act: (ben) => [0, 1].map(() => bold(ben, 4, 3)), lost: [] },
  'a tick that is taken back': { before: makeTask, act: (ben) => [true, false].map((is) => tick(ben, is)), lost: [] },
});

const enter = (column: number) => (editor: Editor) => editInTiptap(editor.doc, [1, column], pressEnter);
const bolding = (column: number, length: number) => (editor: Editor) => bold(editor, column, length);
const inTurn =
  (...steps: readonly Act['act'][]) =>
  (editor: Editor) => {
    for (const step of steps) step(editor);
  };
const doing = (line: number, column: number, command: Parameters<typeof editInTiptap>[2]) => (editor: Editor) =>
  editInTiptap(editor.doc, [line, column], command);

/** Two people edit the line `Buy tea and ham`. */
const splits = Object.entries<Omit<Act, 'act'> & Record<'ofAnn' | 'ofBen', Act['act']>>({
  'a format in the tail': { ofAnn: enter(4), ofBen: bolding(8, 3), lost: ['<bold>and'] },
  'a format that ends the tail': { ofAnn: enter(4), ofBen: bolding(12, 3), lost: ['<bold>ham'] },
  'a format that is cut in two': { ofAnn: enter(4), ofBen: bolding(0, 7), lost: ['<bold>tea'] },
  'a link that is cut in two': {
    ofAnn: enter(5),
    ofBen: (ben) => link(ben, 4, '/tea'),
    lost: [`${linkTag('/tea')}ea`],
  },
  'a longer format': { before: bolding(0, 3), ofAnn: enter(4), ofBen: bolding(0, 7), lost: ['<bold>tea'] },
  'a format beside an old one': {
    before: bolding(12, 3),
    ofAnn: enter(4),
    ofBen: bolding(0, 7),
    lost: ['<bold>tea'],
  },
  'a format, if typing goes on in both lines': {
    ofAnn: inTurn(enter(4), doing(2, 0, typing('Green ')), doing(1, 4, typing('this:'))),
    ofBen: bolding(0, 7),
    lost: ['<bold>tea'],
  },
  'a format that ends at the split': { ofAnn: enter(7), ofBen: bolding(4, 3), lost: [] },
  'an old format that is cut in two': {
    before: bolding(0, 7),
    ofAnn: enter(4),
    ofBen: doing(1, 0, typing('!')),
    lost: [],
  },
  'a format that both people give': { ofAnn: inTurn(bolding(0, 7), enter(4)), ofBen: bolding(0, 7), lost: [] },
  'a format whose last letters are deleted': {
    ofAnn: inTurn(doing(1, 13, deleting(2)), doing(0, 4, pressEnter), doing(1, 0, typing('Call Eve'))),
    ofBen: bolding(8, 6),
    lost: [],
  },
  'a format with a corrected letter': { ofAnn: doing(1, 5, deleting(1)), ofBen: bolding(0, 7), lost: [] },
});

function replaceBlock({ doc }: Editor): void {
  blocksOf(doc).delete(1);
  blocksOf(doc).push([element('heading', 'Buy tea')]);
}

describe.each([true, false])('random stories (history: %s)', (history) => {
  /** @param restructurers how many of the three people change blocks */
  function play(seed: number, restructurers: number) {
    const story = new RichTextStory(seed);
    const { random, revisions } = story;
    const first = story.open('first', undefined, { history });
    blocksOf(first.doc).push([0, 1, 2].map(() => paragraph(` ${story.newWord()} `)));
    const before = first.draft.value!;
    const people = ['Ann', 'Ben', 'Eve'].map((name) => story.open(name, before));
    /** No replica can take these words for lost. */
    const safe = new Set(story.typed);
    revisions.push(before);
    for (let step = 0; step < 30; step++) {
      const person = random.pick(people);
      const kind = random.pick(['type', 'type', 'mistype', 'delete', 'block', 'pull', 'merge'] as const);
      const some = () => random.pick(revisions.slice(-8));
      if (kind === 'type') story.type(person);
      else if (kind === 'mistype') {
        safe.add(story.type(person));
        story.delete(person, story.typed.at(-1)!);
      } else if (kind === 'delete') story.delete(person, random.pick(story.typed));
      else if (kind === 'pull') person.draft.change(mergeOf(before, person.draft.value, some()));
      else if (kind === 'merge') revisions.push(mergeOf(before, some(), some()));
      else {
        const [restructurer, deleted] = [random.pick(people.slice(0, restructurers)), story.deleted.size];
        story.edit(restructurer, random.pick([...Object.values(blockCommands), pressEnter]));
        for (const word of [...story.deleted].slice(deleted)) safe.add(word);
        revisions.push(restructurer.draft.value!);
      }
      revisions.push(person.draft.value!);
    }
    const end = story.end(before);
    for (const person of people) {
      person.draft.change(end);
      expect(clashesOf(person).toSorted(), `seed ${seed}`).toEqual(clashesIn(end).toSorted());
    }
    const kept = story.typed.filter((word) => !story.deleted.has(word));
    return { kept, safe, inText: wordsIn(end.text), inClashes: wordsIn(clashesIn(end)) };
  }

  it('have each word once, and no needless clash, while one person changes blocks', { timeout }, () => {
    let clashes = 0;
    for (let seed = 0; seed < seeds; seed++) {
      const { inClashes, inText, kept, safe } = play(seed, 1);
      const found = [...inText, ...inClashes].filter((word) => kept.includes(word));
      expect(found.sort(), `seed ${seed}`).toEqual(kept);
      expect(
        inClashes.filter((word) => safe.has(word)),
        `seed ${seed}`,
      ).toEqual([]);
      clashes += inClashes.length;
    }
    expect(clashes).toBeGreaterThan(0);
  });

  it('have no clash while a live editor types, formats, splits, undoes and returns alone', { timeout }, async () => {
    for (let seed = 0; seed < 4 * seeds; seed++) {
      const { random } = new RichTextStory(seed);
      const [doc, updates] = [new Doc({ gc: seed % 2 === 0 }), [] as Uint8Array[]];
      doc.on('update', (update: Uint8Array) => updates.push(update));
      if (!history) disableTextHistory(doc);
      addHam(writePlan({ doc }));
      const undoing = new UndoManager(blocksOf(doc), { captureTimeout: 0 });
      const live = new TimeSlicedYjsDoc(({ lost }) => expect(lost, `seed ${seed}`).toEqual([]));
      const below = (limit: number) => Math.floor(random.next() * limit);
      const send = (update: Uint8Array, more = {}) =>
        live.apply(fragmentYjsUpdates([update])!, { origin: 'editor', tenant: 'database:pages', ...more });
      let isAway = false;
      for (let step = 0; step < 30; step++) {
        const lines = linesShownBy(doc);
        const line = below(lines.length);
        const column = below(lines[line]!.length + 1);
        const length = random.pick([below(lines[line]!.length - column + 1), lines[line]!.length - column]);
        const formats = ['bold', 'italic'].map((name) => toggling(name, length));
        const command = random.pick([
          ...formats,
          typing('a tea'),
          deleting(length),
          pressEnter,
          'undo',
          'redo',
        ] as const);
        if (typeof command === 'string') undoing[command]();
        else editInTiptap(doc, [line, column], command);
        for (const update of updates.splice(0)) if (!isAway) await send(update);
        if (isAway && random.next() < 0.3) {
          const known = decodeStateVector(encodeStateVector(doc));
          await send(encodeStateAsUpdate(doc, encodeStateVector(live.doc)), { known, isReturningEditor: true });
          isAway = false;
        } else isAway ||= random.next() < 0.1;
        if (random.next() < 0.5) live.dropUnwantedHistory();
      }
    }
  });

  // Two people who replace one block each make a copy of its words.
  it('have each word while everybody changes blocks', { timeout }, () => {
    for (let seed = 0; seed < seeds; seed++) {
      const { inClashes, inText, kept } = play(seed, 3);
      expect([...inText, ...inClashes], `seed ${seed}`).toEqual(expect.arrayContaining(kept));
    }
  });
});

describe('a merge', () => {
  it.each(Object.entries(blockCommands))('keeps the words in a block after the command %s', (_, command) => {
    const { ann, before, ben } = apart();
    editInTiptap(ann.doc, [1, 0], command);
    addHam(ben);
    const merged = mergeOf(before, ann.draft.value, ben.draft.value);
    expect([merged.text, clashesIn(merged)]).toEqual([ann.draft.value!.text, ham]);
    expect(mergeOf(before, ben.draft.value, ann.draft.value)).toEqual(merged);
    ben.draft.change(merged);
    expect([...ben.clashes.values()]).toEqual([{ sides: ham[0] }]);
  });

  it('has whole words in their order, without the letters that their author took back', () => {
    const { ann, before, ben } = apart();
    makeHeading(ann);
    typeKeys(ben, 7, ' and sconnes 🫖');
    editInTiptap(ben.doc, [1, 15], deleting(1));
    typeKeys(ben, 2, 'ou');
    expect(clashesIn(mergeOf(before, ann.draft.value, ben.draft.value))).toEqual([['', 'Buouy and scones 🫖']]);
  });

  it('names an image that was added to the block, once, and no empty block or image that its author took back', () => {
    const { ann, before, ben } = apart();
    makeHeading(ann);
    addImage(ben, 'spam.png');
    const block = blocksOf(ben.doc).get(1) as XmlElement;
    block.delete(1);
    block.push([element('heading'), element('paragraph')]);
    addImage(ben);
    const merged = mergeOf(before, ann.draft.value, ben.draft.value);
    expect(clashesIn(merged)).toEqual(picture);
    expect(mergeOf(before, ben.draft.value, ann.draft.value)).toEqual(merged);
    ben.draft.change(merged);
    expect(clashesOf(ben)).toEqual(picture);
  });

  it('names no image that the other side had seen, and only the beginning of a long source', () => {
    const { ann, before, ben } = apart();
    addImage(ben);
    ann.draft.change(ben.draft.value!);
    blocksOf(ann.doc).delete(1);
    addImage(ben, 'x'.repeat(10_000));
    expect(clashesIn(mergeOf(before, ann.draft.value, ben.draft.value))).toEqual([
      ['', `<image alt="a cup" src="${'x'.repeat(500)}…" width=80>`],
    ]);
  });

  function mergeOfActs(prepare: Act['before'], ofAnn: Act['act'], ofBen: Act['act']) {
    const ann = writePlan(openText('Ann'));
    prepare?.(ann);
    const before = ann.draft.value!;
    const ben = openText('Ben', before);
    ofAnn(ann);
    ofBen(ben);
    const merged = mergeOf(before, ann.draft.value, ben.draft.value);
    expect(mergeOf(before, ben.draft.value, ann.draft.value)).toEqual(merged);
    for (const person of [ann, ben]) {
      person.draft.change(merged);
      expect(clashesOf(person).toSorted()).toEqual(clashesIn(merged).toSorted());
    }
    return clashesIn(merged).toSorted();
  }

  it.each(acts)('names what a replaced block loses of %s', (_, { act, before, lost }) => {
    expect(mergeOfActs(before, replaceBlock, act)).toEqual(lost.map((words) => ['', words]));
  });

  it.each(acts)('makes no clash of %s that both people give to a block that stays', (_, { act, before }) => {
    expect(mergeOfActs(before, act, act)).toEqual([]);
  });

  it.each<[string, Act['act'], string[]]>([
    ['a format in the tail', (ben) => bold(ben, 12, 3), ['<bold>ham']],
    ['a link in the tail', (ben) => link(ben, 8, '/and'), [`${linkTag('/and')}and`]],
    ['a format in the head', (ben) => bold(ben, 0, 3), []],
    ['a format that is taken back', (ben) => [0, 1].map(() => bold(ben, 12, 3)), []],
  ])('names what a split by Enter loses of %s', (_, act, lost) => {
    const ann = writePlan(openText('Ann'));
    addHam(ann);
    const before = ann.draft.value!;
    const ben = openText('Ben', before);
    editInTiptap(ann.doc, [1, 8], pressEnter);
    act(ben);
    const sides = [ann.draft.value, ben.draft.value] as const;
    // The order decides whether Yjs deletes the markers that are left without letters.
    for (const merged of [mergeOf(before, ...sides), mergeOf(before, sides[1], sides[0])]) {
      ben.draft.change(merged);
      for (const clashes of [clashesIn(merged), clashesOf(ben)])
        expect(clashes).toEqual(lost.map((words) => ['', words]));
    }
  });

  /** The order decides whether Yjs deletes the markers that are left without letters, so only the clashes are equal. */
  function mergeOfSplit(prepare: Act['act'], ofAnn: Act['act'], ofBen: Act['act']) {
    const ann = writePlan(openText('Ann'));
    prepare(ann);
    const before = ann.draft.value!;
    const ben = openText('Ben', before);
    ofAnn(ann);
    ofBen(ben);
    const sides = [ann.draft.value, ben.draft.value];
    const [one, other] = [mergeOf(before, ...sides), mergeOf(before, ...sides.toReversed())];
    ann.draft.change(one);
    ben.draft.change(other);
    for (const clashes of [clashesIn(other), clashesIn(mergeOf(before, one, other)), clashesOf(ann), clashesOf(ben)])
      expect(clashes).toEqual(clashesIn(one));
    return clashesIn(one);
  }

  it.each(splits)('names what moved words lose of %s', (_, { before, lost, ofAnn, ofBen }) => {
    const prepare = (ann: Editor) => [addHam, before].map((step) => step?.(ann));
    expect(mergeOfSplit(prepare, ofAnn, ofBen)).toEqual(lost.map((words) => ['', words]));
  });

  it(
    'names exactly the moved letters of a format, wherever it and the split are',
    () => {
      const line = 'Buy tea and ham';
      for (let seed = 0; seed < 4 * seeds; seed++) {
        const { random } = new RichTextStory(seed);
        const column = (min: number, max: number) => min + Math.floor(random.next() * (max - min + 1));
        const [split, from] = [column(1, line.length), column(0, line.length - 1)];
        const to = column(from + 1, line.length);
        // Tiptap formats no spaces at the ends of a selection.
        if (line[from] === ' ' || line[to - 1] === ' ') continue;
        const moved = line.slice(Math.max(split, from), to);
        const clashes = mergeOfSplit(addHam, enter(split), (ben) => bold(ben, from, to - from));
        expect(clashes, `seed ${seed}`).toEqual(moved !== '' ? [['', `<bold>${moved.trim()}`]] : []);
      }
    },
    timeout,
  );

  it('names no format that the person who split the block had seen, and brings no removed clash back', () => {
    const { ann, before, ben } = apart();
    bold(ben, 4, 3);
    const eve = openText('Eve', ben.draft.value);
    for (const { doc } of [ann, eve]) editInTiptap(doc, [1, 4], pressEnter);
    editInTiptap(ben.doc, [0, 4], typing('s'));
    expect(clashesIn(mergeOf(before, eve.draft.value, ben.draft.value))).toEqual([]);
    ann.draft.change(mergeOf(before, ann.draft.value, ben.draft.value));
    expect(clashesOf(ann)).toEqual([['', '<bold>tea']]);
    ann.doc.getMap('clashes').clear();
    expect(clashesIn(mergeOf(before, ann.draft.value, ben.draft.value))).toEqual([]);
  });

  it('names no tick that the other side had made too', () => {
    expect(mergeOfActs(makeTask, (ann) => [tick, replaceBlock].map((step) => step(ann)), tick)).toEqual([]);
  });

  it.each<[string, Act['act']]>([
    ['a word', ({ doc }) => editInTiptap(doc, [1, 0], deleting(4))],
    ['a format', (ben) => bold(ben, 4, 3)],
  ])('tells that %s is back, which somebody had deleted from the block', (_, remove) => {
    const clashes = mergeOfActs((ann) => bold(ann, 4, 3), makeHeading, remove);
    knownDefect(() => expect(clashes).toHaveLength(1));
  });

  it('brings no removed clash back, and lists only the words that were typed since', () => {
    const { ann, before, ben } = apart();
    makeHeading(ann);
    addHam(ben);
    ann.draft.change(mergeOf(before, ann.draft.value, ben.draft.value));
    ann.doc.getMap('clashes').clear();
    expect(clashesIn(mergeOf(before, ann.draft.value, ben.draft.value))).toEqual([]);
    typeKeys(ben, 15, ' too');
    expect(clashesIn(mergeOf(before, ann.draft.value, ben.draft.value))).toEqual([['', 'too']]);
  });

  it('keeps the words beside a plain text too, and passes over records that an editor has made up', () => {
    const first = openText('Ann', { text: 'Title' });
    const made = [{ line: 'a', runs: [[1, -1, 'x']] }, ...[0, 1].map((at) => ({ line: 'b', runs: [[1, at, ' ']] }))];
    for (const [at, lost] of made.entries()) first.doc.getMap('clashes').set(String(at), { lost });
    const before = writePlan(first).draft.value!;
    const [ann, ben] = [openText('Ann', before), openText('Ben', before)];
    makeHeading(ann);
    addHam(ben);
    const merged = mergeOf(before, ann.draft.value, ben.draft.value);
    expect([merged.text, clashesIn(merged)]).toEqual(['Title', ham]);
  });

  it('is also made of a write that brings a state from before the block was replaced', () => {
    const { ann, ben } = apart();
    makeHeading(ann);
    addHam(ben);
    const bodies = [{ yjs: ben.draft.value!.yjs }, ann.draft.value].map((body) => Buffer.from(JSON.stringify(body)));
    const stored = attachCrdtState(bodies[0]!, bodies[1], { always: true, digest });
    expect(clashesIn(JSON.parse(Buffer.from(stored).toString()))).toEqual(ham);
  });

  it('is also made by an open text whose provider has brought words that its draft lacks', () => {
    const { ann, before, ben } = apart();
    const eve = openText('Eve', before);
    makeHeading(ann);
    addHam(ben);
    applyUpdate(eve.doc, encodeStateAsUpdate(ben.doc), 'provider');
    eve.draft.change(ann.draft.value!);
    expect([clashesOf(eve), eve.draft.value]).toEqual([ham, ann.draft.value]);
  });
});

it.each(['Ann', 'Ben'])('devices and their node have the same clash when %s was offline', async (away) => {
  const lone = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'text' });
  async function device(name: string) {
    const phone = lone.phone('notes');
    await phone.notes.synced();
    const draft = phone.notes.draft('a');
    await draft.ready;
    return { ...phone, draft, doc: new SharedText(draft, { author: () => name }).doc };
  }
  const ann = writePlan(await device('Ann'));
  await ann.draft.flush();
  await ann.notes.sent();
  const ben = await device('Ben');
  const [offline, online] = away === 'Ann' ? [ann, ben] : [ben, ann];
  await offline.offline(async () => {
    makeHeading(ann);
    addHam(ben);
    await Promise.all([ann.draft.flush(), ben.draft.flush()]);
    await online.notes.sent();
  });
  await offline.notes.sent();
  await expect.poll(async () => (await lone.sidesOf<object>('a')).map(clashesIn), soon).toEqual([ham]);
  for (const person of [ann, ben]) await expect.poll(() => clashesOf(person), soon).toEqual(ham);
});

it('an editor that collects garbage has one state, whichever of two deleted blocks had its keys', () => {
  const before = encodeStateAsUpdate(writePlan({ doc: new Doc() }).doc);
  const [one, other] = [0, 1].map((line) => {
    const doc = Object.assign(new Doc(), { clientID: 1 });
    applyUpdate(doc, before);
    editInTiptap(doc, [line, 0], typing('ham'));
    blocksOf(doc).delete(0, 2);
    return encodeStateAsUpdate(doc);
  });
  expect(one).toEqual(other);
});

it('an editor sends one update for a format of a whole line, and of the head that a split has left of it', () => {
  const ann = writePlan({ doc: new Doc() });
  const whole = encodeStateAsUpdate(ann.doc);
  enter(3)(ann);
  const [one, other] = (
    [
      [whole, 7],
      [encodeStateAsUpdate(ann.doc), 3],
    ] as const
  ).map(([state, length]) => {
    const doc = Object.assign(new Doc(), { clientID: 1 });
    applyUpdate(doc, state);
    const updates: Uint8Array[] = [];
    doc.on('update', (update: Uint8Array) => updates.push(update));
    bold({ doc }, 0, length);
    return updates;
  });
  expect(one).toHaveLength(1);
  expect(one).toEqual(other);
});

it('an editor has one state, whether it has split a line before it heard of a format, or has moved the words without it', () => {
  const ben = writePlan({ doc: new Doc() });
  const plain = encodeStateAsUpdate(ben.doc);
  bold(ben, 0, 7);
  const [one, other] = [plain, encodeStateAsUpdate(ben.doc)].map((state) => {
    const doc = Object.assign(new Doc(), { clientID: 1 });
    applyUpdate(doc, state);
    textOfBlock(doc, 1).delete(4, 3);
    blocksOf(doc).push([paragraph('tea')]);
    applyUpdate(doc, encodeStateAsUpdate(ben.doc));
    return encodeStateAsUpdate(doc);
  });
  expect(one).toEqual(other);
});

describe.each([true, false])('live editing (history: %s)', (history) => {
  /** An editor whose edits go to the node only when the test sends them, and which gets no edits of others. */
  function delayed({ doc: from, provider }: LiveEditor) {
    const doc = new Doc();
    applyUpdate(doc, encodeStateAsUpdate(from));
    const updates: Uint8Array[] = [];
    doc.on('update', (update: Uint8Array) => updates.push(update));
    function send() {
      for (const update of updates.splice(0)) {
        const message = createEncoder();
        writeVarUint(message, messageSync);
        writeUpdate(message, update);
        provider.ws!.send(toUint8Array(message));
      }
    }
    return { doc, send };
  }

  async function together(worlds?: Awaited<ReturnType<typeof openTwo>>) {
    const world = worlds?.[0] ?? (await open());
    const ann = world.edit('a');
    if (!history) ann.doc.getMap('tercet:settings').set('history', false);
    writePlan(ann);
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plan\nBuy tea' });
    const ben = (worlds?.[1] ?? world).edit('a');
    await expect.poll(() => linesShownBy(ben.doc), soon).toEqual(['Plan', 'Buy tea']);
    async function expectEverywhere(clashes: readonly (readonly string[])[]) {
      await expect.poll(async () => clashesIn(await world.stored('a')), soon).toEqual(clashes);
      for (const editor of [ann, ben]) await expect.poll(() => clashesOf(editor), soon).toEqual(clashes);
    }
    /** The node has stored the heading, and has dropped what it may of the paragraph. */
    const storedHeading = () =>
      expect.poll(async () => atob((await world.app.request('GET', '/pages/a')).json.yjs), soon).toContain('heading');
    return { ann, ben, expectEverywhere, storedHeading, world };
  }

  it('keeps the words of an editor that returns after the block was replaced', async () => {
    const { ann, ben, expectEverywhere, storedHeading } = await together();
    ben.provider.disconnect();
    makeHeading(ann);
    typeKeys(ben, 7, ' and spam');
    editInTiptap(ben.doc, [1, 12], deleting(2));
    typeKeys(ben, 12, 'h');
    await storedHeading();
    ben.provider.connect();
    await expectEverywhere(ham);
  });

  it('names the image of an editor that returns after the block was replaced', async () => {
    const { ann, ben, expectEverywhere, storedHeading } = await together();
    ben.provider.disconnect();
    makeHeading(ann);
    addImage(ben);
    await storedHeading();
    ben.provider.connect();
    await expectEverywhere(picture);
  });

  describe.each(['Ann', 'Ben'])('when %s returns', (away) => {
    // Without a history, the node may have dropped the old letters and values by then.
    it.each(acts.filter(([, { lost }]) => history || lost.length > 0))(
      'names what a replaced block loses of %s',
      async (_, { act, before, lost }) => {
        const { ann, ben, storedHeading, world } = await together();
        before?.(ann);
        // Blocks that read alike do not tell that an attribute has come and gone.
        await expect.poll(() => yjsDocHasAllEditsOf(ben.doc, ann.doc), soon).toBe(true);
        const [{ provider }, online] = away === 'Ann' ? [ann, ben] : [ben, ann];
        provider.disconnect();
        replaceBlock(ann);
        act(ben);
        textOfBlock(online.doc, 0).insert(4, 's');
        await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^Plans/);
        textOfBlock(provider.doc, 0).insert(0, '!');
        provider.connect();
        await storedHeading();
        await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^!Plans/);
        const named = (words: string) => (history ? words : words.replace(/>.*/, '>'));
        const found = clashesIn(await world.stored('a')).map(([, words]) => named(words!));
        expect(found.sort()).toEqual(lost.map(named));
      },
    );
  });

  it.each([1, 2])('has one clash for a format that was on its way, at %i nodes', async (nodes) => {
    const { ann, ben, expectEverywhere, storedHeading } = await together(nodes === 2 ? await openTwo({}) : undefined);
    const [slowAnn, slowBen] = [delayed(ann), delayed(ben)];
    makeHeading(slowAnn);
    bold(slowBen, 4, 3);
    slowAnn.send();
    await storedHeading();
    await expect.poll(() => String(blocksOf(ben.doc)), soon).toContain('heading');
    slowBen.send();
    await expectEverywhere([['', '<bold>']]);
  });

  const ways = ['Ann returns', 'Ben returns', 'Ann is slow', 'Ben is slow', 'Ben hears of the split, and returns'];
  describe.each(ways)('when %s', (way) => {
    it.each(splits)('names what moved words lose of %s', async (_, { before, lost, ofAnn, ofBen }) => {
      const { ann, ben, world } = await together();
      const stored = (mark: string) => expect.poll(async () => (await world.stored('a')).text, soon).toContain(mark);
      for (const step of [addHam, before]) step?.(ann);
      await expect.poll(() => yjsDocHasAllEditsOf(ben.doc, ann.doc), soon).toBe(true);
      const isAnnLate = way.startsWith('Ann');
      const [late, early] = isAnnLate ? [ann, ben] : [ben, ann];
      const slow = way.endsWith('slow') ? delayed(late) : undefined;
      if (slow === undefined) late.provider.disconnect();
      (isAnnLate ? ofAnn : ofBen)(slow ?? late);
      (isAnnLate ? ofBen : ofAnn)(early);
      textOfBlock(early.doc, 0).insert(0, '1');
      await stored('1');
      if (way.includes('hears')) applyUpdate(Object.assign(ben.doc, { gc: false }), encodeStateAsUpdate(ann.doc));
      textOfBlock((slow ?? late).doc, 0).insert(0, '2');
      if (slow === undefined) late.provider.connect();
      else slow.send();
      await stored('2');
      const clashes = clashesIn(await world.stored('a'));
      // Without a history, the node has dropped the moved letters by then.
      const isUnread = !history && !isAnnLate;
      expect(clashes).toEqual(lost.map((words) => ['', isUnread ? words.replace(/>.*/, '>') : words]));
      for (const editor of [ann, ben]) await expect.poll(() => clashesOf(editor), soon).toEqual(clashes);
    });
  });

  it('makes no clash of formats and splits that follow each other', async () => {
    const { ann, ben, expectEverywhere, world } = await together();
    const steps = [addHam, bolding(4, 7), enter(8), bolding(0, 7), enter(2), bolding(0, 2), doing(0, 4, typing('s'))];
    for (const [turn, step] of steps.entries()) {
      const [one, other] = turn % 2 === 0 ? [ann, ben] : [ben, ann];
      step(one);
      await expect.poll(() => yjsDocHasAllEditsOf(other.doc, one.doc), soon).toBe(true);
    }
    await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^Plans/);
    await expectEverywhere([]);
  });

  it('has one clash at two nodes for a format that a split cuts in two', async () => {
    const { ann, ben, expectEverywhere } = await together(await openTwo({}));
    const [slowAnn, slowBen] = [delayed(ann), delayed(ben)];
    enter(4)(slowAnn);
    bold(slowBen, 0, 6);
    for (const { send } of [slowAnn, slowBen]) send();
    await expectEverywhere([['', '<bold>te']]);
  });

  it('names a format up to the end of the line that arrives after the split', async () => {
    const { ann, ben, world } = await together();
    const slowBen = delayed(ben);
    enter(4)(ann);
    inTurn(bolding(0, 7), doing(0, 4, typing('s')))(slowBen);
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plan\nBuy \ntea' });
    slowBen.send();
    await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^Plans/);
    const clashes = clashesIn(await world.stored('a'));
    knownDefect(() => expect(clashes).toHaveLength(1));
  });

  it('names the format of moved words when the editor that has split them returns, and has heard of it', async () => {
    const { ann, ben, world } = await together();
    ann.provider.disconnect();
    enter(4)(ann);
    inTurn(bolding(0, 7), doing(0, 4, typing('s')))(ben);
    await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^Plans/);
    applyUpdate(ann.doc, encodeStateAsUpdate(ben.doc));
    ann.provider.connect();
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plans\nBuy \ntea' });
    const clashes = clashesIn(await world.stored('a'));
    knownDefect(() => expect(clashes).toHaveLength(1));
  });

  it('keeps the words when the editor that has replaced the block returns', async () => {
    const { ann, ben, expectEverywhere, world } = await together();
    ann.provider.disconnect();
    makeHeading(ann);
    typeKeys(ben, 7, 'pots');
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plan\nBuy teapots' });
    ann.provider.connect();
    await expectEverywhere([['', 'teapots']]);
  });

  describe('when an editor has heard of the heading, and its connection broke before its keys left', () => {
    async function clashesAfterReturn(
      gc: boolean,
      beforeHearing: (ben: Editor) => void,
      afterHearing = (_: Editor) => {},
    ) {
      const { ann, ben, storedHeading, world } = await together();
      ben.doc.gc = gc;
      ben.provider.disconnect();
      makeHeading(ann);
      beforeHearing(ben);
      await storedHeading();
      applyUpdate(ben.doc, encodeStateAsUpdate(ann.doc));
      afterHearing(ben);
      editInTiptap(ben.doc, [0, 4], typing('s'));
      ben.provider.connect();
      await expect.poll(async () => (await world.stored('a')).text, soon).toMatch(/^Plans/);
      const clashes = clashesIn(await world.stored('a'));
      for (const editor of [ann, ben]) await expect.poll(() => clashesOf(editor), soon).toEqual(clashes);
      return clashes;
    }
    const unread = [['', '…']];
    const replaceOwnBlock = ({ doc }: Editor) => {
      editInTiptap(doc, [0, 4], typing('!'));
      editInTiptap(doc, [0, 0], blockCommands.heading);
    };
    const dropNewBlock = ({ doc }: Editor) => {
      blocksOf(doc).push([paragraph('spam')]);
      blocksOf(doc).delete(2);
    };

    it('keeps the keys that its document still has', async () => {
      expect(await clashesAfterReturn(false, addHam, replaceOwnBlock)).toEqual(ham);
    });

    it('names the image that its document still has', async () => {
      expect(await clashesAfterReturn(false, addImage)).toEqual(picture);
    });

    it('tells of the keys that its document has dropped', async () => {
      expect(await clashesAfterReturn(true, addHam)).toEqual(unread);
    });

    it('tells of the keys of which its document has kept only the place', async () => {
      const dropContents = ({ doc }: Editor) => {
        disableTextHistory(doc);
        dropUnwantedTextHistory(doc);
      };
      expect(await clashesAfterReturn(false, addHam, dropContents)).toEqual(unread);
    });

    it.each([true, false])('makes no clash of keys that its person has deleted (gc: %s)', async (gc) => {
      const mistype = ({ doc }: Editor) => {
        editInTiptap(doc, [0, 4], typing('x'));
        editInTiptap(doc, [0, 4], deleting(1));
      };
      for (const edit of [mistype, replaceOwnBlock, dropNewBlock])
        expect(await clashesAfterReturn(gc, edit)).toEqual([]);
    });

    // Yjs sends the dropped keys of both blocks as lengths, which do not name their block.
    it('tells of dropped keys also if its person has replaced another block', async () => {
      const clashes = await clashesAfterReturn(true, addHam, replaceOwnBlock);
      knownDefect(() => expect(clashes).toEqual(unread));
    });
  });

  it.each([1, 2])('unites the keys that were on their way, at %i nodes', async (nodes) => {
    const { ann, ben, expectEverywhere } = await together(nodes === 2 ? await openTwo({}) : undefined);
    const [slowAnn, slowBen] = [delayed(ann), delayed(ben)];
    makeHeading(slowAnn);
    typeKeys(slowBen, 7, ' and');
    slowBen.send();
    slowAnn.send();
    typeKeys(slowBen, 11, ' ham');
    slowBen.send();
    await expectEverywhere(ham);
  });

  it('keeps the words of a stored revision when the heading is not stored yet', async () => {
    const world = await open({ limits: { pauseMs: 60_000, waitMsMax: 60_000 } });
    const ben = writePlan(openText('Ben', undefined, { history }));
    const { rev } = (await world.app.request('PUT', '/pages/a', ben.draft.value)).json;
    const [ann, eve] = [world.edit('a'), world.edit('a')];
    await expect.poll(() => linesShownBy(ann.doc), soon).toHaveLength(2);
    makeHeading(ann);
    await expect.poll(() => String(blocksOf(eve.doc)), soon).toContain('heading');
    addHam(ben);
    await world.app.request('PUT', '/pages/a', { ...ben.draft.value, _rev: rev });
    await expect.poll(() => clashesOf(eve), soon).toEqual(ham);
  });

  it('makes no clash of words that the deleter had seen before the node had them', async () => {
    const { ben, expectEverywhere, world } = await together();
    const slowBen = delayed(ben);
    addHam(slowBen);
    const early = delayed({ ...ben, doc: slowBen.doc });
    editInTiptap(early.doc, [1, 0], blockCommands.delete);
    early.send();
    slowBen.send();
    editInTiptap(slowBen.doc, [0, 4], typing('s'));
    slowBen.send();
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plans' });
    await expectEverywhere([]);
  });

  it.each([true, false])('nor if their editor returns with that deletion (gc: %s)', async (gc) => {
    const { ann, ben, expectEverywhere, world } = await together();
    ben.doc.gc = gc;
    ben.provider.disconnect();
    addHam(ben);
    const early = delayed({ ...ann, doc: ben.doc });
    editInTiptap(early.doc, [1, 0], blockCommands.delete);
    early.send();
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plan' });
    applyUpdate(ben.doc, encodeStateAsUpdate(early.doc));
    editInTiptap(ben.doc, [0, 4], typing('s'));
    ben.provider.connect();
    await expect.poll(() => world.stored('a'), soon).toMatchObject({ text: 'Plans' });
    await expectEverywhere([]);
  });
});
