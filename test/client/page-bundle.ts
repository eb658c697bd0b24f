import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { bundle, root } from '../end-to-end/build.ts';

/** A program as a page gets it. Its imports start at the root of the project. @param options those of esbuild */
export function pageBundle(contents: string, options: object): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-page-'));
  const outfile = join(directory, 'page.js');
  try {
    const forPages = { platform: 'browser', target: 'es2022', packages: 'bundle' };
    bundle({ ...forPages, stdin: { contents, resolveDir: root, loader: 'tsx' }, outfile, ...options });
    return readFileSync(outfile, 'utf8');
  } finally {
    rmSync(directory, { recursive: true });
  }
}
