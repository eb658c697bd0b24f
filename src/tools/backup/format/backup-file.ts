/** Reads a backup file for `tercet restore` in any form: gzipped or plain, from a pipe, or saved again as UTF-16. */

import { createReadStream } from 'node:fs';
import { type FileHandle, stat, writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { createGunzip } from 'node:zlib';
import { OptionsError } from '../../../core/config/config.ts';
import { detectUtf16ByBom } from '../../../core/document/charsets.ts';
import { systemErrorCodeOf } from '../../../storage/store/data-directory.ts';
import { type BackupLine, readVerifiedBackupLines } from './lines.ts';
import { explainTemporaryFileFailure, withUnnamedTemporaryFile } from './temporary-file.ts';

const chunkBytes = 65_536;

/** A path, or a temporary file that has none. */
export type RereadableBackupFile = string | FileHandle;

/**
 * Calls `use` with a file that can be read several times: to check it, and to restore it. The content of a pipe is kept on the disk
 * for that.
 * @param input a path, or a stream
 * @throws OptionsError
 */
export async function withRereadableBackupFile<Result>(
  input: string | Readable,
  use: (file: RereadableBackupFile) => Promise<Result>,
): Promise<Result> {
  if (typeof input === 'string') {
    const found = await stat(input).catch(failWith(`Cannot read ${input}`));
    if (found.isFile()) return use(input);
    if (found.isDirectory())
      throw new OptionsError(`${input} is a directory: name the file that "tercet backup" wrote.`);
  }
  return withUnnamedTemporaryFile(async (file) => {
    await writeFile(file, typeof input === 'string' ? createReadStream(input) : input).catch(
      explainTemporaryFileFailure,
    );
    return use(file);
  });
}

/** @throws OptionsError when the file cannot be read, or is no complete backup */
export async function* readBackupFileLines(file: RereadableBackupFile): AsyncGenerator<BackupLine> {
  const name = typeof file === 'string' ? file : 'the backup';
  const read = (end = Number.POSITIVE_INFINITY): Readable =>
    typeof file === 'string'
      ? createReadStream(file, { end: end - 1 })
      : Readable.from(chunksOf(file, end), { objectMode: false });
  const unreadable = failWith(`Cannot read ${name}`);
  const start = await buffer(read(2)).catch(unreadable);
  if (start.toString('latin1') === 'PK') throw new OptionsError(`${name} is a ZIP archive: unpack it first.`);
  const encoding = detectUtf16ByBom(start);
  const source = read();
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
    throw new OptionsError(
      'The backup is damaged or incomplete: it was interrupted, or changed since. Use another one.',
    );
  } finally {
    source.destroy();
  }
}

/** A stream of the handle would close it, and the file would be gone before the next reading. */
async function* chunksOf(file: FileHandle, end: number): AsyncGenerator<Uint8Array> {
  for (let position = 0; position < end;) {
    const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, end - position));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield chunk.subarray(0, bytesRead);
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
