/**
 * Reads, writes and lists local documents (`_local/…`), for `Database` and the write paths. They have no history, and
 * CouchDB's replication does not copy them. Replicators keep their checkpoints in them.
 */

import { failure } from '../../core/errors/errors.ts';
import { readUnlessDamaged } from '../store/damaged-values.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds, documentIdOfKey } from '../store/keys.ts';
import type { StoreReader, StoreScanOptions } from '../store/store.ts';
import { isReplicationCheckpoint } from './backup/backed-up-locals.ts';
import type { DatabaseStoreAndKeyBuilder } from './context.ts';
import type { AllDocumentsQuery } from './model.ts';
import { documentIdKeyRange } from './reading/all-documents.ts';
import type { WriteBatch } from './writing/write-batch.ts';
import type { LocalDocumentUpdate } from './writing/write-path.ts';

export interface LocalDocument {
  readonly id: string;
  /** `0-1`, `0-2`, …: the number of times that it was written. */
  readonly revision: string;
  /** A canonical JSON object in UTF-8. */
  readonly body: Uint8Array;
}

export type LocalDocumentsQuery = Pick<
  AllDocumentsQuery,
  'startKey' | 'endKey' | 'inclusiveEnd' | 'descending' | 'skip' | 'limit'
>;

const countMax = 0xffff_ffff;
/**
 * The greatest count that is taken over from another replica. No document was really written more often, and a greater
 * count would soon leave no new revision to change to.
 */
const countKnownMax = 0x7fff_ffff;

type LocalVersion = Omit<LocalDocument, 'body'> & { readonly body: Uint8Array | undefined };

export function readLocalDocument(
  { store, keys }: { readonly store: StoreReader; readonly keys: DatabaseKeyBuilder },
  id: string,
): LocalDocument | undefined {
  const record = store.get(keys.ofText(databaseKeyKinds.local, id));
  return record === undefined ? undefined : decodeLocalDocument(id, record);
}

/**
 * Writes a local document within a batch, or deletes it when there is no body. Returns the new revision.
 *
 * @throws TercetError `conflict` when `base` is not the current revision, or is impossible; `not_found` when there is
 * nothing to delete
 */
export function applyLocalDocumentUpdate(
  batch: WriteBatch,
  context: DatabaseStoreAndKeyBuilder,
  write: LocalDocumentUpdate,
): string {
  const key = context.keys.ofText(databaseKeyKinds.local, write.id);
  const current = readInBatch(batch, context, write.id);
  if (write.body === undefined && current === undefined) throw failure('not_found', 'missing');
  const [before = 0, known = 0] = [current?.revision, write.base].map((one) => (one === undefined ? 0 : countOf(one)));
  if (write.replaces === undefined && current?.revision !== write.base) throw failure('conflict');
  if (write.replaces === 'older' && !isNewerLocalDocument({ ...write, revision: `0-${known + 1}` }, current))
    throw failure('conflict');
  recordChangeForBackups(batch, context, write);
  if (write.body === undefined) {
    batch.add({ kind: 'delete', key });
    return '0-0';
  }
  // The client may know a later revision from another replica. The new one must be later than that too.
  if (known > Math.max(before, countKnownMax)) throw failure('conflict');
  const count = Math.min(Math.max(before, known) + 1, countMax);
  batch.add({ kind: 'put', key, value: encodeLocalDocument(count, write.body) });
  return `0-${count}`;
}

/** Writes or deletes as another replica decided, without checking the present revision. */
export function putLocalDocument(
  batch: WriteBatch,
  context: DatabaseStoreAndKeyBuilder,
  { body, id, revision }: LocalVersion,
): void {
  const key = context.keys.ofText(databaseKeyKinds.local, id);
  recordChangeForBackups(batch, context, { id, body });
  if (body === undefined) batch.add({ kind: 'delete', key });
  else batch.add({ kind: 'put', key, value: encodeLocalDocument(countOf(revision), body) });
}

/** Most writes bring a checkpoint in place of a checkpoint, and a backup has neither. */
function recordChangeForBackups(
  batch: WriteBatch,
  context: DatabaseStoreAndKeyBuilder,
  { body, id }: Pick<LocalVersion, 'body' | 'id'>,
): void {
  const isUnseen =
    body !== undefined &&
    isReplicationCheckpoint(body) &&
    isReplicationCheckpoint(readInBatch(batch, context, id)?.body ?? body);
  if (!isUnseen) batch.recordUnlistedChange(id);
}

/** Takes over another replica's version, or its deletion, if that is later than the one here. */
export function putLocalDocumentIfNewer(
  batch: WriteBatch,
  context: DatabaseStoreAndKeyBuilder,
  version: LocalVersion,
): void {
  if (isNewerLocalDocument(version, readInBatch(batch, context, version.id))) putLocalDocument(batch, context, version);
}

/** The version that was written more often is later. Of two that were written equally often, it is the one with the greater text. */
export function isNewerLocalDocument(version: LocalVersion, present: LocalDocument | undefined): boolean {
  if (present === undefined && version.body === undefined) return false;
  const [count, countHere] = [countOf(version.revision), present === undefined ? 0 : countOf(present.revision)];
  const isGreater = version.body === undefined || Buffer.compare(version.body, present?.body ?? noBytes) > 0;
  return count > countHere || (count === countHere && isGreater);
}

export function previousLocalDocumentRevision(revision: string): string {
  return `0-${Math.min(countOf(revision) - 1, countKnownMax)}`;
}

const noBytes = new Uint8Array(0);

/** The document with the changes of earlier work in this batch. */
function readInBatch(
  batch: WriteBatch,
  { keys, store }: DatabaseStoreAndKeyBuilder,
  id: string,
): LocalDocument | undefined {
  const key = keys.ofText(databaseKeyKinds.local, id);
  const pending = batch.added(key);
  // A document that the disk lost is replaced like one that never existed.
  const committed = pending === undefined ? readUnlessDamaged(() => store.get(key)) : undefined;
  const stored = pending?.kind === 'put' ? pending.value : committed;
  return stored === undefined ? undefined : decodeLocalDocument(id, stored);
}

function countOf(revision: string): number {
  return Number(revision.slice(2));
}

export async function* scanLocalDocuments(
  { store, keys }: { readonly store: StoreReader; readonly keys: DatabaseKeyBuilder },
  query: LocalDocumentsQuery,
  options: Pick<StoreScanOptions, 'onLost'> = {},
): AsyncIterable<readonly LocalDocument[]> {
  let skip = query.skip ?? 0;
  let left = query.limit ?? Number.POSITIVE_INFINITY;
  if (left <= 0) return;
  const range = documentIdKeyRange(keys, databaseKeyKinds.local, query);
  for await (const entries of store.scan(range, { ...options, reverse: query.descending === true })) {
    const skipped = Math.min(skip, entries.length);
    skip -= skipped;
    const documents = entries
      .slice(skipped, skipped + Math.min(left, entries.length))
      .map(({ key, value }) => decodeLocalDocument(documentIdOfKey(key), value));
    left -= documents.length;
    if (documents.length > 0) yield documents;
    if (left === 0) return;
  }
}

function encodeLocalDocument(count: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(4 + body.length);
  new DataView(bytes.buffer).setUint32(0, count);
  bytes.set(body, 4);
  return bytes;
}

export function decodeLocalDocument(id: string, record: Uint8Array): LocalDocument {
  const count = new DataView(record.buffer, record.byteOffset).getUint32(0);
  return { id, revision: `0-${count}`, body: record.subarray(4) };
}
