/**
 * Finds out whether a database has changed since a lagging Raft member last applied an entry, and collects the documents that
 * have. SnapshotSource uses it on the node that has the data, and SnapshotFetcher describes its own replicas with it.
 *
 *     by-sequence index   … 40 │ 42 b   43 c   44 a         since 40: all records of b, c and a
 *
 * Left out: purges, which leave no trace in the index. After a purge the whole database has to be sent.
 */

import { highestGenerationOf } from '../../../core/document/graph/revision-graph.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { allDatabasesTenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { DatabaseReplicationConfig } from '../../../storage/database/model.ts';
import { decodeChangesFeedRecord, decodeDocumentHead } from '../../../storage/database/storage/records.ts';
import { stemmableGenerationMax } from '../../../storage/database/storage/stemmed-revisions.ts';
import { type DatabaseCounters, emptyDatabaseCounters } from '../../../storage/database/writing/write-batch.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import {
  type DatabaseKeyBuilder,
  databaseKeyKinds,
  stripDatabaseKeyPrefix,
  successorKey,
} from '../../../storage/store/keys.ts';
import type { StoreReader } from '../../../storage/store/store.ts';
import type { RaftGroupDatabases } from '../catalog/group-databases.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { toClusterWideStrategyChoice } from '../catalog/replication-choice.ts';
import { type DeltaSnapshotStartPosition, type SnapshotKeyValue, snapshotRecordByteLength } from './snapshot-codec.ts';

/** A database of a group, with the facts that memory had of it at one moment. */
export interface SnapshotSourceDatabase {
  readonly reference: DatabaseRaftRef;
  readonly database: Database;
  readonly keys: DatabaseKeyBuilder;
  readonly replication: DatabaseReplicationConfig;
  readonly counters: DatabaseCounters;
  /** Whether the group's log carries the content. */
  readonly isLogged: boolean;
}

export interface CollectedChanges {
  readonly records: readonly SnapshotKeyValue[];
  readonly bytes: number;
}

export function describeSnapshotSourceDatabase(
  { catalog, databases }: { readonly catalog: RaftGroupDatabases; readonly databases: Databases },
  reference: DatabaseRaftRef,
  name: string,
): SnapshotSourceDatabase {
  const database = databases.get(name);
  const { counters } = database;
  const { keys } = database.batchContext;
  const replication = databases.replication(name);
  return { reference, database, keys, replication, counters, isLogged: catalog.logsContentOf(name) };
}

export function snapshotIdentityOf({ database, replication }: SnapshotSourceDatabase): string {
  return 'identity' in replication ? replication.identity : database.incarnation;
}

/**
 * Covers everything but content that entries change in a database: identity, strategy and settings. Undefined: the disk damaged
 * the settings.
 */
export function digestOfDatabaseSetup(store: StoreReader, source: SnapshotSourceDatabase): string | undefined {
  const key = source.keys.single(databaseKeyKinds.settings);
  const choice = JSON.stringify(toClusterWideStrategyChoice(source.replication));
  const record = Buffer.from(`${snapshotIdentityOf(source)} ${choice} `);
  return readUnlessDamaged(() => sha256Digest128(Buffer.concat([record, store.get(key) ?? new Uint8Array()])));
}

/**
 * Whether a replica that has applied the log through `applied` lacks nothing. Its sequence alone would not tell, because local
 * documents and attachments take none.
 */
export function isReplicaUnchanged(
  store: StoreReader,
  source: SnapshotSourceDatabase,
  { applied, position }: { readonly applied: number; readonly position: DeltaSnapshotStartPosition },
): boolean {
  const { lastBlobEntry = 0, lastEntry = 0, lastSequence, purgeSequence } = source.counters;
  const hasContent =
    Math.max(lastEntry, lastBlobEntry) <= applied &&
    lastSequence === position.sequence &&
    purgeSequence === position.purgeSequence;
  if (source.isLogged && !hasContent) return false;
  return position.setup !== undefined && position.setup === digestOfDatabaseSetup(store, source);
}

export function readDatabaseCounters(store: StoreReader, keys: DatabaseKeyBuilder): DatabaseCounters {
  const bytes = store.get(keys.single(databaseKeyKinds.counters));
  return bytes === undefined ? emptyDatabaseCounters : (JSON.parse(Buffer.from(bytes).toString()) as DatabaseCounters);
}

/** A text that is equal for equal replicas. */
export function databaseCountersFingerprint({ documents, purgeSequence, tombstones }: DatabaseCounters): string {
  return `${documents} ${tombstones} ${purgeSequence}`;
}

/**
 * All records of the documents that changed after a position. Undefined: changes are not enough, because documents were purged or
 * the asking node has changes that were never here, or they take more than `bytesMax`.
 */
export async function collectChangedDocuments(
  snapshot: StoreReader,
  source: SnapshotSourceDatabase,
  { bytesMax, since }: { readonly bytesMax: number; readonly since: DeltaSnapshotStartPosition },
): Promise<CollectedChanges | undefined> {
  const { keys } = source;
  const { lastSequence, purgeSequence } = readDatabaseCounters(snapshot, keys);
  if (lastSequence < since.sequence || purgeSequence !== since.purgeSequence) return undefined;
  const records: SnapshotKeyValue[] = [];
  let bytes = 0;
  const from = successorKey(keys.ofNumber(databaseKeyKinds.sequence, since.sequence));
  const chunks = lastSequence === since.sequence ? [] : snapshot.scan(keys.range(databaseKeyKinds.sequence, from));
  for await (const entries of chunks) {
    for (const { value } of entries) {
      for await (const record of recordsOfDocument(snapshot, source, decodeChangesFeedRecord(value).id)) {
        records.push(record);
        bytes += snapshotRecordByteLength(record);
        if (bytes > bytesMax) return undefined;
      }
      const pause = yieldIfTimeSliceOver(allDatabasesTenant);
      if (pause !== undefined) await pause;
    }
  }
  return { records, bytes };
}

async function* recordsOfDocument(
  snapshot: StoreReader,
  { database, keys, reference }: SnapshotSourceDatabase,
  id: string,
): AsyncGenerator<SnapshotKeyValue> {
  const recordOf = (key: Uint8Array, value = snapshot.get(key)) => {
    if (value === undefined) throw new Error(`a record of a document of database ${reference} is missing`);
    return { reference, suffix: stripDatabaseKeyPrefix(key), value };
  };
  const headKey = keys.ofText(databaseKeyKinds.head, id);
  const head = snapshot.get(headKey);
  if (head === undefined) return;
  const { graph, sequence, winner } = decodeDocumentHead(id, head);
  yield recordOf(headKey, head);
  yield recordOf(keys.ofNumber(databaseKeyKinds.sequence, sequence));
  for (const { revision, stored } of graph.nodes) {
    if (stored && revision !== winner) yield recordOf(keys.body(id, revision));
    if (!database.keepsFieldVersions) continue;
    const key = keys.fieldVersions(id, revision);
    const versions = readUnlessDamaged(() => snapshot.get(key));
    if (versions !== undefined) yield recordOf(key, versions);
  }
  // The follower may lead its region when another region returns with an old leaf.
  if (stemmableGenerationMax(highestGenerationOf(graph), database.revisionsLimit()) < 1) return;
  for await (const entries of snapshot.scan(keys.stemmedOf(id), { onLost: () => {} }))
    for (const { key, value } of entries) yield recordOf(key, value);
}
