/**
 * Diffs two texts by lines and words. Collaborative texts use it to turn a write of plain text into Yjs edits, and to
 * merge. The differences are small enough that the edits of other people keep their positions.
 *
 *     before   Monday: call Ann⏎Friday: bake⏎
 *     after    Monday: call Ben⏎Friday: bake⏎Sunday: rest⏎         Ann → Ben, and one line more
 *
 * 1. The differences lead to the second text, are in order, and split no surrogate pair.
 * 2. They split no word, and write no word anew that has stayed in its place. Otherwise a merge would break words, or bring back
 *    a word that somebody else has deleted. Only a change of more than the limits below is coarser.
 */

import { simpleDiffString } from 'lib0/diff';

export interface TextDiffHunk {
  /** The offset in the first text. */
  readonly index: number;
  readonly remove: string;
  readonly insert: string;
}

/** Each difference splits the text in Yjs, which costs time in every editor. More of them count as one. */
const differencesMax = 10_000;
/** Comparing more words than these characters hold could hold up a node. */
const wordsLengthMax = 200_000;

const lines = /[^\r\n]*(?:\r\n?|\n)|[^\r\n]+/g;
/** A letter of a script that has spaces between its words. In other scripts each character counts as a word. ASCII stands apart for speed. */
export const wordCharacterPattern =
  /(?:[A-Za-z0-9]|(?![\p{ASCII}\p{sc=Han}\p{sc=Hira}\p{sc=Kana}\p{sc=Thai}])[\p{L}\p{M}\p{N}])/u.source;
const words = new RegExp(`${wordCharacterPattern}{1,100}|.`, 'gsu');
const wordsAlone = new RegExp(`${wordCharacterPattern}{1,100}|[\\p{L}\\p{N}]`, 'gu');

export function diffTextByWords(before: string, after: string): readonly TextDiffHunk[] {
  const byLines = diffTextByLines(before, after);
  const length = byLines.reduce((sum, part) => sum + part.remove.length + part.insert.length, 0);
  const found = byLines.flatMap((part) => (length > wordsLengthMax ? trimmed(part) : splitBy(words, part)));
  return found.length > differencesMax ? [trimmed({ index: 0, insert: after, remove: before })] : found;
}

export function diffTextByLines(before: string, after: string): readonly TextDiffHunk[] {
  return splitBy(lines, { index: 0, insert: after, remove: before });
}

/** Each line has its end. */
export function splitTextIntoLines(text: string): readonly string[] {
  return text.match(lines) ?? [];
}

/** The words of a text, without the spaces and signs between them. */
export function splitTextIntoWords(text: string): readonly string[] {
  return text.match(wordsAlone) ?? [];
}

/** @param parts are in order and do not overlap */
export function applyTextDiff(text: string, parts: readonly TextDiffHunk[]): string {
  let [result, at] = ['', 0];
  for (const { index, insert, remove } of parts) {
    result += text.slice(at, index) + insert;
    at = index + remove.length;
  }
  return result + text.slice(at);
}

function trimmed(part: TextDiffHunk): TextDiffHunk {
  const { index, insert, remove } = simpleDiffString(part.remove, part.insert);
  return { index: part.index + index, insert, remove: part.remove.slice(index, index + remove) };
}

/** A unit that a text has twice may be unique in a part of it, so the parts are split again. */
function splitBy(unit: RegExp, whole: TextDiffHunk, passes = 3): readonly TextDiffHunk[] {
  if (whole.insert === whole.remove) return [];
  const parts = refined(whole, unit);
  return passes > 1 ? parts.flatMap((part) => splitBy(unit, part, passes - 1)) : parts;
}

/** Splits a difference at lines or words that both of its texts have. */
function refined(difference: TextDiffHunk, unit: RegExp): readonly TextDiffHunk[] {
  if (difference.remove === '' || difference.insert === '') return [difference];
  const before = difference.remove.match(unit) ?? [];
  const after = difference.insert.match(unit) ?? [];
  const parts: TextDiffHunk[] = [];
  let { index } = difference;
  let [from, to] = [0, 0];
  const unique = findDiffAnchors(before, after);
  // Equal ends are the better guide for units that repeat, and the next pass comes after them.
  const isBare = unique.length === 0 && before[0] !== after[0] && before.at(-1) !== after.at(-1);
  const anchors = isBare ? findDiffAnchors(numbered(before), numbered(after)) : unique;
  for (const anchor of [...anchors, { from: before.length, to: after.length }]) {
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

/** Tells equal units apart by their order. */
function numbered(units: readonly string[]): readonly string[] {
  const counts = new Map<string, number>();
  return units.map((unit) => {
    counts.set(unit, (counts.get(unit) ?? 0) + 1);
    return unit.trim() && `${counts.get(unit)} ${unit}`;
  });
}

interface Anchor {
  readonly from: number;
  readonly to: number;
  readonly previous: Anchor | undefined;
}

/** The longest row of units that both lists have once and in the same order, found by patience sorting. Blanks do not count. */
export function findDiffAnchors(before: readonly string[], after: readonly string[]): readonly Anchor[] {
  const indexesAfter = uniqueIndexes(after);
  const piles: Anchor[] = [];
  for (const [unit, from] of uniqueIndexes(before)) {
    const to = indexesAfter.get(unit);
    if (from === undefined || to === undefined || unit.trim() === '') continue;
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

/** The index of each unit; undefined for a unit that has several. */
function uniqueIndexes(units: readonly string[]): ReadonlyMap<string, number | undefined> {
  const indexes = new Map<string, number | undefined>();
  for (const [index, unit] of units.entries()) indexes.set(unit, indexes.has(unit) ? undefined : index);
  return indexes;
}
