/** The text decoders and the digest with which `tercet import` reads a file. The console uses those of the browser. */

import iconv from 'iconv-lite';
import type { Decoders } from '../../files/file-text.ts';
import type { Platform } from '../../files/read-file.ts';
import { FileFault } from '../../files/rows.ts';
import { digest128 } from '../../runtime/digest.ts';

/** Node's own decoders lack the 8,822 syllables that CP949 adds to EUC-KR, and some versions take Windows-1252 for Latin-1. */
const decoders: Decoders = (encoding) => {
  if (!iconv.encodingExists(encoding))
    throw new FileFault(`The encoding ${encoding} cannot be read: save the file as UTF-8.`);
  const decoder = iconv.getDecoder(encoding);
  return (bytes) => (bytes === undefined ? decoder.end() : decoder.write(Buffer.from(bytes))) ?? '';
};

export const nodePlatform: Platform = { decoders, digest: digest128 };
