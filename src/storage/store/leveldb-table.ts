/**
 * Looks for damage in one SSTable of LevelDB, for the inspection at a node's start. LevelDB reads without checking the
 * checksums of blocks, and a compaction would write misread data anew under fresh checksums.
 *
 *   data blocks · filter · list of metadata · index · footer        a block: content · type (1) · checksum (4)
 *
 * 1. One changed byte in a block or in the footer is found by the checksum, and reported with its original value.
 * 2. More damage is accepted when only values changed: every key is in its place, and in the table's filter. The
 *    checksums tell which values changed.
 * 3. All other damage is fatal, because keys would be missing silently.
 *
 * Reference: leveldb/doc/table_format.md, table/format.cc, util/bloom.cc.
 */

import {
  type ByteCorrection,
  type ChecksummedRange,
  findCrcByteCorrection,
  hasValidCrc32c,
  readInt32LE,
} from './crc32c.ts';
import { decompressSnappy } from './snappy.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';
import type { StoreEntry } from './store.ts';
import { verifyAndStripChecksum } from './value-checksums.ts';
import { readVarint } from './varint.ts';

export interface SsTableDamage {
  /** In the order in which they were found; no two are at the same place. */
  readonly changed: readonly ByteCorrection[];
  /** The keys whose values changed. */
  readonly damagedKeys: readonly Uint8Array[];
  /** The offset of the first part that cannot be read. */
  readonly fatal: number | undefined;
}

interface Handle {
  readonly offset: number;
  readonly size: number;
}

interface BlockEntry {
  /** The key as users know it, without the sequence number and kind that follow. */
  readonly key: Uint8Array;
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined;
  readonly full: Uint8Array;
}

const footerBytes = 48;
const trailerBytes = 5;
const magic = [0x57, 0xfb, 0x80, 0x8b, 0x24, 0x75, 0x47, 0xdb];

/**
 * Undefined for a table without damage. Corrects changed bytes in `bytes`.
 * @param hasChecksums whether every value of the store has a checksum
 */
export function findSsTableDamage(bytes: Uint8Array, hasChecksums: boolean): SsTableDamage | undefined {
  const table = new Table(bytes, hasChecksums);
  table.inspect();
  const { changed, damagedKeys, fatal } = table;
  const isIntact = changed.length + damagedKeys.length === 0 && fatal === undefined;
  return isIntact ? undefined : { changed, damagedKeys, fatal };
}

class Table {
  readonly changed: ByteCorrection[] = [];
  readonly damagedKeys: Uint8Array[] = [];
  fatal: number | undefined;
  readonly #bytes: Uint8Array;
  readonly #hasChecksums: boolean;

  constructor(bytes: Uint8Array, hasChecksums: boolean) {
    this.#bytes = bytes;
    this.#hasChecksums = hasChecksums;
  }

