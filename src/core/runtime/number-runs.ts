/** Groups whole numbers into runs without a gap, so that the key ranges of many databases become a few. */

export interface NumberRun {
  readonly first: number;
  readonly last: number;
}

/** In ascending order: 7, 2, 3 give 2 to 3, and 7 to 7. */
export function runsOfConsecutiveNumbers(numbers: Iterable<number>): readonly NumberRun[] {
  const runs: { first: number; last: number }[] = [];
  for (const number of Uint32Array.from(numbers).sort()) {
    const run = runs.at(-1);
    if (run !== undefined && number <= run.last + 1) run.last = number;
    else runs.push({ first: number, last: number });
  }
  return runs;
}
