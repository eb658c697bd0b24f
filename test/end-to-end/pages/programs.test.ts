/** The types of all programs in the manual, and the programs that stand on no page of a section. */

import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { root } from '../build.ts';
import { openHarness, type TestNode } from '../harness.ts';
import { createDatabase } from '../single-leader-cluster.ts';
import { blocksOf, type Example, examplesOf, failureMark, keepsPromise } from './examples.ts';
import { programFolder, runExamples, stageOf, withSources } from './run-page.ts';

/** The programs of a released manual have to keep working. */
const releasedManual = 'test/fixtures/client-programs-of-35f39a2.txt';
const configFiles = ['config', 'next-version'].map(
  (page) => blocksOf(`docs/apps/${page}.md`, /^ts$/).find(({ code }) => code.includes("from 'tercet/config'"))!.code,
);

const harness = openHarness();
let nodes: readonly TestNode[];

beforeAll(async () => {
  nodes = await harness.startCluster(3);
}, 120_000);
afterAll(() => harness.close());

const run = async (examples: readonly Example[]) =>
  runExamples(examples, stageOf(nodes), await harness.temporaryDirectory());

test('the programs have the types that they claim', async () => {
  const folder = await programFolder();
  const write = (name: string, code: string) => writeFile(join(folder, `${name}.ts`), withSources(code));
  for (const page of [releasedManual, 'README.md', ...globSync('docs/**/*.md', { cwd: root })]) {
    for (const [index, { kind, code }] of examplesOf(page).entries()) {
      if (kind === 'program') await write(`${page.replace(/\W/g, '-')}-${index}`, code);
    }
  }
  for (const [index, code] of configFiles.entries()) await write(`config-${index}`, code);
  const configuration = { extends: '../../../tsconfig.json', include: ['*.ts'] };
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(configuration));
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const { stdout } = await promisify(execFile)(process.execPath, [compiler, '-p', folder]).catch(
    (failed: { readonly stdout: string }) => failed,
  );
  expect(stdout).toBe('');
}, 120_000);

test('the programs of a released manual print what it says', async () => {
  await createDatabase(nodes, 'carts', 'strategy=leaderless');
  const examples = examplesOf(releasedManual);
  expect(examples).toHaveLength(blocksOf(releasedManual, /^ts$/).length);
  await run(examples);
}, 120_000);

test('the program of the README prints what it says twice, and leaves no conflict', async () => {
  await run([...examplesOf('README.md'), ...examplesOf('README.md')]);
  const answer = await fetch(`${nodes[0]!.url}/errands/_all_docs?include_docs=true&conflicts=true`);
  const { rows } = (await answer.json()) as { readonly rows: readonly { readonly doc: unknown }[] };
  const errand = { _id: expect.any(String), _rev: expect.any(String), title: 'Buy tea' };
  expect(rows.map(({ doc }) => doc)).toEqual([errand, errand]);
}, 120_000);

test('a cluster takes the config files of the manual', async () => {
  for (const code of configFiles) {
    const file = join(await programFolder(), 'tercet.config.ts');
    await writeFile(file, withSources(code));
    const push = harness.run(['push', '--config', file, '--url', nodes[0]!.url]);
    expect([await push.exited, push.output()]).toEqual([0, expect.stringContaining(' the template list')]);
  }
});

describe('an example breaks its promise', () => {
  test.each([
    ['program', ['one'], 'one\ntwo\n'],
    ['program', ['one'], `one\n${failureMark}`],
    ['commands', ['one … three'], 'three one'],
    ['commands', ['one', 'one'], 'one'],
    ['commands', ['one'], `${failureMark}one`],
    ['commands', [], failureMark],
  ] as const)('as %s that should print %j and print %j', (kind, promised, output) => {
    expect(keepsPromise({ kind, code: '', promised }, output)).toBe(false);
  });

  test('when a real command fails before the one that prints', async () => {
    const example = { kind: 'commands', code: 'tercet nonsense\necho one\n', promised: ['one'] } as const;
    await expect(run([example])).rejects.toThrow('this command failed');
  });
});