  inspect(): void {
    const footer = this.#footer();
    if (footer === undefined) return this.#fail(this.#bytes.length - footerBytes);
    const index = this.#readIndexBlock(footer.index);
    const metadata = this.#readIndexBlock(footer.metadata);
    if (index === undefined || metadata === undefined) return;
    const [filterHandle] = metadata.map(({ value }) => handleIn(value, 0)?.handle);
    if (filterHandle !== undefined && !this.#isIntact(filterHandle, () => true)) {
      return this.#fail(filterHandle.offset);
    }
    const filter = filterHandle && contentOf(this.#bytes, filterHandle);
    for (const entry of index) {
      const handle = handleIn(entry.value, 0)?.handle;
      if (handle === undefined) return this.#fail(footer.index.offset);
      if (this.#isIntact(handle, () => this.#hasRightChecksums(handle))) continue;
      if (!this.#hasRightKeys(handle, filter)) return this.#fail(handle.offset);
      for (const { key, value } of entriesIn(this.#bytes, handle) ?? []) {
        if (value !== undefined && verifyAndStripChecksum(key, value) === undefined) this.damagedKeys.push(key);
      }
    }
  }

  #fail(offset: number): void {
    this.fatal ??= offset;
  }

  /** The entries of a block that describes other blocks. */
  #readIndexBlock(handle: Handle): readonly StoreEntry[] | undefined {
    const entries = this.#isIntact(handle, () => true) ? pairsIn(this.#bytes, handle) : undefined;
    if (entries === undefined) this.#fail(handle.offset);
    return entries;
  }

  /** The footer has no checksum. But it names two blocks that lie right before it, which shows whether it is right. */
  #footer(): { readonly metadata: Handle; readonly index: Handle } | undefined {
    const start = this.#bytes.length - footerBytes;
    if (start < 0) return undefined;
    const found = footerIn(this.#bytes);
    if (found !== undefined) return found;
    for (let at = start; at < this.#bytes.length; at += 1) {
      const written = this.#bytes[at]!;
      for (let change = 1; change < 256; change += 1) {
        this.#bytes[at] = written ^ change;
        const corrected = footerIn(this.#bytes);
        if (corrected === undefined || !hasValidCrc32c(this.#bytes, checksummedRange(corrected.index))) continue;
        this.changed.push({ at, change });
        return corrected;
      }
      this.#bytes[at] = written;
    }
    return undefined;
  }

  /** Whether a block is as it was written, possibly after one of its bytes was corrected. */
  #isIntact(handle: Handle, isPlausible: () => boolean): boolean {
    const bytes = this.#bytes;
    const block = checksummedRange(handle);
    if (block.crcAt + 4 > bytes.length) return false;
    if (hasValidCrc32c(bytes, block)) return true;
    const changed = findCrcByteCorrection(bytes, block);
    if (changed === undefined) return false;
    bytes[changed.at]! ^= changed.change;
    if (isPlausible()) {
      this.changed.push(changed);
      return true;
    }
    bytes[changed.at]! ^= changed.change;
    return false;
  }

  #hasRightChecksums(handle: Handle): boolean {
    const entries = entriesIn(this.#bytes, handle);
    if (entries === undefined) return false;
    if (!this.#hasChecksums) return true;
    return entries.every(({ key, value }) => value === undefined || verifyAndStripChecksum(key, value) !== undefined);
  }

  /** Whether every key is in its place. Without checksums of values, a changed value could not be recognised later. */
  #hasRightKeys(handle: Handle, filter: Uint8Array | undefined): boolean {
    const entries = this.#hasChecksums && filter !== undefined ? entriesIn(this.#bytes, handle) : undefined;
    if (entries === undefined || filter === undefined) return false;
    return entries.every(({ full, key }, at) => {
      const before = entries[at - 1];
      const isInOrder = before === undefined || isBefore(before, { full, key });
      return isInOrder && mayHold(filter, handle.offset, key);
    });
  }
}

/** Entries of the same key have the latest first. */
function isBefore(left: Pick<BlockEntry, 'key' | 'full'>, right: Pick<BlockEntry, 'key' | 'full'>): boolean {
  const order = compareStoreKeys(left.key, right.key);
  return order < 0 || (order === 0 && sequenceOf(left.full) > sequenceOf(right.full));
}

function sequenceOf(full: Uint8Array): bigint {
  return new DataView(full.buffer, full.byteOffset).getBigUint64(full.length - 8, true);
}

function footerIn(bytes: Uint8Array): { readonly metadata: Handle; readonly index: Handle } | undefined {
  const start = bytes.length - footerBytes;
  if (!magic.every((byte, at) => bytes[bytes.length - 8 + at] === byte)) return undefined;
  const metadata = handleIn(bytes, start);
  const index = metadata && handleIn(bytes, metadata.end);
  if (metadata === undefined || index === undefined) return undefined;
  const endOf = ({ offset, size }: Handle) => offset + size + trailerBytes;
  const fits = endOf(metadata.handle) === index.handle.offset && endOf(index.handle) === start;
  return fits ? { metadata: metadata.handle, index: index.handle } : undefined;
}

/** The part of a block that its checksum covers: the content and the type. */
function checksummedRange({ offset, size }: Handle): ChecksummedRange {
  const crcAt = offset + size + 1;
  return { from: offset, to: crcAt, crcAt };
}

/** The content of a block, uncompressed. */
function contentOf(bytes: Uint8Array, { offset, size }: Handle): Uint8Array | undefined {
  const content = bytes.subarray(offset, offset + size);
  switch (bytes[offset + size]) {
    case 0:
      return content;
    case 1:
      return decompressSnappy(content);
    default:
      return undefined;
  }
}

function entriesIn(bytes: Uint8Array, handle: Handle): readonly BlockEntry[] | undefined {
  const entries: BlockEntry[] = [];
  for (const { key: full, value } of pairsIn(bytes, handle) ?? []) {
    const kind = full[full.length - 8];
    if (full.length < 8 || kind === undefined || kind > 1) return undefined;
    entries.push({ full, key: full.subarray(0, full.length - 8), value: kind === 1 ? value : undefined });
  }
  return entries.length === 0 ? undefined : entries;
}

/**
 * The entries of any block. A key leaves out the bytes that it shares with the one before. Undefined when the bytes
 * are no block.
 */
function pairsIn(bytes: Uint8Array, handle: Handle): readonly StoreEntry[] | undefined {
  const content = contentOf(bytes, handle);
  if (content === undefined || content.length < 4) return undefined;
  const end = content.length - 4 - 4 * (readInt32LE(content, content.length - 4) >>> 0);
  if (end < 0) return undefined;
  const pairs: StoreEntry[] = [];
  let key = new Uint8Array(0);
  for (let at = 0; at < end;) {
    const shared = readVarint(content, at);
    const own = shared && readVarint(content, shared.end);
    const length = own && readVarint(content, own.end);
    if (shared === undefined || own === undefined || length === undefined) return undefined;
    const valueAt = length.end + own.value;
    at = valueAt + length.value;
    if (at > end || shared.value > key.length) return undefined;
    const next = new Uint8Array(shared.value + own.value);
    next.set(key.subarray(0, shared.value));
    next.set(content.subarray(length.end, valueAt), shared.value);
    key = next;
    pairs.push({ key, value: content.subarray(valueAt, at) });
  }
  return pairs;
}

function handleIn(bytes: Uint8Array, at: number): { readonly handle: Handle; readonly end: number } | undefined {
  const offset = readVarint(bytes, at);
  const size = offset && readVarint(bytes, offset.end);
  return offset && size && { handle: { offset: offset.value, size: size.value }, end: size.end };
}

/**
 * Whether a table's filter contains a key of the data block at `offset`. For a key that it does not have, it errs
 * once in a hundred times.
 */
function mayHold(filter: Uint8Array, offset: number, key: Uint8Array): boolean {
  const listAt = readInt32LE(filter, filter.length - 5);
  const index = offset >>> filter[filter.length - 1]!;
  const start = readInt32LE(filter, listAt + 4 * index);
  const end = readInt32LE(filter, listAt + 4 * index + 4) - 1;
  const bits = (end - start) * 8;
  let hash = filterHash(key);
  const step = (hash >>> 17) | (hash << 15);
  for (let probe = 0; probe < filter[end]!; probe += 1) {
    const bit = (hash >>> 0) % bits;
    if ((filter[start + (bit >> 3)]! & (1 << (bit & 7))) === 0) return false;
    hash = (hash + step) | 0;
  }
  return true;
}

function filterHash(key: Uint8Array): number {
  const factor = 0xc6a4a793;
  let hash = 0xbc9f1d34 ^ Math.imul(key.length, factor);
  let at = 0;
  for (; at + 4 <= key.length; at += 4) {
    hash = Math.imul((hash + readInt32LE(key, at)) | 0, factor);
    hash ^= hash >>> 16;
  }
  if (at === key.length) return hash;
  for (let index = key.length - 1; index >= at; index -= 1) hash = (hash + (key[index]! << (8 * (index - at)))) | 0;
  hash = Math.imul(hash, factor);
  return hash ^ (hash >>> 24);
}
