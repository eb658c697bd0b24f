/** For the tests of docs/concepts/known-defects.md. Unlike `it.fails`, this forgives one assertion, and no other error of its test. */

import { chai } from 'vitest';

/** @param expectRight asserts the right result. Once that holds, the test fails until somebody removes the mark */
export function knownDefect(expectRight: () => void): void {
  try {
    expectRight();
  } catch (error) {
    if (error instanceof chai.AssertionError) return;
    throw error;
  }
  throw new Error('The defect is mended. Remove this mark, the item in known-defects.md, and its excuse in the model.');
}
