/** Cuts a content that is arriving into chunks, digests it, and writes the chunks to the disk or to the bucket, for blobs.ts. */

import { createHash } from 'node:crypto';
import { failure } from '../../../core/errors/errors.ts';
import { type BucketContent, bucketChunkBytes as CHUNK_BYTES } from '../../objects/content-objects.ts';
import type { DatabaseKeyBuilder } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { BlobReference } from '../model.ts';
import { type BlobRecord, diskChunksOf, readBucketPart } from './blob-record.ts';
import type { BucketUpload } from './content-bucket.ts';

const COMMITS_IN_FLIGHT_MAX = 4;
/** A sender may cut a content into single bytes, each of which takes hundreds of bytes of memory until they are joined. */
const PIECES_MAX = 1_000;

/** A content of which all but the last chunk is durable. The last chunk and the record share a commit. */
export interface UploadedBlob {
  readonly blob: string;
  readonly record: BlobRecord;
  readonly lastChunk: readonly StoreOperation[];
}

type BlobUploadContext = Pick<ServerDatabaseContext, 'bucket' | 'keys' | 'store' | 'unnamed'>;

interface BlobUploadOptions {
  readonly chunkSet: string;
  readonly bytesMax: number;
  /** For a copy from another replica. Only the bytes that are not in the bucket arrive, and they go to the disk. */
  readonly copied?: { readonly reference: BlobReference; readonly bucket: BucketContent | undefined } | undefined;
}

export class BlobUpload {
  readonly #context: BlobUploadContext;
  readonly #options: BlobUploadOptions;
  readonly #sha256 = createHash('sha256');
  readonly #md5 = createHash('md5');
  readonly #commits: Promise<void>[] = [];
  /** `undecided` until the content is known to be longer than one chunk. */
  #destination: 'undecided' | 'bucket' | 'disk';
  #bucketUpload: BucketUpload | undefined;
  #inBucket: BucketContent | undefined;
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #length: number;
  #chunksOnDisk = 0;

  constructor(context: BlobUploadContext, options: BlobUploadOptions) {
    this.#context = context;
    this.#options = options;
    this.#destination = options.copied === undefined && context.bucket?.location !== undefined ? 'undecided' : 'disk';
    this.#inBucket = options.copied?.bucket;
    this.#length = this.#inBucket?.length ?? 0;
  }

