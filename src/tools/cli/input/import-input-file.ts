/** Opens the file or standard input for the CLI command `tercet import`, and counts the bytes for its progress line. */

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { OptionsError } from '../../../core/config/config.ts';
import { ImportExportError } from '../../files/rows.ts';

export interface ImportInputFile {
  readonly bytes: AsyncIterable<Uint8Array>;
  /** How much has been read. */
  progressText(): string;
  close(): void;
}

/** @throws OptionsError */
export async function openImportInputFile(path: string): Promise<ImportInputFile> {
  const unreadable = (cause: unknown) => `Cannot read ${path}: ${(cause as Error).message}.`;
  const found =
    path === '-'
      ? undefined
      : await stat(path).catch((cause: unknown) => {
          throw new OptionsError(unreadable(cause));
        });
  if (found?.isDirectory()) throw new OptionsError(`${path} is a directory: name one file.`);
  const stream = found === undefined ? process.stdin : createReadStream(path);
  let length = 0;
  async function* bytes(): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of stream as AsyncIterable<Buffer>) {
        length += chunk.length;
        yield chunk;
      }
    } catch (cause) {
      throw new ImportExportError(unreadable(cause));
    }
  }
  return {
    bytes: bytes(),
    progressText: () =>
      found?.size ? `${Math.floor((100 * length) / found.size)} % read` : `${Math.floor(length / 1e6)} MB read`,
    close: () => stream.destroy(),
  };
}
