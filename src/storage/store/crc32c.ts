/**
 * CRC-32C, the checksum of LevelDB's table blocks and log records. The inspection of LevelDB's files at a node's start
 * verifies it, and uses it to correct a single changed byte.
 *
 * A CRC is linear: a changed byte changes the checksum by an amount that depends only on the change and on how many
 * bytes follow. So the difference between the two checksums is followed back, byte by byte, until a single byte can
 * explain it:
 *
 *     a b c X e f     stored ≠ computed ──back over f──back over e──► the difference of one byte: X ^ 0x08
 */

/** Eight tables, so that the loop takes eight bytes at a time. */
const tables = buildCrcTables(0x82f63b78);
const [table] = tables;
/** Finds the entry of the first table by its highest byte, which is different in every entry. */
const indexOfHighByte = new Uint8Array(256);
table.forEach((crc, index) => {
  indexOfHighByte[crc >>> 24] = index;
});

export interface ByteCorrection {
  readonly at: number;
  /** The original byte is the present one XOR this number. */
  readonly change: number;
}

/** A range of bytes, and the offset of its checksum. */
export interface ChecksummedRange {
  readonly from: number;
  readonly to: number;
  readonly crcAt: number;
}

export function hasValidCrc32c(bytes: Uint8Array, { crcAt, from, to }: ChecksummedRange): boolean {
  return masked(crc32c(bytes, from, to)) === readInt32LE(bytes, crcAt);
}

/**
 * The one changed byte of the range or of its checksum. Undefined when more than one byte changed. For a block of 4
 * KiB, such damage looks like a single changed byte once in 4,000 times, so callers must check the result.
 */
export function findCrcByteCorrection(
  bytes: Uint8Array,
  { crcAt, from, to }: ChecksummedRange,
): ByteCorrection | undefined {
  const stored = readInt32LE(bytes, crcAt);
  let difference = (crc32c(bytes, from, to) ^ unmasked(stored)) >>> 0;
  const inChecksum = onlyByteOf(stored ^ masked(crc32c(bytes, from, to)));
  if (inChecksum !== undefined) return { at: crcAt + inChecksum.at, change: inChecksum.change };
  for (let at = to - 1; at >= from; at -= 1) {
    const change = indexOfHighByte[difference >>> 24]!;
    if (table[change]! >>> 0 === difference) return { at, change };
    difference = (((difference ^ table[change]!) << 8) | change) >>> 0;
  }
  return undefined;
}

/** The only byte of a number that is not 0; undefined when there are more or none. */
function onlyByteOf(word: number): ByteCorrection | undefined {
  const at = [0, 1, 2, 3].filter((index) => ((word >>> (8 * index)) & 0xff) !== 0);
  return at.length === 1 ? { at: at[0]!, change: (word >>> (8 * at[0]!)) & 0xff } : undefined;
}

/** A little-endian number, signed. */
export function readInt32LE(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function crc32c(bytes: Uint8Array, from: number, to: number): number {
  const [t0, t1, t2, t3, t4, t5, t6, t7] = tables;
  let crc = -1;
  let at = from;
  for (const end = to - 7; at < end; at += 8) {
    crc ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    crc =
      t7[crc & 0xff]! ^
      t6[(crc >>> 8) & 0xff]! ^
      t5[(crc >>> 16) & 0xff]! ^
      t4[crc >>> 24]! ^
      t3[bytes[at + 4]!]! ^
      t2[bytes[at + 5]!]! ^
      t1[bytes[at + 6]!]! ^
      t0[bytes[at + 7]!]!;
  }
  for (; at < to; at += 1) crc = (crc >>> 8) ^ t0[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc;
}

/** Rotated and shifted, as LevelDB stores checksums. A plain checksum of data that contains checksums is weak. */
function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) | 0;
}

function unmasked(stored: number): number {
  const rotated = (stored - 0xa282ead8) | 0;
  return (rotated >>> 17) | (rotated << 15);
}

type Tables = readonly [
  ...[Int32Array, Int32Array, Int32Array, Int32Array],
  ...[Int32Array, Int32Array, Int32Array, Int32Array],
];

/** Tables for a loop that takes up to eight bytes at a time. The polynomial has its bits reversed. */
export function buildCrcTables(polynomial: number): Tables {
  const first = Int32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte;
    for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    return crc;
  });
  const all = [first];
  while (all.length < 8) all.push(all.at(-1)!.map((crc) => (crc >>> 8) ^ first[crc & 0xff]!));
  return all as unknown as Tables;
}
