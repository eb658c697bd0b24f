/**
 * Joins long pieces in several turns of the event loop. A copy of 50 MB takes a tenth of a second. On a busy machine the copy can take
 * longer than an election timeout, and the other nodes would replace a leader that copies it in one turn.
 */

import { setImmediate as nextTick } from 'node:timers/promises';

/** The bytes that are copied in one turn. */
const tickBytesMax = 2_000_000;

export async function concatBuffersYielding(pieces: readonly Uint8Array[]): Promise<Buffer> {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (length <= tickBytesMax) return Buffer.concat(pieces, length);
  const joined = Buffer.allocUnsafeSlow(length);
  let at = 0;
  let tickEnd = tickBytesMax;
  for (const piece of pieces) {
    for (let from = 0; from < piece.length; ) {
      const part = piece.subarray(from, from + tickEnd - at);
      joined.set(part, at);
      at += part.length;
      from += part.length;
      if (at < tickEnd) continue;
      await nextTick();
      tickEnd += tickBytesMax;
    }
  }
  return joined;
}
