/**
 * Encodes the commit record, which the LevelDB store puts under the empty key in every batch. It holds the number of
 * the commit, by which leveldb-inspection.ts tells whether LevelDB's log is complete. While a store of format 1 is
 * being upgraded, it also holds the first key whose value has no checksum yet.
 *
 *   number (8) · the first key without a checksum · checksum (4)      no key between the two: all values have checksums
 *   number (8)                                                        format 1: no value has one
 */

import { appendChecksum, verifyAndStripChecksum } from './value-checksums.ts';

/** The empty key. Callers cannot use it, because their keys have at least one byte. */
export const storeCommitRecordKey = new Uint8Array(0);

const numberBytes = 8;
/** The smallest key that callers can use. */
export const firstStoreKey = Uint8Array.of(0);

export interface StoreCommitRecord {
  readonly number: bigint;
  /** Values of this key and of later ones have no checksum yet; undefined when all values have one. */
  readonly noChecksumFrom: Uint8Array | undefined;
}

export function encodeStoreCommitRecord({ number, noChecksumFrom }: StoreCommitRecord): Uint8Array {
  const bytes = Buffer.alloc(numberBytes + (noChecksumFrom?.length ?? 0));
  bytes.writeBigUInt64BE(number);
  if (noChecksumFrom !== undefined) bytes.set(noChecksumFrom, numberBytes);
  return appendChecksum(storeCommitRecordKey, bytes);
}

/**
 * Undefined when the bytes are no commit record.
 * @param mayBeFormat1 whether the store may still have values without checksums
 */
export function decodeStoreCommitRecord(stored: Uint8Array, mayBeFormat1: boolean): StoreCommitRecord | undefined {
  if (stored.length === numberBytes && mayBeFormat1) {
    return { number: storeCommitNumberOf(stored), noChecksumFrom: firstStoreKey };
  }
  const bytes = verifyAndStripChecksum(storeCommitRecordKey, stored);
  if (bytes === undefined || bytes.length < numberBytes) return undefined;
  const noChecksumFrom = bytes.length === numberBytes ? undefined : bytes.slice(numberBytes);
  return { number: storeCommitNumberOf(bytes), noChecksumFrom };
}

export function storeCommitNumberOf(record: Uint8Array): bigint {
  return new DataView(record.buffer, record.byteOffset).getBigUint64(0);
}
