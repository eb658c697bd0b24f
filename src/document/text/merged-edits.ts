/** Puts the edits of all sides into one state. merged-text.ts decides whether that state has the right text. */

import { type Doc, emptySnapshot, snapshot } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import type { JsonObject } from '../json/json-values.ts';
import { wasEditedLive } from './live-history.ts';
import {
  addEdits,
  changeText,
  copyOf,
  hasAllOf,
  openBody,
  openState,
  plainTextOf,
  rewriteText,
  sharedText,
  textMember,
} from './live-text.ts';
import { removeRepeatedEdits } from './repeated-edits.ts';
import { addClashes, clashesOf, noteClashes } from './text-clashes.ts';
import { commonLines } from './text-differences.ts';
import { piecesOf } from './text-pieces.ts';

export function mergeEdits(sides: readonly JsonObject[], base: JsonObject, digest: Digest): Doc {
  const origin = openBody(base, digest);
  const withState: Doc[] = [];
  const plain: string[] = [];
  for (const side of sides) {
    const own = openState(side);
    if (own === undefined || hasAllOf(origin, own)) plain.push(plainTextOf(side));
    else withState.push(changeText(own, plainTextOf(side), digest));
  }
  const authors = new Set(withState.flatMap(authorsOf).filter((author) => !origin.store.clients.has(author)));
  const [first = copyOf(origin), ...others] = withState;
  const ofStates = others.reduce((merged, doc) => mergeStates([merged, doc], origin, digest), first);
  return plain.reduce((merged, text) => {
    const doc = changeText(copyOf(origin), text, digest);
    if (!hasAllOf(merged, origin) || areUnrelatedCopies([merged, doc], origin))
      return mergedByWords([merged, doc], origin, digest);
    // Somebody on another side has made the same change, and may have taken it back.
    const isTaken = authorsOf(doc).some((author) => authors.has(author));
    return united([merged, isTaken ? rewriteText(copyOf(origin), text, digest) : doc], origin, digest);
  }, ofStates);
}

type Pair = readonly [Doc, Doc];

function mergeStates(pair: Pair, origin: Doc, digest: Digest): Doc {
  // A state that editors hold cannot be given up.
  if (pair.every(wasEditedLive) || !areUnrelatedCopies(pair, origin)) return united(pair, origin, digest);
  // All nodes prefer the same state, so that one is left in the end.
  const rankOf = (doc: Doc) =>
    wasEditedLive(doc) ? -1 : authorsOf(doc).reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
  const [one, other] = pair;
  return mergedByWords(rankOf(one) < rankOf(other) ? pair : [other, one], origin, digest);
}

/** Whether the states were made of different revisions of a plain text. Together they would have that text twice. */
function areUnrelatedCopies(pair: Pair, origin: Doc): boolean {
  const [one, other] = pair;
  return !authorsOf(one).some((author) => other.store.clients.has(author)) && textBefore(pair, origin) !== '';
}

/** Adds the second text to the first one. */
function united([one, other]: Pair, origin: Doc, digest: Digest): Doc {
  const sides = [snapshot(one), snapshot(other)] as const;
  addEdits(one, other);
  removeRepeatedEdits(
    one.getText(textMember),
    hasAllOf(one, origin) ? snapshot(origin) : emptySnapshot,
    sides,
  );
  noteClashes(one, sides, digest);
  return one;
}

/** Merges the plain texts of two states that do not fit together. The first state goes on with the result. */
function mergedByWords(pair: Pair, origin: Doc, digest: Digest): Doc {
  const [one, other] = pair;
  const before = openBody({ [textMember]: textBefore(pair, origin) }, digest);
  const anew = (doc: Doc) => changeText(copyOf(before), sharedText(doc), digest);
  const merged = united([anew(one), anew(other)], before, digest);
  addClashes(one, [...clashesOf(merged).values()], digest);
  return rewriteText(one, sharedText(merged), digest);
}

/** The text of the base. Without one, the lines that both sides have stand in for it. */
function textBefore([one, other]: Pair, origin: Doc): string {
  return sharedText(origin) || commonLines(sharedText(one), sharedText(other));
}

/** The authors of characters. Notes have authors of their own. */
export function authorsOf(doc: Doc): readonly number[] {
  return [...new Set(piecesOf(doc.getText(textMember)).map(({ id }) => id.client))];
}
