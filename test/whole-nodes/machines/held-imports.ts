/**
 * Devices load Yjs on demand, and Node's loader answers in any order. No function can replace `import()`, so a hook of the loader passes
 * it to `importInTurn`, which outside-work.ts defines during a run. A process with whole nodes imports this file before it loads the product.
 */

import { registerHooks } from 'node:module';

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!/\/src\/.*\.ts$/.test(url)) return loaded;
    const inTurn = '(globalThis.importInTurn?.(() => $&) ?? $&)';
    return { ...loaded, source: String(loaded.source).replace(/\bimport\(['"]\.[\w./-]+['"]\)/g, inTurn) };
  },
});
