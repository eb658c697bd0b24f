/** Reads free disk space for the node's status, and probes for the store whether a failed disk takes writes again. */

import { randomFillSync } from 'node:crypto';
import { open, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';

const probeName = 'PROBE';
const chunkBytes = 1_048_576;

/**
 * Resolves when the directory's disk has durably stored `bytes`, and removes the probe file again. It asks for the
 * free space first, so that it does not fill an almost full disk at every try.
 * @throws errors of the file system: ENOSPC, EIO …
 */
export async function probeDiskWithTestWrite(directory: string, bytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize < bytes) {
    throw Object.assign(new Error(`no space left: ${bavail * bsize} bytes are free, ${bytes} are needed`), {
      code: 'ENOSPC',
    });
  }
  const path = join(directory, probeName);
  // The bytes are random, because a file system that compresses would accept zeros without having the space.
  const chunk = randomFillSync(Buffer.allocUnsafe(chunkBytes));
  try {
    const file = await open(path, 'w');
    try {
      for (let written = 0; written < bytes; written += chunkBytes) await file.writeFile(chunk);
      await file.sync();
    } finally {
      await file.close();
    }
  } finally {
    await removeDiskProbeFile(directory);
  }
}

/** Free and total bytes of the disk that a path is on; undefined when the system does not tell. */
export async function readDiskSpace(
  path: string,
): Promise<{ readonly freeBytes: number; readonly sizeBytes: number } | undefined> {
  try {
    const { bavail, blocks, bsize } = await statfs(path);
    return { freeBytes: bavail * bsize, sizeBytes: blocks * bsize };
  } catch {
    return undefined;
  }
}

/** Removes the probe file of a process that was killed. */
export async function removeDiskProbeFile(directory: string): Promise<void> {
  await rm(join(directory, probeName), { force: true });
}
