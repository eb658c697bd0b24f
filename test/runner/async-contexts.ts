/**
 * Switches off each `AsyncLocalStorage` that a test file has used. Once one has run, Node 20 follows every promise of the
 * process, which slows the nodes of all later files. Playwright has such a storage. Its next `run` switches it on again.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll } from 'vitest';

const { run } = AsyncLocalStorage.prototype;
const used = new Set<AsyncLocalStorage<unknown>>();

AsyncLocalStorage.prototype.run = function (this: AsyncLocalStorage<unknown>, ...given: Parameters<typeof run>) {
  used.add(this);
  return run.apply(this, given);
} as typeof run;

afterAll(() => {
  AsyncLocalStorage.prototype.run = run;
  for (const storage of used) storage.disable();
});
