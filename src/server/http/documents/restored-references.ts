/**
 * Lets a restored attachment refer to objects that the cluster's bucket has already, for the handler of `_restore`. The command first
 * has a node read the content, and then sends its digests in place of its bytes.
 *
 * 1. A record names only objects that no sweep is about to delete: the cluster owns the bucket, and no sweep has noted the content.
 *    A note that comes later is at least a day ahead of the deletion (objects/bucket-sweep.ts).
 * 2. A restore still repairs a content. A database that has other objects for it gets a new upload, because those may be the lost ones.
 */

import { createHash } from 'node:crypto';
import { checkContentType } from '../../../core/document/attachment-input.ts';
import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { BlobReference } from '../../../storage/database/model.ts';
import { sweepNotesPrefix } from '../../../storage/objects/bucket-sweep.ts';
import { type BucketContent, isBucketContent, readBucketContent } from '../../../storage/objects/content-objects.ts';
import { type ObjectStore, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { storeAttachmentBlob } from './document-input.ts';

/** Gives no digests unless the bucket has the whole content, and a record may name it. */
export async function inspectBucketContent(exchange: HttpExchange, value: unknown): Promise<Partial<BlobReference>> {
  const content = requireBucketContent(value);
  const { bucket } = exchange.services;
  const [sha256, md5] = [createHash('sha256'), createHash('md5')];
  try {
    if (bucket === undefined || !(await mayReferTo(exchange, content))) return {};
    for await (const chunk of readBucketContent(bucket.store(), content)) {
      sha256.update(chunk);
      md5.update(chunk);
      await yieldIfTimeSliceOver(exchange.tenant);
    }
  } catch (error) {
    // The command then reads the content itself, and reports what is wrong with it.
    if (error instanceof ObjectStoreError) return {};
    throw error;
  }
  return { blob: sha256.digest('hex'), digest: `md5-${md5.digest('base64')}` };
}

/** @throws TercetError `bad_request`; `not_found` when the objects have gone since the inspection; `service_unavailable` */
export async function storeReferencedContent(
  exchange: HttpExchange,
  database: Database,
  value: unknown,
): Promise<{ readonly contentType: string; readonly blob: BlobReference }> {
  const {
    blob,
    bucket: named,
    content_type: contentType,
    digest,
  } = requireJsonObject(value, 'A reference must be an object.');
  const content = requireBucketContent(named);
  if (
    typeof blob !== 'string' ||
    !/^[0-9a-f]{64}$/.test(blob) ||
    typeof digest !== 'string' ||
    typeof contentType !== 'string'
  )
    throw failure(
      'bad_request',
      'A reference needs a `content_type`, and the `blob` and the `digest` that `inspect` has given.',
    );
  checkContentType(blob, contentType);
  const store = exchange.services.bucket?.store();
  if (store === undefined) throw failure('not_found', 'This node has no bucket.');
  const { length } = content;
  try {
    const hasOtherObjects = (database.blobs.bucketPartOf(blob) ?? content).name !== content.name;
    if (hasOtherObjects || !(await mayReferTo(exchange, content)))
      return { contentType, blob: await storeAttachmentBlob(exchange, database, readBucketContent(store, content)) };
    // A sweep may have deleted the content together with its note.
    await readBucketContent(store, content, { start: length - 1, end: length }).next();
    const copied = { reference: { blob, digest, length }, bucket: content, rest: (async function* () {})() };
    return { contentType, blob: await storeAttachmentBlob(exchange, database, copied) };
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error;
    throw failure(error.kind === 'damaged' ? 'not_found' : 'service_unavailable', error.message);
  }
}

/** Invariant 1. */
async function mayReferTo({ services: { bucket } }: HttpExchange, { name }: BucketContent): Promise<boolean> {
  return bucket?.status().state === 'active' && !(await hasSweepNote(bucket.store(), name));
}

async function hasSweepNote(store: ObjectStore, name: string): Promise<boolean> {
  for await (const _ of store.list(`${sweepNotesPrefix}${name}.`)) return true;
  return false;
}

function requireBucketContent(value: unknown): BucketContent {
  if (!isBucketContent(value)) throw failure('bad_request', 'A content in the bucket has `name`, `key` and `length`.');
  const { key, length, name } = value;
  return { name, key, length };
}
