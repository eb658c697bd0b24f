/**
 * Lists the deleted documents of a leaderless database in the order of the changes feed, with the time of each
 * deletion. The tombstone collector of anti-entropy then decides which of them may be garbage-collected.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import { databaseKeyKinds, sequenceOrBucketOfStoreKey } from '../../store/keys.ts';
import { readLeafRevisionsWithHistory } from '../reading/full-revisions.ts';
import type { DatabaseScanContext, DocumentReadContext } from '../reading/reads.ts';
import { decodeChangesFeedRecord } from '../storage/records.ts';

export interface TombstonedDocument {
  readonly id: string;
  /** The document's place in the changes feed. */
  readonly sequence: number;
  readonly leaves: readonly RevisionId[];
  /** The wall-clock time of the last deletion, in milliseconds. Undefined: there is none, or a client brought one without a time. */
  readonly deletedAtMs: number | undefined;
}

export interface TombstoneScanQuery {
  readonly after: number;
  readonly through: number;
  /** The number of entries of the feed to read, including those of documents that are not deleted. */
  readonly limit: number;
}

export interface TombstoneScanResult {
  readonly dead: readonly TombstonedDocument[];
  /** The place up to which the feed was read. */
  readonly through: number;
}

export async function scanTombstones(
  context: DatabaseScanContext,
  { after, limit, through }: TombstoneScanQuery,
): Promise<TombstoneScanResult> {
  const { keys, store } = context;
  const keyAt = (sequence: number) => keys.ofNumber(databaseKeyKinds.sequence, sequence);
  const range = keys.range(databaseKeyKinds.sequence, keyAt(after + 1), keyAt(through + 1));
  const dead: TombstonedDocument[] = [];
  let examined = 0;
  let last = after;
  for await (const entries of store.scan(range, { limit })) {
    for (const { key, value } of entries) {
      examined += 1;
      last = sequenceOrBucketOfStoreKey(key);
      const { deleted, id } = decodeChangesFeedRecord(value);
      if (deleted) dead.push(readTombstonedDocument(context, id, last));
    }
  }
  return { dead, through: examined < limit ? Math.max(after, through) : last };
}

function readTombstonedDocument(context: DocumentReadContext, id: string, sequence: number): TombstonedDocument {
  const revisions = readLeafRevisionsWithHistory(context, id, 'all');
  // Derived tombstones only end the branches of a merge, so they are no deletions. If no other leaf is here, the merge is still to come.
  const deletions = revisions.filter(({ revision }) => !looksLikeDerivedTombstone(revision));
  const times = deletions.map(({ stamp }) => stamp && (parseHlcStampAuthor(stamp).arrivedMs ?? stamp.ms));
  const isTimed = times.length > 0 && times.every((ms) => ms !== undefined);
  const deletedAtMs = isTimed ? Math.max(...times) : undefined;
  return { id, sequence, leaves: revisions.map(({ revision }) => revision), deletedAtMs };
}
