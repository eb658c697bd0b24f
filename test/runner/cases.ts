/** The one switch between a usual run and a long one, which has more cases, larger sizes and slow faults. */

import type { TestContext } from 'vitest';

/** `npm run test:long` sets the variable, and runs each test file that loads this module. */
export const isLong = process.env.TERCET_LONG === 'yes';

/** The reason that a test gives when only a long run has time for it. CI accepts no other reason for a skip. */
export const onlyInLongRuns = 'takes long: npm run test:long';

export function casesOfRun<const T>(usual: readonly T[], inLongRuns: readonly T[]): readonly T[] {
  return isLong ? [...usual, ...inLongRuns] : usual;
}

/** For a count of seeds, rounds or documents. */
export function sizeOfRun(usual: number, inLongRuns: number): number {
  return isLong ? inLongRuns : usual;
}

export function skipUnlessLong({ skip }: TestContext): void {
  skip(!isLong, onlyInLongRuns);
}
