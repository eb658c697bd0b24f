import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../../simulation/random.ts';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { knownDefect } from '../../../../test/support/known-defect.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { sha256Digest128 as digest } from '../../runtime/digest.ts';
import type { RevisionId } from '../graph/revision.ts';
import { withoutAbsorbedAncestors } from './absorbed-ancestors.ts';
import { editYjsTextToMatch, yjsDocOfDocumentBody, yjsDocToBodyFields } from './shared-text.ts';
import { mergeTextFields } from './text-merge.ts';
import { textMergeFunctions } from './text-merge-rule.ts';

const edit = (body: { text: string }, text: string) =>
  yjsDocToBodyFields(editYjsTextToMatch(yjsDocOfDocumentBody(body, digest), text, digest, text, 'writer'));
const first = edit({ text: 'tea rice' }, 'tea rice');
const [winner, absorbed] = [edit(first, 'milk tea rice'), edit(first, 'tea rice ham')];
const ancestry = { bodies: [absorbed], text: absorbed.text };
const ofDocument = { ...textMergeFunctions, isOfDocument: true };
const copyOf = (node: MergingTestReplica) => new MergingTestReplica().pull(node);

it('keeps the words of an ancestor that a side has never had', () => {
  const sides = [winner, edit(absorbed, 'tea rice ham jam')];
  const merged = mergeTextFields(sides, withoutAbsorbedAncestors(sides, ancestry)!, digest);
  expect(merged).toMatchObject({ text: 'milk tea rice ham jam' });
});

it('joins no side without a state to the descendant of such an ancestor', () => {
  expect(withoutAbsorbedAncestors([{ text: winner.text }, absorbed], ancestry)).toBeUndefined();
});

/** The first five stories have an absorbed side. */
const seeds = [81, 156, 158, 422, 767, ...Array(sizeOfRun(10, 500)).keys()];

const start = 'a b c d e f';
/** In the first six stories, a side takes another text. */
const seedsWithTitles = [26, 27, 136, 178, 194, 343, ...Array(sizeOfRun(10, 500)).keys()];

