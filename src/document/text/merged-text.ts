/**
 * Merges the texts of conflicting revisions character by character, by the state of Yjs or by what each side changed. Of two
 * edits in the same place, both stay.
 *
 *     before   Hello world
 *     sides    Hello brave world │ Hello world!     merged   Hello brave world!
 *
 * 1. A merge looks only at the sides and their common ancestors. Nodes do not always know the same revisions in between.
 * 2. A state with a guess (text-sources.ts) may hold a change that another side has in other edits, or has taken back. Such sides are
 *    merged only from the text of their ancestors. Without that text the conflict stays.
 * 3. The edits of a plain text may split words and lines anywhere. The merge of the plain texts corrects them (word-merge.ts), and
 *    the result has to add up (word-counts.ts).
 * 4. A merge of equal texts writes no character, and other merges are counted (merge-rounds.ts). So nodes that merge each other's
 *    merges come to an end.
 */

import { type Doc, snapshot } from 'yjs';
import type { Digest, Revision } from '../graph/revision.ts';
import { canonicalJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import { wasEditedLive } from './live-history.ts';
import {
  emptyText,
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
  textWith,
} from './live-text.ts';
import { noteRounds, roundsMax, roundsOf } from './merge-rounds.ts';
import { authorsOf, mergeEdits } from './merged-edits.ts';
import { linesOf } from './text-differences.ts';
import { guessesOf, noteGuess, noteSources, sourcesOf } from './text-sources.ts';
import { editsOfAll, sharedBy } from './text-states.ts';
import { checkWords, hasLinesOf } from './word-counts.ts';
import { mergeWords } from './word-merge.ts';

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
 * @param revisions of the sides, the tree parent first
 */
export function mergedText(
  sides: readonly JsonObject[],
  base: JsonObject,
  digest: Digest,
  ancestry?: Ancestry,
  revisions?: readonly Revision[],
): JsonObject | 'conflict' {
  const [first] = sides;
  if (first === undefined || sides.every((side) => hasSameText(side, first)))
    return membersOf(first ?? {}, isOfText);
  const doc = certainMerge(sides, base, digest, ancestry, revisions);
  return doc === undefined ? 'conflict' : storedText(doc);
}

/** The shared text of {@link mergedText}. Undefined where the conflict stays. @param bodies at least one */
export function certainMerge(
  bodies: readonly JsonObject[],
  base: JsonObject,
  digest: Digest,
  ancestry: Ancestry = { bodies: [base], isComplete: true, text: plainTextOf(base) },
  revisions: readonly Revision[] = [],
): Doc | undefined {
  const sides = bodies.map(openSide);
  const areEqual = sides.every(({ text }) => text === sides[0]!.text);
  const rounds = sides.reduce(
    (least, { isPlain, state }) => Math.min(least, isPlain ? 0 : roundsOf(state)),
    roundsMax,
  );
  // Rules 2 and 4.
  if (!areEqual && (rounds === roundsMax || (ancestry.text === undefined && needAncestors(sides))))
    return undefined;
  let doc = mergeEdits(bodies, ancestry.bodies[0] ?? base, digest);
  const wanted = areEqual ? sides[0]!.text : rightText(doc, sides, ancestry, digest);
  const isCorrected = wanted !== sharedText(doc);
  // Rule 4: one state goes on, unless editors hold the others.
  if (wanted === undefined || (isCorrected && areEqual && wasEditedLive(doc))) return undefined;
  if (isCorrected)
    doc = areEqual ? openBody(withLongestState(bodies), digest) : rewriteText(doc, wanted, digest);
  const known = editsOfAll(sides.map(({ state }) => snapshot(state)));
  const hasNewAuthor = authorsOf(doc).some((author) => !known.sv.has(author));
  if (isCorrected || hasNewAuthor || sides.some(({ isPlain }) => isPlain)) noteGuess(doc, known, digest);
  const merged = revisions.filter((_, at) => at > 0 && (!areEqual || sides[at]!.isPlain));
  noteSources(doc, [...merged, ...sides.flatMap(({ state }) => sourcesOf(state))], digest);
  noteRounds(doc, areEqual ? rounds : rounds + 1, digest);
  return doc;
}

interface Side {
  readonly text: string;
  /** The state as the body has it; an empty one if it has none. */
  readonly state: Doc;
  /** Whether the state is old or missing, so that nodes have to guess the edits. */
  readonly isPlain: boolean;
}

function openSide(body: JsonObject): Side {
  const [text, own] = [plainTextOf(body), openState(body)];
  return { text, state: own ?? emptyText(), isPlain: own === undefined || sharedText(own) !== text };
}

/** The text that the merge has to have. Undefined when that is not certain. @param doc has the edits of all sides */
function rightText(doc: Doc, sides: readonly Side[], ancestry: Ancestry, digest: Digest): string | undefined {
  const merge = sharedText(doc);
  const guessers = new Set([...withOwnGuess(sides), ...sides.filter(({ isPlain }) => isPlain)]).size;
  const fit =
    (guessers < 2 || (ancestry.isComplete && ancestry.bodies.length < 2)) &&
    !ancestry.bodies.some((body) => isGuessedOtherwise(body, sides, digest));
  // Editors have told where each character belongs.
  if (fit && guessers === 0 && wasEditedLive(doc)) return merge;
  const before = ancestry.text ?? (fit ? sharedStateText(sides) : undefined);
  if (before === undefined) return undefined;
  const texts = sides.map(({ text }) => text);
  const { clashing, hasClash, linesMax, text } = mergeWords(before, texts);
  const hasLines = merge === text || (hasClash && text === '') || hasLinesOf(merge, text);
  if (hasClash && (!hasLines || linesOf(merge).length > linesMax)) return undefined;
  const chosen = hasClash || (hasLines && merge.length === text.length) ? merge : text;
  // The shared edits may end in the middle of a word, so they can only confirm a merge, and only in lines without a clash.
  if ((hasClash || chosen !== merge) && ancestry.text === undefined) return undefined;
  const words = checkWords({ before, sides: texts, merge: chosen, clashing });
  // Of two changes of the same words both stay, and the state has a note of the clash.
  return words === 'exact' || (words === 'joined' && hasClash && fit) ? chosen : undefined;
}

/**
 * Whether the states alone do not tell what each side changed. They do for one plain side, if the others have gone on from its state.
 * A side that has not may come from the same device, and have taken a change back.
 */
function needAncestors(sides: readonly Side[]): boolean {
  const plain = sides.find(({ isPlain }) => isPlain);
  const mayShareChange = (side: Side) =>
    plain !== undefined && side !== plain && (side.isPlain || hasAllOf(plain.state, side.state));
  return withOwnGuess(sides).length > 0 || sides.some(mayShareChange);
}

/** The sides whose states have a guess that another one lacks. */
function withOwnGuess(sides: readonly Side[]): readonly Side[] {
  const guesses = sides.map(({ state }) => guessesOf(state));
  const shared = [...guesses[0]!].filter((key) => guesses.every((keys) => keys.has(key)));
  return sides.filter((_, at) => guesses[at]!.size > shared.length);
}

/** The text of the edits that two related states share. It stands in for ancestors that are not stored. */
function sharedStateText(sides: readonly Side[]): string | undefined {
  const [one, other, third] = sides.map(({ state }) => state);
  if (one === undefined || other === undefined || third !== undefined) return undefined;
  const areRelated = authorsOf(one).some((author) => other.store.clients.has(author));
  return areRelated ? textWith(one, sharedBy(snapshot(one), snapshot(other))) : undefined;
}

/** Whether a side has the words of this ancestor from other edits than the ancestor itself. */
function isGuessedOtherwise(ancestor: JsonObject, sides: readonly Side[], digest: Digest): boolean {
  const origin = openBody(ancestor, digest);
  return sides.some(({ state }) => !hasAllOf(state, origin) && !hasAllOf(origin, state));
}

function withLongestState(sides: readonly JsonObject[]): JsonObject {
  const stateOf = (side: JsonObject) => canonicalJson(side[stateMember] ?? '', depthMax);
  return sides.reduce((best, side) => {
    const [a, b] = [stateOf(best), stateOf(side)];
    return b.length > a.length || (b.length === a.length && b > a) ? side : best;
  });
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
