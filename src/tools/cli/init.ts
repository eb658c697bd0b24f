/** The CLI command `tercet init FOLDER`, run by main.ts: copies the app in the package's `starter/` into a folder. */

import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { OptionsError } from '../../core/config/config.ts';
import { packageDirectory } from '../../core/runtime/version.ts';
import { quoteShellArgument } from '../dev/guide.ts';
import { formatCommandHelp, parseCommandLine } from './input/flags.ts';

const description = `Makes an app in FOLDER: a shared list that works offline, with React, Vite and TypeScript. The folder may hold other
files, and none is overwritten. The app depends on the tarball, git commit or checkout from which this command came.`;

/** The texts of files by their paths in the app. */
type AppFiles = ReadonlyMap<string, string>;

/** @returns the exit code @throws OptionsError */
export function runInitCommand(argv: readonly string[]): number {
  const read = parseCommandLine({}, argv, ['FOLDER']);
  if (read.kind === 'help') {
    process.stdout.write(`${formatCommandHelp('tercet init FOLDER', description, {}).trimEnd()}\n`);
    return 0;
  }
  const folder = resolve(read.operands[0]!);
  writeStarterApp({ folder, tercet: packageDirectory });
  const way = relative('.', folder);
  const steps = [...(way ? [`cd ${quoteShellArgument(way)}`] : []), 'npm install', 'npm run dev'];
  process.stdout.write(`The app is in ${folder}. Start it with:\n\n${steps.map((step) => `  ${step}\n`).join('')}`);
  return 0;
}

interface AppPlaces {
  readonly folder: string;
  /** The directory of Tercet's package. */
  readonly tercet: string;
}

/** @throws OptionsError */
export function writeStarterApp({ folder, tercet }: AppPlaces): void {
  try {
    const files = appFiles({ folder, tercet });
    const taken = new Set([...files.keys()].flatMap((path) => blockerOf(join(folder, path))));
    if (taken.size > 0) {
      const names = [...taken].map((path) => relative('.', path)).join(', ');
      throw new OptionsError(`Nothing was written, because the app would overwrite ${names}. Choose another folder.`);
    }
    for (const [path, text] of files) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text, { flag: 'wx' });
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    throw new OptionsError(`Cannot make the app: ${(error as Error).message}.`);
  }
}

function appFiles({ folder, tercet }: AppPlaces): AppFiles {
  const starter = join(tercet, 'starter');
  const paths = readdirSync(starter, { recursive: true, encoding: 'utf8' }).sort();
  const files = new Map(
    paths
      .filter((path) => statSync(join(starter, path)).isFile())
      // npm leaves a file named .gitignore out of a package.
      .map((path) => [path === 'gitignore' ? '.gitignore' : path, readFileSync(join(starter, path), 'utf8')]),
  );
  const name = appNameOf(folder);
  const isCheckout = basename(dirname(tercet)) !== 'node_modules';
  const manifest = JSON.parse(files.get('package.json')!);
  manifest.name = name;
  manifest.dependencies.tercet = isCheckout ? fileDependency(folder, tercet) : installedSource({ folder, tercet });
  files.set('package.json', `${JSON.stringify(manifest, null, 2)}\n`);
  files.set('tercet.config.ts', files.get('tercet.config.ts')!.replace("name: 'shopping'", `name: '${name}'`));
  if (isCheckout)
    files.set('.npmrc', "# Copies Tercet's checkout. A link would bring its second React along.\ninstall-links=true\n");
  return files;
}

/** A name that both npm and `defineApp` take: `My List` gives `my-list`. */
function appNameOf(folder: string): string {
  const words = basename(folder)
    .toLowerCase()
    .match(/[a-z][a-z0-9]*/g);
  return words?.join('-').slice(0, 32) ?? 'app';
}

/** npm records the source of each package in `node_modules`, also for npx. A git URL has its commit there. */
function installedSource({ folder, tercet }: AppPlaces): string {
  const record = join(tercet, '../.package-lock.json');
  const { packages } = existsSync(record) ? JSON.parse(readFileSync(record, 'utf8')) : { packages: {} };
  const source: string | undefined = packages[`node_modules/${basename(tercet)}`]?.resolved;
  if (source === undefined)
    throw new OptionsError(
      `npm has no record of the source of ${tercet}. Run "npx SOURCE init FOLDER" with Tercet's tarball or git URL.`,
    );
  if (!source.startsWith('file:')) return source;
  return fileDependency(folder, resolve(tercet, '../..', source.slice('file:'.length)));
}

function fileDependency(folder: string, target: string): string {
  return `file:${relative(realPathOf(folder), target).replaceAll(sep, '/')}`;
}

/** npm reads a relative path from where the folder really is. The folder may not exist yet. */
function realPathOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPathOf(dirname(path)), basename(path));
}

/** The entry that keeps a file from being created: one at its path, or one on the way there that is no folder. */
function blockerOf(path: string): readonly string[] {
  const parent = dirname(path);
  if (!existsSync(parent) || !statSync(parent).isDirectory()) return blockerOf(parent);
  return lstatSync(path, { throwIfNoEntry: false }) ? [path] : [];
}
