/**
 * Ids for documents that come without one: 32 lowercase hex digits that grow.
 *
 *     5f1c…a9e2 00007c      26 random digits, kept for some thousand ids, and 6 that count in random steps
 *     5f1c…a9e2 000a31
 *
 * Documents that are created one after the other are neighbours on the disk, so a large database takes new documents as fast as
 * a small one. The random steps keep two nodes apart that drew the same beginning, and make the next id hard to guess.
 */

import { randomBytes, randomInt } from 'node:crypto';

const countEnd = 0x1_00_00_00;
const stepMax = 0xffe;

let beginning = '';
let count = countEnd;

export function ascendingId(): string {
  count += randomInt(1, stepMax + 1);
  if (count >= countEnd) {
    beginning = randomBytes(13).toString('hex');
    count = randomInt(0, stepMax);
  }
  return beginning + count.toString(16).padStart(6, '0');
}
