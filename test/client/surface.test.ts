/** The client as bundlers, compilers and editors see it. */

import { readdirSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, expectTypeOf, it } from 'vitest';
import type { Database, Id, Query, Rev } from '../../src/sdk/client/client.ts';
import { pageBundle, pageChunks } from './page-bundle.ts';

const sizeOf = (chunks: readonly string[]) =>
  chunks.reduce((sum, code) => sum + gzipSync(code, { level: 9 }).length, 0);

// The bounds only guard against accidents, such as an import of the node's code. The first live feed loads the rest.
it.each([
  ["{ connect } from './src/sdk/client/client.ts'", 50, 5],
  ["* from './src/sdk/client/client.ts'", 50, 5],
])('%s is at most %d KB gzipped at first, and %d KB on demand', (names, firstKilobytes, laterKilobytes) => {
  const { first, later } = pageChunks(`export ${names}`, { minify: true });
  expect(sizeOf(first)).toBeLessThanOrEqual(firstKilobytes * 1_024);
  expect(sizeOf(later)).toBeLessThanOrEqual(laterKilobytes * 1_024);
  expect([...first, ...later].join().includes('invalid_design_doc'), "has the node's table of errors").toBe(false);
});

const hooks = (names: string) => `export ${names} from './src/sdk/react/react.ts'`;
const withoutReact = { minify: true, external: ['react'], format: 'esm' };

it('gives a page that uses only `useLive` and `useShared` at most 0.5 KB gzipped of the hooks', () => {
  expect(sizeOf(pageChunks(hooks('{ useLive, useShared }'), withoutReact).first)).toBeLessThanOrEqual(512);
});

it('gives a page that uses all hooks at most 5 KB gzipped at first, and Yjs on demand', () => {
  const { first, later } = pageChunks(hooks('*'), withoutReact);
  expect(sizeOf(first)).toBeLessThanOrEqual(5 * 1_024);
  expect([first, later].map((chunks) => chunks.join().includes('Yjs was already imported'))).toEqual([false, true]);
});

it('gives presence only to a page that uses it', () => {
  const others = '{ useAttachment, useDocument, useDraft, useLive, useShared, useSharedText, useSync, useUser }';
  const has = (names: string) => pageBundle(hooks(names), withoutReact).includes('_collaborate');
  expect([has(others), has('{ usePresence }')]).toEqual([false, true]);
});

it('imports by name only hooks that React 16.8 has', () => {
  const code = pageBundle(hooks('*'), { ...withoutReact, minify: false });
  const names = [...code.matchAll(/import \{(.*)\} from "react"/g)].flatMap(([, list]) =>
    list!.match(/(?<!as )\buse\w+/g),
  );
  expect(new Set(names)).toEqual(new Set(['useEffect', 'useMemo', 'useRef', 'useState']));
});

it('has types that tell ids from revisions, and know the fields of a document', () => {
  type Notes = Database<{ text: string }>;
  expectTypeOf<string>().toExtend<Id & Rev>();
  expectTypeOf<Rev>().not.toExtend<Parameters<Notes['get']>[0]>();
  expectTypeOf<{ _id: Id; _rev: Id }>().not.toExtend<Parameters<Notes['remove']>[0]>();
  expectTypeOf<[{ _id: Id; _rev: Rev; _deleted: true }]>().toExtend<Parameters<Notes['bulk']>[0]>();
  expectTypeOf<{ sort: ['txet'] }>().not.toExtend<Query<{ text: string }>>();
});

it.each([
  ...['client', 'database-client', 'quorums/replicas'].map((name) => `client/${name}.ts`),
  ...readdirSync(new URL('../../src/sdk/react', import.meta.url)).flatMap((name) =>
    /^(use-|react)/.test(name) ? `react/${name}` : [],
  ),
])('shows an example for each function of %s', (name) => {
  const source = readFileSync(new URL(`../../src/sdk/${name}`, import.meta.url), 'utf8');
  const functions = [
    ...source.matchAll(/^(?:export function | {2}(?:async |get )?)(?!constructor|useEffect)(\w+)[(<]/gm),
  ];
  const bare = functions.filter(
    ({ index }) => !source.slice(source.lastIndexOf('\n\n', index), index).includes('@example'),
  );
  expect(functions).not.toEqual([]);
  expect(bare.map(([, called]) => called)).toEqual([]);
});
