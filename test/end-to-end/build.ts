/**
 * Real processes are started from compiled code in one file, because these tests start many: each would have to
 * read hundreds of modules, and strip their types. `test/package/package.test.ts` runs what is published, module by module.
 * The build is kept under the digest of the sources, so unchanged sources are compiled once, and a test run never pulls the
 * code away from under another one that is still going.
 */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { basename, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';
import { packageVersion } from '../../src/core/runtime/version.ts';

export const root = fileURLToPath(new URL('../..', import.meta.url)).replace(/[/\\]$/, '');

const builds = join(root, 'dist', 'test');
const mainName = 'compiled-main.cjs';
const inTests = (path: string) => join(root, 'test', path);
/** Processes that tests of the store start, and the modules that they have from these tests. */
const storeWriters = ['end-to-end/store-faults-child.ts', 'conformance/store-writes-child.ts'].map(inTests);
const storeWriterModules = ['end-to-end/store-faults-batches.ts', 'conformance/store-writes.ts'].map(inTests);
const keptMs = 60 * 60 * 1000;
let built: string | undefined;

/** The compiled present sources; compiles them first when needed. */
export function builtDirectory(): string {
  built ??= build();
  // Another run removes the builds that nobody has used lately.
  utimesSync(built, new Date(), new Date());
  return built;
}

/** The program that runs the compiled `src/main.ts`. */
export function builtMain(): string {
  return join(builtDirectory(), mainName);
}

function build(): string {
  const directory = join(builds, sourceDigest());
  if (existsSync(directory)) return directory;
  removeOldBuilds();
  const unfinished = `${directory}.${process.pid}`;
  compile(root, unfinished, storeWriters);
  return finish(unfinished, directory);
}

/** The one before the present version, also once that is released: an upgrade to the same source would show nothing. */
export function lastReleaseVersion(): string {
  const versions = Object.keys(JSON.parse(readFileSync(join(root, 'releases.json'), 'utf8')));
  return versions.findLast((version) => version !== packageVersion)!;
}

/**
 * The program of a release, compiled from git's history. Undefined where the history does not reach that far, as in a shallow
 * clone or an archive.
 */
export function releasedMain(version: string): string | undefined {
  const directory = buildRelease(version, '', (tree) => {
    cpSync(join(root, 'dist', 'collation'), join(tree, 'dist', 'collation'), { recursive: true });
    compile(tree, tree, []);
  });
  return directory && join(directory, mainName);
}

/** The module with the device or the client of a release, like {@link releasedMain}. */
export function releasedLibrary(version: string, name: 'client' | 'device'): string | undefined {
  const file = `${name}.js`;
  const directory = buildRelease(version, `-${name}`, (tree) => {
    const { exports } = JSON.parse(readFileSync(join(tree, 'package.json'), 'utf8'));
    const source = exports[`./${name}`].default.replace(/^\.\/dist\/(.*)js$/, '$1ts');
    bundle({ entryPoints: [join(tree, source)], outfile: join(tree, file), format: 'esm' });
  });
  return directory && join(directory, file);
}

function buildRelease(version: string, suffix: string, compileIn: (tree: string) => void): string | undefined {
  const git = (...argv: string[]) => spawnSync('git', argv, { cwd: root, encoding: 'utf8' }).stdout?.trim();
  // The commit that records a release has its source. In a shallow clone, git names the oldest commit that it has instead.
  const commit = git('log', '-1', '--format=%H', `-S"${version}"`, '--', 'releases.json');
  if (!commit || JSON.parse(git('show', `${commit}:./package.json`)).version !== version) return undefined;
  const directory = join(root, 'dist', 'releases', commit + suffix);
  if (!existsSync(directory)) {
    const unfinished = `${directory}.${process.pid}`;
    mkdirSync(unfinished, { recursive: true });
    // With an index of its own, git leaves that of the working tree alone.
    execFileSync('git', ['--work-tree', unfinished, 'checkout', commit, '--', 'src', 'package.json'], {
      cwd: root,
      env: { ...process.env, GIT_INDEX_FILE: join(unfinished, 'index') },
    });
    compileIn(unfinished);
    // Tools that search the project for tests must not find those of the release.
    rmSync(join(unfinished, 'src'), { recursive: true });
    finish(unfinished, directory);
  }
  return directory;
}

/** @param programs further modules that are started by their names */
function compile(tree: string, unfinished: string, programs: readonly string[]): void {
  bundle({
    entryPoints: [...threads(tree), ...programs.map((path) => ({ in: path, out: basename(path, '.ts') }))],
    outdir: unfinished,
    format: 'esm',
  });
  bundle({
    entryPoints: [join(tree, 'src', 'main.ts')],
    outfile: join(unfinished, 'bundle.cjs'),
    format: 'cjs',
    // Packages with files beside their code stay where these are.
    packages: 'bundle',
    external: ['classic-level', 'quickjs-emscripten-core', '@jitl/*', 'jiti'],
    define: { 'import.meta.url': 'bundleUrl' },
    banner: { js: "const bundleUrl = require('node:url').pathToFileURL(__filename).href;" },
  });
  const unfinishedMain = join(unfinished, mainName);
  copyFileSync(join(root, 'test', 'end-to-end', mainName), unfinishedMain);
  execFileSync(process.execPath, [unfinishedMain], { env: { ...process.env, KEEP_COMPILED: 'yes' } });
}

function finish(unfinished: string, directory: string): string {
  try {
    renameSync(unfinished, directory);
  } catch (error) {
    // Another test run finished the same build first; its result is as good.
    rmSync(unfinished, { recursive: true, force: true });
    if (!existsSync(directory)) throw error;
  }
  return directory;
}

/** Compiles TypeScript for Node. @param options those of esbuild */
export function bundle(options: Readonly<Record<string, unknown>>): void {
  const { errors } = buildSync({
    ...{ bundle: true, platform: 'node', target: 'node26', packages: 'external' },
    // Not `keepNames`: it names each closure as it is made, which slows every node.
    logLevel: 'error',
    ...options,
  });
  if (errors.length > 0) throw new Error(`the build failed: ${JSON.stringify(errors)}`);
}

/** The name by which a node starts the module of a thread: beside the starting module, or in its subfolder `thread/`. */
export const threadModuleName = /((?:thread\/)?[\w-]+-thread)\.ts\b/;

function threads(tree: string): readonly { in: string; out: string }[] {
  return readdirSync(join(tree, 'src'), { recursive: true, encoding: 'utf8' }).flatMap((path) => {
    const [, out] = threadModuleName.exec(path.replaceAll('\\', '/')) ?? [];
    return out === undefined ? [] : [{ in: join(tree, 'src', path), out }];
  });
}

/** Of what is built, and of how it is built. */
function sourceDigest(): string {
  const hash = createHash('sha256');
  const sources = join(root, 'src');
  const found = readdirSync(sources, { recursive: true, encoding: 'utf8' });
  const program = found.filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts')).sort();
  const ways = ['build.ts', mainName].map((name) => join(root, 'test', 'end-to-end', name));
  for (const file of [...program.map((name) => join(sources, name)), ...ways, ...storeWriters, ...storeWriterModules]) {
    hash.update(relative(root, file)).update('\0').update(readFileSync(file)).update('\0');
  }
  return hash.digest('hex').slice(0, 16);
}

function removeOldBuilds(): void {
  mkdirSync(builds, { recursive: true });
  for (const name of readdirSync(builds)) {
    const directory = join(builds, name);
    // Another worker may have removed or renamed it meanwhile.
    const found = statSync(directory, { throwIfNoEntry: false });
    if (found && Date.now() - found.mtimeMs > keptMs) rmSync(directory, { recursive: true, force: true });
  }
}
