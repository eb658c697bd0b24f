/** Writes the output file of `tercet backup` and `tercet export` atomically: under another name, synced, renamed. */

import { createWriteStream } from 'node:fs';
import { rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Writable } from 'node:stream';
import { OptionsError } from '../../../core/config/config.ts';
import { fsyncDirectory, systemErrorCodeOf } from '../../../storage/store/data-directory.ts';

/**
 * @param toWriteError makes the error for a failure of the disk
 * @param finalPath may choose another name when the content is known
 * @throws OptionsError, and what `write` throws
 */
export async function writeFileAtomically<Result>(
  path: string,
  write: (target: Writable) => Promise<Result>,
  toWriteError: (cause: Error) => Error,
  finalPath: (result: Result) => string = () => path,
): Promise<Result> {
  // Renaming would replace a device or a pipe. A path that cannot be looked at fails below, with the reason.
  if ((await stat(path).catch(() => undefined))?.isFile() === false)
    throw new OptionsError(`${path} is a directory or a device: name a file, or "-" for standard output.`);
  const unfinished = `${path}.unfinished`;
  try {
    const result = await write(createWriteStream(unfinished, { mode: 0o600, flush: true }));
    await rename(unfinished, finalPath(result));
    await fsyncDirectory(dirname(path));
    return result;
  } catch (error) {
    // The first failure says why, also when the unfinished file cannot be removed.
    await rm(unfinished, { force: true }).catch(() => undefined);
    throw systemErrorCodeOf(error) === undefined ? error : toWriteError(error as Error);
  }
}
