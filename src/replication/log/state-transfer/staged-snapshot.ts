/**
 * Stages the records of a snapshot beside the data in use, while SnapshotFetcher receives them from the Raft leader.
 *
 *     whole database     its records go to the disk at once, under a number that no database has yet
 *     changes            kept in memory, and laid over the database's own records in the batch that installs the snapshot
 *     settings           kept in memory too: of a database whose content does not travel by the log
 *     attachments        chunks that are not here yet go to the disk at once: nothing names them before that batch
 *
 * So the data in use stays intact until one batch exchanges it. A crash before that leaves records under an unused number, which
 * the next start removes, and chunks, which the next compaction removes.
 */

import { hashDocumentId } from '../../../core/leaderless/merkle-buckets.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../../core/runtime/time-slices.ts';
import { conflictListEntryEmptyValue, conflictListKeyOf } from '../../../storage/database/conflicts/conflict-list.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { decodeDocumentHead } from '../../../storage/database/storage/records.ts';
import {
  chunkIndexOfKey,
  chunkSetIdOfKey,
  DatabaseKeyBuilder,
  databaseKeyKindOf,
  databaseKeyKinds,
  documentIdOfKey,
} from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { RaftGroupDatabases } from '../catalog/group-databases.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import type { SnapshotKeyValue, SnapshotManifestEntry } from './snapshot-codec.ts';
import { readDatabaseCounters } from './snapshot-delta.ts';
import type { ReceivedSnapshotDatabase } from './snapshot-install-plan.ts';

/** The number of chunks in one request. Each has a quarter of a megabyte. */
const chunksPerRequest = 3;
/** Laying changes over a database mostly waits for scans. */
const overlaidAtOnce = 16;

/** Records of these kinds are always sent in full. So records that were not sent have to be deleted here. */
const replacedKinds = [
  databaseKeyKinds.bucket,
  databaseKeyKinds.local,
  databaseKeyKinds.purge,
  databaseKeyKinds.purgeFence,
] as const;

export interface StagedSnapshotContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: Pick<RaftGroupDatabases, 'nameOf' | 'replicaOf'>;
}

/** Fetches the records of these chunks, by their suffixes. Chunks that are gone are left out. */
export type FetchAttachmentChunks = (
  reference: DatabaseRaftRef,
  suffixes: readonly Uint8Array[],
) => Promise<readonly SnapshotKeyValue[]>;

interface StagedDatabase extends ReceivedSnapshotDatabase {
  readonly keys: DatabaseKeyBuilder;
  readonly records: SnapshotKeyValue[];
  /** The suffixes of chunks that are not here. */
  readonly missing: Uint8Array[];
}

export class StagedSnapshot {
  readonly #context: StagedSnapshotContext;
  readonly #databases = new Map<DatabaseRaftRef, StagedDatabase>();

  constructor(context: StagedSnapshotContext) {
    this.#context = context;
  }

  /** Where each database's records are, or will be. */
  get placed(): readonly StagedDatabase[] {
    return [...this.#databases.values()];
  }

  async begin(offers: readonly SnapshotManifestEntry[]): Promise<void> {
    const { databases } = this.#context;
    const locations = await mapInTimeSlices(allDatabasesTenant, offers, (offered) => {
      const kept = this.#keptFor(offered);
      return { offered, kept, localNumber: kept === undefined ? undefined : databases.numberOf(kept) };
    });
    let reserved = await databases.reserve(locations.filter(({ localNumber }) => localNumber === undefined).length);
    await mapInTimeSlices(allDatabasesTenant, locations, ({ localNumber, kept, offered }) => {
      const number = localNumber ?? reserved++;
      const keys = new DatabaseKeyBuilder(number);
      this.#databases.set(offered.reference, { offered, number, kept, keys, records: [], missing: [] });
    });
  }

  #keptFor(offered: SnapshotManifestEntry): string | undefined {
    const { catalog } = this.#context;
    if (offered.scope === 'whole') return undefined;
    if (offered.scope === 'settings') return catalog.replicaOf(offered);
    const name = catalog.nameOf(offered.reference);
    if (name === undefined) throw new Error('changes of a database that is not here');
    return name;
  }

