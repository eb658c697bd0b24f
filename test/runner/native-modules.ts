/**
 * Lets Node load the code under test, as it does in production. Vitest's own loader turns each use of an import into the call of a
 * getter, which costs the simulator a fifth of its processor time. So `vi.mock` cannot replace a module of `src/`.
 */

import { register } from 'node:module';

// Test files share a process, and each one comes by here.
const isRegistered = Symbol.for('tercet.stripsTypes');
if (!(isRegistered in globalThis)) {
  register('./strip-types.mjs', import.meta.url);
  Object.assign(globalThis, { [isRegistered]: true });
}
