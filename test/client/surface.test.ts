/** The client as bundlers, compilers and editors see it. */

import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, expectTypeOf, it } from 'vitest';
import type { Database, Id, Query, Rev } from '../../src/client/client.ts';
import { pageChunks } from './page-bundle.ts';

// The bounds leave room for small changes, and catch an import of the node's code. The first live feed loads the rest.
it.each([
  ["{ connect } from './src/client/client.ts'", 18.5, 5],
  ["* from './src/client/client.ts'", 26, 5],
  ["* from './src/react/react.ts'", 0.5, 0],
])('%s is at most %d KB gzipped at first, and %d KB on demand', (names, firstKilobytes, laterKilobytes) => {
  const { first, later } = pageChunks(`export ${names}`, { minify: true, external: ['react'] });
  const sizeOf = (chunks: readonly string[]) =>
    chunks.reduce((sum, code) => sum + gzipSync(code, { level: 9 }).length, 0);
  expect(sizeOf(first)).toBeLessThanOrEqual(firstKilobytes * 1_024);
  expect(sizeOf(later)).toBeLessThanOrEqual(laterKilobytes * 1_024);
  expect([...first, ...later].join().includes('invalid_design_doc'), "has the node's table of errors").toBe(false);
});

it('has types that tell ids from revisions, and know the fields of a document', () => {
  type Notes = Database<{ text: string }>;
  expectTypeOf<string>().toExtend<Id & Rev>();
  expectTypeOf<Rev>().not.toExtend<Parameters<Notes['get']>[0]>();
  expectTypeOf<{ _id: Id; _rev: Id }>().not.toExtend<Parameters<Notes['remove']>[0]>();
  expectTypeOf<[{ _id: Id; _rev: Rev; _deleted: true }]>().toExtend<Parameters<Notes['bulk']>[0]>();
  expectTypeOf<{ sort: ['txet'] }>().not.toExtend<Query<{ text: string }>>();
});

it.each(['client', 'database-client', 'react', 'replicas'])('shows an example for each function of %s.ts', (name) => {
  const source = readFileSync(new URL(`../../src/client/${name}.ts`, import.meta.url), 'utf8');
  const functions = [
    ...source.matchAll(/^(?:export function | {2}(?:async |get )?)(?!constructor|useEffect)(\w+)[(<]/gm),
  ];
  const bare = functions.filter(
    ({ index }) => !source.slice(source.lastIndexOf('\n\n', index), index).includes('@example'),
  );
  expect(functions).not.toEqual([]);
  expect(bare.map(([, called]) => called)).toEqual([]);
});
