import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { expect, test } from 'vitest';
import configOf from '../vitest.config.ts';
import { root } from './end-to-end/build.ts';
import { longVariants, sourceFiles, testFiles, tierByPlace, tierOf } from './jobs.ts';

const texts = new Map(sourceFiles().map((path) => [path, readFileSync(join(root, path), 'utf8')]));

const importsByFile = new Map(
  [...texts].map(([path, text]) => {
    const imports = [...text.matchAll(/^import (?!type )[^;]*?'(\.[^']+)';/gm)];
    return [path, imports.map(([, target]) => posix.join(posix.dirname(path), target!))];
  }),
);

/** The files, and every file of the project that they load. */
function loadedBy(paths: readonly string[]): readonly string[] {
  const loaded = new Set(paths);
  for (const path of loaded) for (const target of importsByFile.get(path) ?? []) loaded.add(target);
  return [...loaded];
}

/** The programs that the files start by name, and the browser. */
function programsOf(paths: readonly string[]): readonly string[] {
  const programs = loadedBy(paths).flatMap((path) => {
    const text = texts.get(path) ?? '';
    if (/^import (?!type )[^;]*'playwright-core';/m.test(text)) return ['chromium'];
    if (!/^import [^;]*'node:child_process';/m.test(text)) return [];
    const calls = text.matchAll(/(?<![.\w])(?:exec|spawn|run)(?:File)?(?:Sync)?\)?\(\s*'([a-z]+)'/g);
    return [...calls].map(([, program]) => program!);
  });
  return [...new Set(programs)];
}

test('every test file is in exactly one tier', () => {
  const { projects } = configOf({ command: 'serve', mode: 'test' }).test!;
  const included = (projects as { test: { include: string[] } }[]).flatMap(({ test }) => test.include);
  expect(included.sort()).toEqual([...texts.keys()].filter((path) => path.endsWith('.test.ts')).sort());
  expect(included).toContain('test/jobs.test.ts');
});

test.each([
  ['src/new/idea.test.ts', 'daily'],
  ['test/conformance/idea.test.ts', 'daily'],
  ['test/console/idea.test.ts', 'rest'],
  ['test/strategies/multi-leader.test.ts', 'daily'],
  ['test/end-to-end/kill-all.test.ts', 'rest'],
])('%s is in the tier %s', (path, tier) => {
  expect(tierOf(path)).toBe(tier);
});

test('the tables name no place that is gone', () => {
  const places = [...Object.keys(tierByPlace), ...Object.values(longVariants).flatMap(([, ...each]) => each)];
  const files = testFiles();
  expect(places.filter((place) => !files.some((path) => path.startsWith(place)))).toEqual([]);
});

test('daily tests start only git and the shell, which npm needs too', () => {
  const inTier = (tier: string) => programsOf(testFiles().filter((path) => tierOf(path) === tier));
  expect(inTier('rest')).toEqual(expect.arrayContaining(['chromium', 'cc', 'tar']));
  expect(inTier('daily').filter((program) => !['git', 'sh'].includes(program))).toEqual([]);
});

test('a long run sets every variable that makes a test longer, for every file that reads it', () => {
  const others = /^(PATH|CHROME_BIN|NEWEST_NODE_BIN|TERCET_ENGINES|NO_COLOR|UPDATE_\w+|VITEST_\w+|\w+_PATIENCE_MS)$/;
  const variablesIn = (path: string) =>
    [...(texts.get(path) ?? '').matchAll(/process\.env\.([A-Z_]+)/g)].map(([, name]) => name!);
  const isSet = (name: string, path: string) => longVariants[name]?.slice(1).some((place) => path.startsWith(place));
  const switches = new Map(
    [...texts.keys()].map((path) => [path, variablesIn(path).filter((name) => !others.test(name))]),
  );
  const forgotten = testFiles().flatMap((path) =>
    loadedBy([path])
      .flatMap((loaded) => switches.get(loaded) ?? [])
      .filter((name) => !isSet(name, path))
      .map((name) => `${name} in ${path}`),
  );
  expect(forgotten).toEqual([]);
});
