/**
 * Creates and opens the data directory of a node for the LevelDB store, and checks its identity and format version.
 *
 *   DIR/FORMAT   {"format":2,"created_by":"0.1.0","identity":"…uuid…"}, durable before any data. Also `"state":"new"` until the
 *                store was opened once, and `"state":"upgrading"` as long as values of format 1 are left (checksum-backfill.ts)
 *   DIR/level/   the ordered store
 *
 * Format 3 is format 2 with records of attachments in a bucket. A directory gets it only when its cluster begins to use one.
 *
 * When it cannot be opened, a `DataDirectoryError` names the kind of problem and tells the operator what to do.
 * Nothing in the directory was changed then.
 */

import { randomUUID } from 'node:crypto';
import { link, open, readFile, rename, stat, unlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { makeDirectory } from './make-directory.ts';

/** The layout that this version writes. It also reads format 1, and upgrades it. */
const format = 2;
const bucketFormat = 3;

export type DataDirectoryErrorKind =
  'in_use' | 'not_permitted' | 'not_a_directory' | 'newer_version' | 'damaged' | 'no_room' | 'disk_failure';

/** The data directory cannot be opened. `message` names the path, the cause and the next step. */
export class DataDirectoryError extends Error {
  readonly kind: DataDirectoryErrorKind;

  constructor(kind: DataDirectoryErrorKind, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.name = 'DataDirectoryError';
    this.kind = kind;
  }
}

export interface DataDirectory {
  /** An absolute path. */
  readonly path: string;
  /** The absolute path of the ordered store. It may not exist yet. */
  readonly storePath: string;
  /** A uuid that was made when the directory was first opened. It identifies the node even after it is renamed or moved. */
  readonly identity: string;
  readonly state: DataDirectoryFormatState;
  /** Changes the state. The change is durable when the promise resolves. */
  readonly setState: (state: 'ready' | 'upgrading') => Promise<void>;
  /** Makes releases without buckets refuse the directory. The change is durable when the promise resolves. */
  readonly raiseToBucketFormat: () => Promise<void>;
}

/**
 * - `new`: the store was never opened, so it has no data.
 * - `format_1`: an earlier version left it like this, and may never have opened the store.
 * - `upgrading`: the earlier version refuses it from now on, but some values may have no checksums yet.
 * - `ready`: all values have checksums.
 */
export type DataDirectoryFormatState = 'new' | 'format_1' | 'upgrading' | 'ready';

export function mayLackValueChecksums(state: DataDirectoryFormatState): boolean {
  return state === 'format_1' || state === 'upgrading';
}

/** Reads FORMAT. Creates the directory and FORMAT when they are missing. @throws DataDirectoryError */
export async function openDataDirectory(
  directory: string,
  options: { readonly createdBy: string },
): Promise<DataDirectory> {
  const path = resolve(directory);
  const storePath = join(path, 'level');
  try {
    await createDurably(path);
    const text = await undefinedIfFileMissing(readFile(join(path, 'FORMAT'), 'utf8'));
    if (text !== undefined) return directoryOf(path, parseFormatOrThrow(text, path), options.createdBy);
    if ((await undefinedIfFileMissing(stat(storePath))) !== undefined) {
      throw new DataDirectoryError(
        'damaged',
        `The data directory ${path} holds data but its FORMAT file is missing, so it is not known which version wrote it. ` +
          'Nothing was changed. Put FORMAT back from a backup, or start with an empty directory.',
      );
    }
    return directoryOf(path, await writeFirstFormat(path, options.createdBy), options.createdBy);
  } catch (error) {
    throw asDataDirectoryError(error, path);
  }
}

/** Turns an error of the file system into one that says what to do. Returns other errors unchanged. */
export function asDataDirectoryError(error: unknown, path: string): unknown {
  if (error instanceof DataDirectoryError || !(error instanceof Error)) return error;
  switch (systemErrorCodeOf(error)) {
    case 'EACCES':
    case 'EPERM':
    case 'EROFS':
    // Making a directory gives ENOENT when its parent exists but does not allow new entries.
    case 'ENOENT':
      return new DataDirectoryError(
        'not_permitted',
        `The data directory ${path} may not be read and written by this user (${error.message}). ` +
          'Change its owner or permissions, or choose another directory with --data.',
        { cause: error },
      );
    case 'ENOTDIR':
    case 'EEXIST':
      return new DataDirectoryError(
        'not_a_directory',
        `${path} is not a directory. Choose another path with --data, or move the file that is there away.`,
        { cause: error },
      );
    case 'ENOSPC':
    case 'EDQUOT':
      return new DataDirectoryError(
        'no_room',
        `The disk of the data directory ${path} is full. Nothing was lost. Make room and start again.`,
        { cause: error },
      );
    case 'EIO':
      return new DataDirectoryError(
        'disk_failure',
        `The disk of the data directory ${path} failed (${error.message}). Nothing was changed. ` +
          'Check the disk; if it is broken, start this node anew on another one and let it catch up from its peers.',
        { cause: error },
      );
    default:
      return error;
  }
}

const claimed = new Set<string>();

/**
 * Claims a directory for one store of this process, whatever path leads to it. The returned function releases it.
 * LevelDB's lock is not enough: it is a POSIX lock, which does not hold within one process. A second try to open the
 * same database would even release the lock, because closing any descriptor of a file does that.
 * @throws DataDirectoryError in_use
 */
export async function claimDataDirectory(path: string): Promise<() => void> {
  const { dev, ino } = await stat(path, { bigint: true });
  const file = `${dev}:${ino}`;
  if (claimed.has(file)) throw dataDirectoryInUseError(path);
  claimed.add(file);
  return () => claimed.delete(file);
}

export function dataDirectoryInUseError(path: string): DataDirectoryError {
  return new DataDirectoryError(
    'in_use',
    `The data directory ${path} is in use by another node. ` +
      'Stop that node first, or give this one a directory of its own with --data.',
  );
}

function directoryOf(path: string, opened: Format, createdBy: string): DataDirectory {
  let current = { ...opened, format: Math.max(opened.format, format), createdBy };
  let changes: Promise<unknown> = Promise.resolve();
  // A change waits for the one before it, which it would otherwise undo.
  const change = (fields: Partial<Format>) => {
    const changed = changes.then(async () => {
      await replaceFormat(path, { ...current, ...fields });
      current = { ...current, ...fields };
    });
    changes = Promise.allSettled([changed]);
    return changed;
  };
  return {
    path,
    storePath: join(path, 'level'),
    identity: opened.identity,
    state: opened.state,
    setState: (state) => change({ state }),
    raiseToBucketFormat: async () => (current.format < bucketFormat ? change({ format: bucketFormat }) : undefined),
  };
}

function parseFormatOrThrow(text: string, path: string): Format {
  const parsed = parseFormat(text);
  if (parsed === undefined) {
    throw new DataDirectoryError(
      'damaged',
      `The file FORMAT in the data directory ${path} is damaged. Nothing was changed. ` +
        'Put it back from a backup, or start with an empty directory and let this node catch up from its peers.',
    );
  }
  if (parsed.format > bucketFormat) {
    throw new DataDirectoryError(
      'newer_version',
      `The data directory ${path} has format ${parsed.format}, written by version ${parsed.createdBy} or a later one; ` +
        `this version reads format ${bucketFormat}. Nothing was changed. Start it with the newer version.`,
    );
  }
  return parsed;
}

interface Format {
  readonly format: number;
  readonly createdBy: string;
  readonly identity: string;
  readonly state: DataDirectoryFormatState;
}

function parseFormat(text: string): Format | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null) return undefined;
  const { format: number, created_by: createdBy, identity, state } = value as Record<string, unknown>;
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 1) return undefined;
  // A newer format may name its fields differently. Its number is enough to refuse it.
  if (number > bucketFormat) {
    const author = typeof createdBy === 'string' ? createdBy : 'unknown';
    return { format: number, createdBy: author, identity: '', state: 'ready' };
  }
  if (typeof createdBy !== 'string' || typeof identity !== 'string' || identity === '') return undefined;
  if (number < format) return { format: number, createdBy, identity, state: 'format_1' };
  const isReady = state !== 'new' && state !== 'upgrading';
  return { format: number, createdBy, identity, state: isReady ? 'ready' : state };
}

