/**
 * Detects at a node's start that its data directory is a copy, which node-identity.ts then refuses. The directory holds
 * the node's votes and its part of the group's log. Two nodes with the same votes, or one node with yesterday's, could
 * give a cluster two leaders.
 *
 *     the same path and store                           the directory itself
 *     the same path, another store in it                put back from a copy: it forgot votes and entries
 *     the same store, a copied identity file            an older copy was laid over it: it forgot them, too
 *     another path, nothing or another node at the old  moved, as to a larger disk
 *     another path, and the old one is still there      a copy
 *     another machine                                   a copy, as far as anybody can tell here
 *
 * A store counts as another one only if both its inode and its time of birth differ. Some file systems give new inodes at every
 * start, and some know no times of birth.
 *
 * Each start writes the identity file (node.json) anew, and its text says when it was made. A copy keeps this text, but
 * not the time of birth.
 */

import { readFile, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';

/** Where a directory was when its node last had peers. */
export interface DataDirectoryLocation {
  readonly path: string;
  readonly host: string;
  /** Decimal. */
  readonly inode: string;
  /** The store inside the directory; undefined where the file system does not know when it was made. */
  readonly store?: StoreLocation;
}

interface StoreLocation {
  readonly inode: string;
  /** Nanoseconds since 1970. */
  readonly bornAt: string;
}

export interface CopiedDirectoryEvidence {
  readonly before: DataDirectoryLocation;
  readonly now: DataDirectoryLocation;
  /** Whether the same directory is still at its old path. */
  readonly isAtOldPath: boolean;
}

export async function readDataDirectoryLocation(directory: string): Promise<DataDirectoryLocation> {
  const path = resolve(directory);
  const { ino } = await stat(path, { bigint: true });
  const store = await readStoreLocation(path);
  return { path, host: hostname(), inode: String(ino), ...(store && { store }) };
}

async function readStoreLocation(path: string): Promise<StoreLocation | undefined> {
  const found = await stat(join(path, 'level'), { bigint: true }).catch(() => undefined);
  // A file system that knows no times of birth shows 0, or the time of the last change.
  if (found === undefined || found.birthtimeNs === 0n || found.birthtimeNs === found.ctimeNs) return undefined;
  return { inode: String(found.ino), bornAt: String(found.birthtimeNs) };
}

export async function detectCopiedDataDirectory(
  before: DataDirectoryLocation,
  now: DataDirectoryLocation,
): Promise<boolean> {
  const identities = await Promise.all(
    [before, now].map(({ path }) => readFile(join(path, 'FORMAT'), 'utf8').catch(() => undefined)),
  );
  const isAtOldPath = identities[0] !== undefined && identities[0] === identities[1];
  return isDataDirectoryCopy({ before, now, isAtOldPath });
}

export function isDataDirectoryCopy({ before, now, isAtOldPath }: CopiedDirectoryEvidence): boolean {
  if (wasDataDirectorySwappedForCopy(before, now)) return true;
  if (before.inode === now.inode) return false;
  if (before.host !== now.host) return true;
  return before.path !== now.path && isAtOldPath;
}

/** Whether a copy took the place of the directory, or of the store inside. */
export function wasDataDirectorySwappedForCopy(before: DataDirectoryLocation, now: DataDirectoryLocation): boolean {
  const [old, present] = [before.store, now.store];
  if (before.host !== now.host || before.path !== now.path || !old || !present) return false;
  return old.inode !== present.inode && old.bornAt !== present.bornAt;
}

/**
 * Whether an older copy was written over the files of the directory, as `rsync` does it.
 * @param identityFile when node.json was made, according to its text and to the file system
 */
export function wereDataFilesOverwrittenInPlace(
  { before, now }: Pick<CopiedDirectoryEvidence, 'before' | 'now'>,
  identityFile: { readonly said: string | undefined; readonly bornAt: string },
): boolean {
  // The file system keeps times of birth if the store still has its old one.
  const keepsBirthTimes = before.store !== undefined && before.store.bornAt === now.store?.bornAt;
  // A copy is born later than its text says. An earlier time shows nothing: NTFS gives a file the time of the one that it replaces.
  return keepsBirthTimes && Number(identityFile.bornAt) > Number(identityFile.said);
}

export function isDataDirectoryLocation(value: unknown): value is DataDirectoryLocation {
  const { host, inode, path, store } = (value ?? {}) as Partial<Record<string, unknown>>;
  const { bornAt = '', inode: storeInode = '' } = (store ?? {}) as Partial<Record<string, unknown>>;
  return [host, inode, path, bornAt, storeInode].every((each) => typeof each === 'string');
}
