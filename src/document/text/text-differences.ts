/**
 * The differences between two texts, small enough that the edits of other people keep their places.
 *
 *     before   Monday: call Ann⏎Friday: bake⏎
 *     after    Monday: call Ben⏎Friday: bake⏎Sunday: rest⏎         Ann → Ben, and one line more
 *
 * 1. The differences lead to the second text, are in order, and split no surrogate pair.
 * 2. Nodes of all releases find the same differences, unless that breaks 1 or the texts are long. Two nodes that make different
 *    edits of one change put its words into a merge twice.
 */

import { simpleDiffString } from 'lib0/diff';
import { diffAuto } from 'lib0/diff/patience';

export interface Difference {
  /** The place in the first text. */
  readonly index: number;
  readonly remove: string;
  readonly insert: string;
}

/** The time of `diffAuto` grows with the square of the length. */
const autoLengthMax = 50_000;
/** Each difference splits the text in Yjs, which costs time in every editor. More of them count as one. */
const differencesMax = 10_000;
/** Comparing more words than these characters hold could hold up a node. */
const wordsLengthMax = 200_000;

const lines = /[^\r\n]*(?:\r\n?|\n)|[^\r\n]+/g;
/** In scripts without spaces, each character counts as a word. ASCII stands apart for speed. */
const spacedWord =
  /(?:[A-Za-z0-9]|(?![\p{ASCII}\p{sc=Han}\p{sc=Hira}\p{sc=Kana}\p{sc=Thai}])[\p{L}\p{M}\p{N}]){1,100}/u;
const words = new RegExp(`${spacedWord.source}|.`, 'gsu');
const wordsAlone = new RegExp(`${spacedWord.source}|[\\p{L}\\p{N}]`, 'gu');
/** A line that a text has twice may be unique in a part of it, so each unit has two passes. */
const passes = [lines, lines, words, words];

export function differences(before: string, after: string): readonly Difference[] {
  const { index, insert, remove } = simpleDiffString(before, after);
  const whole = { index, insert, remove: before.slice(index, index + remove) };
  if (remove === 0 || insert === '') return [whole];
  if (remove + insert.length <= autoLengthMax) {
    // Invariant 2. `diffAuto` counts places without line breaks, so its result is often wrong for several lines.
    const parts = diffAuto(whole.remove, insert).map((part) => ({
      index: index + part.index,
      insert: part.insert,
      remove: part.remove,
    }));
    if (applied(before, parts) === after) return parts;
  }
  let found: readonly Difference[] = [{ index: 0, insert: after, remove: before }];
  for (const unit of passes) {
    const length = found.reduce((sum, part) => sum + part.remove.length + part.insert.length, 0);
    if (unit === words && length > wordsLengthMax) break;
    found = found.flatMap((part) => refined(part, unit));
    if (found.length > differencesMax) return [whole];
  }
  return found.length === 1 ? [whole] : found;
}

/** Differences that split no line. */
export function lineDifferences(before: string, after: string): readonly Difference[] {
  return differencesBy(lines, { index: 0, insert: after, remove: before });
}

/** Differences that split no word. */
export function wordDifferences(before: string, after: string): readonly Difference[] {
  return differencesBy(words, { index: 0, insert: after, remove: before });
}

function differencesBy(unit: RegExp, whole: Difference): readonly Difference[] {
  return whole.insert === whole.remove ? [] : refined(whole, unit).flatMap((part) => refined(part, unit));
}

/** Whether the first text is the second one with more letters. */
export function hasLettersOf(all: string, some: string): boolean {
  let found = 0;
  for (let at = 0; at < all.length; at++) if (all[at] === some[found]) found++;
  return found === some.length;
}

/** Each line has its end. */
export function linesOf(text: string): readonly string[] {
  return text.match(lines) ?? [];
}

/** The words of a text, without the spaces and signs between them. */
export function wordsOf(text: string): readonly string[] {
  return text.match(wordsAlone) ?? [];
}

/** The lines that both texts have, in their order. Empty when these are only blank ones. */
export function commonLines(one: string, other: string): string {
  const whole = { index: 0, remove: `${one}\n`, insert: `${other}\n` };
  const removals = refined(whole, lines).map((part) => ({ ...part, insert: '' }));
  const common = applied(whole.remove, removals) ?? '';
  return common.trim() === '' ? '' : common.slice(0, -1);
}

/** Undefined when the differences do not fit the text. */
export function applied(text: string, parts: readonly Difference[]): string | undefined {
  let result = '';
  let at = 0;
  for (const { index, insert, remove } of parts) {
    const kept = text.slice(at, index);
    if (index < at || !text.startsWith(remove, index) || !kept.isWellFormed()) return undefined;
    result += kept + insert;
    at = index + remove.length;
  }
  return result + text.slice(at);
}

/** Splits a difference at the lines or words that both of its texts have once. */
function refined(difference: Difference, unit: RegExp): readonly Difference[] {
  if (difference.remove === '' || difference.insert === '') return [difference];
  const before = difference.remove.match(unit) ?? [];
  const after = difference.insert.match(unit) ?? [];
  const parts: Difference[] = [];
  let { index } = difference;
  let [from, to] = [0, 0];
  for (const anchor of [...anchorsOf(before, after), { from: before.length, to: after.length }]) {
    for (; from < anchor.from && to < anchor.to && before[from] === after[to]; from++, to++)
      index += before[from]!.length;
    const most = Math.min(anchor.from - from, anchor.to - to);
    let same = 0;
    while (same < most && before[anchor.from - same - 1] === after[anchor.to - same - 1]) same++;
    const remove = before.slice(from, anchor.from - same).join('');
    const insert = after.slice(to, anchor.to - same).join('');
    if (remove !== insert) parts.push({ index, insert, remove });
    for (; from < anchor.from; from++) index += before[from]!.length;
    to = anchor.to;
  }
  return parts;
}

interface Anchor {
  readonly from: number;
  readonly to: number;
  readonly previous: Anchor | undefined;
}

/** The longest row of units that both lists have once and in the same order, found by patience sorting. */
export function anchorsOf(before: readonly string[], after: readonly string[]): readonly Anchor[] {
  const placesAfter = uniquePlaces(after);
  const piles: Anchor[] = [];
  for (const [unit, from] of uniquePlaces(before)) {
    const to = placesAfter.get(unit);
    if (from === undefined || to === undefined) continue;
    let [low, high] = [0, piles.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (piles[middle]!.to < to) low = middle + 1;
      else high = middle;
    }
    piles[low] = { from, to, previous: piles[low - 1] };
  }
  const row: Anchor[] = [];
  for (let anchor = piles.at(-1); anchor !== undefined; anchor = anchor.previous) row.push(anchor);
  return row.reverse();
}

/** The place of each unit; undefined for a unit that has several. */
function uniquePlaces(units: readonly string[]): ReadonlyMap<string, number | undefined> {
  const places = new Map<string, number | undefined>();
  for (const [place, unit] of units.entries()) places.set(unit, places.has(unit) ? undefined : place);
  return places;
}
