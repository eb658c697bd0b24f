/** Reads a backup file for `tercet restore` in any form: gzipped or plain, from a pipe, or saved again as UTF-16. */

import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { OptionsError } from '../../config/config.ts';
import { detectUtf16ByBom } from '../../document/charsets.ts';
import { systemErrorCodeOf } from '../../store/data-directory.ts';
import { type BackupLine, readVerifiedBackupLines } from './lines.ts';

/**
 * Calls `use` with a file that can be read several times: to check it, and to restore it. The content of a pipe is kept on the disk
 * for that.
 * @param input a path, or a stream
 * @throws OptionsError
 */
export async function withRereadableBackupFile<Result>(
  input: string | Readable,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  if (typeof input === 'string') {
    const found = await stat(input).catch(failWith(`Cannot read ${input}`));
    if (found.isFile()) return use(input);
    if (found.isDirectory())
      throw new OptionsError(`${input} is a directory: name the file that "tercet backup" wrote.`);
  }
  const copyFailed = failWith(`Cannot copy the backup into ${tmpdir()}`);
  const directory = await mkdtemp(join(tmpdir(), 'tercet-restore-')).catch(copyFailed);
  try {
    const file = join(directory, 'backup');
    const source = typeof input === 'string' ? createReadStream(input) : input;
    await pipeline(source, createWriteStream(file, { mode: 0o600 })).catch(copyFailed);
    return await use(file);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** @throws OptionsError when the file cannot be read, or is no complete backup */
export async function* readBackupFileLines(path: string): AsyncGenerator<BackupLine> {
  const unreadable = failWith(`Cannot read ${path}`);
  const start = await buffer(createReadStream(path, { end: 1 })).catch(unreadable);
  if (start.toString('latin1') === 'PK') throw new OptionsError(`${path} is a ZIP archive: unpack it first.`);
  const encoding = detectUtf16ByBom(start);
  const source = createReadStream(path);
  try {
    if (start[0] === 0x1f && start[1] === 0x8b) {
      const unpacked = createGunzip();
      source.on('error', (error) => unpacked.destroy(error));
      yield* readVerifiedBackupLines(source.pipe(unpacked));
    } else yield* readVerifiedBackupLines(encoding === undefined ? source : asUtf8(source, encoding));
  } catch (error) {
    if (error instanceof OptionsError && encoding !== undefined) {
      throw new OptionsError(
        `${error.message} The file is in UTF-16, as ">" of PowerShell writes it, which can change the content. Let "tercet backup FILE" write the file.`,
      );
    }
    const code = systemErrorCodeOf(error);
    if (code === undefined) throw error;
    if (!code.startsWith('Z_')) unreadable(error as Error);
    throw new OptionsError('The backup is damaged or incomplete: it was interrupted. Use another one.');
  } finally {
    source.destroy();
  }
}

/** A character that cannot be decoded is replaced here, and the checksum of the backup finds that. */
async function* asUtf8(source: AsyncIterable<Uint8Array>, encoding: string): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder(encoding);
  for await (const chunk of source) yield Buffer.from(decoder.decode(chunk, { stream: true }));
}

function failWith(what: string): (cause: Error) => never {
  return (cause) => {
    throw new OptionsError(`${what}: ${cause.message}.`);
  };
}
