import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { unusedExceptions } from './clock-rules.ts';
import { findViolations, rules } from './find-violations.ts';
import { unusedPermissions, upwardPermissions } from './import-rules.ts';
import { parseSource, type SourceText } from './source-file.ts';
import { namesExportedTwice } from './word-rules.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

function readTree(): SourceText[] {
  const folders = ['src', 'test', 'bench', 'scripts', 'simulation', 'examples', 'console'];
  const present = readdirSync(root, { recursive: false, withFileTypes: true });
  const tops = present.filter((entry) => entry.isDirectory() && folders.includes(entry.name));
  const paths = tops.flatMap(({ name }) =>
    readdirSync(`${root}${name}`, { recursive: true, encoding: 'utf8' }).map((path) => `${name}/${path}`),
  );
  return [...paths, 'vitest.config.ts']
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => /\.(tsx?|mjs)$/.test(path) && !/(^|\/)(node_modules|dist)\//.test(path))
    .map((path) => ({ path, text: readFileSync(`${root}${path}`, 'utf8') }));
}

describe('tidy', () => {
  const tree = readTree().map(parseSource);

  it('reads the whole tree', () => {
    const paths = tree.map((file) => file.path);
    expect(paths).toContain('src/core/errors/errors.ts');
    expect(paths).toContain('src/core/document/graph/revision.ts');
    expect(paths).toContain('test/tidy/tidy.test.ts');
  });

  const violations = findViolations(tree);

  describe.each(rules)('$name', (rule) => {
    it.each(rule.broken.map((file, index) => ({ index, file })))('is red on broken example $index', ({ file }) => {
      expect(findViolations([parseSource(file)]).map((violation) => violation.rule)).toContain(rule.name);
    });

    it.each(rule.allowed.map((file, index) => ({ index, file })))('is green on allowed example $index', ({ file }) => {
      expect(findViolations([parseSource(file)]).filter((violation) => violation.rule === rule.name)).toEqual([]);
    });

    it('is green on the tree', () => {
      const found = violations.filter((violation) => violation.rule === rule.name);
      expect(found.map(({ path, line, message }) => `${path}:${line} ${message}`)).toEqual([]);
    });
  });

  it('excepts from the one clock only what is in use', () => {
    const file = parseSource({ path: 'src/storage/store/keys.ts', text: 'setTimeout(look, 1);' });
    const uses = {
      'src/storage/store/keys.ts': ['setTimeout', 'Date.now'],
      'src/storage/store/gone.ts': ['setInterval'],
    };
    expect(unusedExceptions([file], [{ why: 'an example', uses }])).toEqual([
      'src/storage/store/keys.ts: Date.now',
      'src/storage/store/gone.ts: setInterval',
    ]);
    expect(unusedExceptions(tree)).toEqual([]);
  });

  it('exports each name of the product from one file', () => {
    const twins = ['src/a.ts', 'src/b.ts'].map((path) => parseSource({ path, text: 'export interface Step {}' }));
    expect(namesExportedTwice(twins)).toEqual(['Step: src/a.ts, src/b.ts']);
    expect(namesExportedTwice(tree)).toEqual([]);
  });

  describe('the table of layers', () => {
    const file = parseSource({
      path: 'src/storage/store/keys.ts',
      text: "import { word } from '../../core/document/word.ts';",
    });

    it('names only imports that exist', () => {
      expect(unusedPermissions([file], { 'storage/store': ['core/document', 'core/query'] })).toEqual([
        'storage/store > core/query',
      ]);
      expect(unusedPermissions(tree)).toEqual([]);
    });

    it('lets no two folders import each other, over others neither', () => {
      expect(upwardPermissions({ low: ['high'], middle: ['low'], high: ['middle'] })).toEqual(['low > high']);
      expect(upwardPermissions()).toEqual([]);
    });
  });
});
