/** For tests whose design documents have no functions. */

import type { DesignFunctions } from '../../src/services/functions.ts';

export const noFunctions: DesignFunctions = {
  mustCompile: () => Promise.resolve(),
  filter: () => {
    throw new Error('this test runs no functions');
  },
};
