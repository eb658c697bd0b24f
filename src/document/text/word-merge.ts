/**
 * Merges plain texts from their ancestor, without a state of Yjs: line by line, and word by word in a line that several sides
 * changed. So no word is split, and none gets into another line.
 *
 *     before      one side          other side       merged
 *     tea⏎toast   green tea⏎toast   tea hot⏎eggs     green tea hot⏎eggs
 */

import {
  anchorsOf,
  applied,
  type Difference,
  hasLettersOf,
  lineDifferences,
  linesOf,
  wordDifferences,
  wordsOf,
} from './text-differences.ts';

/** A line is recognised by the words among so many characters at its start. */
const comparedLengthMax = 10_000;

export interface WordMerge {
  /** Without the lines that clash. */
  readonly text: string;
  /** Whether two sides changed the same words in different ways. */
  readonly hasClash: boolean;
  /** The lines of the ancestor in which they did. */
  readonly clashing: string;
  /** The most lines that a right merge can have, with those that clash. */
  readonly linesMax: number;
}

/** What the sides made of one line of the ancestor. */
interface LineChanges {
  /** The new texts of the line; an empty one if a side deleted it. */
  readonly versions: string[];
  /** The lines that each side put before it. */
  readonly added: string[];
}

export function mergeWords(before: string, sides: readonly string[]): WordMerge {
  // The last line gets an end, too, so that a line behind it does not change it.
  const end = /\r\n?|\n/.exec([before, ...sides].join(' '))?.[0] ?? '\n';
  const changes = changesByPlace(
    before + end,
    sides.map((side) => side + end),
  );
  let [text, clashing, place, openLines] = ['', '', 0, 0];
  let replaced: string | undefined;
  for (const line of [...linesOf(before + end), '']) {
    const { added = [], versions = [] } = changes.get(place) ?? {};
    const [newLines, merged] = [mergeAdded(added, replaced), mergeLine(line, versions)];
    text += (newLines ?? '') + (merged ?? '');
    if (newLines === undefined) {
      clashing += replaced ?? '';
      openLines += added.flatMap(linesOf).length;
    }
    if (merged === undefined) {
      clashing += line;
      openLines += 1;
    }
    replaced = versions.filter((version) => version === '').length > 1 ? line : undefined;
    place += line.length;
  }
  return {
    text: text.endsWith(end) ? text.slice(0, -end.length) : text,
    hasClash: openLines > 0,
    clashing,
    linesMax: linesOf(text).length + openLines,
  };
}

/** The key is the place at which a line begins in the ancestor. */
function changesByPlace(before: string, sides: readonly string[]): ReadonlyMap<number, LineChanges> {
  const changes = new Map<number, LineChanges>();
  for (const { index, insert, remove } of sides.flatMap((side) =>
    lineDifferences(before, side).flatMap(byLine),
  )) {
    const ofLine = changes.get(index) ?? { added: [], versions: [] };
    changes.set(index, ofLine);
    ofLine[remove === '' ? 'added' : 'versions'].push(insert);
  }
  return changes;
}

/** Splits a difference into deleted lines, added ones, and changed ones. A changed line has kept a word. */
function byLine({ index, insert, remove }: Difference): readonly Difference[] {
  const [before, after] = [linesOf(remove), linesOf(insert)];
  const parts: Difference[] = [];
  let [place, from, to] = [index, 0, 0];
  const put = (removed = '', inserted = '') => {
    if (removed !== inserted) parts.push({ index: place, insert: inserted, remove: removed });
    place += removed.length;
  };
  for (const pair of [...linesWithSameWord(before, after), { from: before.length, to: after.length }]) {
    if (pair.from < from || pair.to < to) continue;
    for (const line of before.slice(from, pair.from)) put(line, '');
    put('', after.slice(to, pair.to).join(''));
    put(before[pair.from], after[pair.to]);
    [from, to] = [pair.from + 1, pair.to + 1];
  }
  return parts;
}

function linesWithSameWord(before: readonly string[], after: readonly string[]) {
  if (before.length === 0 || after.length === 0) return [];
  if (before.length === 1 && after.length === 1)
    return shareWord(before[0]!, after[0]!) ? [{ from: 0, to: 0 }] : [];
  const [one, other] = [before.map(firstWords), after.map(firstWords)];
  const [fromLines, toLines] = [one, other].map((lines) =>
    lines.flatMap((words, line) => words.map(() => line)),
  );
  return anchorsOf(one.flat(), other.flat()).map(({ from, to }) => ({
    from: fromLines![from]!,
    to: toLines![to]!,
  }));
}

function firstWords(text: string): readonly string[] {
  return wordsOf(text.slice(0, comparedLengthMax));
}

function shareWord(one: string, other: string): boolean {
  const words = new Set(firstWords(one));
  return firstWords(other).some((word) => words.has(word));
}

/**
 * The lines of one side after those of the other. Undefined when they may be versions of each other.
 * @param replaced the line before them, if several sides deleted it
 */
function mergeAdded(added: readonly string[], replaced: string | undefined): string | undefined {
  if (added.length < 2) return added[0] ?? '';
  const sorted = added.toSorted();
  const distinct = sorted.filter((lines, at) => sorted[at + 1]?.startsWith(lines) !== true);
  const lines = distinct.flatMap((each) => [...new Set(linesOf(each))]).filter((line) => line.trim() !== '');
  const areLonger = replaced !== undefined && distinct.every((each) => hasLettersOf(each, replaced));
  return distinct.length > 1 && (areLonger || new Set(lines).size < lines.length)
    ? undefined
    : distinct.join('');
}

/** Undefined when two different changes touch each other, without a space between their words. */
function mergeLine(line: string, versions: readonly string[]): string | undefined {
  if (new Set(versions).size < 2) return versions[0] ?? line;
  const changes = versions.toSorted().flatMap((version) => wordDifferences(line, version));
  const distinct = [
    ...new Map(
      changes.map((change) => [JSON.stringify([change.index, change.remove, change.insert]), change]),
    ).values(),
  ];
  distinct.sort((a, b) => a.index - b.index || a.remove.length - b.remove.length);
  return distinct.every((change, at) => at === 0 || areApart(distinct[at - 1]!, change))
    ? applied(line, distinct)
    : undefined;
}

function areApart(first: Difference, second: Difference): boolean {
  if (second.index > first.index + first.remove.length) return true;
  // Both may begin with the same change.
  if (shareWord(first.insert, second.insert)) return false;
  const parts = [first, second]
    .flatMap(({ insert, remove }) => [insert, remove])
    .filter((part) => part !== '');
  return parts.every((part) => part.startsWith(' ')) || parts.every((part) => part.endsWith(' '));
}
