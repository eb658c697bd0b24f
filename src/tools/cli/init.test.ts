import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { packageDirectory } from '../../core/runtime/version.ts';
import { writeStarterApp } from './init.ts';

let top: string;
beforeEach(() => {
  top = realpathSync(mkdtempSync(join(tmpdir(), 'tercet-init-')));
});
afterEach(() => rmSync(top, { recursive: true }));

const read = (path: string) => readFileSync(join(top, path), 'utf8');
const manifestIn = (folder: string) => JSON.parse(read(`${folder}/package.json`));

function write(path: string, text: string): void {
  mkdirSync(dirname(join(top, path)), { recursive: true });
  writeFileSync(join(top, path), text);
}

function init(folder: string, from = 'checkout'): void {
  cpSync(join(packageDirectory, 'starter'), join(top, from, 'starter'), { recursive: true });
  writeStarterApp({ folder: join(top, folder), tercet: join(top, from) });
}

it.each([
  ['file:../packed here/tercet.tgz', 'file:../../packed here/tercet.tgz'],
  ['git+https://example.com/tercet.git#0a1b2c', 'git+https://example.com/tercet.git#0a1b2c'],
])('depends on the source that npm has recorded: %s', (resolved, dependency) => {
  write('npx/node_modules/.package-lock.json', JSON.stringify({ packages: { 'node_modules/tercet': { resolved } } }));
  init('apps/shopping', 'npx/node_modules/tercet');
  expect(manifestIn('apps/shopping').dependencies.tercet).toBe(dependency);
});

it('depends on a copy of a checkout, also from a folder behind a link', () => {
  write('deep/down/notes.txt', '');
  symlinkSync(join(top, 'deep/down'), join(top, 'link'), 'junction');
  init('link/shopping');
  expect(manifestIn('link/shopping').dependencies.tercet).toBe('file:../../../checkout');
  expect(read('link/shopping/.npmrc')).toContain('install-links=true');
});

it('writes nothing when npm has no record of the source, as after a global installation', () => {
  expect(() => init('shopping', 'lib/node_modules/tercet')).toThrow('Run "npx SOURCE init FOLDER"');
  expect(readdirSync(top)).toEqual(['lib']);
});

it.each([
  ["Anna's List v2.0", 'anna-s-list-v2'],
  ['장보기', 'app'],
])('names the app in the folder %s %s', (folder, name) => {
  init(folder);
  expect(manifestIn(folder).name).toBe(name);
  expect(read(`${folder}/tercet.config.ts`)).toContain(`name: '${name}',`);
});

it('writes beside other files', () => {
  write('shopping/src/notes.txt', 'mine');
  init('shopping');
  expect(read('shopping/src/notes.txt')).toBe('mine');
  expect(read('shopping/.gitignore')).toContain('.tercet/');
});

it('writes nothing when files are in the way, and names them all', () => {
  for (const path of ['README.md', 'src']) write(`shopping/${path}`, 'mine');
  symlinkSync(join(top, 'missing'), join(top, 'shopping/index.html'), 'junction');
  expect(() => init('shopping')).toThrow(/overwrite \S+README\.md, \S+index\.html, \S+src\. /);
  expect(readdirSync(join(top, 'shopping')).sort()).toEqual(['README.md', 'index.html', 'src']);
  expect(() => init('shopping/README.md/app')).toThrow(/overwrite \S+README\.md\. /);
});
