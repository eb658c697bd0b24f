/** Tests that run once for each strategy, layout or app take most of CI's time. A usual run takes a part of such a table. */

import type { TestContext } from 'vitest';
import { onlyInLongRuns } from './tiers.ts';

const hasAll = process.env.TERCET_CASES === 'all';

export function casesOfRun<const T>(usual: readonly T[], inLongRuns: readonly T[]): readonly T[] {
  return hasAll ? [...usual, ...inLongRuns] : usual;
}

/** For a count of seeds, rounds or documents. */
export function sizeOfRun(usual: number, inLongRuns: number): number {
  return hasAll ? inLongRuns : usual;
}

export function skipUnlessLong({ skip }: TestContext): void {
  skip(!hasAll, onlyInLongRuns);
}
