/** Builds "did you mean …?" hints by edit distance, for errors about unknown flags, options and database settings. */

export function formatUnknownNameMessage(what: string, name: string, known: readonly string[]): string {
  const near =
    findMostSimilarName(name, known) ??
    known.find((candidate) => candidate.startsWith(name) || name.startsWith(candidate));
  const hint = near === undefined ? `known are ${known.join(', ')}` : `did you mean ${near}?`;
  return `There is no ${what} ${name}: ${hint}`;
}

/** The known name that needs the fewest edits, if these are few enough for a typing mistake. */
export function findMostSimilarName(
  name: string,
  known: readonly string[],
  editsMax = Math.max(2, Math.floor(name.length / 3)),
): string | undefined {
  const ranked = known
    .map((candidate) => ({ candidate, distance: editDistance(name, candidate) }))
    .sort((left, right) => left.distance - right.distance);
  const best = ranked[0];
  return best !== undefined && best.distance <= editsMax ? best.candidate : undefined;
}

/** Levenshtein distance: insertions, deletions and replacements of one character. */
function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (const [index, character] of [...left].entries()) {
    const next = [index + 1];
    for (let column = 1; column <= right.length; column += 1) {
      const replaced = row[column - 1]! + (character === right[column - 1] ? 0 : 1);
      next.push(Math.min(replaced, row[column]! + 1, next[column - 1]! + 1));
    }
    row = next;
  }
  return row[right.length]!;
}