describe('beside replicas that know only the rule `merge`', () => {
  const wordsAt = ({ sides }: MergingTestReplica) => sides.flatMap(({ text }) => String(text).split(' '));

  it('a merge of texts outlasts a winner that has absorbed its parents', () => {
    const node = new MergingTestReplica().change(first);
    const [ben, old] = [copyOf(node).change(absorbed), copyOf(node).change(winner)];
    node.change(edit(first, 'tea egg rice'));
    for (const title of 'abcd') old.change({ title });
    old.pull(node).pull(ben).resolveConflicts();
    old.pull(node.pull(ben).resolveConflicts(ofDocument)).resolveConflicts();
    expect(wordsAt(old)).toEqual(expect.arrayContaining(['milk', 'egg', 'ham']));
  });

  it('a merge of texts is nobody’s edit, so it ends with the deletion of its parents', () => {
    const node = new MergingTestReplica().change(first);
    const people = [copyOf(node).change(winner), copyOf(node).change(absorbed)];
    for (const person of people) node.pull(person).resolveConflicts(ofDocument);
    for (const person of people) person.put(undefined);
    for (const person of people) node.pull(person);
    expect(node.resolveConflicts(ofDocument).sides).toEqual([]);
  });

  it('an edit of a merge replaces the merge of the same texts in other steps', () => {
    const node = new MergingTestReplica().change(first);
    const [people, other] = [
      [winner, absorbed, edit(first, 'tea egg rice')].map((body) => copyOf(node).change(body)),
      copyOf(node),
    ];
    for (const person of people) node.pull(person).resolveConflicts(ofDocument);
    for (const person of people) other.pull(person);
    const side = other.resolveConflicts(ofDocument).sides[0] as { text: string };
    other.change(edit(side, `${side.text} jam`));
    expect(other.pull(node).resolveConflicts().sides).toMatchObject([{ text: 'milk tea egg rice ham jam' }]);
  });

  it('texts that have stayed in conflict under the rule `text` stay so', () => {
    const node = new MergingTestReplica().change({ text: 'tea' });
    const writer = copyOf(node).change({ text: 'tea rice' }).change({ title: 1 }).change({ title: 2 });
    const other = copyOf(node).change({ text: 'tea ham' });
    other.pull(writer).resolveConflicts({ ...textMergeFunctions, mergeTextFields: () => 'conflict' });
    expect(wordsAt(other.resolveConflicts())).toEqual(expect.arrayContaining(['rice', 'ham']));
  });

  it('a merge keeps the text with which somebody else has created the document', () => {
    const node = new MergingTestReplica().change(edit({ text: '' }, 'milk'));
    const created = edit({ text: '' }, 'ham');
    const edited = edit(created, 'ham jam');
    const ben = new MergingTestReplica().change(created).change(edited);
    node.pull(ben).resolveConflicts(ofDocument);
    ben.change(edit(edited, 'ham jam egg')).pull(node).resolveConflicts();
    expect(wordsAt(ben).join()).toMatch(/(?=.*milk)(?=.*egg)/);
  });

  it('a conflict keeps the text with which somebody else has created the document', () => {
    const ann = new MergingTestReplica().change({ text: 'milk' });
    const ben = new MergingTestReplica().change({ text: 'ham' }).change({ text: 'ham jam' }).change({ title: 1 });
    ann.pull(ben).resolveConflicts({ ...textMergeFunctions, mergeTextFields: () => 'conflict' });
    expect(wordsAt(ann.resolveConflicts())).toEqual(expect.arrayContaining(['milk', 'jam']));
  });

  it('a merge of the texts of a crowd ends with the deletion of their merge in other steps', () => {
    const copyWithRules = (node: MergingTestReplica) => new MergingTestReplica({ rules: { '*': 'latest' } }).pull(node);
    const node = copyWithRules(new MergingTestReplica()).change(first);
    const other = copyWithRules(node);
    const [last, ...people] = Array.from({ length: 34 }, (_, at) =>
      copyWithRules(node).change(edit(first, `tea w${at} rice`)),
    );
    for (const person of people) for (const each of [node, other]) each.pull(person);
    other.resolveConflicts(ofDocument).pull(last!).resolveConflicts(ofDocument).put(undefined);
    expect(node.pull(last!).resolveConflicts(ofDocument).pull(other).resolveConflicts(ofDocument).sides).toEqual([]);
  });

  it.for(
    [
      { rule: ofDocument, of: 'the document', plainShare: 0 },
      { rule: ofDocument, of: 'the document', plainShare: 0.3 },
      { rule: textMergeFunctions, of: 'the database', plainShare: 0.3 },
    ].flatMap((each) => ['once', 'by each'].map((created) => ({ ...each, created }))),
  )('random stories keep every word (rule of $of, plain writes: $plainShare, created $created)', (story) => {
    const { created, plainShare, rule } = story;
    for (let seed = 0; seed < sizeOfRun(15, 500); seed++) {
      const random = new SeededRandom(seed);
      const node = new MergingTestReplica();
      if (created === 'once') node.change(edit({ text: 'a b c' }, 'a b c'));
      const words = [...'abc'];
      const devices = words.map((word) =>
        created === 'once' ? copyOf(node) : copyOf(node).change(edit({ text: '' }, ` ${word} `)),
      );
      function sync(device: MergingTestReplica) {
        if (random.chance(0.7)) device.pull(node).resolveConflicts(device === devices[0] ? rule : 'merge');
        node.pull(device).resolveConflicts(rule);
      }
      for (let step = 0; step < 20; step++) {
        const [device, kind] = [random.pick(devices), random.pick(['type', 'title', 'sync', 'pull'])];
        const [side, place] = [device.sides[0] as { text: string }, 'abc'[devices.indexOf(device)]!];
        if (kind === 'type') {
          words.push(`w${step}`);
          const text = side.text.replace(side.text.includes(place) ? place : /[abc]/, `$& w${step}`);
          device.change(random.chance(plainShare) ? { text, yjs: undefined } : edit(side, text));
        } else if (kind === 'title') device.change({ [place]: step });
        else if (kind === 'pull') device.pull(node).resolveConflicts();
        else sync(device);
      }
      for (const device of devices) node.pull(device.pull(node).resolveConflicts()).resolveConflicts(rule);
      expect(wordsAt(node), `seed ${seed}`).toEqual(expect.arrayContaining(words));
    }
  });
});

