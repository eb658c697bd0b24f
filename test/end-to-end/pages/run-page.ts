/**
 * Runs the examples of a page as a reader does: in their order, in one shell, in an empty folder. `examples.ts` says which blocks these are.
 *
 *   testPages({ 'docs/apps/http.md': threeNodes, 'docs/operating/bucket.md': async (harness) => ({ … }) });
 *
 * A page whose example another test runs needs no entry here.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { builtMain, bundle, root } from '../build.ts';
import { type Harness, inheritedEnvironment, openHarness, type TestNode } from '../harness.ts';
import { type Example, examplesOf, failureMark, keepsPromise } from './examples.ts';

export interface Stage {
  /** What stands in the page, and what the test puts in its place: addresses and paths. */
  readonly values: Readonly<Record<string, string>>;
  readonly environment?: Readonly<Record<string, string>>;
}

/** Sets up what the page takes for granted. @param folder the reader's working directory */
export type SetUp = (harness: Harness, folder: string) => Promise<Stage>;

/** The nodes answer in place of those of `npm start`, and of the manual's machines 10.0.0.1, 10.0.0.2, … */
export function stageOf(nodes: readonly Pick<TestNode, 'port' | 'url'>[]): Stage {
  const addresses = nodes.flatMap(({ port }, index) =>
    [`127.0.0.1:${5984 + index}`, `localhost:${5984 + index}`, `10.0.0.${index + 1}:5984`].map((shown) => [
      shown,
      `127.0.0.1:${port}`,
    ]),
  );
  return { values: Object.fromEntries(addresses), environment: { TERCET_URL: nodes[0]!.url } };
}

export const threeNodes: SetUp = async (harness) => stageOf(await harness.startCluster(3));

export function testPages(pages: Readonly<Record<string, SetUp>>): void {
  test.each(Object.entries(pages))(
    'the examples of %s print what the page says',
    async (page, setUp) => {
      const harness = openHarness();
      onTestFinished(() => harness.close());
      const folder = await harness.temporaryDirectory();
      await runExamples(examplesOf(page), await setUp(harness, folder), folder);
    },
    120_000,
  );
}

export async function runExamples(examples: readonly Example[], stage: Stage, folder: string): Promise<void> {
  expect(examples, 'examples that promise an output').not.toEqual([]);
  const local = examples.map((example) => ({
    ...example,
    code: withValues(example.code, stage),
    promised: example.promised.map((line) => withValues(line, stage)),
  }));
  const programs = await programFolder();
  const steps = await Promise.all(
    local.map(async ({ kind, code }, index) => {
      if (kind === 'commands') return code;
      const source = join(programs, `${index}.ts`);
      await writeFile(source, withSources(code));
      bundle({ entryPoints: [source], outfile: `${source}.mjs`, format: 'esm' });
      return `node '${source}.mjs' 2>>'${programs}/errors'\n`;
    }),
  );
  await writeFile(join(programs, 'errors'), '');
  await writeCommands(programs);
  const script = `exec 2>&1\ntrap "printf '${failureMark}'" ERR\n${steps.map((step) => `${step}printf '\\0'\n`).join('')}`;
  const path = `${programs}:${process.env.PATH}`;
  const outputs = (await runShell(script, folder, { ...stage.environment, PATH: path })).split('\0');
  const errors = await readFile(join(programs, 'errors'), 'utf8');
  for (const [index, example] of local.entries()) {
    const output = outputs[index] ?? failureMark;
    const story = `${example.code}\nprinted:\n${output.replaceAll(failureMark, '(this command failed)\n')}${errors}`;
    expect(keepsPromise(example, output), story).toBe(true);
  }
}

function withValues(text: string, { values }: Stage): string {
  const shown = Object.keys(values).toSorted((one, other) => other.length - one.length);
  if (shown.length === 0) return text;
  const pattern = shown.map((each) => each.replace(/\W/g, '\\$&')).join('|');
  return text.replace(new RegExp(pattern, 'g'), (each) => values[each]!);
}

/** A folder inside the project, where a program finds its packages and types. It goes when the test ends. */
export async function programFolder(): Promise<string> {
  const parent = join(root, 'dist', 'test-programs');
  await mkdir(parent, { recursive: true });
  const folder = await mkdtemp(join(parent, 'run-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

const entries: Readonly<Record<string, { readonly default: string }>> = JSON.parse(
  await readFile(join(root, 'package.json'), 'utf8'),
).exports;

/** For a program in a {@link programFolder}: with the sources in place of the package. */
export function withSources(program: string): string {
  return program.replace(/from 'tercet(\/\w+)?'/g, (_, entry = '') => {
    const source = entries[`.${entry}`]!.default.replace(/^\.\/dist\/(.*)js$/, '$1ts');
    return `from '../../../${source}'`;
  });
}

/** `tercet` is the compiled source, `npx` asks no registry, and `curl` shows no progress. */
async function writeCommands(folder: string): Promise<void> {
  const commands = {
    tercet: `exec '${process.execPath}' '${builtMain()}' "$@"`,
    npx: 'exec "$@"',
    curl: 'PATH=$(echo "$PATH" | cut -d: -f2-) exec curl -sS "$@"',
  };
  for (const [name, line] of Object.entries(commands)) {
    await writeFile(join(folder, name), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  }
}

/** The shell has a process group of its own, so that the nodes which it has started in the background end with it. */
async function runShell(script: string, cwd: string, environment: NodeJS.ProcessEnv): Promise<string> {
  const shell = spawn('bash', ['-c', `${script}kill -KILL 0`], {
    cwd,
    env: { ...inheritedEnvironment(), ...environment },
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  let output = '';
  shell.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  // A command that hangs ends here, so that the test can show the output up to it.
  const timeout = setTimeout(() => process.kill(-shell.pid!, 'SIGKILL'), 100_000);
  await once(shell, 'close');
  clearTimeout(timeout);
  return output;
}
