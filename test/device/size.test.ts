/** A page loads the entry of an app at first, and the chunks that the entry imports. Each is a download of its own. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { bundle, root } from '../end-to-end/build.ts';

/** Each builds the program as its manual advises for a site. */
const bundlers: Readonly<Record<string, (program: string, outdir: string) => unknown>> = {
  esbuild(program, outdir) {
    const forPages = { platform: 'browser', target: 'es2022', packages: 'bundle' };
    bundle({ ...forPages, entryPoints: [program], outdir, format: 'esm', splitting: true, minify: true });
  },
  async Vite(input, outDir) {
    const vitest = createRequire(import.meta.url).resolve('vitest/package.json');
    const { build } = await import(pathToFileURL(createRequire(vitest).resolve('vite')).href);
    const output = { entryFileNames: '[name].js', chunkFileNames: '[name]-[hash].js' };
    await build({
      configFile: false,
      logLevel: 'error',
      build: { outDir, rollupOptions: { input, output } },
    });
  },
};

it.for(Object.keys(bundlers))(
  'a page that %s has built loads at most 100 KB gzipped of the device at first',
  async (name, { annotate, onTestFinished }) => {
    const directory = mkdtempSync(join(tmpdir(), 'tercet-size-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const [program, site] = [join(directory, 'app.js'), join(directory, 'site')];
    const device = JSON.stringify(join(root, 'src/sdk/device/device.ts'));
    writeFileSync(program, `import { openDevice } from ${device}; globalThis.tercet = openDevice('/');`);
    await bundlers[name]!(program, site);
    const first = new Set(['app.js']);
    let bytes = 0;
    for (const file of first) {
      const code = readFileSync(join(site, file), 'utf8');
      bytes += gzipSync(code).length;
      for (const [, path] of code.matchAll(/\b(?:from|import) ?["']([^"']+\.js)["']/g)) first.add(basename(path!));
    }
    await annotate(`${bytes} bytes in ${first.size} files`);
    expect(readdirSync(site).length, 'Yjs and queries come on demand').toBeGreaterThan(first.size + 2);
    expect(bytes).toBeLessThanOrEqual(100 * 1_024);
  },
);
