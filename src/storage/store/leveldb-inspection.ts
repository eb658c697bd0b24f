/**
 * Checks LevelDB's files for lost or damaged data before the store opens them, and cuts a failed write off the
 * write-ahead log. leveldb-store.ts calls it.
 *
 * LevelDB, as classic-level opens it, forgives too much. It skips damaged log records silently, treats a log that it
 * cannot read as an empty one, and makes a new database when CURRENT is missing, which throws away the tables beside
 * it. So its files are inspected first:
 *
 * 1. CURRENT names a MANIFEST that can be read, or there is no data at all.
 * 2. Every table of the MANIFEST is there with its size, and its keys are where they were written (leveldb-table.ts).
 * 3. The logs not yet in tables hold commits numbered without a gap. Broken bytes may only follow the last commit: a
 *    commit begins once the one before it is durable, so a torn record at the very end was never acknowledged.
 *
 *   commits 7 8 9 ~~~~      torn tail: a power cut during commit 10; LevelDB drops it, and rightly
 *   commits 7 ~~~~ 9        damage: commit 8 was acknowledged; refused
 *
 * When one byte changed in a range that has a checksum, the checksum tells the original byte, and the byte is
 * corrected. So a disk that lost one bit costs nothing, and such damage to the last commit of a log is not mistaken
 * for a torn tail.
 *
 * What this cannot tell: more damage to the very last commit looks like a torn tail.
 */

