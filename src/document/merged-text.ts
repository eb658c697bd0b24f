/**
 * Merges the texts of conflicting revisions character by character, by the state of Yjs or by what each side changed. Of two
 * edits in the same place, both stay.
 *
 *     before   Hello world
 *     sides    Hello brave world │ Hello world!     merged   Hello brave world!
 *
 * 1. A merge looks only at the sides and their common ancestors. Nodes do not always know the same revisions in between.
 * 2. A merge of related states has all their edits, and inserts only to correct a guess. So nodes that merge each other's merges
 *    come to an end.
 * 3. States may hold different guesses of one change. The plain texts then correct the merge, or the conflict stays: see word-merge.ts.
 */

import { type Doc, emptySnapshot, snapshot } from 'yjs';
import { canonicalJson } from './canonical-json.ts';
import type { JsonObject } from './json-values.ts';
import { wasEditedLive } from './live-history.ts';
import {
  addEdits,
  changeText,
  copyOf,
  hasAllOf,
  hasSameText,
  openBody,
  openState,
  plainTextOf,
  rewriteText,
  sharedText,
  stateMember,
  storedText,
  textMember,
} from './live-text.ts';
import { removeRepeatedEdits } from './repeated-edits.ts';
import type { Digest } from './revision.ts';
import { addClashes, clashesOf, noteClashes } from './text-clashes.ts';
import { commonLines } from './text-differences.ts';
import { fitsSides, hasWordsOf, keepsWordsOf, mergeWords, repeatsInLine } from './word-merge.ts';

const depthMax = Number.MAX_SAFE_INTEGER;

export interface Ancestry {
  /** The nearest common ancestors that are stored. */
  readonly bodies: readonly JsonObject[];
  /** Whether these have everything that any two sides share. */
  readonly isComplete: boolean;
  /** Their merged text, if it is certain. */
  readonly text?: string | undefined;
}

/**
 * The members of a merge that hold its text.
 * @param base the body from which all sides come; empty if there is none, or if it is not known
 */
export function mergedText(
  sides: readonly JsonObject[],
  base: JsonObject,
  digest: Digest,
  ancestry?: Ancestry,
): JsonObject | 'conflict' {
  const [first] = sides;
  if (first === undefined || sides.every((side) => hasSameText(side, first)))
    return membersOf(first ?? {}, isOfText);
  const { doc, isSound } = mergeSides(sides, base, digest, ancestry);
  return isSound ? storedText(doc) : 'conflict';
}

/** The shared text of {@link mergedText}. @param sides at least one */
export function mergeSides(
  sides: readonly JsonObject[],
  base: JsonObject,
  digest: Digest,
  ancestry: Ancestry = { bodies: [base], isComplete: true, text: plainTextOf(base) },
): { readonly doc: Doc; readonly isSound: boolean } {
  const doc = mergeEdits(sides, base, digest);
  const isLive = wasEditedLive(doc);
  const mayDiffer = ancestry.bodies.some((body) => isGuessedOtherwise(body, sides, digest));
  if (isLive && !mayDiffer) return { doc, isSound: true };
  const texts = sides.map(plainTextOf);
  const merge = sharedText(doc);
  if (new Set(texts).size === 1) {
    if (merge === texts[0]) return { doc, isSound: true };
    // Corrections by several nodes could need corrections without end. So one state goes on, unless editors hold the others.
    return isLive
      ? { doc, isSound: false }
      : { doc: openBody(withLongestState(sides), digest), isSound: true };
  }
  // A node learns only one parent of a merge that it never had. So a new word of two sides may come from one revision.
  const keepsWords = (text: string) =>
    !repeatsInLine(text, texts, plainTextOf(base)) &&
    ancestry.bodies.every((body) => keepsWordsOf(plainTextOf(body), text, texts));
  const wanted = ancestry.text === undefined ? undefined : mergeWords(ancestry.text, texts);
  if (wanted === merge && keepsWords(merge)) return { doc, isSound: true };
  const isGuessed = ancestry.bodies.some(isPlain);
  // No merge is a plain revision, so corrections end when the devices stop writing.
  if (wanted !== undefined && isGuessed && keepsWords(wanted) && fitsSides(wanted, texts))
    return { doc: rewriteText(doc, wanted, digest), isSound: true };
  const mixesGuesses = isGuessed && !sides.every(isPlain) && !hasWordsOf(texts.join(' '), merge);
  const isCertain = ancestry.isComplete && !mayDiffer && !mixesGuesses;
  return { doc, isSound: keepsWords(merge) && (isCertain || fitsSides(merge, texts)) };
}

/** Whether the state is old or missing, so that nodes have to guess the edits. */
function isPlain(body: JsonObject): boolean {
  const own = openState(body);
  return own === undefined || sharedText(own) !== plainTextOf(body);
}

/** Whether a side has the words of this ancestor from other edits than the ancestor itself. */
function isGuessedOtherwise(ancestor: JsonObject, sides: readonly JsonObject[], digest: Digest): boolean {
  const origin = openBody(ancestor, digest);
  return sides.some((side) => {
    const own = openState(side);
    return own !== undefined && !hasAllOf(own, origin) && !hasAllOf(origin, own);
  });
}

function withLongestState(sides: readonly JsonObject[]): JsonObject {
  const stateOf = (side: JsonObject) => canonicalJson(side[stateMember] ?? '', depthMax);
  return sides.reduce((best, side) => {
    const [a, b] = [stateOf(best), stateOf(side)];
    return b.length > a.length || (b.length === a.length && b > a) ? side : best;
  });
}

function mergeEdits(sides: readonly JsonObject[], base: JsonObject, digest: Digest): Doc {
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
  const rankOf = (doc: Doc) => (wasEditedLive(doc) ? -1 : authorsOf(doc).reduce((a, b) => Math.min(a, b)));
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

function authorsOf(doc: Doc): readonly number[] {
  return [...doc.store.clients.keys()];
}

/** A member `text` that is a number or an object is merged like any other member. */
export function hasTextOrNone(body: JsonObject): boolean {
  return typeof (body[textMember] ?? '') === 'string';
}

/** Whether two bodies have the same members, and texts with the same edits. */
export function areEqualTexts(a: JsonObject, b: JsonObject): boolean {
  if (a[textMember] !== b[textMember]) return false;
  const [one, other] = [openState(a), openState(b)];
  if (one === undefined || other === undefined || !hasAllOf(one, other) || !hasAllOf(other, one))
    return false;
  return canonicalJson(withoutText(a), depthMax) === canonicalJson(withoutText(b), depthMax);
}

export function withoutText(body: JsonObject): JsonObject {
  return membersOf(body, (name) => !isOfText(name));
}

function isOfText(name: string): boolean {
  return name === textMember || name === stateMember;
}

function membersOf(body: JsonObject, isChosen: (name: string) => boolean): JsonObject {
  return Object.fromEntries(Object.entries(body).filter(([name]) => isChosen(name)));
}
