/** The program of the README, the programs and config files of docs/apps/, type-checked too, and the commands of docs/apps/http.md, as a reader types them. */

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { bundle, root } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';
import { createDatabase } from './single-leader-cluster.ts';

const runFile = promisify(execFile);
const programsIn = (path: string) =>
  [...readFileSync(join(root, path), 'utf8').matchAll(/^```ts\n([\s\S]*?)^```/gm)].map(([, program = '']) => program);
/** The programs of a released manual have to keep working. */
const manualPrograms = [
  'test/fixtures/client-programs-of-35f39a2.txt',
  'docs/apps/client.md',
  'docs/apps/modelling.md',
].flatMap(programsIn);
const readmeProgram = programsIn('README.md')[0]!;
const configFiles = ['config', 'next-version'].map((page) => programsIn(`docs/apps/${page}.md`)[0]!);
const programs = [...manualPrograms, readmeProgram, ...configFiles];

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
    .replaceAll("from 'tercet/client'", "from '../../../src/sdk/client/client.ts'")
    .replaceAll("from 'tercet/device'", "from '../../../src/sdk/device/device.ts'")
    .replaceAll("from 'tercet/config'", "from '../../../src/sdk/config/config.ts'")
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

async function expectPromisedOutput(program: string): Promise<void> {
  const file = fileOf(programs.indexOf(program) + 1).replace(/ts$/, 'mjs');
  const { stdout } = await runFile(process.execPath, [file], {
    cwd: await harness.temporaryDirectory(),
    timeout: 60_000,
  });
  expect(stdout.trimEnd().split('\n')).toEqual(promisedOutput(program));
}

test.each(manualPrograms.map((program, index) => ({ program, number: index + 1 })))(
  'program $number prints what the page says',
  ({ program }) => expectPromisedOutput(program),
  120_000,
);

test('the program of the README prints what it says twice, and leaves no conflict', async () => {
  await expectPromisedOutput(readmeProgram);
  await expectPromisedOutput(readmeProgram);
  const answer = await fetch(`${nodes[0]!.url}/errands/_all_docs?include_docs=true&conflicts=true`);
  const { rows } = (await answer.json()) as { readonly rows: readonly { readonly doc: unknown }[] };
  const errand = { _id: expect.any(String), _rev: expect.any(String), title: 'Buy tea' };
  expect(rows.map(({ doc }) => doc)).toEqual([errand, errand]);
}, 120_000);

test('a cluster takes the config files of the manual', async () => {
  for (const program of configFiles) {
    const push = harness.run(['push', '--config', fileOf(programs.indexOf(program) + 1), '--url', nodes[0]!.url]);
    expect([await push.exited, push.output()]).toEqual([0, expect.stringContaining(' the template list')]);
  }
});

test('the commands of docs/apps/http.md print what the page says', async () => {
  const blocks = readFileSync(join(root, 'docs/apps/http.md'), 'utf8').matchAll(/^```sh\n([\s\S]*?)^```/gm);
  const commands = [...blocks].map(([, block]) => block).join('');
  const promised = [...commands.matchAll(/^# → (.*)$/gm)].map(
    ([, line = '']) => new RegExp(`^${line.replace(/[.[\]{}]/g, '\\$&').replaceAll('…', '.*')}$`),
  );
  // Answers have line breaks of their own, so a zero byte ends each.
  const script = `curl() { command curl -sS "$@"; printf '\\0'; }\n${commands}`;
  const { stdout } = await runFile('bash', ['-e', '-c', script.replace('localhost:5984', nodes[0]!.url)]);
  expect(promised).not.toEqual([]);
  expect(
    stdout
      .replace(/[\r\n]/g, '')
      .split('\0')
      .slice(0, -1),
  ).toEqual(promised.map((answer) => expect.stringMatching(answer)));
});
