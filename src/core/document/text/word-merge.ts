/**
 * A three-way merge of plain texts, by lines and then by words, which succeeds only where the changes stay clear of
 * each other. text-merge.ts falls back to it for conflicting revisions whose Yjs states cannot be joined.
 *
 *     before      one side          other side       merged
 *     tea⏎toast   green tea⏎toast   tea hot⏎eggs     green tea hot⏎eggs
 *     at six      at seven          at eight         none
 */

import {
  applyTextDiff,
  diffTextByLines,
  diffTextByWords,
  findDiffAnchors,
  splitTextIntoLines,
  splitTextIntoWords,
  type TextDiffHunk,
} from './text-diff.ts';

/** A line is recognised by the words among so many characters at its start. */
const comparedLengthMax = 10_000;

/** Undefined when the merge is not certain. */
export function threeWayMergeByWords(before: string, sides: readonly string[]): string | undefined {
  // The last line gets an end, too, so that a line behind it does not change it.
  const end = /\r\n?|\n/.exec([before, ...sides].join(' '))?.[0] ?? '\n';
  const ended = (text: string) => text && text + end;
  const changes = new Map<string, string[]>();
  for (const side of sides)
    for (const { index, insert, remove } of diffTextByLines(ended(before), ended(side)).flatMap(byLine)) {
      const key = `${index} ${remove === '' ? 'added' : 'changed'}`;
      changes.set(key, [...(changes.get(key) ?? []), insert]);
    }
  let [text, offset, isReplaced] = ['', 0, false];
  const additions: string[] = [];
  const written = (how: string) => changes.get(`${offset} ${how}`) ?? [];
  for (const line of [...splitTextIntoLines(ended(before)), '']) {
    const versions = written('changed');
    const [added, merged] = [mergeAdded(written('added'), isReplaced), mergeLine(line, versions)];
    if (added === undefined || merged === undefined) return undefined;
    text += added + merged;
    additions.push(added);
    isReplaced = versions.filter((version) => version === '').length > 1;
    offset += line.length;
  }
  const merge = text.endsWith(end) ? text.slice(0, -end.length) : text;
  // A new line of two sides may be one line, whose position each side has told by other neighbours.
  const [old, ...own] = [before, ...sides].map((each) => new Set(splitTextIntoLines(ended(each))));
  const isOfSeveral = (line: string) => !old!.has(line) && own.filter((lines) => lines.has(line)).length > 1;
  if (doAnyTextsShareLine(additions.map((lines) => splitTextIntoLines(lines).filter(isOfSeveral).join(''))))
    return undefined;
  return areMergedWordCountsValid(before, sides, merge) ? merge : undefined;
}

/**
 * Whether the merge has each word as often as the changes of the sides allow. Changes in the same direction may be one change.
 * Counts do not depend on where a diff locates a change, so they show a word that one side moved and the other one deleted.
 */
export function areMergedWordCountsValid(before: string, sides: readonly string[], merge: string): boolean {
  return changesOfCounts(before, [merge, ...sides]).every(([merged, ...changes]) => {
    const total = (sign: number) => changes.reduce((sum, by) => (by * sign > 0 ? sum + by : sum), 0);
    return merged! >= Math.max(0, ...changes) + total(-1) && merged! <= Math.min(0, ...changes) + total(1);
  });
}

/** Whether the second text has some word more often than the first. */
export function hasWordCountGrown(before: string, after: string): boolean {
  return changesOfCounts(before, [after]).some(([by]) => by! > 0);
}

/** For each word of a changed line, how many times more each text has it. */
function changesOfCounts(before: string, texts: readonly string[]): readonly (readonly number[])[] {
  const counts = new Map<string, number[]>();
  for (const [at, text] of texts.entries()) {
    const count = (part: string, by: number) => {
      for (const word of splitTextIntoWords(part)) {
        if (!counts.has(word)) counts.set(word, Array(texts.length).fill(0));
        counts.get(word)![at]! += by;
      }
    };
    for (const { insert, remove } of diffTextByLines(before, text)) {
      count(insert, 1);
      count(remove, -1);
    }
  }
  return [...counts.values()];
}

