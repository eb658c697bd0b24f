/**
 * Decompresses Snappy, so that the damage check of LevelDB's tables (leveldb-table.ts) can read their blocks.
 * Reference: google/snappy, format_description.txt.
 */

import { readVarint } from './varint.ts';

/** Undefined when Snappy did not write the bytes. */
export function decompressSnappy(bytes: Uint8Array): Uint8Array | undefined {
  const header = readVarint(bytes, 0);
  if (header === undefined) return undefined;
  const { value: length } = header;
  let at = header.end;
  // No element gives more than 64 bytes for two, so a larger length is wrong.
  if (length > bytes.length * 32 + 64) return undefined;
  const out = new Uint8Array(length);
  let end = 0;
  while (at < bytes.length) {
    const tag = bytes[at]!;
    at += 1;
    if ((tag & 3) === 0) {
      const extra = Math.max(0, (tag >> 2) - 59);
      const size = (extra === 0 ? tag >> 2 : littleEndian(bytes, at, extra)) + 1;
      at += extra;
      if (at + size > bytes.length || end + size > length) return undefined;
      out.set(bytes.subarray(at, at + size), end);
      at += size;
      end += size;
      continue;
    }
    const isShort = (tag & 3) === 1;
    const size = isShort ? ((tag >> 2) & 7) + 4 : (tag >> 2) + 1;
    const offsetBytes = isShort ? 1 : (tag & 3) === 2 ? 2 : 4;
    const offset = littleEndian(bytes, at, offsetBytes) + (isShort ? (tag >> 5) * 256 : 0);
    at += offsetBytes;
    if (offset === 0 || offset > end || end + size > length || at > bytes.length) return undefined;
    // Byte by byte, because a copy may overlap its own output.
    for (const stop = end + size; end < stop; end += 1) out[end] = out[end - offset]!;
  }
  return end === length ? out : undefined;
}

function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  let value = 0;
  for (let index = count - 1; index >= 0; index -= 1) value = value * 256 + (bytes[at + index] ?? 0);
  return value;
}
