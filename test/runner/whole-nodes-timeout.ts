/**
 * A run of whole nodes only computes, for up to 40 seconds on a slow processor and several times as long on a shared one. Its held
 * clock ends a run that hangs. Vitest's timeout only abandons a test, so a hook stops the run before the next test begins.
 */

import '../whole-nodes/machines/held-imports.ts';
import { afterEach, expect, vi } from 'vitest';
import { stopPresentRun } from '../whole-nodes/machines/present-run.ts';

if (/\/test\/(strategies\/)?whole-nodes\b/.test(expect.getState().testPath!)) vi.setConfig({ testTimeout: 300_000 });
afterEach(stopPresentRun);
