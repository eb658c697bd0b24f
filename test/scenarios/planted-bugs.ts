import { expect } from 'vitest';

export interface Search {
  readonly explanation: string;
  /** The seed that caught the bug last. */
  readonly seedFirst?: number | undefined;
  readonly seedsMax: number;
}

/**
 * Demands that a run catches a planted bug. One run is enough while the kept seed catches it. A change of the protocol gives a
 * seed another run, so the next seeds are tried after a miss, and the test prints the one to keep.
 */
export function expectCaught(
  { explanation, seedFirst = 1, seedsMax }: Search,
  isCaught: (seed: number) => boolean | undefined,
): void {
  const caughtBy = Array.from({ length: seedsMax }, (_, at) => seedFirst + at).find(isCaught);
  expect(caughtBy, `${explanation}: not caught by ${seedsMax} seeds from ${seedFirst} on`).toBeDefined();
  if (caughtBy !== seedFirst) console.info(`Set seedFirst to ${caughtBy} for the planted bug "${explanation}".`);
}
