/**
 * Collects the documents of one database that changed since a sequence, while writes go on. SnapshotServer uses it to send a
 * lagging Raft member an incremental snapshot.
 *
 *     by-sequence index   … 40 │ 41 a   42 b   43 c   44 a'         since 40: a (as it is now), b, c
 *
 * A document is read as it is now, which may be newer than its entry in the index. It then stands further on in the index, too,
 * and is read again. So each round comes closer to the end. The last one runs while no entries are applied: it is short, and
 * gives exactly the applied state.
 *
 * Left out: purges, which leave no trace in the index. After a purge the whole database has to be sent.
 */

import { type DocumentHead, decodeChangesFeedRecord, decodeDocumentHead } from '../../database/storage/records.ts';
import { type DatabaseCounters, emptyDatabaseCounters } from '../../database/writing/write-batch.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { DatabaseKeyBuilder } from '../../store/keys.ts';
import {
  databaseKeyKinds,
  sequenceOrBucketOfStoreKey,
  stripDatabaseKeyPrefix,
  successorKey,
} from '../../store/keys.ts';
import type { KeyValueStore } from '../../store/store.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { type DeltaSnapshotStartPosition, type SnapshotKeyValue, snapshotRecordByteLength } from './snapshot-codec.ts';

/** A compaction may take a body away between two reads of one document, but not again and again. */
const readsMax = 5;

export interface SnapshotSourceDatabase {
  readonly reference: DatabaseRaftRef;
  readonly keys: DatabaseKeyBuilder;
  readonly keepsFieldVersions?: boolean;
}

export function readDatabaseCounters(store: KeyValueStore, keys: DatabaseKeyBuilder): DatabaseCounters {
  const bytes = store.get(keys.single(databaseKeyKinds.counters));
  return bytes === undefined ? emptyDatabaseCounters : (JSON.parse(Buffer.from(bytes).toString()) as DatabaseCounters);
}

/** A text that is equal for equal replicas. */
export function databaseCountersFingerprint({ documents, purgeSequence, tombstones }: DatabaseCounters): string {
  return `${documents} ${tombstones} ${purgeSequence}`;
}

export class DeltaSnapshotCollector {
  readonly #store: KeyValueStore;
  readonly #database: SnapshotSourceDatabase;
  readonly #purgeSequence: number;
  readonly #documents = new Map<string, readonly SnapshotKeyValue[]>();
  #sequence: number;
  #bytes = 0;

  constructor(store: KeyValueStore, database: SnapshotSourceDatabase, since: DeltaSnapshotStartPosition) {
    this.#store = store;
    this.#database = database;
    this.#sequence = since.sequence;
    this.#purgeSequence = since.purgeSequence;
  }

  /** The size of everything that was collected. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The number of sequences after those that were collected. */
  get remaining(): number {
    return readDatabaseCounters(this.#store, this.#database.keys).lastSequence - this.#sequence;
  }

  /** Whether changes are not enough: documents were purged, or the asking node has changes that were never here. */
  get needsFullSnapshot(): boolean {
    const { purgeSequence } = readDatabaseCounters(this.#store, this.#database.keys);
    return this.remaining < 0 || purgeSequence !== this.#purgeSequence;
  }

  /** All records of the documents that changed. */
  *records(): Iterable<SnapshotKeyValue> {
    for (const records of this.#documents.values()) yield* records;
  }

  /** Collects through the present end of the index, or until there are more than `bytesMax` bytes. */
  async collect(bytesMax: number): Promise<void> {
    const { keys } = this.#database;
    const { lastSequence } = readDatabaseCounters(this.#store, keys);
    const from = successorKey(keys.ofNumber(databaseKeyKinds.sequence, this.#sequence));
    for await (const entries of this.#store.scan(keys.range(databaseKeyKinds.sequence, from))) {
      for (const { key, value } of entries) {
        this.#read(decodeChangesFeedRecord(value).id);
        this.#sequence = sequenceOrBucketOfStoreKey(key);
      }
      if (this.#bytes > bytesMax) return;
    }
    // The last sequences may belong to documents that changed again, or were purged.
    this.#sequence = Math.max(this.#sequence, lastSequence);
  }

  #read(id: string): void {
    const records = this.#recordsOf(id);
    for (const record of this.#documents.get(id) ?? []) this.#bytes -= snapshotRecordByteLength(record);
    for (const record of records) this.#bytes += snapshotRecordByteLength(record);
    this.#documents.set(id, records);
  }

  /** Empty for a document that was purged. */
  #recordsOf(id: string): readonly SnapshotKeyValue[] {
    const { keys, reference } = this.#database;
    const headKey = keys.ofText(databaseKeyKinds.head, id);
    for (let reads = 0; reads < readsMax; reads += 1) {
      const bytes = this.#store.get(headKey);
      if (bytes === undefined) return [];
      const head = decodeDocumentHead(id, bytes);
      const others = head.graph.nodes.filter(({ stored, revision }) => stored && revision !== head.winner);
      const records = [
        keys.ofNumber(databaseKeyKinds.sequence, head.sequence),
        ...others.map(({ revision }) => keys.body(id, revision)),
      ].map((key) => ({ reference, suffix: stripDatabaseKeyPrefix(key), value: this.#store.get(key) }));
      if (records.every(hasValue))
        return [
          { reference, suffix: stripDatabaseKeyPrefix(headKey), value: bytes },
          ...records,
          ...this.#fieldVersionRecordsOf(head),
        ];
    }
    throw new Error(`the bodies of a document of database ${reference} are missing`);
  }

  #fieldVersionRecordsOf({ graph, id }: DocumentHead): readonly SnapshotKeyValue[] {
    const { keepsFieldVersions, keys, reference } = this.#database;
    return (keepsFieldVersions === true ? graph.nodes : [])
      .map(({ revision }) => keys.fieldVersions(id, revision))
      .map((key) => ({
        reference,
        suffix: stripDatabaseKeyPrefix(key),
        value: readUnlessDamaged(() => this.#store.get(key)),
      }))
      .filter(hasValue);
  }
}

function hasValue(
  record: Omit<SnapshotKeyValue, 'value'> & { readonly value: Uint8Array | undefined },
): record is SnapshotKeyValue {
  return record.value !== undefined;
}
