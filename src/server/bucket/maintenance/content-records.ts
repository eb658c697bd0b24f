/**
 * Reads the records of large contents from a node's store, for member-tasks.ts. It goes by keys and not by the catalog, so it also
 * finds those of copies, of staged snapshots and of both logs. Hints and revisions in quarantine have no records of their own: they
 * use those of a database.
 */

import { allDatabasesTenant, mapInTimeSlices, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { bucketPartOfRaftCommand } from '../../../replication/log/catalog/raft-commands.ts';
import { clusterRaftGroupNumber, regionRaftGroupNumber } from '../../../replication/log/group/group-numbers.ts';
import { decodeStoredLogCommand, raftLogKeyRange } from '../../../replication/log/group/log-storage.ts';
import type {
  ContentPlace,
  ContentRecordPage,
  ContentRecordRow,
} from '../../../replication/services/bucket-maintenance.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { type BlobRecord, isWhollyInBucket } from '../../../storage/database/storage/blob-record.ts';
import { decodeJsonRecord } from '../../../storage/database/storage/records.ts';
import { bucketChunkBytes } from '../../../storage/objects/content-objects.ts';
import { describeStoreKey } from '../../../storage/store/damaged-values.ts';
import {
  appliedLogPositionKey,
  blobDigestOfKey,
  DatabaseKeyBuilder,
  databaseKeyKindOf,
  databaseKeyKinds,
  databaseKeyRange,
  databaseNumberOfKey,
  successorKey,
} from '../../../storage/store/keys.ts';
import type { StoreEntry, StoreKeyRange, StoreOperation, StoreReader } from '../../../storage/store/store.ts';

/** A page ends after so many records and ranges, whether or not they give rows. */
export const recordsPerPage = 2_000;
const allDatabasesEnd = databaseKeyRange(0xffff_ffff).from;

interface RecordSource {
  readonly range: StoreKeyRange;
  readonly rowOf: (entry: StoreEntry) => ContentRecordRow | undefined;
  readonly database?: string | undefined;
}

/** @param after the `next` of the page before */
export async function readContentRecords(
  databases: Databases,
  { after = '00', place }: { readonly place: ContentPlace; readonly after?: string | undefined },
): Promise<ContentRecordPage> {
  const rows: ContentRecordRow[] = [];
  const damaged: string[] = [];
  const start = Buffer.from(after, 'hex');
  let left = recordsPerPage;
  const pageUpTo = (key: Uint8Array) => ({ rows, damaged, next: Buffer.from(key).toString('hex') });
  for await (const { database, range, rowOf } of sourcesFrom(databases, start, place)) {
    if (Buffer.compare(range.to, start) <= 0) continue;
    const from = Buffer.compare(range.from, start) < 0 ? start : range.from;
    const onLost = ({ key }: StoreEntry) =>
      void damaged.push(`${describeStoreKey(key)}${database === undefined ? '' : ` of ${database}`}`);
    for await (const entries of databases.store.scan({ from, to: range.to }, { onLost })) {
      for (const entry of entries) {
        const row = rowOf(entry);
        if (row !== undefined) rows.push(row);
        if (--left <= 0) return pageUpTo(successorKey(entry.key));
      }
      await yieldIfTimeSliceOver(allDatabasesTenant);
    }
    if (--left <= 0) return pageUpTo(range.to);
  }
  return { rows, damaged };
}

/** The names in the bucket that a commit has brought into databases. */
export function bucketNamesOfOperations(operations: readonly StoreOperation[]): string[] {
  return operations.flatMap((operation) => {
    const isRecord = databaseNumberOfKey(operation.key) && databaseKeyKindOf(operation.key) === databaseKeyKinds.blob;
    if (!isRecord || operation.kind !== 'put') return [];
    return decodeJsonRecord<BlobRecord>(operation.value).bucket?.name ?? [];
  });
}

/** In the order of their keys. */
async function* sourcesFrom(
  databases: Databases,
  start: Uint8Array,
  place: ContentPlace,
): AsyncGenerator<RecordSource> {
  const { store } = databases;
  const numbered = (name: string) => [databases.has(name) ? databases.numberOf(name) : 0, name] as const;
  const names = new Map(await mapInTimeSlices(allDatabasesTenant, databases.names(), numbered));
  const first = databaseNumberOfKey(start) ?? (Buffer.compare(start, allDatabasesEnd) < 0 ? 0 : 0xffff_ffff);
  for (let number = await usedNumberFrom(store, first); number !== undefined;) {
    yield databaseSource(number, names.get(number), place);
    number = names.has(number + 1) ? number + 1 : await usedNumberFrom(store, number + 1);
  }
  if (place === 'bucket')
    for (const group of [clusterRaftGroupNumber, regionRaftGroupNumber]) yield logSource(store, group);
}

async function usedNumberFrom(store: StoreReader, number: number): Promise<number | undefined> {
  const range = { from: databaseKeyRange(number).from, to: allDatabasesEnd };
  for await (const [entry] of store.scan(range, { keysOnly: true, limit: 1 }))
    if (entry !== undefined) return databaseNumberOfKey(entry.key);
  return undefined;
}

function databaseSource(number: number, database: string | undefined, place: ContentPlace): RecordSource {
  const rowOf = ({ key, value }: StoreEntry): ContentRecordRow | undefined => {
    const record = decodeJsonRecord<BlobRecord>(value);
    const [length, name] = [record.length, record.bucket?.name];
    if (place === 'bucket' ? name === undefined : length <= bucketChunkBytes || isWhollyInBucket(record))
      return undefined;
    if (database !== undefined) return { holder: 'database', database, blob: blobDigestOfKey(key), length, name };
    return place === 'bucket' ? { holder: 'copy', name: name! } : undefined;
  };
  return { range: new DatabaseKeyBuilder(number).range(databaseKeyKinds.blob), rowOf, database };
}

function logSource(store: StoreReader, group: number): RecordSource {
  const position = store.get(appliedLogPositionKey(group));
  const applied = position === undefined ? 0 : decodeJsonRecord<{ readonly index: number }>(position).index;
  const rowOf = (entry: StoreEntry): ContentRecordRow | undefined => {
    const stored = decodeStoredLogCommand(entry);
    const bucket = stored && bucketPartOfRaftCommand(stored.command);
    if (bucket === undefined) return undefined;
    const isApplied = stored?.index !== undefined && stored.index <= applied;
    return { holder: isApplied ? 'applied_entry' : 'waiting_entry', name: bucket.name };
  };
  return { range: raftLogKeyRange(group), rowOf };
}
