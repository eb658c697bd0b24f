// Builds a folder of web pages with Vite. Unchanged sources are built once.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const digestFile = 'built-from.txt';

/**
 * Builds `folder` to `dist/folder`.
 * @param imports the other folders from which the pages import
 * @param finish gets the paths of the built files, before anybody can read them
 */
export function buildPages({ folder, title, imports = [], finish }) {
  const target = join(root, 'dist', folder);
  const sources = [folder, ...imports].flatMap((name) => filesIn(join(root, name)));
  const digest = digestOf([join(root, 'package-lock.json'), ...sources]);
  // Several builds may run at once. An outdated folder goes before any of them ends, so none removes the result of another.
  if (existsSync(target)) {
    if (isBuilt(target, digest)) return;
    rmSync(target, { recursive: true, force: true });
  }
  process.stderr.write(`Building ${title}…\n`);
  const unfinished = `${target}.${process.pid}`;
  runVite(join(root, folder), unfinished);
  finish?.(filesIn(unfinished));
  writeFileSync(join(unfinished, digestFile), digest);
  try {
    renameSync(unfinished, target);
  } catch (error) {
    rmSync(unfinished, { recursive: true });
    if (!isBuilt(target, digest)) throw error;
  }
}

function isBuilt(target, digest) {
  const path = join(target, digestFile);
  return existsSync(path) && readFileSync(path, 'utf8') === digest;
}

function runVite(cwd, target) {
  const vite = join(root, 'node_modules', 'vite', 'bin', 'vite.js');
  // Vite allows one build of a project at a time. These builds cannot collide, because each has its own target.
  const parameters = ['build', '--outDir', target, '--emptyOutDir', '--bypass-lock', '--logLevel', 'warn'];
  const { status } = spawnSync(process.execPath, [vite, ...parameters], {
    cwd,
    stdio: ['ignore', 2, 2],
    // Tests start this script with another one, which would leave the offline files out.
    env: { ...process.env, NODE_ENV: 'production' },
  });
  if (status !== 0) process.exit(status ?? 1);
}

function filesIn(directory) {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => !/(^|[/\\])(node_modules|dist)([/\\]|$)|\.test\.ts$/.test(name))
    .map((name) => join(directory, name))
    .filter((path) => statSync(path).isFile())
    .sort();
}

function digestOf(files) {
  const hash = createHash('sha256');
  for (const file of files) hash.update(file.slice(root.length)).update('\0').update(readFileSync(file)).update('\0');
  return hash.digest('hex');
}
