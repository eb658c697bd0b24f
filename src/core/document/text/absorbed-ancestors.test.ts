import { expect, it } from 'vitest';
import { sha256Digest128 as digest } from '../../runtime/digest.ts';
import { withoutAbsorbedAncestors } from './absorbed-ancestors.ts';
import { editYjsTextToMatch, yjsDocOfDocumentBody, yjsDocToBodyFields } from './shared-text.ts';
import { mergeTextFields } from './text-merge.ts';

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
