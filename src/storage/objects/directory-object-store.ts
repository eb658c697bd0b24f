/**
 * The object store in a directory. An object is a file, and the slashes of its name are subdirectories.
 *
 * A writer syncs the bytes in `.unfinished/`, and then gives them their name in one step that fails if the name exists. So readers
 * see whole objects only, and of two writers one wins, also in different processes.
 */

import { createHash, randomUUID } from 'node:crypto';
import * as files from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { fsyncDirectory, systemErrorCodeOf, undefinedIfFileMissing } from '../store/data-directory.ts';
import {
  assertValidObject,
  isObjectName,
  type ListedObject,
  type ObjectByteRange,
  type ObjectStore,
  ObjectStoreError,
  objectBytesMax,
} from './object-store.ts';

/** A writer removes an unfinished file of this age, because a killed process has left it. */
const leftoverAgeMs = 3_600_000;
/** A write begins again when another process has removed its file or its empty directory. */
const putAttemptsMax = 20;

/** How FAT, exFAT and some network shares refuse a hard link. Windows gives the last two. */
const withoutLinks = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK', 'EISDIR', 'EINVAL'];

const failures: Readonly<Record<string, readonly [kind: ObjectStoreError['kind'], cause: string]>> = {
  EACCES: ['refused', 'this user has no right to do that'],
  EPERM: ['refused', 'this user has no right to do that'],
  EROFS: ['refused', 'the file system is read-only'],
  ENOTDIR: ['refused', 'a part of the path is a file, not a directory'],
  ENOSPC: ['unavailable', 'the disk is full'],
  EDQUOT: ['unavailable', 'the quota of the disk is used up'],
};

