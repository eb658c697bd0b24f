/**
 * A run of whole nodes only computes, for up to 40 seconds on a slow processor and several times as long on a shared one. Its held
 * clock ends a run that hangs. Vitest's timeout cannot end one, which would then hold the clock of the tests after it.
 */

import { expect, vi } from 'vitest';

if (expect.getState().testPath!.includes('/test/whole-nodes/')) vi.setConfig({ testTimeout: 300_000 });
