/**
 * The stored list of a node's view and Mango indexes, in the index worker thread. It gives index-request-handler.ts the
 * number under which an index is stored, and removes the indexes that nobody uses.
 *
 *     store: 0 0 0 0 │ 1 database, incarnation, digest of the definition   → number of the index
 *            0 0 0 0 │ 2 number of an index                                → why its files have to be rewritten
 *            number  │ its rows: row-keys.ts
 */

import { randomInt } from 'node:crypto';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { IndexDefinition, ReduceFunctionSource } from '../../../replication/services/indexes.ts';
import type { IndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import { sandboxPolyfillsFor } from '../../functions/polyfills.ts';
import type { IndexedReplicaIdentity, IndexThreadRequestOf } from '../thread-messages.ts';
import { encodeUint32, keyRangeOfWholeIndex } from './row-keys.ts';

const lastNumberKey = Buffer.of(0, 0, 0, 0);
const rewriteKeys = { from: Buffer.of(0, 0, 0, 0, 2), to: Buffer.of(0, 0, 0, 0, 3) };

export class StoredIndexList {
  readonly #level: IndexLevelDb;
  readonly #close: (index: number) => void;

  /** @param close called before an index is removed */
  constructor(level: IndexLevelDb, close: (index: number) => void) {
    this.#level = level;
    this.#close = close;
  }

  find(database: IndexedReplicaIdentity, definition: IndexDefinition): number | undefined {
    return this.#level.get(catalogKey(database, definition))?.readUInt32BE();
  }

  async nextNumber(): Promise<number> {
    const last = this.#level.get(lastNumberKey);
    // A request may still name an index of a store that was emptied, and must not reach another index under that number.
    const number = (last?.readUInt32BE() ?? randomInt(2 ** 29)) + 1;
    await this.#level.put(lastNumberKey, encodeUint32(number));
    return number;
  }

  add(database: IndexedReplicaIdentity, definition: IndexDefinition, number: number): Promise<void> {
    return this.#level.put(catalogKey(database, definition), encodeEntry(number));
  }

  async indexesOf(database: number): Promise<readonly number[]> {
    return (await this.#entriesOf(database)).map(([, value]) => decodeEntry(value).number);
  }

  async keep({ database, definitions, nowMs, unusedMsMax }: IndexThreadRequestOf<'keep'>): Promise<void> {
    const kept = new Set(definitions.map((definition) => catalogKey(database, definition).toString('latin1')));
    for (const [key, value] of await this.#entriesOf(database.number)) {
      const { number, unusedSinceMs } = decodeEntry(value);
      const isUsed = kept.has(key.toString('latin1'));
      if (isUsed && unusedSinceMs !== undefined) await this.#level.put(key, encodeEntry(number));
      if (isUsed) continue;
      if (nowMs - (unusedSinceMs ?? nowMs) >= unusedMsMax) await this.#remove(key, number);
      else if (unusedSinceMs === undefined) await this.#level.put(key, encodeEntry(number, nowMs));
    }
  }

  async keepDatabases(numbers: ReadonlySet<number>): Promise<void> {
    const range = { from: databasePrefix(0), to: rewriteKeys.from };
    for (const [key, value] of await this.#level.entries(range)) {
      const database = key.readUInt32BE(databasePrefix(0).length - 4);
      if (!numbers.has(database)) await this.#remove(key, decodeEntry(value).number);
    }
  }

  noteRewrite(index: number, reason: 'erased' | 'removed'): Promise<void> {
    return this.#level.put(Buffer.concat([rewriteKeys.from, encodeUint32(index)]), Buffer.from(reason));
  }

  /** The indexes whose files have to be rewritten. `finish` forgets those that were not removed meanwhile. */
  async dueRewrites(): Promise<{ readonly indexes: readonly number[]; finish(): Promise<void> }> {
    const notes = await this.#level.entries(rewriteKeys);
    const finish = async () => {
      const reasons = await this.#level.getMany(notes.map(([key]) => key));
      const done = notes.filter(([, reason], at) => reasons[at]?.equals(reason));
      await this.#level.delete(done.map(([key]) => key));
    };
    return { indexes: notes.map(([key]) => key.readUInt32BE(rewriteKeys.from.length)), finish };
  }

  #entriesOf(database: number): ReturnType<IndexLevelDb['entries']> {
    return this.#level.entries({ from: databasePrefix(database), to: databasePrefix(database + 1) });
  }

  async #remove(key: Buffer, number: number): Promise<void> {
    this.#close(number);
    await this.#level.clear(keyRangeOfWholeIndex(number));
    await this.noteRewrite(number, 'removed');
    await this.#level.delete([key]);
  }
}

/** The name under which the reductions of a user's function are stored. */
export function reduceFunctionDigest(reduce: ReduceFunctionSource): string {
  return digestOf(withEdition(reduce));
}

function databasePrefix(number: number): Buffer {
  return Buffer.concat([Buffer.of(0, 0, 0, 0, 1), encodeUint32(number)]);
}

function catalogKey({ incarnation, number }: IndexedReplicaIdentity, definition: IndexDefinition): Buffer {
  const digest = Buffer.from(digestOf([incarnation, withEdition(definition)]), 'hex');
  return Buffer.concat([databasePrefix(number), digest]);
}

/**
 * Rows and reductions are stored under the digest of their definition. A release that gives some definitions other results gives
 * them a new edition, so that they alone are computed again. Edition 2 covers selectors, and functions with dates, languages or
 * `RegExp`.
 */
function withEdition(definition: IndexDefinition | ReduceFunctionSource): object {
  const isSecond =
    'source' in definition
      ? sandboxPolyfillsFor(JSON.stringify(definition)).length > 0
      : definition.filter !== undefined;
  return isSecond ? { ...definition, edition: 2 } : definition;
}

function digestOf(value: unknown): string {
  return sha256Digest128(Buffer.from(JSON.stringify(value)));
}

/** The entry of an index in the catalog. @param unusedSinceMs the time since which no design document names the index */
function encodeEntry(number: number, unusedSinceMs?: number): Buffer {
  if (unusedSinceMs === undefined) return encodeUint32(number);
  const since = Buffer.alloc(8);
  since.writeDoubleBE(unusedSinceMs);
  return Buffer.concat([encodeUint32(number), since]);
}

function decodeEntry(value: Buffer): { readonly number: number; readonly unusedSinceMs?: number } {
  const number = value.readUInt32BE();
  return value.length === 4 ? { number } : { number, unusedSinceMs: value.readDoubleBE(4) };
}
