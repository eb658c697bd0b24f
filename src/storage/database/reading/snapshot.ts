/**
 * Reads one database from a snapshot of the store, for the backup endpoint: every leaf revision with its history and attachments.
 * Nothing is read before the caller asks, and no write, compaction or deletion changes what it gets.
 */

import { formatRevisionId, type RevisionId } from '../../../core/document/graph/revision.ts';
import { revisionTreeLeavesOf } from '../../../core/document/graph/tree-projection.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { BucketContent } from '../../objects/content-objects.ts';
import { damagedValueError, isDamagedDataError } from '../../store/damaged-values.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds, documentIdOfKey } from '../../store/keys.ts';
import type { StoreEntry, StoreKeyRange, StoreReader } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { type LocalDocument, scanLocalDocuments } from '../local-documents.ts';
import type { DocumentRevision } from '../model.ts';
import { type BlobRecord, diskChunksOf, isWhollyInBucket, readBucketPart } from '../storage/blob-record.ts';
import { type DocumentHead, decodeDocumentHead, decodeJsonRecord } from '../storage/records.ts';
import { documentIdKeyRange } from './all-documents.ts';
import { type DocumentReadContext, fieldVersionsOfRevision, readOpenRevsEntryFromHead } from './reads.ts';

export interface DatabaseSnapshot {
  /** The leaves of each document come one after the other. Design documents come first, so a restore has their rules early. */
  readonly documents: AsyncIterable<DocumentRevision>;
  readonly localDocuments: AsyncIterable<readonly LocalDocument[]>;
  /** Must be called at the end, even when nothing was read. */
  close(): Promise<void>;
}

export interface DatabaseSnapshotReader extends Omit<DatabaseSnapshot, 'close'> {
  /** For readers of a part of the database. */
  readonly records: SnapshotReadContext;
  fieldVersionsOf(document: DocumentRevision): string | undefined;
  /** The content of an attachment, in chunks. @throws TercetError `damaged_data`, BucketUnavailableError */
  readBlob(blob: string): AsyncIterable<Uint8Array>;
  /** Undefined unless the whole content is in the bucket. */
  bucketContentOf(blob: string): (BucketContent & { readonly location: string }) | undefined;
}

export type SnapshotReadContext = DocumentReadContext &
  Pick<ServerDatabaseContext, 'bucket'> & { readonly store: StoreReader };

/** @param onLost is called for each document that the disk has damaged, which is then left out. Without it, reading throws. */
export function readDatabaseSnapshot(
  context: SnapshotReadContext,
  onLost?: (error: TercetError) => void,
): DatabaseSnapshotReader {
  return {
    records: context,
    documents: documentsOf(context, onLost),
    localDocuments: scanLocalDocuments(context, {}),
    fieldVersionsOf: ({ id, revision }) => fieldVersionsOfRevision(context, id, revision),
    readBlob: (blob) => chunksOf(context, blob),
    bucketContentOf(blob) {
      const location = context.bucket?.location;
      if (location === undefined) return undefined;
      const record = recordOf(context, blob);
      return isWhollyInBucket(record) ? { ...record.bucket!, location } : undefined;
    },
  };
}

export function headKeyRangesInBackupOrder(keys: DatabaseKeyBuilder): readonly StoreKeyRange[] {
  const { from, to } = keys.range(databaseKeyKinds.head);
  const designs = documentIdKeyRange(keys, databaseKeyKinds.head, {
    startKey: '_design/',
    endKey: '_design0',
    inclusiveEnd: false,
  });
  return [designs, { from, to: designs.from }, { from: designs.to, to }];
}

async function* documentsOf(context: SnapshotReadContext, onLost: ((error: TercetError) => void) | undefined) {
  const options = onLost && { onLost: ({ key }: StoreEntry) => onLost(damagedValueError(key)) };
  for (const range of headKeyRangesInBackupOrder(context.keys)) {
    for await (const chunk of context.store.scan(range, options)) {
      for (const { key, value } of chunk) {
        try {
          yield* leavesForBackup(context, decodeDocumentHead(documentIdOfKey(key), value));
        } catch (error) {
          if (onLost === undefined || !isDamagedDataError(error)) throw error;
          onLost(error as TercetError);
        }
      }
    }
  }
}

async function* chunksOf(context: SnapshotReadContext, blob: string): AsyncGenerator<Uint8Array> {
  const record = recordOf(context, blob);
  if (record.bucket !== undefined) yield* readBucketPart(context.bucket, record.bucket);
  const { count, first } = diskChunksOf(record);
  for (let index = first; index < count; index += 1)
    yield readContentValue(context, context.keys.chunk(record.chunkSet, index));
}

function recordOf(context: SnapshotReadContext, blob: string): BlobRecord {
  return decodeJsonRecord(readContentValue(context, context.keys.blob(blob)));
}

function readContentValue({ store }: SnapshotReadContext, key: Uint8Array): Uint8Array {
  const value = store.get(key);
  if (value === undefined) throw failure('not_found', 'The content of the attachment is not here.');
  return value;
}

/** The leaves of the tree, with the tombstones that end merged branches. Without these, a merged side would return as a conflict. */
export function* leavesForBackup(context: DocumentReadContext, head: DocumentHead): Generator<DocumentRevision> {
  const { graph } = head;
  const leaves = revisionTreeLeavesOf(graph, context.digest);
  /** A document may have a thousand merged branches, so the path of each ends where it meets an earlier one. */
  const emitted = new Set<RevisionId>();
  const wanted = (areDerived: boolean) =>
    leaves.filter(({ derivedFrom }) => (derivedFrom !== undefined) === areDerived).map(({ revision }) => revision);
  for (const areDerived of leaves.length > graph.leaves.length ? [false, true] : [false]) {
    const options = { path: true, pathUntil: areDerived ? emitted : undefined };
    for (const revision of wanted(areDerived)) {
      const leaf = readOpenRevsEntryFromHead(context, head, revision, options);
      if (leaf.kind !== 'found') continue;
      const { ids, start } = leaf.document.path!;
      if (leaves.length > 1)
        for (const [back, digest] of ids.entries()) emitted.add(formatRevisionId(start - back, digest));
      yield leaf.document;
    }
  }
}