/** Two processes may do this at once. A hard link makes the complete file appear, and the first process wins. */
async function writeFirstFormat(path: string, createdBy: string): Promise<Format> {
  const target = join(path, 'FORMAT');
  const temporary = await writeTemporary(path, { format, createdBy, identity: randomUUID(), state: 'new' });
  try {
    await link(temporary, target);
    await unlink(temporary);
  } catch (error) {
    if (systemErrorCodeOf(error) === 'EEXIST') await unlink(temporary);
    // Some file systems have no hard links. There, only the store's own lock decides between two first starts.
    else await rename(temporary, target);
  }
  await fsyncDirectory(path);
  return parseFormatOrThrow(await readFile(target, 'utf8'), path);
}

async function replaceFormat(path: string, content: Format): Promise<void> {
  await rename(await writeTemporary(path, content), join(path, 'FORMAT'));
  await fsyncDirectory(path);
}

/** Writes a durable file beside FORMAT, which then replaces FORMAT in one step. */
async function writeTemporary(path: string, { createdBy, format: number, identity, state }: Format): Promise<string> {
  const temporary = join(path, `FORMAT.${randomUUID()}`);
  const content = { format: number, created_by: createdBy, identity, ...(state !== 'ready' && { state }) };
  const file = await open(temporary, 'wx');
  try {
    await file.writeFile(`${JSON.stringify(content)}\n`);
    await file.sync();
  } finally {
    await file.close();
  }
  return temporary;
}

/**
 * Creates a directory that only its owner can read, because it holds all documents and the secret that signs cookies.
 * Its name is made durable, and so are the names of parents that were missing. An existing directory keeps its
 * permissions.
 */
async function createDurably(path: string): Promise<void> {
  for (const made of makeDirectory(path, 0o700)) await fsyncDirectory(dirname(made));
}

/** Makes the names in a directory durable. Windows has no such call, and keeps names in its journal. */
export async function fsyncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return;
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** The result of a call of the file system; undefined if its path does not exist. */
export function undefinedIfFileMissing<Result>(call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error: unknown) => (systemErrorCodeOf(error) === 'ENOENT' ? undefined : Promise.reject(error)));
}

/** The operating system's code for an error, such as `ENOENT`. */
export function systemErrorCodeOf(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}
