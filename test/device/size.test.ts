/** Guards against accidents, such as an import of Yjs or of the node's code. A page first loads its entry, and the chunks that the entry imports. */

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
  'a page that %s has built loads at most 110 KB gzipped of the device at first, and no Yjs',
  async (name, { annotate, onTestFinished }) => {
    const directory = mkdtempSync(join(tmpdir(), 'tercet-size-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const [program, site] = [join(directory, 'app.js'), join(directory, 'site')];
    const device = JSON.stringify(join(root, 'src/sdk/device/device.ts'));
    writeFileSync(program, `import { openDevice } from ${device}; globalThis.tercet = openDevice('/');`);
    await bundlers[name]!(program, site);
    const first = new Set(['app.js']);
    const codeOf = (file: string) => readFileSync(join(site, file), 'utf8');
    const sizeOf = (files: readonly string[]) => files.reduce((sum, file) => sum + gzipSync(codeOf(file)).length, 0);
    const hasYjs = (file: string) => codeOf(file).includes('Yjs was already imported');
    for (const file of first)
      for (const [, path] of codeOf(file).matchAll(/\b(?:from|import) ?["']([^"']+\.js)["']/g))
        first.add(basename(path!));
    const later = readdirSync(site).filter((file) => !first.has(file));
    const bytes = sizeOf([...first]);
    await annotate(`${bytes} bytes in ${first.size} files at first, and ${sizeOf(later)} bytes on demand`);
    expect([...first].filter(hasYjs)).toEqual([]);
    expect(later.map(hasYjs), 'only Yjs comes on demand').toEqual([true]);
    expect(bytes).toBeLessThanOrEqual(110 * 1_024);
  },
);
