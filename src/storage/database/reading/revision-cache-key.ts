/** The key under which a cache keeps what it has parsed from a document. */

import { crc32 } from 'node:zlib';
import type { DocumentRevision } from '../model.ts';

/** The revision's id is not enough, because `tercet check --repair` replaces bytes under the same id. */
export function cacheKeyOfRevision({ body, revision }: Pick<DocumentRevision, 'body' | 'revision'>): string {
  return `${revision} ${crc32(body)}`;
}
