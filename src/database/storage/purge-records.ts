/**
 * Records which revisions of which documents the latest `_purge` requests removed. The write path adds the records, and
 * the HTTP endpoints read them for `_purged_infos` and for devices that sync.
 */

import type { RevisionId } from '../../document/graph/revision.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds } from '../../store/keys.ts';
import type { DatabaseScanContext } from '../reading/reads.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';

export interface PurgeRecord {
  readonly id: string;
  readonly revisions: readonly RevisionId[];
}

/** @param limit the number of records that are kept */
export function recordPurge(batch: WriteBatch, keys: DatabaseKeyBuilder, record: PurgeRecord, limit: number): void {
  const sequence = batch.nextPurgeSequence();
  batch.add(putJsonRecordOperation(keys.ofNumber(databaseKeyKinds.purge, sequence), record));
  const forgotten = sequence - limit;
  if (forgotten > 0) batch.add({ kind: 'delete', key: keys.ofNumber(databaseKeyKinds.purge, forgotten) });
}

/** Deletes records when the limit has become lower. */
export function trimPurgeRecords(
  batch: WriteBatch,
  keys: DatabaseKeyBuilder,
  { before, now }: { readonly before: number; readonly now: number },
): void {
  const newest = batch.purgeSequence;
  for (let sequence = Math.max(1, newest - before + 1); sequence <= newest - now; sequence += 1) {
    batch.add({ kind: 'delete', key: keys.ofNumber(databaseKeyKinds.purge, sequence) });
  }
}

/** The records, oldest first. */
export async function* readPurgeRecords({ keys, store }: DatabaseScanContext): AsyncIterable<readonly PurgeRecord[]> {
  for await (const entries of store.scan(keys.range(databaseKeyKinds.purge))) {
    yield entries.map(({ value }) => decodeJsonRecord<PurgeRecord>(value));
  }
}
