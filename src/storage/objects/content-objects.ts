/**
 * How the content of a large attachment lies in a bucket. Nodes write and read it, and so do the commands for backups.
 *
 *   contents/NAME/000000    chunk 0, its HMAC, … chunk 3, its HMAC
 *   contents/NAME/000001    chunk 4, its HMAC, …
 *
 * The record of a content has a constant size, however long the content is: a random name, and a random key that the bucket
 * never sees. An HMAC covers the name, the index and the bytes of its chunk. So a reader of any range notices a chunk that was
 * changed, or moved to another place.
 */

import { createHmac } from 'node:crypto';
import { type ObjectByteRange, type ObjectRequestOptions, type ObjectStore, ObjectStoreError } from './object-store.ts';

export const bucketChunkBytes = 262_144;
export const chunksPerBucketObject = 4;
/** The names of all objects of contents begin with this. */
export const contentObjectsPrefix = 'contents/';
const HMAC_BYTES = 32;
const STORED_CHUNK_BYTES = bucketChunkBytes + HMAC_BYTES;
const CONTENT_BYTES_PER_OBJECT = bucketChunkBytes * chunksPerBucketObject;

export interface BucketContentIdentity {
  /** Hexadecimal. No other upload has this name, not even one of equal bytes. */
  readonly name: string;
  /** Hexadecimal. The key of the HMACs. */
  readonly key: string;
}

/** All that a reader needs to find and verify a content. It is stored and sent as JSON. */
export interface BucketContent extends BucketContentIdentity {
  readonly length: number;
}

export function newBucketContentIdentity(random: { hex(bytes: number): string }): BucketContentIdentity {
  return { name: random.hex(16), key: random.hex(16) };
}

export function isBucketContent(value: unknown): value is BucketContent {
  const { key, length, name } = (value ?? {}) as Record<string, unknown>;
  const isHex = (text: unknown) => typeof text === 'string' && /^[0-9a-f]{32}$/.test(text);
  return isHex(name) && isHex(key) && Number.isSafeInteger(length) && (length as number) > 0;
}

export function contentObjectName(name: string, index: number): string {
  return `${contentObjectsPrefix}${name}/${String(index).padStart(6, '0')}`;
}

/** The name of the content that an object is a part of. Undefined: no node has written this object. */
export function contentNameOfObject(object: string): string | undefined {
  return /^contents\/([0-9a-f]{32})\/\d{6,}$/.exec(object)?.[1];
}

/** Stores the object with this index. Only the last object of a content has fewer chunks, or a short one. */
export async function putContentObject(
  store: ObjectStore,
  content: BucketContentIdentity,
  { chunks, index }: { readonly index: number; readonly chunks: readonly Uint8Array[] },
  options?: ObjectRequestOptions,
): Promise<void> {
  const name = contentObjectName(content.name, index);
  const parts = chunks.flatMap((chunk, at) => [chunk, hmacOf(content, index * chunksPerBucketObject + at, chunk)]);
  if ((await store.put(name, Buffer.concat(parts), options)) === 'exists') throw damaged(store, name, 'exists already');
}

/** Stores a content that is not empty, one object after the other. */
export async function writeBucketContent(
  store: ObjectStore,
  identity: BucketContentIdentity,
  bytes: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  options?: ObjectRequestOptions,
): Promise<BucketContent> {
  let [held, length, index] = [[] as Uint8Array[], 0, 0];
  const putNext = async () => {
    const all = held.length === 1 ? held[0]! : Buffer.concat(held);
    held = [all.subarray(CONTENT_BYTES_PER_OBJECT)];
    const chunks: Uint8Array[] = [];
    for (let at = 0; at < Math.min(all.length, CONTENT_BYTES_PER_OBJECT); at += bucketChunkBytes)
      chunks.push(all.subarray(at, at + bucketChunkBytes));
    await putContentObject(store, identity, { index: index++, chunks }, options);
  };
  for await (const piece of bytes) {
    held.push(piece);
    length += piece.length;
    while (length >= (index + 1) * CONTENT_BYTES_PER_OBJECT) await putNext();
  }
  if (length > index * CONTENT_BYTES_PER_OBJECT) await putNext();
  return { name: identity.name, key: identity.key, length };
}

/**
 * The bytes of a content or of a range, at most one chunk at a time. Only the chunks of the range are fetched, and each is
 * verified before it is yielded. @throws ObjectStoreError, `damaged` for an object that is missing or changed
 */
export async function* readBucketContent(
  store: ObjectStore,
  content: BucketContent,
  range?: ObjectByteRange,
  { signal }: ObjectRequestOptions = {},
): AsyncGenerator<Uint8Array> {
  const [start, end] = [range?.start ?? 0, Math.min(range?.end ?? content.length, content.length)];
  if (start >= end) return;
  const chunksEnd = Math.ceil(end / bucketChunkBytes);
  for (let first = Math.floor(start / bucketChunkBytes); first < chunksEnd;) {
    const [index, skipped] = [Math.floor(first / chunksPerBucketObject), first % chunksPerBucketObject];
    const count = Math.min(chunksPerBucketObject - skipped, chunksEnd - first);
    const name = contentObjectName(content.name, index);
    const stored = { start: skipped * STORED_CHUNK_BYTES, end: (skipped + count) * STORED_CHUNK_BYTES };
    const bytes = await store.get(name, { range: stored, signal });
    if (bytes === undefined) throw damaged(store, name, 'is missing');
    const chunks = Array.from({ length: count }, (_, at) => {
      const from = at * STORED_CHUNK_BYTES;
      const to = from + Math.min(bucketChunkBytes, content.length - (first + at) * bucketChunkBytes);
      const chunk = bytes.subarray(from, to);
      if (hmacOf(content, first + at, chunk).equals(bytes.subarray(to, to + HMAC_BYTES))) return chunk;
      throw damaged(store, name, 'has other bytes than were written');
    });
    for (const chunk of chunks) {
      const offset = first++ * bucketChunkBytes;
      yield chunk.subarray(Math.max(start - offset, 0), end - offset);
    }
  }
}

function hmacOf({ key, name }: BucketContentIdentity, chunkIndex: number, chunk: Uint8Array): Buffer {
  return createHmac('sha256', Buffer.from(key, 'hex')).update(`${name}/${chunkIndex}/`).update(chunk).digest();
}

function damaged(store: ObjectStore, name: string, state: string): ObjectStoreError {
  return new ObjectStoreError('damaged', `The object ${name} in ${store.location} ${state}.`);
}
