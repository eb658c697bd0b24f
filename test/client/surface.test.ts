/** The client as bundlers, compilers and editors see it. */

import { readdirSync, readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, expectTypeOf, it } from 'vitest';
import type { Database, Id, Query, Rev } from '../../src/sdk/client/client.ts';
import { pageBundle, pageChunks } from './page-bundle.ts';

// The bound only guards against accidents, such as an import of the node's code.
it('is one file of at most 50 KB gzipped', async ({ annotate }) => {
  const { first, later } = pageChunks("export * from './src/sdk/client/client.ts'", { minify: true });
  const bytes = gzipSync(first[0]!).length;
  await annotate(`${bytes} bytes`);
  expect([first.length, later.length]).toEqual([1, 0]);
  expect(bytes).toBeLessThanOrEqual(50 * 1_024);
});

const hooks = (names: string) => `export ${names} from './src/sdk/react/react.ts'`;
const withoutReact = { minify: true, external: ['react'], format: 'esm' };

it('gives a page that uses all hooks Yjs only on demand', () => {
  const { first, later } = pageChunks(hooks('*'), withoutReact);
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
