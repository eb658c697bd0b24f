/**
 * `--against COMMIT`: builds that commit in dist/bench-builds/, and runs a copy of the present benchmark there. So the method is the
 * same, and the nodes, clients and devices are those of the commit. The two benchmarks take turns: one rests while the other works.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { EarlierBuildAnswer } from './earlier-main.ts';
import { askClient, startClient } from './processes.ts';
import type { PartsJob } from './run-parts.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
/** Without tests, which tools that search the project would find. */
const builtPaths = ['src', 'test', 'package.json', 'tsconfig*.json', ':!*.test.ts', ':!*.test.tsx'];

function commitOf(name: string): string {
  const parameters = ['rev-parse', '--short', '--verify', `${name}^{commit}`];
  const { status, stdout } = spawnSync('git', parameters, { cwd: root, encoding: 'utf8' });
  if (status !== 0) throw new Error(`--against ${name}: git knows no such commit`);
  return stdout.trim();
}

/** The tree finds the present packages, in a directory above it. */
function build(commit: string, tree: string): void {
  process.stderr.write(`Building ${commit} to compare with…\n`);
  const unfinished = `${tree}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  // With an index of its own, git leaves that of the working tree alone.
  const env = { ...process.env, GIT_INDEX_FILE: join(unfinished, 'index') };
  execFileSync('git', ['--work-tree', unfinished, 'checkout', commit, '--', ...builtPaths], { cwd: root, env });
  const compiler = [join(root, 'node_modules/typescript/bin/tsc'), '-p', 'tsconfig.build.json', '--noCheck'];
  execFileSync(process.execPath, compiler, { cwd: unfinished, stdio: 'inherit' });
  cpSync(join(root, 'dist/collation'), join(unfinished, 'dist/collation'), { recursive: true });
  renameSync(unfinished, tree);
}

export async function startEarlierBuild(name: string, { directory, settings }: PartsJob) {
  const commit = commitOf(name);
  const tree = join(root, 'dist/bench-builds', commit);
  if (!existsSync(tree)) build(commit, tree);
  rmSync(join(tree, 'bench'), { recursive: true, force: true });
  cpSync(join(root, 'bench'), join(tree, 'bench'), { recursive: true, filter: (path) => !path.endsWith('.test.ts') });
  const child = startClient(pathToFileURL(join(tree, 'bench/earlier-main.ts')).href);
  const job: PartsJob = { settings, directory: mkdtempSync(join(directory, 'earlier-')) };
  let answer = await askClient<EarlierBuildAnswer>(child, job);
  const takeTurn = async () => {
    if (answer === 'resting') answer = await askClient(child, {});
  };
  const finish = async () => {
    while (answer === 'resting') await takeTurn();
    return { ...answer, commit };
  };
  return { takeTurn, finish };
}
