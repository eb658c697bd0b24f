/**
 * Tells a sweep whether a leaf still names a content, without reading the whole database. An index has a key for each
 * content and each document that names it. The sweep first brings it up to the end of the changes feed:
 *
 *     feed      … 40 │ 41 cat   42 dog                    indexed through 40: cat and dog are read
 *     index     9f86… cat    9f86… mouse    c3ab… dog     9f86… stays if a leaf of cat or mouse names it now
 *
 * The index follows the feed and not the writes, so it is complete whichever release or snapshot made the records. It may
 * say too much, so each key is checked against its document. A write that drops a content deletes its key.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  contentReferenceKey,
  contentReferenceKeyRange,
  contentReferencePositionKey,
  databaseKeyKinds,
  documentIdOfContentReferenceKey,
  sequenceOrBucketOfStoreKey,
} from '../../store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { decodeQuarantinedRevival } from '../leaderless/quarantine.ts';
import { readDocumentHeadRecord, readRevisionBody } from '../reading/reads.ts';
import {
  decodeChangesFeedRecord,
  decodeDocumentHead,
  decodeJsonRecord,
  decodeSoleLeafRevision,
  decodeWinnerBody,
  putJsonRecordOperation,
} from './records.ts';

type ReferenceContext = ServerDatabaseContext & { readonly stopped: () => boolean };

const emptyValue = new Uint8Array(0);
const changesPerCommit = 1_000;

/**
 * Those of the blobs that a leaf or a revision in quarantine names. All of them once the database has stopped.
 * @throws TercetError `damaged_data` when a document that may name them cannot be read
 */
export async function findNamedBlobs(context: ReferenceContext, blobs: readonly string[]): Promise<Set<string>> {
  const { keys, stopped, store } = context;
  const named = new Set<string>();
  if (blobs.length === 0) return named;
  await indexChanges(context);
  for (const blob of blobs) if (stopped() || (await isNamedByLeaf(context, blob))) named.add(blob);
  for await (const entries of store.scan(keys.range(databaseKeyKinds.quarantine))) {
    for (const { key, value } of entries)
      for (const { blob } of decodeQuarantinedRevival(key, value).attachments) named.add(blob);
  }
  return named;
}

/** The attachments with this content in leaves and in quarantine. @throws as {@link findNamedBlobs} */
export async function findAttachmentsOfBlob(context: ReferenceContext, blob: string) {
  const { keys, store } = context;
  const found: { readonly id: string; readonly name: string }[] = [];
  const add = (id: string, stubs: readonly AttachmentStub[]) => {
    for (const stub of stubs) if (stub.blob === blob) found.push({ id, name: stub.name });
  };
  await indexChanges(context);
  for await (const entries of store.scan(contentReferenceKeyRange(keys.number, blob), { keysOnly: true })) {
    for (const { key } of entries) {
      const id = documentIdOfContentReferenceKey(key);
      add(id, stubsOfLeaves(context, id));
      await yieldIfTimeSliceOver(`database:${context.name}`);
    }
  }
  for await (const entries of store.scan(keys.range(databaseKeyKinds.quarantine))) {
    for (const { attachments, id } of entries.map(({ key, value }) => decodeQuarantinedRevival(key, value)))
      add(id, attachments);
  }
  return found;
}

/** Makes the next sweep read the feed from its beginning. */
export function rewindContentReferences({ keys, store }: ServerDatabaseContext): readonly StoreOperation[] {
  return hasIndex(store, keys.number) ? [putJsonRecordOperation(contentReferencePositionKey(keys.number), 0)] : [];
}

export async function deleteContentReferences(store: KeyValueStore, number: number): Promise<boolean> {
  if (!hasIndex(store, number)) return false;
  // The position is the first key. It goes last, so that the next start finds the rest after a crash.
  for await (const entries of store.scan(contentReferenceKeyRange(number), { keysOnly: true, reverse: true }))
    await store.commit(entries.map(({ key }) => ({ kind: 'delete', key })));
  return true;
}

function hasIndex(store: KeyValueStore, number: number): boolean {
  return readUnlessDamaged(() => store.get(contentReferencePositionKey(number)) === undefined) !== true;
}

async function indexChanges(context: ReferenceContext): Promise<void> {
  const { keys, name, stopped, store } = context;
  const positionKey = contentReferencePositionKey(keys.number);
  const stored = readUnlessDamaged(() => store.get(positionKey));
  const from = keys.ofNumber(
    databaseKeyKinds.sequence,
    (stored === undefined ? 0 : decodeJsonRecord<number>(stored)) + 1,
  );
  for await (const entries of store.scan(keys.range(databaseKeyKinds.sequence, from))) {
    for (let at = 0; at < entries.length; at += changesPerCommit) {
      const part = entries.slice(at, at + changesPerCommit);
      const operations = [putJsonRecordOperation(positionKey, sequenceOrBucketOfStoreKey(part.at(-1)!.key))];
      for (const { value } of part) {
        const { id } = decodeChangesFeedRecord(value);
        for (const { blob } of stubsOfLeaves(context, id))
          operations.push({ kind: 'put', key: contentReferenceKey(keys.number, blob, id), value: emptyValue });
        const pause = yieldIfTimeSliceOver(`database:${name}`);
        if (pause !== undefined) await pause;
      }
      if (stopped()) return;
      await store.commit(operations);
    }
  }
}

async function isNamedByLeaf(context: ReferenceContext, blob: string): Promise<boolean> {
  const { keys, name, store } = context;
  for await (const entries of store.scan(contentReferenceKeyRange(keys.number, blob), { keysOnly: true })) {
    for (const { key } of entries) {
      if (stubsOfLeaves(context, documentIdOfContentReferenceKey(key)).some((stub) => stub.blob === blob)) return true;
      // A write that names the content again comes later in the feed than the position of the index.
      await store.commit([{ kind: 'delete', key }]);
    }
  }
  await yieldIfTimeSliceOver(`database:${name}`);
  return false;
}

function stubsOfLeaves(context: ServerDatabaseContext, id: string): readonly AttachmentStub[] {
  const record = readDocumentHeadRecord(context, id);
  if (record === undefined) return [];
  const head = decodeSoleLeafRevision(record) === undefined ? decodeDocumentHead(id, record) : undefined;
  const leaves = head?.graph.leaves.map(({ revision }) => readRevisionBody(context, head, revision));
  return (leaves ?? [decodeWinnerBody(record)]).flatMap((leaf) => leaf?.attachments ?? []);
}
