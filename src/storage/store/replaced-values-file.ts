/**
 * The replaced values of long readers on disk, for replaced-values.ts. They end with the process, so nothing is synced.
 *
 *     DIR/values    the values, one after the other, which no compaction has to copy
 *     DIR/keys/     a LevelDB: key → for each kept value `write (6) offset (6) length (4)`, and then a checksum
 */

import { readSync } from 'node:fs';
import { type FileHandle, mkdir, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { failure } from '../../core/errors/errors.ts';
import { LevelDbIteratorGate } from './leveldb-iterator-gate.ts';
import { type LevelDb, openLevelDb } from './leveldb-open.ts';
import { LevelDbPageReader } from './leveldb-pages.ts';
import type { StoreKeyRange } from './store.ts';
import { appendChecksum, verifyAndStripChecksum } from './value-checksums.ts';

const versionBytes = 16;
/** The length for a key that had no value. */
const absent = -1;
const tuning = { writeBufferBytes: 4_194_304, blockCacheBytes: 2_097_152, openFilesMax: 74 } as const;
/** Only their number limits a page of keys. */
const keyPageBytesMax = 2 ** 30;

export interface ReplacedValue {
  /** The number of the write. */
  readonly replacedBy: number;
  /** Undefined: the key had no value. */
  readonly read: () => Uint8Array | undefined;
}

export interface ReplacedKey {
  readonly key: Uint8Array;
  /** The oldest comes first. */
  readonly versions: readonly ReplacedValue[];
}

export interface ReplacedKeysQuery {
  readonly reverse: boolean;
  readonly limit: number;
}

interface StoredVersion {
  readonly replacedBy: number;
  readonly offset: number;
  readonly length: number;
}

export class ReplacedValuesFile {
  /** The writes whose replaced values the file has, or is getting. */
  readonly firstWrite: number;
  lastWrite = 0;
  readonly #directory: string;
  readonly #gate = new LevelDbIteratorGate();
  #values: FileHandle | undefined;
  #valuesBytes = 0;
  #keys: LevelDb | undefined;

  constructor(directory: string, firstWrite: number) {
    this.firstWrite = firstWrite;
    this.#directory = directory;
  }

  /**
   * One call at a time, each with later writes than the last.
   * @param readableWrites only the values that a key had after one of these writes are stored
   */
  async append(
    { entries, lastWrite }: { readonly entries: readonly ReplacedKey[]; readonly lastWrite: number },
    readableWrites: readonly number[],
  ): Promise<void> {
    this.lastWrite = lastWrite;
    await mkdir(this.#directory, { recursive: true });
    this.#values ??= await open(join(this.#directory, 'values'), 'a+');
    this.#keys ??= await openLevelDb(join(this.#directory, 'keys'), tuning);
    const values: Uint8Array[] = [];
    const records = await this.#keys.getMany(entries.map(({ key }) => key));
    const batch = this.#keys.batch();
    for (const [at, { key, versions }] of entries.entries()) {
      const stored = decodeVersions(key, records[at]);
      const all = [...stored];
      for (const { read, replacedBy } of versions) {
        const since = all.at(-1)?.replacedBy ?? 0;
        if (!readableWrites.some((write) => since <= write && write < replacedBy)) continue;
        const value = read();
        all.push({ replacedBy, offset: this.#valuesBytes, length: value?.length ?? absent });
        if (value !== undefined) values.push(value);
        this.#valuesBytes += value?.length ?? 0;
      }
      if (all.length > stored.length) batch.put(key, appendChecksum(key, Buffer.concat(all.map(encodeVersion))));
    }
    await this.#values.appendFile(Buffer.concat(values));
    await this.#gate.write(() => batch.write());
  }

  find(key: Uint8Array, after: number): ReplacedValue | undefined {
    const found = decodeVersions(key, this.#keys?.getSync(key)).find(({ replacedBy }) => replacedBy > after);
    return found && { replacedBy: found.replacedBy, read: () => this.#read(found) };
  }

  async keysIn(range: StoreKeyRange, { limit, reverse }: ReplacedKeysQuery): Promise<readonly Buffer[]> {
    if (this.#keys === undefined) return [];
    const pages = new LevelDbPageReader(this.#keys, this.#gate, { reverse, values: 'none' });
    try {
      const { entries } = await pages.read(range, { entriesMax: limit, bytesMax: keyPageBytesMax });
      return entries.map(([key]) => key);
    } finally {
      await pages.release();
    }
  }

  async remove(): Promise<void> {
    await this.#keys?.close();
    await this.#values?.close();
    await rm(this.#directory, { recursive: true, force: true });
  }

  #read({ length, offset }: StoredVersion): Uint8Array | undefined {
    if (length === absent) return undefined;
    const value = Buffer.allocUnsafe(length);
    if (readSync(this.#values!.fd, value, 0, length, offset) !== length) throw changedFileError();
    return value;
  }
}

function encodeVersion({ length, offset, replacedBy }: StoredVersion): Buffer {
  const bytes = Buffer.allocUnsafe(versionBytes);
  bytes.writeUIntBE(replacedBy, 0, 6);
  bytes.writeUIntBE(offset, 6, 6);
  bytes.writeInt32BE(length, 12);
  return bytes;
}

function decodeVersions(key: Uint8Array, stored: Uint8Array | undefined): readonly StoredVersion[] {
  if (stored === undefined) return [];
  const record = verifyAndStripChecksum(key, stored);
  if (record === undefined) throw changedFileError();
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.length);
  const versions: StoredVersion[] = [];
  for (let at = 0; at < bytes.length; at += versionBytes)
    versions.push({
      replacedBy: bytes.readUIntBE(at, 6),
      offset: bytes.readUIntBE(at + 6, 6),
      length: bytes.readInt32BE(at + 12),
    });
  return versions;
}

function changedFileError(): Error {
  return failure('disk_failure', 'The disk has changed the data that it kept for this long read.');
}
