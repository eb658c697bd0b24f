/** For tests whose design documents have no functions. */

import type { DesignFunctionService } from '../../src/replication/services/design-functions.ts';

export const noDesignFunctions: DesignFunctionService = {
  mustCompile: () => Promise.resolve(),
  filter: () => {
    throw new Error('this test runs no functions');
  },
};
