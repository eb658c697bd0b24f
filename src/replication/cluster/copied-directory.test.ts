import { cp, mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { touchStoreDirectory } from '../../../test/support/data-directories.ts';
import { detectCopiedDataDirectory, isDataDirectoryCopy, readDataDirectoryLocation } from './copied-directory.ts';

let parent: string;
let directory: string;
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'tercet-copies-'));
  directory = join(parent, 'data');
  await mkdir(join(directory, 'level'), { recursive: true });
  await writeFile(join(directory, 'FORMAT'), 'an identity');
  await touchStoreDirectory(directory);
});
afterEach(() => rm(parent, { recursive: true }));

describe('a data directory', () => {
  it('is itself where nothing happened, and where it was moved', async () => {
    const before = await readDataDirectoryLocation(directory);
    expect(await detectCopiedDataDirectory(before, await readDataDirectoryLocation(directory))).toBe(false);
    const moved = join(parent, 'moved');
    await rename(directory, moved);
    expect(await detectCopiedDataDirectory(before, await readDataDirectoryLocation(moved))).toBe(false);
  });

  it('is a copy beside the original', async () => {
    const before = await readDataDirectoryLocation(directory);
    const copy = join(parent, 'copy');
    await cp(directory, copy, { recursive: true });
    expect(await detectCopiedDataDirectory(before, await readDataDirectoryLocation(copy))).toBe(true);
  });

  it('is a copy in its place, also where only its content was put back', async () => {
    const before = await readDataDirectoryLocation(directory);
    const backup = join(parent, 'backup');
    await cp(directory, backup, { recursive: true });
    // The old store stays, so that the file system does not give its inode to the new one.
    await rename(join(directory, 'level'), join(parent, 'old'));
    await cp(backup, directory, { recursive: true });
    await touchStoreDirectory(directory);
    const filled = await readDataDirectoryLocation(directory);
    expect(filled.inode).toBe(before.inode);
    expect(await detectCopiedDataDirectory(before, filled)).toBe(true);
    await rename(directory, join(parent, 'lost'));
    await cp(backup, directory, { recursive: true });
    await touchStoreDirectory(directory);
    expect(await detectCopiedDataDirectory(before, await readDataDirectoryLocation(directory))).toBe(true);
  });
});

it('file systems that give new inodes at every start, or know no births, make no copies', () => {
  const place = { path: '/data', host: 'a' };
  const store = { inode: '2', bornAt: '5' };
  const before = { ...place, inode: '1', store };
  const renumbered = { ...place, inode: '3', store: { ...store, inode: '4' } };
  expect(isDataDirectoryCopy({ before, now: renumbered, isAtOldPath: true })).toBe(false);
  expect(isDataDirectoryCopy({ before, now: { ...place, inode: '3' }, isAtOldPath: true })).toBe(false);
  expect(isDataDirectoryCopy({ before: { ...place, inode: '1' }, now: renumbered, isAtOldPath: true })).toBe(false);
});
