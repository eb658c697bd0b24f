/**
 * The cluster's record of its bucket, for bucket-monitor.ts. It is a local document of `_users`, so the cluster's log and its
 * snapshots bring it to every node. No replication and no backup takes it to another cluster. It has no credential.
 */

import { failure } from '../../core/errors/errors.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { bucketRecordDocumentId } from '../../storage/database/settings-document.ts';
import type { BucketRecord } from './core/observation.ts';

export interface StoredBucketRecord {
  readonly revision: string;
  readonly record: BucketRecord;
}

export function readBucketRecord(databases: Databases): StoredBucketRecord | undefined {
  const stored = databases.has('_users') ? databases.get('_users').readLocal(bucketRecordDocumentId) : undefined;
  if (stored === undefined) return undefined;
  const record = JSON.parse(Buffer.from(stored.body).toString()) as BucketRecord;
  // An admin can write this document like any other.
  const isValid = [record.location, record.cluster, record.id].every((text) => typeof text === 'string');
  return isValid ? { revision: stored.revision, record } : undefined;
}

/** Resolves when this node can read the record. @throws TercetError `not_leader`; `conflict` if it has changed since it was read */
export async function writeBucketRecord(
  databases: Databases,
  record: BucketRecord,
  replaced: StoredBucketRecord | undefined,
): Promise<void> {
  if (!databases.has('_users')) throw failure('service_unavailable', 'The database _users is not there yet.');
  const users = databases.get('_users');
  await users.readable(bucketRecordDocumentId);
  if (readBucketRecord(databases)?.revision !== replaced?.revision)
    throw failure('conflict', 'The record of the bucket has changed meanwhile: try again.');
  const base = users.readLocal(bucketRecordDocumentId)?.revision;
  await users.writeLocal(bucketRecordDocumentId, base, Buffer.from(JSON.stringify(record)));
  await users.readable(bucketRecordDocumentId);
}
