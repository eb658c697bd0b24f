/** Gives the CLI command `tercet import` its text decoders and digest. The web console uses those of the browser. */

import iconv from 'iconv-lite';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { TextDecoderFactory } from '../../files/file-text.ts';
import type { ImportPlatformSupport } from '../../files/import-file.ts';
import { ImportExportError } from '../../files/rows.ts';

/** Node's own decoders lack the 8,822 syllables that CP949 adds to EUC-KR, and some versions take Windows-1252 for Latin-1. */
const decoders: TextDecoderFactory = (encoding) => {
  if (!iconv.encodingExists(encoding))
    throw new ImportExportError(`The encoding ${encoding} cannot be read: save the file as UTF-8.`);
  const decoder = iconv.getDecoder(encoding);
  return (bytes) => (bytes === undefined ? decoder.end() : decoder.write(Buffer.from(bytes))) ?? '';
};

export const nodeJsImportDecodersAndDigest: ImportPlatformSupport = { decoders, digest: sha256Digest128 };
