import { type ExecFileOptions, execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { afterAll, assert, beforeAll, describe, expect, it } from 'vitest';
import { makeSample } from '../end-to-end/sample.ts';
import { deadLinks } from '../repository/page-links.ts';
import { isLong } from '../runner/cases.ts';
import { runBoard } from './board.ts';
import { useBuiltApp } from './starter.ts';
import { followTutorial, installAsInTutorial } from './tutorial.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Runs a program; a failure shows what it printed. */
async function execute(command: string, parameters: readonly string[], options: ExecFileOptions = {}) {
  try {
    return await promisify(execFile)(command, [...parameters], { ...options, encoding: 'utf8' });
  } catch (error) {
    const { message, stdout, stderr } = error as Error & {
      readonly stdout?: string;
      readonly stderr?: string;
    };
    throw new Error(`${message}\n${stdout}\n${stderr}`, { cause: error });
  }
}

interface PackageManifest {
  readonly version: string;
  readonly bin: { readonly tercet: string };
  readonly exports: Readonly<Record<string, string | { readonly types: string; readonly default: string }>>;
  readonly files: readonly string[];
  readonly dependencies: Readonly<Record<string, string>>;
}

/** What a build needs. The sample and the sort order are brought along, because making them takes many seconds or large packages. */
const sources = [
  ...['src', 'scripts', 'dist/sample', 'dist/collation', 'tsconfig.json', 'tsconfig.build.json'],
  ...['console', 'examples/shared', 'examples/tsconfig.json', 'simulation', 'package.json', 'package-lock.json'],
];
/** The others are for tests: npm installs them too for whoever installs from git, which takes a minute and shows nothing. */
const buildPackages = ['@types/node', '@types/ws', 'date-holidays', 'esbuild', 'typescript'];
const quiet = ['--no-audit', '--no-fund', '--prefer-offline'];
const isWindows = process.platform === 'win32';

/** Makes a repository as somebody would install it from, without what was built here. */
async function makeRepository(directory: string, manifest: PackageManifest): Promise<void> {
  const pages = manifest.files.filter((path) => !path.startsWith('dist/'));
  for (const path of [...sources, ...pages]) await cp(join(root, path), join(directory, path), { recursive: true });
  await changeJson(join(directory, 'package.json'), keepBuildPackages);
  await changeJson(join(directory, 'package-lock.json'), (lock) =>
    keepBuildPackages((lock.packages as Readonly<Record<string, Json>>)['']!),
  );
  // npm builds twice when it installs from git, and `npm run check` has checked the types.
  await changeJson(join(directory, 'tsconfig.build.json'), ({ compilerOptions }) =>
    Object.assign(compilerOptions as Json, { noCheck: true }),
  );
  const git = (...words: string[]) => execute('git', ['-C', directory, ...words]);
  await git('init', '--quiet');
  await git('add', '--force', '.');
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await git(...author, 'commit', '--quiet', '--message=as installed');
}

type Json = Record<string, unknown>;

function keepBuildPackages(manifest: Json): void {
  const all = Object.entries(manifest.devDependencies as Json);
  manifest.devDependencies = Object.fromEntries(all.filter(([name]) => buildPackages.includes(name)));
}

async function changeJson(path: string, change: (value: Json) => void): Promise<void> {
  const value = JSON.parse(await readFile(path, 'utf8')) as Json;
  change(value);
  await writeFile(path, JSON.stringify(value));
}

/** Installs the package in a folder of its own; gives that folder. */
async function install(what: string, folder: string): Promise<string> {
  await mkdir(folder);
  await writeFile(join(folder, 'package.json'), '{ "private": true }');
  await execute('npm', ['install', what, ...quiet], { cwd: folder, shell: isWindows });
  return folder;
}

/** It also uses deprecated members of `node.databases`, whose callbacks must get their types. */
const programOfAllEntries = `
import type { Database, Databases } from 'tercet';
export * as client from 'tercet/client';
export * as config from 'tercet/config';
export * as device from 'tercet/device';
export * as react from 'tercet/react';
export * as testing from 'tercet/testing';
export * as text from 'tercet/text';
export * as worker from 'tercet/worker';

export async function use(databases: Databases): Promise<number> {
  const replication = databases.replication('notes');
  const copy: Database = await databases.create('copy', { incarnation: 'i', replication });
  const edit = { id: 'a', base: undefined, deleted: false, body: new Uint8Array(), attachments: [] };
  await copy.edit([{ ...edit, user: 'anna' }], { onReceipt: (receipt) => receipt.durableOn });
  return copy.preview((turn) => turn.lastSequence);
}`;

describe('the published package', () => {
  let directory: string;
  let manifest: PackageManifest;
  let paths: readonly string[];
  let archive: Uint8Array<ArrayBuffer>;
  /** Where it was installed, by what npm was given. */
  let installed: Readonly<Record<'tarball' | 'git', string>>;

  beforeAll(async () => {
    manifest = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as PackageManifest;
    directory = await mkdtemp(join(tmpdir(), 'tercet-package-'));
    await makeSample();
    const repository = join(directory, 'repository');
    await makeRepository(repository, manifest);
    const git = await install(`git+${pathToFileURL(repository)}`, join(directory, 'git'));
    // What npm made of the repository is packed again, as it is: a build of its own would show nothing new.
    const pack = ['pack', '--json', '--silent', '--ignore-scripts', join(git, 'node_modules/tercet')];
    const { stdout } = await execute('npm', pack, { cwd: directory, shell: isWindows });
    const [packed] = JSON.parse(stdout) as {
      readonly filename: string;
      readonly files: readonly { readonly path: string }[];
    }[];
    paths = (packed?.files ?? []).map((file) => file.path);
    const file = join(directory, packed?.filename ?? '');
    archive = new Uint8Array(await readFile(file));
    const tarball = await installAsInTutorial(file, directory);
    installed = { git, tarball };
  }, 300_000);

  afterAll(() => rm(directory, { recursive: true, force: true }));

  it('holds every file that its manifest names', () => {
    const entries = Object.values(manifest.exports).flatMap((entry) =>
      typeof entry === 'string' ? [entry] : Object.values(entry),
    );
    const named = [...entries, ...Object.values(manifest.bin)].map((path) => path.replace(/^\.\//, ''));
    expect(named.filter((path) => !paths.includes(path))).toEqual([]);
  });

  it('gives publint nothing to say', async () => {
    const { messages, pkg } = await publint({ pack: { tarball: archive.buffer } });
    expect(messages.map((message) => formatMessage(message, pkg, { color: false }))).toEqual([]);
  });

  it('has the right types for each entry under each module resolution', async () => {
    const result = await checkPackage(createPackageFromTarballData(archive));
    assert(result.types, 'the package has no types');
    expect(Object.keys(result.entrypoints)).toEqual(Object.keys(manifest.exports));
    // The package has only ES modules. The checker assumes that Node cannot require those, but it can: see the next test.
    expect(result.problems.filter(({ kind }) => kind !== 'CJSResolvesToESM')).toEqual([]);
  }, 60_000);

  it('can be required from CommonJS', async () => {
    // React is an optional peer, which is not installed here.
    const entries = ['', '/client', '/device', '/text', '/tanstack', '/worker', '/testing', '/config'].map(
      (path) => `require('tercet${path}');`,
    );
    const program = `${entries.join('')} console.log(typeof require('tercet').openNode)`;
    const { stdout } = await execute(process.execPath, ['-e', program], { cwd: installed.git });
    expect(stdout.trim()).toBe('function');
  });

  it('compiles with module nodenext in a .mts and a .cts file, with no other types than those of Node', async () => {
    const cwd = installed.git;
    const files = ['module.mts', 'common.cts'];
    for (const file of files) await writeFile(join(cwd, file), programOfAllEntries);
    const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')];
    const flags = ['--noEmit', '--strict', '--module', 'nodenext', ...types, ...files];
    await execute(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), ...flags], { cwd });
  }, 60_000);

  it('holds its licences, notice, readmes and console', () => {
    expect(paths).toEqual(
      expect.arrayContaining([
        'LICENSE',
        'NOTICE',
        'README.md',
        'README.ko.md',
        'CHANGELOG.md',
        'dist/console/index.html.gz',
        'dist/console/licenses.txt',
        'package.json',
      ]),
    );
  });

  it('holds no tests and no sources, except those that people copy', () => {
    const own = paths.filter((path) => !/^starter\/|\/tercet\.config\.ts$/.test(path));
    const surplus = own.filter(
      (path) =>
        /\.test\./.test(path) ||
        (/\.ts$/.test(path) && !path.endsWith('.d.ts')) ||
        /^(src|test|bench)\/|^(examples|simulation)\/(?!README\.md$)/.test(path),
    );
    expect(surplus).toEqual([]);
  });

  it('holds every file, picture and heading to which its pages link', () => {
    const tree = {
      has: (path: string) => paths.some((packed) => packed === path || packed.startsWith(`${path}/`)),
      read: (path: string) => readFileSync(join(installed.tarball, 'node_modules/tercet', path), 'utf8'),
    };
    const pages = paths.filter((path) => path.endsWith('.md'));
    expect(pages).toEqual(expect.arrayContaining(['docs/README.md', 'api/client.md', 'examples/README.md']));
    const dead = pages.flatMap((page) => deadLinks(page, tree).map((link) => `${page}: ${link}`));
    expect(dead, 'Name a file that is not packed by its path from the root, in backquotes').toEqual([]);
  });

  it('holds the pages that its help names', async () => {
    const help = await execute(process.execPath, [command(installed.git), 'serve', '--help']);
    const pages = help.stdout.match(/docs\/[\w/-]+\.md/g) ?? [];
    expect(pages).not.toEqual([]);
    expect(paths).toEqual(expect.arrayContaining(pages));
  });

  it('takes a reader through the tutorial', () => followTutorial(installed.tarball), 180_000);

  it(
    'makes an app whose build loads offline, shows an ended login, and takes a reader to version 2',
    () => useBuiltApp(installed.tarball),
    180_000,
  );

  it('runs the board by the commands of its page', () => runBoard(directory), 180_000);

  it('makes an app that depends on the git commit from which it came', async () => {
    const cwd = join(directory, 'From Git');
    await mkdir(cwd);
    await execute(process.execPath, [command(installed.git), 'init', '.'], { cwd });
    const { dependencies } = JSON.parse(await readFile(join(cwd, 'package.json'), 'utf8')) as PackageManifest;
    expect(dependencies.tercet).toMatch(/^git\+file:.*\/repository#[0-9a-f]{40}$/);
    // npm builds Tercet again for this installation.
    if (!isLong) return;
    for (const words of [['install', ...quiet], ['test'], ['run', 'build']])
      await execute('npm', words, { cwd, shell: isWindows });
  }, 300_000);

  it('runs and can be imported when npm installs it from git', async () => {
    const cwd = installed.git;
    const { stdout } = await execute('npx', ['--no', '--', 'tercet', '--version'], {
      cwd,
      shell: isWindows,
    });
    expect(stdout).toContain(manifest.version);
    const program = "import('tercet').then((tercet) => console.log(Object.keys(tercet).join()))";
    const names = await execute(process.execPath, ['-e', program], { cwd });
    expect(names.stdout.trim().split(',')).toContain('openNode');
  });

  it('refuses a Node that is too old before anything else', async () => {
    const older = "Object.defineProperty(process, 'versions', { value: { node: '24.11.0' } })";
    const pretend = ['--import', `data:text/javascript,${encodeURIComponent(older)}`];
    const run = execute(process.execPath, [...pretend, command(installed.git), 'serve']);
    await expect(run).rejects.toThrow('this is Node 24.11.0, and Tercet needs Node 26 or newer');
  });

  function command(folder: string): string {
    return join(folder, 'node_modules/tercet', manifest.bin.tercet);
  }
});

it('the command of a checkout that is not built yet is there, and says what to do', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-checkout-'));
  try {
    const { bin } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as PackageManifest;
    for (const path of [bin.tercet, 'package.json'])
      await cp(join(root, path), join(directory, path), { recursive: true });
    const run = execute(process.execPath, [join(directory, bin.tercet), 'serve']);
    await expect(run).rejects.toThrow('run "npm start" or "npm run build" first');
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
});

it('a fresh clone is not packed without code, and says what is missing', async ({ onTestFinished }) => {
  const cwd = await mkdtemp(join(tmpdir(), 'tercet-clone-'));
  onTestFinished(() => rm(cwd, { recursive: true, force: true }));
  for (const path of ['scripts', 'package.json', 'src/main.ts'])
    await cp(join(root, path), join(cwd, path), { recursive: true });
  await expect(execute('npm', ['pack'], { cwd, shell: isWindows })).rejects.toThrow('npm install --include=dev');
});

describe('the lock file', () => {
  interface LockedPackage {
    readonly optionalDependencies?: Readonly<Record<string, string>>;
  }

  it('names every package for every platform, or `npm ci` refuses it', async () => {
    const lock = JSON.parse(await readFile(join(root, 'package-lock.json'), 'utf8')) as {
      readonly packages: Readonly<Record<string, LockedPackage>>;
    };
    const missing = Object.entries(lock.packages).flatMap(([path, { optionalDependencies = {} }]) =>
      Object.keys(optionalDependencies).filter(
        (name) => !(`node_modules/${name}` in lock.packages || `${path}/node_modules/${name}` in lock.packages),
      ),
    );
    expect(missing).toEqual([]);
  });
});
