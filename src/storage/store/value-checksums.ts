/**
 * Appends and verifies the checksum of every value in the LevelDB store: the CRC-32 of its key and itself. It shows
 * when a value has changed, or belongs to another key. LevelDB does not verify its own checksums when it reads, and a
 * compaction writes misread data anew under fresh ones.
 *
 *   put(key, value)   →   key: value · crc32(key · value), little endian
 */

import { setImmediate as nextTick } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { buildCrcTables, readInt32LE } from './crc32c.ts';

const checksumBytes = 4;
/** For values of at least this size, calling zlib costs less than the loop. */
const nativeBytesMin = 256;

/** @param scratch holds the result, if that fits */
export function appendChecksum(key: Uint8Array, value: Uint8Array, scratch?: ArrayBuffer): Uint8Array {
  const { length } = value;
  const fits = scratch !== undefined && length + checksumBytes <= scratch.byteLength;
  const stored = fits ? new Uint8Array(scratch, 0, length + checksumBytes) : Buffer.allocUnsafe(length + checksumBytes);
  stored.set(value);
  const crc = crcOf(key, value, length);
  stored[length] = crc;
  stored[length + 1] = crc >>> 8;
  stored[length + 2] = crc >>> 16;
  stored[length + 3] = crc >>> 24;
  return stored;
}

const tickBytesMax = 2_000_000;

/** Does the same as {@link appendChecksum}, for all pieces together, in several ticks of the event loop. Other work runs in between. */
export async function appendChecksumYielding(key: Uint8Array, pieces: readonly Uint8Array[]): Promise<Uint8Array> {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  const stored = Buffer.allocUnsafe(length + checksumBytes);
  let crc = ~updateCrc(-1, key, key.length) >>> 0;
  let at = 0;
  for (const piece of pieces) {
    for (let from = 0; from < piece.length; from += tickBytesMax) {
      const part = piece.subarray(from, from + tickBytesMax);
      stored.set(part, at);
      crc = crc32(part, crc);
      at += part.length;
      if (part.length === tickBytesMax) await nextTick();
    }
  }
  stored.writeUInt32LE(crc, length);
  return stored;
}

/** The value; undefined when it is not the one that was written under this key. */
export function verifyAndStripChecksum(key: Uint8Array, stored: Uint8Array): Uint8Array | undefined {
  const length = stored.length - checksumBytes;
  if (length < 0) return undefined;
  return crcOf(key, stored, length) === readInt32LE(stored, length) ? stored.subarray(0, length) : undefined;
}

/** The CRC-32 of the key and the first `length` bytes of `bytes`, as a signed number. */
function crcOf(key: Uint8Array, bytes: Uint8Array, length: number): number {
  const ofKey = ~updateCrc(-1, key, key.length);
  if (length < nativeBytesMin) return ~updateCrc(~ofKey, bytes, length);
  return crc32(length === bytes.length ? bytes : bytes.subarray(0, length), ofKey >>> 0) | 0;
}

/** Four tables, so that the loop takes four bytes at a time: see "slicing-by-4", Kounavis and Berry 2005. */
const [table0, table1, table2, table3] = buildCrcTables(0xedb88320);

function updateCrc(start: number, bytes: Uint8Array, length: number): number {
  let crc = start;
  let at = 0;
  for (const end = length - 3; at < end; at += 4) {
    crc ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    crc = table3[crc & 0xff]! ^ table2[(crc >>> 8) & 0xff]! ^ table1[(crc >>> 16) & 0xff]! ^ table0[crc >>> 24]!;
  }
  for (; at < length; at += 1) crc = (crc >>> 8) ^ table0[(crc ^ bytes[at]!) & 0xff]!;
  return crc;
}
