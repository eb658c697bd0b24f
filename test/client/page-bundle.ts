import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { bundle, root } from '../end-to-end/build.ts';

/** A program as a page gets it. Its imports start at the root of the project. @param options those of esbuild */
export function pageBundle(contents: string, options: object): string {
  return filesOf(contents, options).get('page.js')!;
}

/** The files of a program that is split as for a site: those that a page loads at first, and those that it loads on demand. */
export function pageChunks(contents: string, options: object) {
  const files = filesOf(contents, { ...options, format: 'esm', splitting: true });
  const first = new Set(['page.js']);
  for (const name of first)
    for (const [, path] of files.get(name)!.matchAll(/\b(?:from|import) ?"\.\/([^"]+)"/g)) first.add(path!);
  const chunks = (isFirst: boolean) => [...files].flatMap(([name, code]) => (first.has(name) === isFirst ? code : []));
  return { first: chunks(true), later: chunks(false), firstFiles: [...files].filter(([name]) => first.has(name)) };
}

function filesOf(contents: string, options: object): ReadonlyMap<string, string> {
  const outdir = mkdtempSync(join(tmpdir(), 'tercet-page-'));
  try {
    const forPages = { platform: 'browser', target: 'es2022', packages: 'bundle', entryNames: 'page' };
    bundle({ ...forPages, stdin: { contents, resolveDir: root, loader: 'tsx' }, outdir, ...options });
    return new Map(readdirSync(outdir).map((name) => [name, readFileSync(join(outdir, name), 'utf8')]));
  } finally {
    rmSync(outdir, { recursive: true });
  }
}