/** @param disk a test may replace calls of the file system */
export function createDirectoryObjectStore(location: string, disk = { ...files, fsyncDirectory }): ObjectStore {
  const root = resolve(location);
  const unfinished = join(root, '.unfinished');
  let cleanedAtMs = -Infinity;

  /** The directories between the root and the object, the innermost one first. */
  const directoriesOf = (name: string): string[] =>
    name.includes('/') ? [join(root, dirname(name)), ...directoriesOf(dirname(name))] : [];

  function explain(error: unknown, action: string, name: string): unknown {
    const code = systemErrorCodeOf(error);
    if (code === undefined) return error;
    const [kind, cause] = failures[code] ?? ['unavailable', 'the file system has failed'];
    return new ObjectStoreError(kind, `Cannot ${action} ${join(location, name)}: ${cause} (${code}).`);
  }

  /** Creates each missing level. Node's recursive `mkdir` never ends on some file systems. */
  async function createDirectory(path: string): Promise<void> {
    if ((await undefinedIfFileMissing(disk.stat(path))) !== undefined) return;
    if (dirname(path) !== path) await createDirectory(dirname(path));
    await unlessCode(['EEXIST'], disk.mkdir(path, { mode: 0o700 }));
    await disk.fsyncDirectory(dirname(path));
  }

  async function write(name: string, bytes: Uint8Array): Promise<'created' | 'exists'> {
    const [draft, path] = [join(unfinished, randomUUID()), join(root, name)];
    await createDirectory(unfinished);
    try {
      await disk.writeFile(draft, bytes, { flag: 'wx', mode: 0o600, flush: true });
      await removeLeftovers((await disk.stat(draft)).mtimeMs);
      await createDirectory(dirname(path));
      if (!(await publish(draft, name)) && !(await disk.readFile(path)).equals(bytes)) return 'exists';
    } finally {
      await disk.rm(draft, { force: true });
    }
    // Another writer may have created the file or one of its directories, and not have synced it yet.
    for (const directory of [...directoriesOf(name), root]) await disk.fsyncDirectory(directory);
    return 'created';
  }

  /** @returns false if the name exists */
  async function publish(draft: string, name: string): Promise<boolean> {
    try {
      await disk.link(draft, join(root, name));
      return true;
    } catch (error) {
      if (hasCode(error, withoutLinks)) return publishByRename(draft, name);
      if (hasCode(error, ['EEXIST'])) return false;
      throw error;
    }
  }

  /**
   * A rename would replace an existing file, so the writers of one name exclude each other by a lock. The lock is a directory
   * that has the draft of its holder in it, and no directory can be renamed onto one that is not empty. A writer never waits:
   * it breaks the lock by deleting that draft. The earlier holder, if it still lives, then finds nothing to rename, and begins again.
   */
  async function publishByRename(draft: string, name: string): Promise<boolean> {
    const [own, path] = [`${draft}.lock`, join(root, name)];
    const lock = join(unfinished, createHash('sha256').update(name).digest('hex'));
    const remove = (directory: string) =>
      unlessCode(['ENOTEMPTY'], disk.rm(directory, { recursive: true, force: true }));
    try {
      await disk.mkdir(own, { mode: 0o700 });
      await disk.rename(draft, join(own, basename(draft)));
      await remove(lock);
      await disk.rename(own, lock);
      const exists = (await undefinedIfFileMissing(disk.stat(path))) !== undefined;
      if (!exists) await disk.rename(join(lock, basename(draft)), path);
      await remove(lock);
      return !exists;
    } finally {
      await remove(own);
    }
  }

  /** @param nowMs the time of the file system, whose clock may be that of another machine */
  async function removeLeftovers(nowMs: number): Promise<void> {
    if (nowMs - cleanedAtMs < leftoverAgeMs) return;
    cleanedAtMs = nowMs;
    for (const entry of await disk.readdir(unfinished)) {
      const path = join(unfinished, entry);
      const { mtimeMs = nowMs } = (await undefinedIfFileMissing(disk.stat(path))) ?? {};
      if (nowMs - mtimeMs > leftoverAgeMs) await disk.rm(path, { recursive: true, force: true });
    }
  }

  async function read(name: string, range?: ObjectByteRange): Promise<Uint8Array | undefined> {
    const file = await unlessCode(['ENOENT', 'EISDIR'], disk.open(join(root, name), 'r'));
    try {
      const status = await file?.stat();
      if (file === undefined || !status?.isFile()) return undefined;
      const damage = `it has more than ${objectBytesMax} bytes, so Tercet has not written it`;
      if (status.size > objectBytesMax)
        throw new ObjectStoreError('damaged', `Cannot read ${join(location, name)}: ${damage}.`);
      const { start = 0, end = status.size } = range ?? {};
      const bytes = Buffer.alloc(Math.max(0, Math.min(end, status.size) - start));
      for (let length = 0; length < bytes.length;) {
        const { bytesRead } = await file.read(bytes, length, bytes.length - length, start + length);
        if (bytesRead === 0) return bytes.subarray(0, length);
        length += bytesRead;
      }
      return bytes;
    } finally {
      await file?.close();
    }
  }

  /** Enters only directories that can have a wanted name. @param folder empty, or with a slash at its end */
  async function* walk(folder: string, prefix: string, after: string): AsyncGenerator<ListedObject> {
    const entries = (await undefinedIfFileMissing(disk.readdir(join(root, folder), { withFileTypes: true }))) ?? [];
    const statusOf = (name: string) => undefinedIfFileMissing(disk.stat(join(root, name)));
    const names: string[] = [];
    for (const entry of entries.filter(({ name }) => isObjectName(name))) {
      const target = entry.isSymbolicLink() ? await statusOf(folder + entry.name) : entry;
      // The slash sorts a directory where the names of its objects belong.
      names.push(folder + entry.name + (target?.isDirectory() ? '/' : ''));
    }
    for (const name of names.sort()) {
      const isWanted = (bound: string, isInside: boolean) => isInside || (name.endsWith('/') && bound.startsWith(name));
      if (!isWanted(prefix, name.startsWith(prefix)) || !isWanted(after, name > after)) continue;
      if (name.endsWith('/')) yield* walk(name, prefix, after);
      else {
        const status = await statusOf(name);
        if (status?.isFile()) yield { name, bytes: status.size };
      }
    }
  }

  async function remove(name: string): Promise<void> {
    await undefinedIfFileMissing(disk.unlink(join(root, name)));
    // The first directory that stays has lost an entry. Its sync keeps the order of deletions through a power failure.
    for (const directory of directoriesOf(name)) {
      const isGone = await disk.rmdir(directory).then(
        () => true,
        (error: unknown) => hasCode(error, ['ENOENT']),
      );
      if (!isGone) return undefinedIfFileMissing(disk.fsyncDirectory(directory));
    }
    await undefinedIfFileMissing(disk.fsyncDirectory(root));
  }

  return {
    location: root,
    async put(name, bytes, { signal } = {}) {
      assertValidObject(name, bytes);
      for (let attempt = 1; ; attempt += 1) {
        signal?.throwIfAborted();
        try {
          return await write(name, bytes);
        } catch (error) {
          const isRace = hasCode(error, ['ENOENT', 'ENOTEMPTY', 'EEXIST']);
          if (!isRace || attempt === putAttemptsMax) throw explain(error, 'create', name);
        }
      }
    },
    async get(name, { range, signal } = {}) {
      assertValidObject(name);
      signal?.throwIfAborted();
      return read(name, range).catch((error: unknown) => Promise.reject(explain(error, 'read', name)));
    },
    async *list(prefix, { after = '', signal } = {}) {
      signal?.throwIfAborted();
      try {
        for await (const object of walk('', prefix, after)) {
          if (signal?.aborted) break;
          yield object;
        }
      } catch (error) {
        throw explain(error, 'list', prefix);
      }
      signal?.throwIfAborted();
    },
    async delete(name, { signal } = {}) {
      assertValidObject(name);
      signal?.throwIfAborted();
      await remove(name).catch((error: unknown) => Promise.reject(explain(error, 'delete', name)));
    },
  };
}

const hasCode = (error: unknown, codes: readonly string[]) => codes.includes(systemErrorCodeOf(error) ?? '');

function unlessCode<Result>(codes: readonly string[], call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error: unknown) => (hasCode(error, codes) ? undefined : Promise.reject(error)));
}
