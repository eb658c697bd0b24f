/**
 * Parses LevelDB's MANIFEST, so that the check at a node's start knows which tables and logs must exist, an
 * erasure which tables have the keys of a range, and leveldb-split-repair.ts which keys lie in two tables.
 *
 * A MANIFEST is a log of edits, each a row of tagged fields; the state is the result of all edits.
 * Reference: leveldb/db/version_edit.cc.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseLevelDbLog } from './leveldb-log.ts';
import { readVarint } from './varint.ts';

export interface LevelDbManifest {
  /** Logs below this number are in tables already. */
  readonly firstLogNumber: number;
  /** By their numbers. */
  readonly tables: ReadonlyMap<number, LevelDbTable>;
}

interface LevelDbTable {
  readonly level: number;
  readonly bytes: number;
  readonly smallest: Uint8Array;
  readonly largest: Uint8Array;
}

/** LevelDB ends each key with its sequence number and type. */
const keySuffixBytes = 8;

export async function currentLevelDbManifestPath(directory: string): Promise<string> {
  return join(directory, (await readFile(join(directory, 'CURRENT'), 'latin1')).trimEnd());
}

/** Undefined when the bytes are no manifest. */
export function parseLevelDbManifest(bytes: Uint8Array): LevelDbManifest | undefined {
  const records = parseLevelDbLog(bytes);
  if (records.length === 0 || records.some(({ brokenBefore }) => brokenBefore !== undefined)) return undefined;
  const tables = new Map<number, LevelDbTable>();
  let firstLogNumber = 0;
  for (const { data } of records) {
    const fields = new FieldReader(data);
    while (fields.remaining()) {
      switch (fields.varint()) {
        case 1: // comparator
          fields.skipBytes();
          break;
        case 2:
          firstLogNumber = fields.varint();
          break;
        case 3: // next file number
        case 4: // last sequence
        case 9: // previous log number, which LevelDB does not use any more
          fields.varint();
          break;
        case 5: // where the next compaction of a level starts
          fields.varint();
          fields.skipBytes();
          break;
        case 6: {
          fields.varint();
          tables.delete(fields.varint());
          break;
        }
        case 7: {
          const [level, number] = [fields.varint(), fields.varint()];
          tables.set(number, { level, bytes: fields.varint(), smallest: fields.key(), largest: fields.key() });
          break;
        }
        default:
          return undefined;
      }
    }
    if (fields.overrun()) return undefined;
  }
  return { firstLogNumber, tables };
}

/** Each key with which one table ends and the next one of its level begins. The tables of level 0 may overlap anyway. */
export function splitKeysIn({ tables }: LevelDbManifest): readonly Uint8Array[] {
  const sorted = [...tables.values()].sort(
    (one, other) =>
      one.level - other.level ||
      Buffer.compare(one.smallest, other.smallest) ||
      Buffer.compare(one.largest, other.largest),
  );
  return sorted
    .filter(({ level, smallest }, at) => {
      const before = sorted[at - 1];
      return level > 0 && before?.level === level && Buffer.compare(before.largest, smallest) === 0;
    })
    .map(({ smallest }) => smallest);
}

class FieldReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  remaining(): boolean {
    return this.#at < this.#bytes.length;
  }

  /** True once more was read than the record has. */
  overrun(): boolean {
    return this.#at > this.#bytes.length;
  }

  /** The result is exact, because sequence numbers stay far below 2^53. */
  varint(): number {
    const { end, value } = readVarint(this.#bytes, this.#at) ?? { end: this.#bytes.length + 1, value: 0 };
    this.#at = end;
    return value;
  }

  key(): Uint8Array {
    const length = this.varint();
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at - keySuffixBytes);
  }

  skipBytes(): void {
    const length = this.varint();
    this.#at += length;
  }
}
