/**
 * Measures the bytes that a database has in the store before compression, with attachments, for its storage quota.
 *
 * A deletion often stores more than it frees. The tombstone has one more revision, and may keep the body. Under a rule that merges,
 * it also has a version vector for each field that it removed, and the outline of its parent: 85 bytes for the 6 of `"a":1,`. So
 * only a part of a deleted document counts, which is chosen to be well below the bytes of any document before its deletion.
 */

import { readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  blobDigestOfKey,
  databaseKeyKindOf,
  databaseKeyKinds,
  parseRevisionKey,
  sequenceOrBucketOfStoreKey,
} from '../../store/keys.ts';
import type { StoreEntry, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { readDocumentHeadRecord } from '../reading/reads.ts';
import { storedBlobBytes } from './blobs.ts';
import { attachmentStubsOfKeyValuePair } from './compaction.ts';
import { type DocumentHeadSummary, decodeChangesFeedRecord, decodeDocumentHeadSummary } from './records.ts';

/** Each byte is in one part. A content that several documents name is in the first of their parts. */
const noUsage = {
  /** Live documents with their old revisions, revisions in quarantine, and the settings. */
  documents: 0,
  attachments: 0,
  local: 0,
  /** The part that counts of documents that were deleted lately, with the attachments that they still name. */
  deleted: 0,
  /** Earlier deletions, and a replica's own records, which no user can free. */
  exempt: 0,
  /** Contents that no revision names. */
  unnamed: 0,
};
export type DatabaseStorageUsage = Readonly<typeof noUsage>;
export const emptyStorageUsage: DatabaseStorageUsage = noUsage;

type Part = keyof DatabaseStorageUsage;
const parts = Object.keys(noUsage) as Part[];

const deletedWeight = 1 / 4;
export const deletedFieldVersionsWeight = 1 / 32;

type UsageContext = Pick<ServerDatabaseContext, 'keys' | 'range' | 'store'>;

/** At most what a batch adds to the usage. */
export function bytesWrittenByOperations(operations: readonly StoreOperation[]): number {
  let bytes = 0;
  for (const each of operations)
    if (each.kind === 'put') bytes += each.key.length + each.value.length + (each.tail?.length ?? 0);
  return bytes;
}

/**
 * Reads one snapshot, which is taken at the call.
 * @param held contents that count as named
 * @param exemptThrough the last place in the changes feed at which a deletion is exempt
 */
export async function measureStorageUsage(
  context: UsageContext,
  held: ReadonlySet<string>,
  exemptThrough: number,
): Promise<DatabaseStorageUsage> {
  const usage = { ...noUsage };
  const contents = new Map<string, { readonly bytes: number; part: Part }>();
  // Only chunks and exempt records lie before the records of contents. A value that the disk lost must not stop all writes.
  const records = { from: context.keys.range(databaseKeyKinds.blob).from, to: context.range.to };
  for await (const entries of context.store.scan(records, { onLost: () => {} })) {
    for (const entry of entries) {
      const { key, value } = entry;
      if (databaseKeyKindOf(key) === databaseKeyKinds.blob) {
        const blob = blobDigestOfKey(key);
        contents.set(blob, { bytes: storedBlobBytes(value), part: held.has(blob) ? 'attachments' : 'unnamed' });
        continue;
      }
      const part = partOf(context, entry, exemptThrough);
      usage[part] += (key.length + value.length) * weightOf(part, databaseKeyKindOf(key));
      if (contents.size === 0) continue;
      const namedAs = part === 'documents' ? 'attachments' : part;
      for (const { blob } of attachmentStubsOfKeyValuePair(entry)) {
        const content = contents.get(blob);
        if (content !== undefined && parts.indexOf(namedAs) < parts.indexOf(content.part)) content.part = namedAs;
      }
    }
  }
  for (const { bytes, part } of contents.values()) usage[part] += bytes * weightOf(part, databaseKeyKinds.blob);
  return { ...usage, deleted: Math.ceil(usage.deleted) };
}

function weightOf(part: Part, kind: number | undefined): number {
  if (part !== 'deleted') return 1;
  return kind === databaseKeyKinds.fieldVersions ? deletedFieldVersionsWeight : deletedWeight;
}

function partOf(context: UsageContext, { key, value }: StoreEntry, exemptThrough: number): Part {
  const partOfDocument = ({ deleted, sequence }: Omit<DocumentHeadSummary, 'winner'>) => {
    if (!deleted) return 'documents';
    return sequence > exemptThrough ? 'deleted' : 'exempt';
  };
  switch (databaseKeyKindOf(key)) {
    case databaseKeyKinds.head:
      return partOfDocument(decodeDocumentHeadSummary(value));
    case databaseKeyKinds.sequence:
      return partOfDocument({ ...decodeChangesFeedRecord(value), sequence: sequenceOrBucketOfStoreKey(key) });
    case databaseKeyKinds.body:
    case databaseKeyKinds.fieldVersions: {
      const head = readUnlessDamaged(() => readDocumentHeadRecord(context, parseRevisionKey(key).id));
      return head === undefined ? 'documents' : partOfDocument(decodeDocumentHeadSummary(head));
    }
    case databaseKeyKinds.local:
      return 'local';
    case databaseKeyKinds.quarantine:
    case databaseKeyKinds.settings:
      return 'documents';
    default:
      return 'exempt';
  }
}
