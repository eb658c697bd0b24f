/**
 * Checks a merge by counting. Counts do not depend on a guess where a change was made, so they show words that a merge doubled,
 * broke or brought back.
 *
 *     before   sides    merge
 *     1        1 │ 0    0            one side deleted the word
 *     0        1 │ 1    1 or 2       both added it, in the same place or not
 */

import { hasLettersOf, wordsOf } from './text-differences.ts';

export interface MergedTexts {
  readonly before: string;
  readonly sides: readonly string[];
  readonly merge: string;
  /** The lines of the ancestor in which the sides changed the same words. */
  readonly clashing?: string;
}

type Counts = ReadonlyMap<string, number>;

/** A word or a line, and how its count differs from that in the ancestor. */
interface Tally {
  readonly unit: string;
  /** One for each side that changed the count. */
  readonly changes: readonly number[];
  readonly merged: number;
  /** The place of the first side that raised the count; -1 if none did. */
  readonly writer: number;
}

/** Joined words are compared with each other, so their number is limited. */
const oddWordsMax = 300;

/**
 * - `exact`: each word is in the merge as often as the changes of the sides allow.
 * - `joined`: the same, except that new words of two sides have grown together, and no letter is missing.
 * - `wrong`: anything else, also a line that repeats a new word, which two sides then have from one change.
 */
export function checkWords({
  before,
  clashing = '',
  merge,
  sides,
}: MergedTexts): 'exact' | 'joined' | 'wrong' {
  const lines = changedLines([before, merge, ...sides]);
  if (talliesOf(lines.map(countsOf)).every((tally) => tally.changes.length < 2 && addsUp(tally)))
    return 'exact';
  const words = new Map([...new Set(lines.flat())].map((line) => [line, countsOf(wordsOf(line))]));
  const byLine = lines.map((each) => each.map((line) => words.get(line)!));
  const counts = byLine.map(sumOf);
  if (repeatsInLine(byLine[1]!, byLine.slice(2).flat(), counts[0]!)) return 'wrong';
  const tallies = talliesOf(counts);
  if (tallies.every(addsUp)) return 'exact';
  return areOnlyJoined(tallies, new Set(wordsOf(clashing))) ? 'joined' : 'wrong';
}

function talliesOf(texts: readonly Counts[]): readonly Tally[] {
  const [before, merge, ...sides] = texts;
  return [...new Set(texts.flatMap((text) => [...text.keys()]))].map((unit) => {
    const changeIn = (text: Counts) => (text.get(unit) ?? 0) - (before!.get(unit) ?? 0);
    const bySide = sides.map(changeIn);
    const writer = bySide.findIndex((change) => change > 0);
    return { unit, changes: bySide.filter((change) => change !== 0), merged: changeIn(merge!), writer };
  });
}

/** Whether each word that no side wrote is new words in a row (one, two: onetwo), or an old word with the new letters of all sides. */
function areOnlyJoined(tallies: readonly Tally[], clashing: ReadonlySet<string>): boolean {
  const odd = tallies.filter((tally) => !addsUp(tally));
  const joined = odd
    .filter(({ changes, merged }) => changes.length === 0 && merged > 0)
    .map(({ unit }) => unit);
  const missing = odd.filter(
    ({ changes, merged }) => merged >= 0 && changes.some((change) => change > merged),
  );
  if (odd.length > Math.min(oddWordsMax, joined.length + missing.length)) return false;
  const replaced = tallies
    .filter(({ changes, merged, unit }) => changes.length > 1 && merged < 0 && clashing.has(unit))
    .slice(0, oddWordsMax);
  // Words may grow together only where the sides have replaced the same one.
  if (joined.length > replaced.length) return false;
  const isJoined = (word: string) => {
    const inside = missing.filter(({ unit }) => hasLettersOf(word, unit));
    const parts = inside.map(({ unit }) => unit);
    const isRow = parts.reduce((rest, part) => rest.replace(part, ''), word) === '';
    return (
      inside.some(({ writer }) => writer !== inside[0]!.writer) &&
      (isRow || replaced.some(({ unit }) => parts.every((part) => hasLettersOf(part, unit))))
    );
  };
  return (
    joined.every(isJoined) && missing.every(({ unit }) => joined.some((word) => hasLettersOf(word, unit)))
  );
}

/** Changes in the same direction may be one change, which counts once. */
function addsUp({ changes, merged }: Tally): boolean {
  const total = (sign: number) =>
    changes.reduce((sum, change) => (Math.sign(change) === sign ? sum + change : sum), 0);
  return merged >= Math.max(0, ...changes) + total(-1) && merged <= Math.min(0, ...changes) + total(1);
}

function repeatsInLine(merge: readonly Counts[], sides: readonly Counts[], before: Counts): boolean {
  const repeated = (lines: readonly Counts[]) =>
    lines.flatMap((line) => [...line].filter(([word, count]) => count > 1 && !before.has(word)));
  const most = new Map(repeated(sides).sort((a, b) => a[1] - b[1]));
  return repeated(merge).some(([word, count]) => count > (most.get(word) ?? 1));
}

/** Whether the first text has every line of the second one. Lines, and words that were added in one place, may have any order. */
export function hasLinesOf(all: string, some: string): boolean {
  const [has, wanted] = changedLines([all, some]).map((lines) =>
    countsOf(lines.map((line) => line.split(' ').sort().join(' '))),
  );
  return [...wanted!].every(([line, count]) => count <= (has!.get(line) ?? 0));
}

/** The lines of each text, without their ends. Most lines of a long text are in all texts equally often, and are left out. */
function changedLines(texts: readonly string[]): readonly (readonly string[])[] {
  const lines = texts.map((text) => text.split(/\r\n?|\n/));
  const [first = new Map<string, number>(), ...others] = lines.map(countsOf);
  const same = new Set(
    [...first.keys()].filter((line) => others.every((other) => other.get(line) === first.get(line))),
  );
  return lines.map((each) => each.filter((line) => !same.has(line)));
}

function countsOf(units: readonly string[]): Counts {
  const counts = new Map<string, number>();
  for (const unit of units) counts.set(unit, (counts.get(unit) ?? 0) + 1);
  return counts;
}

function sumOf(lines: readonly Counts[]): Counts {
  const sum = new Map<string, number>();
  for (const line of lines) for (const [word, count] of line) sum.set(word, (sum.get(word) ?? 0) + count);
  return sum;
}
