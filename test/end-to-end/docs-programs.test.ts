/** Programs and commands of the manual, as a reader types them: those of docs/client.md, type-checked too, and one node of the README. */

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../ports.ts';
import { builtMain, bundle, root } from './build.ts';
import { openHarness, type TestNode, waitUntil } from './harness.ts';
import { createDatabase } from './single-leader-cluster.ts';

const runFile = promisify(execFile);
const programsIn = (path: string) =>
  [...readFileSync(join(root, path), 'utf8').matchAll(/^```ts\n([\s\S]*?)^```/gm)].map(
    ([, program = '']) => program,
  );
/** The programs of a released manual have to keep working. */
const programs = ['test/fixtures/client-programs-of-35f39a2.txt', 'docs/client.md'].flatMap(programsIn);

const harness = openHarness();
let directory: string;
let nodes: readonly TestNode[];

beforeAll(async () => {
  nodes = await harness.startCluster(3);
  await createDatabase(nodes, 'carts', 'strategy=leaderless');
  // Inside the project, where its packages and types are found.
  const parent = join(root, 'dist', 'test-programs');
  await mkdir(parent, { recursive: true });
  directory = await mkdtemp(join(parent, 'run-'));
  const files = programs.map((_, index) => fileOf(index + 1));
  await Promise.all(programs.map((program, index) => writeFile(files[index]!, prepared(program))));
  bundle({ entryPoints: files, outdir: directory, format: 'esm', outExtension: { '.js': '.mjs' } });
}, 120_000);
afterAll(async () => {
  await harness.close();
  await rm(directory, { recursive: true, force: true });
});

const fileOf = (number: number) => join(directory, `program-${number}.ts`);

/** With the sources in place of the package, and the nodes of this test in place of the reader's. */
function prepared(program: string): string {
  const urls = new Map([
    ['http://127.0.0.1:5984', nodes[0]!.url],
    ...nodes.map(({ url }, index) => [`http://10.0.0.${index + 1}:5984`, url] as const),
  ]);
  const local = program
    .replaceAll("from 'tercet/client'", "from '../../../src/client/client.ts'")
    .replaceAll("from 'tercet/testing'", "from '../../../src/testing.ts'")
    .replaceAll("from 'tercet'", "from '../../../src/node.ts'");
  return [...urls].reduce((text, [shown, url]) => text.replaceAll(shown, url), local);
}

/** What the comments behind `console.log` promise. */
function promisedOutput(program: string): readonly string[] {
  return [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, line = '']) => line);
}

test('the programs have the types that they claim', async () => {
  const configuration = { extends: '../../../tsconfig.json', include: ['*.ts'] };
  await writeFile(join(directory, 'tsconfig.json'), JSON.stringify(configuration));
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const { stdout } = await runFile(process.execPath, [compiler, '-p', directory]).catch(
    (failed: { readonly stdout: string }) => failed,
  );
  expect(stdout).toBe('');
}, 120_000);

test.each(programs.map((program, index) => ({ program, number: index + 1 })))(
  'program $number prints what the page says',
  async ({ number, program }) => {
    const { stdout } = await runFile(process.execPath, [fileOf(number).replace(/ts$/, 'mjs')], {
      cwd: await harness.temporaryDirectory(),
      timeout: 60_000,
    });
    expect(stdout.trimEnd().split('\n')).toEqual(promisedOutput(program));
  },
  120_000,
);

test('the commands of the README start a node, create a database and sync a PouchDB', async ({
  onTestFinished,
}) => {
  const readme = readFileSync(join(root, 'README.md'), 'utf8');
  const blockWith = (text: string) =>
    [...readme.matchAll(/^```\w+\n([\s\S]*?)^```/gm)]
      .map(([, block = '']) => block)
      .find((block) => block.includes(text))!;
  const cwd = await harness.temporaryDirectory();
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const here = (text: string) => text.replaceAll('http://127.0.0.1:5984', url);

  // The shell of the reader stays open, and would show what the node prints.
  const serving = `"${process.execPath}" "${builtMain()}" serve --listen 127.0.0.1:${port}`;
  const commands = here(blockWith('npx tercet serve')).replace('npx tercet serve', serving);
  const { stdout } = await runFile('bash', ['-e', '-c', commands.replace(/ &$/m, ' >log 2>&1 & echo $!')], {
    cwd,
  });
  const [pid, ...created] = stdout.split('\n');
  onTestFinished(() => void process.kill(Number(pid), 'SIGKILL'));
  expect(created.join('')).toContain('{"ok":true}');

  const program = join(directory, 'sync.mjs');
  await writeFile(program, `${here(blockWith('notes.sync'))}await notes.put({ _id: 'from-a-device' });\n`);
  const syncing = execFile(process.execPath, [program], { cwd });
  onTestFinished(() => void syncing.kill('SIGKILL'));
  await waitUntil('the note is on the node', async () => (await fetch(`${url}/notes/from-a-device`)).ok);
}, 120_000);
