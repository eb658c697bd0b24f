/**
 * Generates the ids of documents that HTTP clients post without one: 32 lowercase hex digits that ascend.
 *
 *     5f1c…a9e2 00007c      26 random digits, kept for some thousand ids, and 6 that count in random steps
 *     5f1c…a9e2 000a31
 *
 * Documents that are created one after the other are neighbours on the disk, so a large database takes new documents as fast as
 * a small one. The random steps keep two nodes apart that drew the same beginning, and make the next id hard to guess.
 */

import type { RandomSource } from '../../../core/runtime/ports.ts';

const countEnd = 0x1_00_00_00;
const stepDigits = 3;
/** Drawing random bytes costs much more than making an id, so one draw serves many ids. */
const stepsPerDraw = 256;

export function createAscendingDocIdGenerator(random: RandomSource): () => string {
  let beginning = '';
  let count = countEnd;
  let drawn = '';
  const step = (): number => {
    drawn ||= random.hex((stepsPerDraw * stepDigits) / 2);
    const digits = drawn.slice(0, stepDigits);
    drawn = drawn.slice(stepDigits);
    return Number.parseInt(digits, 16);
  };
  return () => {
    count += 1 + step();
    if (count >= countEnd) {
      beginning = random.hex(13);
      count = step();
    }
    return beginning + count.toString(16).padStart(6, '0');
  };
}