import { open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { storeCommitNumberOf, storeCommitRecordKey } from './commit-record.ts';
import { type ByteCorrection, readInt32LE } from './crc32c.ts';
import {
  DataDirectoryError,
  type DataDirectoryFormatState,
  mayLackValueChecksums,
  undefinedIfFileMissing,
} from './data-directory.ts';
import { type LevelDbLogRecord, parseLevelDbLog, repairLevelDbLog } from './leveldb-log.ts';
import { type LevelDbManifest, parseLevelDbManifest, splitKeysIn } from './leveldb-manifest.ts';
import { damagedDataDirectoryError } from './leveldb-open.ts';
import { findSsTableDamage } from './leveldb-table.ts';
import { verifyAndStripChecksum } from './value-checksums.ts';
import { readVarint } from './varint.ts';

/** A batch of LevelDB is `sequence (8) count (4)`, then operations. Reference: leveldb/db/write_batch.cc. */
const batchHeaderBytes = 12;
const deletion = 0;
const put = 1;

/** Changed bytes of a file whose original values are known. */
export interface LevelDbFileRepair {
  readonly name: string;
  readonly changed: readonly ByteCorrection[];
}

export interface LevelDbInspection {
  /** The corrections that {@link repairLevelDbFiles} will write. */
  readonly repairs: readonly LevelDbFileRepair[];
  /** True when the store was never used, and the files of its unfinished first opening cannot be opened. */
  readonly isCreationUnfinished: boolean;
  readonly needsRepair: boolean;
  /** The keys of damaged values in tables. Such a value is lost, unless a later write has replaced it. */
  readonly damagedKeys: readonly Uint8Array[];
  /** The keys that lie in two tables of one level; see leveldb-split-repair.ts. */
  readonly splitKeys: readonly Uint8Array[];
}

/**
 * Changes nothing. The file's header lists the checks.
 * @throws DataDirectoryError `damaged`, naming the file; errors of the file system
 */
export async function inspectLevelDbFiles(
  storePath: string,
  state: DataDirectoryFormatState,
): Promise<LevelDbInspection> {
  const names = await namesIn(storePath);
  const inspector = new Inspector(storePath, names, !mayLackValueChecksums(state));
  try {
    const manifest = await inspector.currentManifest(state);
    if (manifest !== undefined) {
      inspector.splitKeys = splitKeysIn(manifest);
      await inspector.checkTables(manifest);
      await inspector.checkLogs(manifest);
    }
  } catch (error) {
    const isDamaged = error instanceof DataDirectoryError && error.kind === 'damaged';
    const isNew = state === 'new' || (state === 'format_1' && (await wasNeverOpened(storePath, names)));
    if (!isDamaged || !isNew) throw error;
    inspector.isCreationUnfinished = true;
  }
  return inspector;
}

/**
 * Whether the store was never used, for directories of format 1, which do not record that. LevelDB makes
 * MANIFEST-000001 at the start of its first opening, without an fsync, and another MANIFEST at the end. CURRENT
 * durably names that other one before the first commit.
 */
async function wasNeverOpened(storePath: string, names: readonly string[]): Promise<boolean> {
  if (!names.includes('CURRENT') || names.some((name) => /\.(ldb|sst)$/.test(name))) return false;
  for (const { name } of logsIn(names)) if ((await stat(join(storePath, name))).size > 0) return false;
  return (await readFile(join(storePath, 'CURRENT'), 'latin1')) === 'MANIFEST-000001\n';
}

/** Corrects the damage that an inspection found. No process may have the database open. */
export async function repairLevelDbFiles(
  storePath: string,
  { isCreationUnfinished, repairs }: LevelDbInspection,
): Promise<void> {
  // Without CURRENT, LevelDB makes a new database.
  if (isCreationUnfinished) await rm(join(storePath, 'CURRENT'), { force: true });
  for (const { changed, name } of repairs) {
    const file = await open(join(storePath, name), 'r+');
    try {
      for (const { at, change } of changed) {
        const { buffer } = await file.read(Buffer.alloc(1), 0, 1, at);
        buffer[0]! ^= change;
        await file.write(buffer, 0, 1, at);
      }
      await file.sync();
    } finally {
      await file.close();
    }
  }
}

/**
 * Cuts the newest log behind commit `lastCommit` and makes that durable, so that no later commit can return at the
 * next start. The database must not write meanwhile.
 */
export async function truncateLevelDbLogAfterCommit(storePath: string, lastCommit: bigint): Promise<void> {
  const newest = logsIn(await namesIn(storePath)).at(-1);
  if (newest === undefined) return;
  const path = join(storePath, newest.name);
  const bytes = await readFile(path);
  const kept = parseLevelDbLog(bytes).filter((record) => (commitNumberIn(record) ?? lastCommit + 1n) <= lastCommit);
  const file = await open(path, 'r+');
  try {
    await file.truncate(kept.at(-1)?.end ?? 0);
    await file.sync();
  } finally {
    await file.close();
  }
}

class Inspector implements LevelDbInspection {
  readonly repairs: LevelDbFileRepair[] = [];
  readonly damagedKeys: Uint8Array[] = [];
  splitKeys: readonly Uint8Array[] = [];
  isCreationUnfinished = false;
  readonly #storePath: string;
  readonly #names: readonly string[];
  readonly #hasChecksums: boolean;

  constructor(storePath: string, names: readonly string[], hasChecksums: boolean) {
    this.#storePath = storePath;
    this.#names = names;
    this.#hasChecksums = hasChecksums;
  }

  get needsRepair(): boolean {
    return this.isCreationUnfinished || this.repairs.length > 0;
  }

  async currentManifest(state: DataDirectoryFormatState): Promise<LevelDbManifest | undefined> {
    if (!this.#names.includes('CURRENT')) {
      for (const name of this.#names.filter((one) => /\.(ldb|sst|log)$/.test(one))) {
        if ((await stat(join(this.#storePath, name))).size === 0) continue;
        throw this.#damagedError(`the file CURRENT is missing beside ${name}`);
      }
      if (state === 'ready' || state === 'upgrading') throw this.#damagedError('all files are missing');
      return undefined;
    }
    const name = (await readFile(join(this.#storePath, 'CURRENT'), 'latin1')).trimEnd();
    if (!/^MANIFEST-\d+$/.test(name)) throw this.#damagedError('the file CURRENT does not name a MANIFEST');
    if (!this.#names.includes(name)) throw this.#damagedError(`the file ${name} is missing`);
    const bytes = await readFile(join(this.#storePath, name));
    this.#recordRepair(name, repairLevelDbLog(bytes));
    const manifest = parseLevelDbManifest(bytes);
    if (manifest === undefined) throw this.#damagedError(`the file ${name} cannot be read`);
    return manifest;
  }

  async checkTables(manifest: LevelDbManifest): Promise<void> {
    const known = new Set(this.#names);
    for (const [number, { bytes: expected }] of manifest.tables) {
      const padded = String(number).padStart(6, '0');
      const name = [`${padded}.ldb`, `${padded}.sst`].find((one) => known.has(one));
      if (name === undefined) throw this.#damagedError(`the file ${padded}.ldb is missing`);
      // LevelDB maps files into memory. With a disk that cannot read a page, that would end the process, so this
      // reads the file.
      const bytes = await readFile(join(this.#storePath, name));
      if (bytes.length !== expected) {
        throw this.#damagedError(`the file ${name} has ${bytes.length} bytes instead of ${expected}`);
      }
      const damage = findSsTableDamage(bytes, this.#hasChecksums);
      if (damage === undefined) continue;
      if (damage.fatal !== undefined) throw this.#damagedError(`the file ${name} is damaged at byte ${damage.fatal}`);
      this.#recordRepair(name, damage.changed);
      this.damagedKeys.push(...damage.damagedKeys);
    }
  }

  async checkLogs(manifest: LevelDbManifest): Promise<void> {
    const logs = logsIn(this.#names).filter(({ number }) => number >= manifest.firstLogNumber);
    if (manifest.firstLogNumber > 0 && logs[0]?.number !== manifest.firstLogNumber) {
      const padded = String(manifest.firstLogNumber).padStart(6, '0');
      throw this.#damagedError(`the file ${padded}.log is missing`);
    }
    let previous: bigint | undefined;
    let previousName = '';
    for (const { name } of logs) {
      for (const record of await this.#recordsOf(name)) {
        const number = commitNumberIn(record);
        if (record.brokenBefore !== undefined || number === undefined) {
          const at = record.brokenBefore ?? record.start;
          throw this.#damagedError(`the file ${name} is damaged at byte ${at}`);
        }
        if (previous !== undefined && number !== previous + 1n) {
          const gap = `commits ${previous + 1n} to ${number - 1n}`;
          throw this.#damagedError(`${gap} are missing from the end of ${previousName} or the start of ${name}`);
        }
        previous = number;
        previousName = name;
      }
    }
  }

  /** Reads the records of a log. Changed bytes are corrected when that gives complete commits. */
  async #recordsOf(name: string): Promise<readonly LevelDbLogRecord[]> {
    const bytes = await readFile(join(this.#storePath, name));
    const changed = repairLevelDbLog(bytes);
    const records = parseLevelDbLog(bytes);
    if (changed.length === 0) return records;
    const isIn = ({ at }: ByteCorrection, { end, start }: LevelDbLogRecord) => at >= start && at < end;
    const isRight = (one: ByteCorrection) => {
      const record = records.find((candidate) => isIn(one, candidate));
      return record !== undefined && isIntactBatch(record.data, this.#hasChecksums);
    };
    const right = changed.filter(isRight);
    this.#recordRepair(name, right);
    if (right.length === changed.length) return records;
    for (const { at, change } of changed.filter((one) => !right.includes(one))) bytes[at]! ^= change;
    return parseLevelDbLog(bytes);
  }

  #damagedError(what: string): DataDirectoryError {
    return damagedDataDirectoryError(this.#storePath, what);
  }

  #recordRepair(name: string, changed: readonly ByteCorrection[]): void {
    if (changed.length > 0) this.repairs.push({ name, changed });
  }
}

/**
 * The number of the commit in a record of the log. The first operation of a batch puts it under the empty key. Release 0.5.0 may
 * have put one operation before that one, which can be the record of the previous commit.
 */
function commitNumberIn({ data }: LevelDbLogRecord): bigint | undefined {
  const first = operationAt(data, batchHeaderBytes);
  const second = first && operationAt(data, first.end);
  const record = [second, first].find((operation) => operation?.key.length === storeCommitRecordKey.length)?.value;
  return record === undefined || record.length < 8 ? undefined : storeCommitNumberOf(record);
}

/**
 * Whether a record of the log is a batch with all its operations, and with right checksums where values have checksums.
 * @param hasChecksums whether every value of the store has a checksum
 */
function isIntactBatch(data: Uint8Array, hasChecksums: boolean): boolean {
  let left = data.length < batchHeaderBytes ? -1 : readInt32LE(data, 8);
  let at = batchHeaderBytes;
  for (; left > 0; left -= 1) {
    const operation = operationAt(data, at);
    if (operation === undefined) return false;
    const { key, value } = operation;
    // In a store that is being upgraded, the commit record always has a checksum, although other values may have none. In
    // format 1 it has none.
    const hasChecksum = hasChecksums || (key.length === storeCommitRecordKey.length && value?.length !== 8);
    if (value !== undefined && hasChecksum && verifyAndStripChecksum(key, value) === undefined) return false;
    at = operation.end;
  }
  return left === 0 && at === data.length;
}

/** An operation is `type (1) key` for a deletion, and `type (1) key value` for a put. Undefined when the bytes are neither. */
function operationAt(
  data: Uint8Array,
  start: number,
): { readonly key: Uint8Array; readonly value: Uint8Array | undefined; readonly end: number } | undefined {
  const key = lengthPrefixedAt(data, start + 1);
  if (key === undefined) return undefined;
  if (data[start] === deletion) return { key: key.bytes, value: undefined, end: key.end };
  const value = data[start] === put ? lengthPrefixedAt(data, key.end) : undefined;
  return value && { key: key.bytes, value: value.bytes, end: value.end };
}

function lengthPrefixedAt(
  data: Uint8Array,
  start: number,
): { readonly bytes: Uint8Array; readonly end: number } | undefined {
  const length = readVarint(data, start);
  const end = length && length.end + length.value;
  if (length === undefined || end === undefined || end > data.length) return undefined;
  return { bytes: data.subarray(length.end, end), end };
}

function logsIn(names: readonly string[]): { readonly name: string; readonly number: number }[] {
  return names
    .filter((name) => /^\d+\.log$/.test(name))
    .map((name) => ({ name, number: Number.parseInt(name, 10) }))
    .sort((left, right) => left.number - right.number);
}

async function namesIn(storePath: string): Promise<string[]> {
  return (await undefinedIfFileMissing(readdir(storePath))) ?? [];
}
