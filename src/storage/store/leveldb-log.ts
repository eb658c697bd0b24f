/**
 * Parses and repairs LevelDB's log format, which its write-ahead logs (NNNNNN.log) and its MANIFEST share. The store
 * and the indexes look for damage with it before they open LevelDB.
 *
 * A file is a row of 32 KiB blocks, a block a row of fragments, each `checksum (4) length (2) type (1) data`. A
 * record is one `full` fragment, or `first middle… last` over several blocks; under 7 bytes at the end of a block are
 * filler.
 *
 *   | full | first……… | middle……………… | last | full |          records: 3
 *   | full | first……… |~~~~~~damaged~~~~| last | full |         records: 2, and broken bytes before the second
 *
 * Damage is skipped up to the next block, as LevelDB's own reader does. Without its paranoid checks, which
 * classic-level cannot turn on, LevelDB does so silently. This reader reports every broken range before a record, and the caller
 * decides what it means.
 * Reference: leveldb/doc/log_format.md, db/log_reader.cc.
 */

import { type ByteCorrection, findCrcByteCorrection, hasValidCrc32c } from './crc32c.ts';

const levelDbLogBlockBytes = 32_768;
const headerBytes = 7;

const fragmentType = { full: 1, first: 2, middle: 3, last: 4 } as const;

export interface LevelDbLogRecord {
  /** Offset of the record's first header. */
  readonly start: number;
  /** Offset behind the record's last byte. */
  readonly end: number;
  readonly data: Uint8Array;
  /** Offset of broken bytes between this record and the one before it; undefined when it follows directly. */
  readonly brokenBefore: number | undefined;
}

interface Fragment {
  readonly type: number;
  readonly start: number;
  readonly end: number;
  readonly data: Uint8Array;
}

export function parseLevelDbLog(bytes: Uint8Array): readonly LevelDbLogRecord[] {
  const records: LevelDbLogRecord[] = [];
  let parts: Fragment[] = [];
  let broken: number | undefined;
  const breakAt = (offset: number): void => {
    broken ??= parts[0]?.start ?? offset;
    parts = [];
  };
  for (const fragment of fragments(bytes)) {
    if ('brokenAt' in fragment) {
      breakAt(fragment.brokenAt);
      continue;
    }
    const opens = fragment.type === fragmentType.full || fragment.type === fragmentType.first;
    if (opens !== (parts.length === 0)) breakAt(fragment.start);
    if (!opens && parts.length === 0) continue;
    parts.push(fragment);
    if (fragment.type === fragmentType.first || fragment.type === fragmentType.middle) continue;
    records.push({ start: parts[0]!.start, end: fragment.end, data: concatFragments(parts), brokenBefore: broken });
    parts = [];
    broken = undefined;
  }
  return records;
}

/**
 * Corrects single changed bytes in `bytes`, and returns them. A write that a power cut tore looks like a single
 * changed byte once in some hundred times, so the caller must check the records.
 */
export function repairLevelDbLog(bytes: Uint8Array): readonly ByteCorrection[] {
  const changed: ByteCorrection[] = [];
  for (let block = 0; block < bytes.length; block += levelDbLogBlockBytes) {
    const blockEnd = Math.min(block + levelDbLogBlockBytes, bytes.length);
    for (let start = block; blockEnd - start >= headerBytes;) {
      let fragment = fragmentAt(bytes, start, blockEnd);
      const found = fragment === undefined ? correctionAt(bytes, start, blockEnd) : undefined;
      if (found !== undefined) {
        bytes[found.at]! ^= found.change;
        changed.push(found);
        fragment = fragmentAt(bytes, start, blockEnd);
      }
      if (fragment === undefined) break;
      start = fragment.end;
    }
  }
  return changed;
}

function correctionAt(bytes: Uint8Array, start: number, blockEnd: number): ByteCorrection | undefined {
  const end = start + headerBytes + (bytes[start + 4]! | (bytes[start + 5]! << 8));
  const found = end <= blockEnd ? findCrcByteCorrection(bytes, { from: start + 6, to: end, crcAt: start }) : undefined;
  if (found !== undefined) return found;
  // No checksum covers the length. But only with the right length do the bytes match their checksum.
  for (const at of [start + 4, start + 5]) {
    for (let change = 1; change < 256; change += 1) {
      bytes[at]! ^= change;
      const isRight = fragmentAt(bytes, start, blockEnd) !== undefined;
      bytes[at]! ^= change;
      if (isRight) return { at, change };
    }
  }
  return undefined;
}

function* fragments(bytes: Uint8Array): Generator<Fragment | { readonly brokenAt: number }> {
  for (let block = 0; block < bytes.length; block += levelDbLogBlockBytes) {
    const blockEnd = Math.min(block + levelDbLogBlockBytes, bytes.length);
    let start = block;
    while (blockEnd - start >= headerBytes) {
      const fragment = fragmentAt(bytes, start, blockEnd);
      if (fragment === undefined) break;
      yield fragment;
      start = fragment.end;
    }
    const isFiller = block + levelDbLogBlockBytes - start < headerBytes;
    if (!isFiller && start < blockEnd) yield { brokenAt: start };
  }
}

function fragmentAt(bytes: Uint8Array, start: number, blockEnd: number): Fragment | undefined {
  const length = bytes[start + 4]! | (bytes[start + 5]! << 8);
  const type = bytes[start + 6]!;
  const end = start + headerBytes + length;
  if (type < fragmentType.full || type > fragmentType.last || end > blockEnd) return undefined;
  if (!hasValidCrc32c(bytes, { from: start + 6, to: end, crcAt: start })) return undefined;
  return { type, start, end, data: bytes.subarray(start + headerBytes, end) };
}

function concatFragments(parts: readonly Fragment[]): Uint8Array {
  return parts.length === 1 ? parts[0]!.data : Buffer.concat(parts.map(({ data }) => data));
}