/** Splits a difference into deleted lines, added ones, and changed ones. A changed line has kept a word. */
function byLine({ index, insert, remove }: TextDiffHunk): readonly TextDiffHunk[] {
  const [before, after] = [splitTextIntoLines(remove), splitTextIntoLines(insert)];
  const parts: TextDiffHunk[] = [];
  let [offset, from, to] = [index, 0, 0];
  const put = (removed = '', inserted = '') => {
    if (removed !== inserted) parts.push({ index: offset, insert: inserted, remove: removed });
    offset += removed.length;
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
    return haveWordInCommon(before[0]!, after[0]!) ? [{ from: 0, to: 0 }] : [];
  const [one, other] = [before.map(firstWords), after.map(firstWords)];
  const lineOfEachWord = (lines: typeof one) => lines.flatMap((words, line) => words.map(() => line));
  const [fromLines, toLines] = [lineOfEachWord(one), lineOfEachWord(other)];
  const anchors = findDiffAnchors(one.flat(), other.flat());
  return anchors.map(({ from, to }) => ({ from: fromLines[from]!, to: toLines[to]! }));
}

function firstWords(text: string): readonly string[] {
  return splitTextIntoWords(text.slice(0, comparedLengthMax));
}

function haveWordInCommon(one: string, other: string): boolean {
  const words = new Set(firstWords(one));
  return firstWords(other).some((word) => words.has(word));
}

/**
 * The lines of one side after those of the other. Undefined when they may be versions of each other.
 * @param isReplaced whether several sides deleted the line before them
 */
function mergeAdded(added: readonly string[], isReplaced: boolean): string | undefined {
  const sorted = added.toSorted();
  const distinct = sorted.filter((lines, at) => sorted[at + 1]?.startsWith(lines) !== true);
  return distinct.length > 1 && (isReplaced || doAnyTextsShareLine(distinct)) ? undefined : distinct.join('');
}

/** Whether two of these texts have the same line. Blank lines do not count. */
export function doAnyTextsShareLine(texts: readonly string[]): boolean {
  const lines = texts
    .flatMap((text) => [...new Set(splitTextIntoLines(text).map((line) => line.trim()))])
    .filter(Boolean);
  return new Set(lines).size < lines.length;
}

/** Undefined when two different changes touch each other, or write the same new word. */
function mergeLine(line: string, versions: readonly string[]): string | undefined {
  if (new Set(versions).size < 2) return versions[0] ?? line;
  const keyed = versions
    .toSorted()
    .flatMap((version, side) => diffTextByWords(line, version).map((change) => ({ ...change, side })))
    .map((change) => [JSON.stringify([change.index, change.remove, change.insert]), change] as const);
  const changes = [...new Map(keyed).values()];
  changes.sort((a, b) => a.index - b.index || a.remove.length - b.remove.length);
  const old = new Set(splitTextIntoWords(line));
  const writers = new Map<string, number>();
  for (const [at, change] of changes.entries()) {
    if (at > 0 && !areApart(changes[at - 1]!, change)) return undefined;
    for (const word of splitTextIntoWords(change.insert).filter((each) => !old.has(each))) {
      if ((writers.get(word) ?? change.side) !== change.side) return undefined;
      writers.set(word, change.side);
    }
  }
  return applyTextDiff(line, changes);
}

/** Changes may follow each other directly if each has a space at the same end. */
function areApart(first: TextDiffHunk, second: TextDiffHunk): boolean {
  const gap = second.index - first.index - first.remove.length;
  if (gap !== 0) return gap > 0;
  // Both may begin with the same change.
  if (haveWordInCommon(first.insert, second.insert)) return false;
  const parts = [first, second].flatMap(({ insert, remove }) => [insert, remove]).filter(Boolean);
  return parts.every((part) => part.startsWith(' ')) || parts.every((part) => part.endsWith(' '));
}