  async write(bytes: Uint8Array): Promise<void> {
    const { bytesMax } = this.#options;
    this.#length += bytes.length;
    if (this.#length > bytesMax) throw failure('too_large', `The attachment is larger than ${bytesMax} bytes.`);
    this.#sha256.update(bytes);
    this.#md5.update(bytes);
    if (this.#buffered.push(bytes) > PIECES_MAX) this.#buffered = [Buffer.concat(this.#buffered)];
    this.#bufferedBytes += bytes.length;
    if (this.#destination === 'undecided') {
      if (this.#length <= CHUNK_BYTES) return;
      this.#bucketUpload = await this.#context.bucket?.beginUpload();
      this.#destination = this.#bucketUpload === undefined ? 'disk' : 'bucket';
    }
    while (this.#bufferedBytes >= CHUNK_BYTES) await this.#cut();
  }

  async end(): Promise<UploadedBlob> {
    if (this.#destination === 'bucket' && this.#bufferedBytes > 0) await this.#cut();
    if (this.#destination === 'bucket') await this.#leaveBucket();
    const lastChunk = this.#bufferedBytes > 0 ? [this.#putOperation(this.#takeChunk())] : [];
    await Promise.all(this.#commits);
    const { chunkSet, copied } = this.#options;
    const { blob, digest } = copied?.bucket
      ? copied.reference
      : { blob: this.#sha256.digest('hex'), digest: `md5-${this.#md5.digest('base64')}` };
    return { blob, record: { digest, length: this.#length, chunkSet, bucket: this.#inBucket }, lastChunk };
  }

  /** Writes the last chunk too, for a content that may have to wait. */
  async endDurably(): Promise<UploadedBlob> {
    if (this.#bufferedBytes > 0) await this.#cut();
    return this.end();
  }

  async *read(): AsyncGenerator<Uint8Array> {
    const { bucket, keys, store } = this.#context;
    const { chunkSet } = this.#options;
    if (this.#inBucket !== undefined) yield* readBucketPart(bucket, this.#inBucket);
    const { count, first } = this.#diskChunks;
    for (let index = first; index < count; index++) {
      const chunk = store.get(keys.chunk(chunkSet, index));
      if (chunk === undefined) throw new Error(`chunk ${index} of chunk set ${chunkSet} is missing`);
      yield chunk;
    }
  }

  /** Deletes the chunks of an unfinished upload. If the disk refuses even that, the next start finds them on the list. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.#commits);
    const { keys, store, unnamed } = this.#context;
    const { chunkSet } = this.#options;
    const operations = [
      ...deleteChunksOperations(keys, chunkSet, this.#diskChunks),
      ...unnamed.remove(keys.number, `chunks:${chunkSet}`),
    ];
    this.#buffered = [];
    this.#chunksOnDisk = 0;
    if (operations.length > 0) await Promise.allSettled([store.commit(operations)]);
  }

  /** See BucketUpload.close. */
  close(outcome: { readonly mayBeRecorded: boolean }): void {
    this.#bucketUpload?.close(outcome);
  }

  get #diskChunks(): ReturnType<typeof diskChunksOf> {
    const { first } = diskChunksOf({ bucket: this.#inBucket, length: this.#length });
    return { first, count: first + this.#chunksOnDisk };
  }

  async #cut(): Promise<void> {
    const chunk = this.#takeChunk();
    if (this.#destination !== 'bucket') await this.#commit(chunk);
    else if (!(await this.#bucketUpload!.add(chunk))) await this.#leaveBucket();
  }

  async #leaveBucket(): Promise<void> {
    const { bucket, rest } = await this.#bucketUpload!.end();
    this.#destination = 'disk';
    this.#inBucket = bucket;
    for (const chunk of rest) await this.#commit(chunk);
  }

  async #commit(chunk: Uint8Array): Promise<void> {
    const { keys, store, unnamed } = this.#context;
    const bytesOnDisk = this.#length - (this.#inBucket?.length ?? 0);
    const commit = store.commit([
      this.#putOperation(chunk),
      unnamed.add(keys.number, `chunks:${this.#options.chunkSet}`, bytesOnDisk),
    ]);
    commit.catch(() => {}); // The error is thrown when the commit is awaited.
    this.#commits.push(commit);
    if (this.#commits.length >= COMMITS_IN_FLIGHT_MAX) await this.#commits.shift();
  }

  /** Takes a chunk, or the rest, out of the buffer. */
  #takeChunk(): Uint8Array {
    const all = this.#buffered.length === 1 ? this.#buffered[0]! : Buffer.concat(this.#buffered);
    const rest = all.subarray(CHUNK_BYTES);
    this.#buffered = rest.length > 0 ? [rest] : [];
    this.#bufferedBytes = rest.length;
    return all.subarray(0, CHUNK_BYTES);
  }

  #putOperation(value: Uint8Array): StoreOperation {
    const key = this.#context.keys.chunk(this.#options.chunkSet, this.#diskChunks.count);
    this.#chunksOnDisk += 1;
    return { kind: 'put', key, value };
  }
}

export function deleteChunksOperations(
  keys: DatabaseKeyBuilder,
  chunkSet: string,
  { count, first }: ReturnType<typeof diskChunksOf>,
): StoreOperation[] {
  return Array.from({ length: count - first }, (_, at) => ({ kind: 'delete', key: keys.chunk(chunkSet, first + at) }));
}
