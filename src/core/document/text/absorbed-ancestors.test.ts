import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../../simulation/random.ts';
import { sizeOfRun } from '../../../../test/runner/cases.ts';
import { knownDefect } from '../../../../test/support/known-defect.ts';
import { MergingTestReplica } from '../../../../test/support/merging-replicas.ts';
import { sha256Digest128 as digest } from '../../runtime/digest.ts';
import { withoutAbsorbedAncestors } from './absorbed-ancestors.ts';
import { editYjsTextToMatch, yjsDocOfDocumentBody, yjsDocToBodyFields } from './shared-text.ts';
import { mergeTextFields } from './text-merge.ts';
import { textMergeFunctions } from './text-merge-rule.ts';

const edit = (body: { text: string }, text: string) =>
  yjsDocToBodyFields(editYjsTextToMatch(yjsDocOfDocumentBody(body, digest), text, digest, text, 'writer'));
const first = edit({ text: 'tea rice' }, 'tea rice');
const [winner, absorbed] = [edit(first, 'milk tea rice'), edit(first, 'tea rice ham')];
const ancestry = { bodies: [absorbed], text: absorbed.text };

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

describe.each([
  { of: 'the document', rule: { ...textMergeFunctions, isOfDocument: true } },
  { of: 'the database', rule: textMergeFunctions },
])('after the rule `merge`, the rule `text` of $of', ({ rule }) => {
  const plain = (_: { text: string }, text: string) => ({ text });
  const shown = ({ sides }: MergingTestReplica) => sides.map(({ text }) => String(text));
  const copyOf = (node: MergingTestReplica) => new MergingTestReplica().pull(node);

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

  // Neither the history nor the field versions tell Eve's new revision from a person's edit.
  it('keeps the words of a side that has stayed for another field, and has taken another text', () => {
    const node = new MergingTestReplica().change({ text: 'tea rice' });
    const ben = copyOf(node).change({ text: 'tea rice ham' });
    const eve = copyOf(ben).change({ title: 'Eve' });
    node.change({ text: 'milk tea rice' }).change({ title: 'A' }).change({ title: 'Ann' }).pull(ben);
    node.pull(eve).pull(ben.change({ text: 'jam tea rice ham' }));
    expect(shown(node.resolveConflicts()).sort()).toEqual(['jam tea rice ham', 'milk tea rice', 'milk tea rice']);
    node.put(undefined);
    const texts = shown(node.resolveConflicts(rule)).join();
    knownDefect(() => expect(texts).toContain('ham'));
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