describe.each([
  { of: 'the document', rule: ofDocument },
  { of: 'the database', rule: textMergeFunctions },
])('after the rule `merge`, the rule `text` of $of', ({ rule }) => {
  const plain = (_: { text: string }, text: string) => ({ text });
  const shown = ({ sides }: MergingTestReplica) => sides.map(({ text }) => String(text));

  it.each([
    { texts: 'plain', write: plain },
    { texts: 'shared', write: edit },
  ])('keeps every word of random stories that begin with $texts texts', ({ write }) => {
    for (const seed of seeds) {
      const random = new SeededRandom(seed);
      const first = new MergingTestReplica().change(write({ text: 'a b c' }, 'a b c'));
      const replicas = [first, copyOf(first), copyOf(first)];
      const words: string[] = [];
      function type(replica: MergingTestReplica, how: typeof plain) {
        const side = replica.sides[0] as { text: string };
        const place = 'abc'[replicas.indexOf(replica)]!;
        words.push(`w${words.length}`);
        replica.change(how(side, side.text.replace(place, `${place} ${words.at(-1)}`)));
      }
      for (let step = 0; step < 12; step++) {
        const replica = random.pick(replicas);
        const kind = random.pick(['type', 'title', 'pull', 'pull']);
        const other = random.pick(replicas);
        if (kind === 'type') type(replica, write);
        else if (kind === 'title') replica.change({ [`title${step}`]: 1 });
        else replica.pull(other).resolveConflicts();
      }
      for (const replica of replicas) first.pull(replica).resolveConflicts();
      if (random.chance(0.5)) type(first, edit);
      if (random.chance(0.3)) first.compact();
      const kept = shown(first.resolveConflicts(rule)).join(' ').split(' ');
      expect(kept, `seed ${seed}`).toEqual(expect.arrayContaining(words));
    }
  });

  it.each(['nobody', 'Eve', 'Eve at another node', 'Eve in PouchDB'])(
    'keeps the words beside a side that has stayed for another field with another text, which %s edits',
    (editor) => {
      const node = new MergingTestReplica().change({ text: 'tea rice' });
      const ben = copyOf(node).change({ text: 'tea rice ham' });
      const eve = copyOf(ben).change({ title: 'Eve' });
      const other = copyOf(node).pull(ben);
      node.change({ text: 'milk tea rice' }).change({ title: 'A' }).change({ title: 'Ann' }).pull(ben);
      node.pull(eve).pull(ben.change({ text: 'tea rice ham jam' }));
      expect(shown(node.resolveConflicts()).sort()).toEqual(['milk tea rice', 'milk tea rice', 'tea rice ham jam']);
      node.put(undefined);
      const at = shown(node).indexOf('milk tea rice');
      if (editor !== 'nobody') node.put({ ...node.sides[at], text: 'egg milk tea rice' }, [node.live[at]!]);
      const hasVectors = editor !== 'Eve in PouchDB';
      const merging = editor.startsWith('Eve ') ? other.pull(node, hasVectors) : node;
      const texts = shown(merging.resolveConflicts(rule)).join();
      if (hasVectors) expect(texts).toContain('ham');
      // Without its field versions, nothing tells the side from one in which a person has deleted the word.
      else knownDefect(() => expect(texts).toContain('ham'));
    },
  );

  it('takes a merge of texts for an edit of its parents', () => {
    const node = new MergingTestReplica().change({ text: 'tea rice' });
    const ben = copyOf(node).change({ text: 'tea rice ham' });
    node.change({ text: 'milk tea rice' }).pull(ben);
    const eve = copyOf(ben).change({ text: 'tea egg rice ham' });
    node.pull(ben.change({ text: 'tea rice ham jam' })).resolveConflicts(textMergeFunctions);
    expect(shown(node.pull(eve).resolveConflicts(textMergeFunctions))).toEqual(['milk tea egg rice ham jam']);
  });

  it.each([
    { texts: 'plain', write: plain },
    { texts: 'shared', write: edit },
  ])('keeps every word of $texts texts whose writers also conflict in a title', ({ write }) => {
    for (const seed of seedsWithTitles) {
      const random = new SeededRandom(seed);
      const first = new MergingTestReplica().change(write({ text: start }, start));
      const writers = [copyOf(first)];
      const words: string[] = [];
      function type(replica: MergingTestReplica, revision: RevisionId, how: typeof plain) {
        const side = replica.sides[replica.live.indexOf(revision)] as { text: string };
        const place = random.pick([...'abcdef']);
        words.push(`w${words.length}`);
        replica.put({ ...side, ...how(side, side.text.replace(place, `${place} ${words.at(-1)}`)) }, [revision]);
      }
      for (let title = 0; title < 6; title++) {
        const writer = copyOf(random.pick(writers));
        if (random.chance(0.8)) type(writer, writer.live[0]!, write);
        if (random.chance(0.4) || writers.some(({ live }) => live[0] === writer.live[0])) writer.change({ title });
        writers.push(writer);
      }
      for (const writer of writers) first.pull(writer);
      // This replica has the revisions at which the sides have parted, but will miss some that the rule makes.
      const behind = writers.reduce((each, writer) => each.pull(writer), new MergingTestReplica());
      first.resolveConflicts();
      for (const side of random.sample(first.live, first.live.length)) {
        const texts = shown(first);
        if (texts.filter((text) => text === texts[first.live.indexOf(side)]).length > 1) first.put(undefined, [side]);
      }
      if (random.chance(0.5)) type(first, random.pick(first.live), random.pick([plain, edit]));
      const merging = random.chance(0.5) ? first : behind.pull(first);
      const had = shown(merging).join(' ').split(' ');
      const kept = shown(merging.resolveConflicts(rule)).join(' ').split(' ');
      expect(kept, `seed ${seed}`).toEqual(expect.arrayContaining(had));
    }
  });

  it.each([
    { has: 'has written the text', ofAnn: { title: 1 }, ofBen: { text: 'tea rice ham' } },
    { has: 'has left the text alone', ofAnn: { text: 'tea rice ham' }, ofBen: { title: 1 } },
  ])('merges with the descendant of a merged side that $has', ({ ofAnn, ofBen }) => {
    const node = new MergingTestReplica().change({ text: 'tea rice' });
    const ben = copyOf(node).change(ofBen);
    node.change(ofAnn).change({ due: 1 }).pull(ben).resolveConflicts();
    const text = shown(ben)[0]!;
    node.pull(ben.change(edit({ text }, `milk ${text}`)));
    expect(shown(node.resolveConflicts(rule))).toEqual(['milk tea rice ham']);
  });
});
