/**
 * Merges and checks plain texts word by word, without a state of Yjs. Two guesses of one change may each insert its words, or each
 * keep a letter that the other one deletes. Only the plain texts show that.
 *
 *     before      one guess     other guess   by Yjs
 *     tea⏎toast   [tea⏎]toast   t[ea⏎t]oast   oast
 */

import { applied, type Difference, wordDifferences, wordsOf } from './text-differences.ts';

/** The text with the changes of all sides. Undefined when two different changes touch each other. */
export function mergeWords(before: string, sides: readonly string[]): string | undefined {
  const changes = sides.flatMap((side) => wordDifferences(before, side));
  const distinct: Difference[] = [];
  for (const change of changes.toSorted((a, b) => a.index - b.index)) {
    const last = distinct.at(-1);
    if (last === undefined || change.index > last.index + last.remove.length) distinct.push(change);
    else if (change.index !== last.index || change.remove !== last.remove || change.insert !== last.insert)
      return undefined;
  }
  return applied(before, distinct);
}

/** Whether the merge has only words of the sides, and has those once that all sides have in the same place. */
export function fitsSides(merge: string, [first = '', ...others]: readonly string[]): boolean {
  const least = others.reduce((text, side) => withEachDifference(text, side, () => ' '), first);
  const most = others.reduce(
    (text, side) => withEachDifference(text, side, ({ insert, remove }) => ` ${remove} ${insert} `),
    first,
  );
  return hasWordsOf(merge, least) && hasWordsOf(most, merge) && !repeatsInLine(merge, [first, ...others]);
}

function withEachDifference(text: string, other: string, put: (part: Difference) => string): string {
  const parts = wordDifferences(text, other).map((part) => ({ ...part, insert: put(part) }));
  return applied(text, parts)!;
}

/** Whether the first text has each word at least as often as the second one. */
export function hasWordsOf(all: string, some: string): boolean {
  const counts = countWords(all);
  return [...countWords(some)].every(([word, count]) => count <= (counts.get(word) ?? 0));
}

/** Whether each word that the sides have as often as their ancestor is that often in the merge, too. */
export function keepsWordsOf(ancestor: string, merge: string, sides: readonly string[]): boolean {
  let kept = [...countWords(ancestor)];
  for (const side of sides) {
    const counts = countWords(side);
    kept = kept.filter(([word, count]) => counts.get(word) === count);
  }
  const counts = countWords(merge);
  return kept.every(([word, count]) => counts.get(word) === count);
}

/** Whether a line has a word more often than any line of the sides. Two merges may have put the same words in different orders. */
export function repeatsInLine(merge: string, sides: readonly string[], exceptWordsOf = ''): boolean {
  const excepted = countWords(exceptWordsOf);
  const countsOf = (text: string) => text.split(/[\r\n]/).flatMap((line) => [...countWords(line)]);
  const most = new Map<string, number>();
  for (const side of sides)
    for (const [word, count] of countsOf(side)) most.set(word, Math.max(count, most.get(word) ?? 0));
  return countsOf(merge).some(([word, count]) => count > (most.get(word) ?? 1) && !excepted.has(word));
}

function countWords(text: string): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const word of wordsOf(text)) counts.set(word, (counts.get(word) ?? 0) + 1);
  return counts;
}