  async take(records: readonly SnapshotKeyValue[]): Promise<void> {
    const operations: StoreOperation[] = [];
    for (const record of records) {
      const database = this.#databases.get(record.reference);
      if (database === undefined) throw new Error(`records of database ${record.reference} that was not offered`);
      const key = database.keys.ofSuffix(record.suffix);
      if (database.offered.scope === 'whole') operations.push({ kind: 'put', key, value: record.value });
      else if (databaseKeyKindOf(key) !== databaseKeyKinds.chunk) database.records.push(record);
      else if (this.#context.store.get(key) === undefined) database.missing.push(record.suffix);
    }
    if (operations.length > 0) await this.#context.store.commit(operations);
  }

  async fetchMissingChunks(fetch: FetchAttachmentChunks): Promise<void> {
    for (const { offered, missing, keys } of this.#databases.values()) {
      for (let at = 0; at < missing.length; at += chunksPerRequest) {
        const wanted = missing.slice(at, at + chunksPerRequest);
        const records = await fetch(offered.reference, wanted);
        if (records.length < wanted.length) throw new Error('an attachment that was offered is gone');
        await this.#installChunks(offered.reference, keys, records);
      }
    }
  }

  /**
   * The operations that lay the changes over the present data, which must not change meanwhile.
   * @param numbers those of the databases that are installed. Another log may have dropped or switched one of the others.
   */
  async operations(numbers: ReadonlySet<number>): Promise<readonly StoreOperation[]> {
    const operations: StoreOperation[] = [];
    const overlaid = this.placed.filter(({ number, offered }) => offered.scope !== 'whole' && numbers.has(number));
    await forEachConcurrently(overlaid, overlaidAtOnce, (database) => this.#overlay(database, operations));
    return operations;
  }

  async #overlay(database: StagedDatabase, operations: StoreOperation[]): Promise<void> {
    const { keys, offered, records } = database;
    // A database that was leaderless has graves, and a document that is written again leaves its grave.
    const hasGraves =
      offered.scope === 'changes' && (readDatabaseCounters(this.#context.store, keys).leaderless?.graves ?? 0) > 0;
    if (offered.scope === 'changes') await this.#deleteReplacedKinds(database, operations);
    const puts: StoreOperation[] = [];
    await mapInTimeSlices(allDatabasesTenant, records, ({ suffix, value }) => {
      const key = keys.ofSuffix(suffix);
      puts.push({ kind: 'put', key, value });
      if (databaseKeyKindOf(key) !== databaseKeyKinds.head) return;
      const id = documentIdOfKey(key);
      operations.push(...this.#deleteDocumentRecords(database, key));
      if (hasGraves) operations.push({ kind: 'delete', key: keys.grave(hashDocumentId(id, sha256Digest128)) });
      const listKey = conflictListKeyOf(keys, decodeDocumentHead(id, value));
      if (listKey !== undefined) puts.push({ kind: 'put', key: listKey, value: conflictListEntryEmptyValue });
    });
    for (const put of puts) operations.push(put);
  }

  /** Gives the snapshot up, and removes its records from the disk. */
  abandon(): void {
    for (const { kept, number } of this.#databases.values()) {
      if (kept === undefined) this.#context.databases.sweepLater(number);
    }
  }

  async #installChunks(
    reference: DatabaseRaftRef,
    keys: DatabaseKeyBuilder,
    records: readonly SnapshotKeyValue[],
  ): Promise<void> {
    const { catalog, databases } = this.#context;
    const name = catalog.nameOf(reference);
    if (name === undefined) throw new Error('the database was dropped meanwhile');
    const { blobs } = databases.get(name);
    for (const { suffix, value } of records) {
      const key = keys.ofSuffix(suffix);
      await blobs.installChunk(chunkSetIdOfKey(key), chunkIndexOfKey(key), value);
    }
  }

  async #deleteReplacedKinds({ keys }: StagedDatabase, operations: StoreOperation[]): Promise<void> {
    for (const kind of replacedKinds) {
      for await (const entries of this.#context.store.scan(keys.range(kind), { keysOnly: true })) {
        for (const { key } of entries) operations.push({ kind: 'delete', key });
      }
    }
  }

  /** Deletes the records that a document's present head leads to. */
  #deleteDocumentRecords({ keys }: StagedDatabase, headKey: Uint8Array): StoreOperation[] {
    const bytes = this.#context.store.get(headKey);
    if (bytes === undefined) return [];
    const { graph, id, sequence, winner } = decodeDocumentHead(documentIdOfKey(headKey), bytes);
    const bodies = graph.nodes.filter(({ stored, revision }) => stored && revision !== winner);
    return [
      keys.ofNumber(databaseKeyKinds.sequence, sequence),
      keys.ofNumber(databaseKeyKinds.conflict, sequence),
      keys.ofNumber(databaseKeyKinds.contested, sequence),
      ...bodies.map(({ revision }) => keys.body(id, revision)),
    ].map((key) => ({ kind: 'delete', key }));
  }
}
