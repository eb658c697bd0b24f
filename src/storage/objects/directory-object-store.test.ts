import {
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import * as files from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { listAll } from '../../../test/conformance/object-store-conformance.ts';
import { fsyncDirectory } from '../store/data-directory.ts';
import { createDirectoryObjectStore } from './directory-object-store.ts';

const bytes = Buffer.from('content');
const disk = { ...files, fsyncDirectory };
const failing = (code: string) => () => Promise.reject(Object.assign(new Error(code), { code }));

let root: string;
beforeEach(() => {
  root = join(mkdtempSync(join(tmpdir(), 'tercet-directory-')), 'objects');
});
afterEach(() => rmSync(dirname(root), { recursive: true }));

const open = (replaced: object = {}) => createDirectoryObjectStore(root, { ...disk, ...replaced });
const entries = () => readdirSync(root, { recursive: true }).sort();

test('only a write creates the directory', async () => {
  await open().delete('a/b');
  expect([await open().get('a/b'), await listAll(open()), existsSync(root)]).toEqual([undefined, [], false]);
});

test('syncs the bytes before they get their name, and then each directory on the way to it', async () => {
  const calls: string[] = [];
  const store = open({
    writeFile(path: string, data: Buffer, options: { flush: boolean }) {
      calls.push(`flush ${options.flush}`);
      return files.writeFile(path, data, options);
    },
    link: (from: string, to: string) => files.link(from, to).then(() => calls.push('link')),
    fsyncDirectory: async (path: string) => calls.push(relative(root, path) || '.'),
  });
  await store.put('a/b/c', bytes);
  expect(calls).toEqual(['..', '.', 'flush true', '.', 'a', 'link', join('a', 'b'), 'a', '.']);
});

// skip: Windows has no modes, and needs a right for symbolic links
test.skipIf(process.platform === 'win32')('keeps others out, and lists a linked folder', async () => {
  await open().put('a/b', bytes);
  expect(['', 'a', 'a/b'].map((name) => statSync(join(root, name)).mode & 0o777)).toEqual([0o700, 0o700, 0o600]);
  symlinkSync(join(root, 'a'), join(root, 'linked'));
  expect(await listAll(open(), 'l')).toEqual([{ name: 'linked/b', bytes: 7 }]);
});

test('does not show the files of killed writers, and removes them when they are old', async () => {
  await open().put('a', bytes);
  for (const name of ['old', 'young']) writeFileSync(join(root, '.unfinished', name), 'half');
  utimesSync(join(root, '.unfinished', 'old'), 1, 1);
  expect(await listAll(open())).toEqual([{ name: 'a', bytes: 7 }]);
  await open().put('a', bytes);
  expect(entries()).toEqual(['.unfinished', join('.unfinished', 'young'), 'a']);
});

test('removes empty directories, also under a writer, which then begins again', async () => {
  await open().put('a/b/old', bytes);
  expect(await open().get('a/b')).toBeUndefined();
  const link = vi.fn(files.link).mockImplementationOnce(async (from, to) => {
    await open().delete('a/b/old');
    await files.link(from, to);
  });
  expect(await open({ link }).put('a/b/new', bytes)).toBe('created');
  expect(link).toHaveBeenCalledTimes(2);
  await open().delete('a/b/new');
  expect(entries()).toEqual(['.unfinished']);
});

test('without hard links, a writer that stalls before its last step blocks nobody and overwrites nothing', async () => {
  const link = failing('EPERM');
  let overtaker: Promise<string> | undefined;
  const rename = async (from: string, to: string) => {
    if (to === join(root, 'a')) overtaker ??= open({ link }).put('a', bytes);
    await overtaker;
    await files.rename(from, to);
  };
  expect([await open({ link, rename }).put('a', Buffer.from('late')), await overtaker]).toEqual(['exists', 'created']);
  expect([await open().get('a'), entries()]).toEqual([bytes, ['.unfinished', 'a']]);
});

test('a list reads only the directories that can have its names', async () => {
  for (const name of ['a/1/x', 'a/2/x', 'a/3/x', 'b/1/x']) await open().put(name, bytes);
  const readdir = vi.fn(files.readdir);
  expect(await listAll(open({ readdir }), 'a/', 'a/2/y')).toEqual([{ name: 'a/3/x', bytes: 7 }]);
  expect(readdir.mock.calls.map(([path]) => relative(root, `${path}`))).toEqual([
    '',
    'a',
    join('a', '2'),
    join('a', '3'),
  ]);
});

test('names a full disk and a missing right, and leaves no object', async () => {
  await expect(open({ writeFile: failing('ENOSPC') }).put('a', bytes)).rejects.toMatchObject({
    kind: 'unavailable',
    message: `Cannot create ${join(root, 'a')}: the disk is full (ENOSPC).`,
  });
  await expect(open({ link: failing('EACCES') }).put('a', bytes)).rejects.toMatchObject({ kind: 'refused' });
  await expect(listAll(open({ readdir: failing('EACCES') }))).rejects.toMatchObject({ kind: 'refused' });
  expect(entries()).toEqual(['.unfinished']);
});
