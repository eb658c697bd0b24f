/**
 * Gives `tercet restore` a temporary file for a backup. The file loses its name before it gets a byte, so no other user can open it, and
 * the system frees it however the process ends.
 */

import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { OptionsError } from '../../../core/config/config.ts';
import { systemErrorCodeOf } from '../../../storage/store/data-directory.ts';

/** The caller closes it. @throws OptionsError */
export async function openUnnamedTemporaryFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `tercet-restore-${randomUUID()}`);
  const file = await open(path, 'wx+', 0o600).catch(explainTemporaryFileFailure);
  await unlink(path).catch((error: unknown) => file.close().then(() => explainTemporaryFileFailure(error)));
  return file;
}

/** @throws OptionsError */
export async function withUnnamedTemporaryFile<Result>(use: (file: FileHandle) => Promise<Result>): Promise<Result> {
  const file = await openUnnamedTemporaryFile();
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

/** Explains a failure of the disk, and throws any other error again. @throws OptionsError */
export function explainTemporaryFileFailure(error: unknown): never {
  if (systemErrorCodeOf(error) === undefined) throw error;
  throw new OptionsError(
    `Cannot copy the backup into ${tmpdir()}: ${(error as Error).message}. TMPDIR names another directory.`,
  );
}
