/**
 * Concatenates large buffers over several ticks of the event loop, for large HTTP documents and Raft commands. A copy
 * of 50 MB in one tick can outlast an election timeout on a busy machine, and the leader would be replaced.
 */

import { setImmediate as nextTick } from 'node:timers/promises';

const tickBytesMax = 2_000_000;

export async function concatBuffersYielding(pieces: readonly Uint8Array[]): Promise<Buffer> {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (length <= tickBytesMax) return Buffer.concat(pieces, length);
  const joined = Buffer.allocUnsafeSlow(length);
  let at = 0;
  let tickEnd = tickBytesMax;
  for (const piece of pieces) {
    for (let from = 0; from < piece.length;) {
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
