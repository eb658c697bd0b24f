/** The TypeScript files of the project, and which of them load which. Paths begin at the root, and have forward slashes. */

import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));

export function sourceFiles(folder = ''): readonly string[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (/^(\.|node_modules$|dist$)/.test(entry.name)) return [];
    if (entry.isDirectory()) return sourceFiles(`${folder}${entry.name}/`);
    return entry.name.endsWith('.ts') ? [`${folder}${entry.name}`] : [];
  });
}

/** The test in `starter/` runs in the app that `tercet init` makes. */
export function testFiles(): readonly string[] {
  return sourceFiles().filter((path) => path.endsWith('.test.ts') && !path.startsWith('starter/'));
}

export function readSources() {
  const texts = new Map(sourceFiles().map((path) => [path, readFileSync(join(root, path), 'utf8')]));
  const imports = new Map([...texts].map(([path, text]) => [path, importsOf(path, text)]));
  return {
    texts,
    /** The files, with every file and the name of every package that they load. */
    loadedBy(paths: readonly string[]): ReadonlySet<string> {
      const loaded = new Set(paths);
      for (const path of loaded) for (const target of imports.get(path) ?? []) loaded.add(target);
      return loaded;
    },
  };
}

function importsOf(path: string, text: string): readonly string[] {
  const targets = [...text.matchAll(/^import (?!type )[^;]*?'([^']+)';/gm)].map(([, target]) => target!);
  return targets.map((target) => (target.startsWith('.') ? posix.join(posix.dirname(path), target) : target));
}
