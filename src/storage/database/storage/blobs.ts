/**
 * Stores the contents of attachments (blobs) in the key-value store: each once per database, in chunks, under its
 * SHA-256. The write paths stream uploads in, `Database` streams them out, and sweeps delete unused ones (content-sweep.ts).
 *
 * A content streams in under a chunk set with a random name, because its digest is known only at the end. Then one
 * record links the digest and the chunk set. If the content is already here, that is noticed now, and the new chunks are
 * deleted. Chunk sets without a record, and blobs that no write has named yet, are on the node's list of unnamed contents.
 * There they wait for an hour, so that the write that will name them finds them.
 *
 * With a bucket, the chunks of a large content go there instead (blob-record.ts). Sweeps here delete only its record.
 */

import { databaseNotFoundError, failure, type TercetError } from '../../../core/errors/errors.ts';
import { type BucketContent, bucketChunkBytes as CHUNK_BYTES } from '../../objects/content-objects.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { blobDigestOfKey, chunkIndexOfKey, chunkSetIdOfKey, databaseKeyKinds } from '../../store/keys.ts';
import type { StoreKeyRange, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { BlobReference } from '../model.ts';
import {
  type BlobPart,
  type BlobRecord,
  diskChunksOf,
  isWhollyInBucket,
  keepsBlobRecord,
  readBucketPart,
} from './blob-record.ts';
import { BlobUpload, deleteChunksOperations, type UploadedBlob } from './blob-upload.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';
import { contentPinMs, type UnnamedContentName } from './unnamed-contents.ts';

const NOTE_DELAY_MS_MAX = 50;
/** At most what the record of a content takes, with its key and that of a chunk. */
export const blobMetadataBytesMax = 200;

/** A content that another replica of this cluster has. It is stored in the way in which that replica has stored it. */
export interface CopiedBlob {
  readonly reference: BlobReference;
  readonly bucket: BucketContent | undefined;
  /** The bytes that are not in the bucket. */
  readonly rest: AsyncIterable<Uint8Array>;
}

/** A stream, a copy, or a content that {@link AttachmentBlobStore.arriving} has taken already. */
export type BlobContent = AsyncIterable<Uint8Array> | CopiedBlob | IncomingBlob;

/** The part of the storage quota that the contents of one request use. */
export interface BlobQuotaReservation {
  /** Counts bytes before they are written. @throws TercetError `quota_exceeded` */
  take(bytes: number): Promise<void>;
  /** Lets a content count as named, because a write is about to name it. */
  hold(blob: string): void;
  /** Taken bytes have become a content of the database. */
  keep(bytes: number): void;
  /** Taken bytes count until their deletion is over. A write that needs their space waits for that. */
  discard(bytes: number, deleting: Promise<void>): void;
}

export interface BlobStoreContext
  extends Pick<
    ServerDatabaseContext,
    'bucket' | 'clock' | 'isLogged' | 'keys' | 'random' | 'reclaimer' | 'store' | 'unnamed'
  > {
  /** Called with the bytes of each content that has arrived. */
  readonly onStored?: (bytes: number) => void;
  /** Called when a record in the bucket has been replaced. */
  readonly onLeftBucket?: () => void;
}

export class AttachmentBlobStore {
  readonly #context: BlobStoreContext;
  readonly #openedAtMs: number;
  readonly #uploads = new Set<string>();
  /** The blobs of each write whose other contents are still arriving. */
  readonly #pinned = new Set<ReadonlySet<string>>();
  /** Blobs and chunk sets whose deletion is on its way to the disk. */
  readonly #doomed = new Set<string>();
  /** Contents that the disk lost, completely or in part. */
  #lost: ReadonlySet<string> = new Set();
  readonly #storing = new Set<Promise<unknown>>();
  /** Blob → the last upload of it that is writing its record. */
  readonly #finishing = new Map<string, Promise<unknown>>();
  #refusal: TercetError | undefined;
  /** The cached result of {@link totalBytes}; undefined when it must be counted again. */
  #totalBytes: number | undefined;
  #contentChanges = 0;

  constructor(context: BlobStoreContext) {
    this.#context = context;
    this.#openedAtMs = context.clock.monotonic();
  }

  /** @throws TercetError too_large, quota_exceeded; not_found once the database is deleted */
  async store(content: BlobContent, bytesMax: number, quota?: BlobQuotaReservation): Promise<BlobReference> {
    if (content instanceof IncomingBlob) return content.keep();
    const [copied, stream] = 'rest' in content ? [content, content.rest] : [undefined, content];
    const arriving = this.#begin({ bytesMax, copied }, quota);
    try {
      for await (const bytes of stream) await arriving.write(bytes);
      return await arriving.keep();
    } finally {
      await arriving.close();
    }
  }

  /** Takes a content before it is known whether it will be used. The caller must close it in the end. */
  arriving(bytesMax: number, quota?: BlobQuotaReservation): IncomingBlob {
    return this.#begin({ bytesMax }, quota);
  }

  #begin(source: { bytesMax: number; copied?: CopiedBlob | undefined }, quota?: BlobQuotaReservation): IncomingBlob {
    const chunkSet = this.#context.random.hex(8);
    this.#uploads.add(chunkSet);
    const content = new IncomingBlob(new BlobUpload(this.#context, { ...source, chunkSet }), {
      quota,
      throwIfRetired: () => {
        if (this.#refusal !== undefined) throw this.#refusal;
      },
      finish: (uploaded) => this.#exclusively(uploaded.blob, () => this.#finish(uploaded, source.copied !== undefined)),
      release: () => {
        this.#uploads.delete(chunkSet);
        this.#storing.delete(content.closed);
      },
    });
    this.#storing.add(content.closed);
    return content;
  }

  /** Ends uploads. Resolves when none is left, so that nothing is written after the whole database has been swept. */
  async retire(refusal: TercetError = databaseNotFoundError()): Promise<void> {
    this.#refusal = refusal;
    await Promise.allSettled([...this.#storing]);
  }

  /** Call this before a write names the blob. Returns false when the blob is not here. Otherwise no sweep deletes it soon. */
  willBeNamed(blob: string): boolean {
    if (this.#doomed.has(blob) || this.#record(blob) === undefined) return false;
    this.#context.unnamed.want(this.#context.keys.number, `blob:${blob}`);
    return true;
  }

  /**
   * No sweep deletes the blobs that the caller adds to this set, until the returned function is called. A write needs that
   * for its first contents, because its last ones may take more than an hour to arrive.
   */
  pin(blobs: ReadonlySet<string>): () => void {
    this.#pinned.add(blobs);
    return () => this.#pinned.delete(blobs);
  }

  /** False: a leaf names the blob for certain. */
  mayBeUnnamed(blob: string): boolean {
    const listed = this.#context.unnamed.of(this.#context.keys.number);
    return listed.has(`blob:${blob}`) || listed.has('survey');
  }

  /** Whether other replicas of a log may have swept the blob: no leaf may name it, and it was not uploaded here just now. */
  mayBeSweptElsewhere(blob: string): boolean {
    const { clock, keys, unnamed } = this.#context;
    if (!this.mayBeUnnamed(blob)) return false;
    // An upload before a switch of strategy has not gone through the log.
    return unnamed.uploadedAtMs(keys.number, blob) < Math.max(this.#openedAtMs, clock.monotonic() - contentPinMs / 2);
  }

  /** Like {@link willBeNamed}, but also false when a part of the content is lost. */
  isWhole(blob: string): boolean {
    return !this.#lost.has(blob) && this.willBeNamed(blob);
  }

  /** Records contents as lost. Storing one of them again replaces the remains. */
  noteLost(blobs: ReadonlySet<string>): void {
    this.#lost = blobs;
  }

  /** Counts further contents as lost while work stores them again. */
  async whileLost<Result>(blobs: readonly string[], work: () => Promise<Result>): Promise<Result> {
    this.#lost = new Set([...this.#lost, ...blobs]);
    try {
      return await work();
    } finally {
      this.#lost = new Set([...this.#lost].filter((blob) => !blobs.includes(blob)));
    }
  }

  async ownersOf(chunkSets: ReadonlySet<string>): Promise<ReadonlyMap<string, string>> {
    const { keys, store } = this.#context;
    const owners = new Map<string, string>();
    for await (const entries of store.scan(keys.range(databaseKeyKinds.blob), { onLost: () => {} })) {
      for (const { key, value } of entries) {
        const { chunkSet } = decodeJsonRecord<BlobRecord>(value);
        if (chunkSets.has(chunkSet)) owners.set(chunkSet, blobDigestOfKey(key));
      }
    }
    return owners;
  }

  /** The record of a blob, and its chunks on the disk. Another replica can install them under the same names. */
  chunksOf(blob: string): BlobRecord & ReturnType<typeof diskChunksOf> {
    const record = this.#record(blob);
    if (record === undefined) throw failure('not_found', 'The content of the attachment is not here.');
    return { ...record, ...diskChunksOf(record) };
  }

  /** The part of a content that is in the bucket. Undefined: there is none, or the content is not here. */
  bucketPartOf(blob: string): BucketContent | undefined {
    return readUnlessDamaged(() => this.#record(blob))?.bucket;
  }

  /** Whether a new upload of so many bytes may take the place of a record that other replicas have; see keepsBlobRecord. */
  mayReplaceRecords(length: number): boolean {
    return length > CHUNK_BYTES && this.#context.bucket?.location !== undefined;
  }

  /** Call this before an answer begins, because a replaced revision outlasts its contents. @throws TercetError `not_found` */
  requireContent(blob: string): void {
    this.chunksOf(blob);
  }

  chunk(chunkSet: string, index: number): Uint8Array {
    const chunk = this.#context.store.get(this.#context.keys.chunk(chunkSet, index));
    if (chunk === undefined) throw new Error(`chunk ${index} of chunk set ${chunkSet} is missing`);
    return chunk;
  }

  /** Stores a chunk that another replica cut. {@link installRecord} must follow within an hour. */
  async installChunk(chunkSet: string, index: number, value: Uint8Array): Promise<void> {
    const { keys, store, unnamed } = this.#context;
    const key = keys.chunk(chunkSet, index);
    const listed = unnamed.addWanted(keys.number, `chunks:${chunkSet}`, index * CHUNK_BYTES + value.length);
    // The chunk may be here already: on the replica that cut it, and when a log is applied again after a crash.
    const present = this.#doomed.has(chunkSet) ? undefined : readUnlessDamaged(() => store.get(key));
    // A repair brings the right bytes of a chunk that is here with others.
    if (present !== undefined && Buffer.compare(present, value) === 0) this.#note([listed]);
    else await store.commit([{ kind: 'put', key, value }, listed]);
  }

  /** Stores the record of another replica in place of the present one. Its chunks on the disk must be installed first. */
  installRecord(
    { blob, bucket, digest, length }: BlobReference & Pick<BlobRecord, 'bucket'>,
    chunkSet: string,
  ): Promise<void> {
    const { isLogged, keys, unnamed } = this.#context;
    const record = { digest, length, chunkSet, bucket };
    if (isLogged !== true) unnamed.noteUpload(keys.number, blob);
    return this.#exclusively(blob, async () => {
      // The record may be here already: on the replica that stored it, and when a log is applied again after a crash.
      if (this.#intactRecord(blob)?.chunkSet === chunkSet) return this.#note(this.#arrivedAgain(blob, record));
      await this.#storeRecord({ blob, record, lastChunk: [] });
      this.#context.onStored?.(blobMetadataBytesMax + length);
    });
  }

  installPart(part: BlobPart): Promise<void> {
    return part.kind === 'chunk'
      ? this.installChunk(part.chunkSet, part.index, part.bytes)
      : this.installRecord(part, part.chunkSet);
  }

  /** Like {@link installRecord}, for replicas without a common log: a record in the bucket may be older than the present one. */
  async offerRecord(offered: BlobReference & Pick<BlobRecord, 'bucket'>, chunkSet: string): Promise<void> {
    const present = offered.bucket && this.#intactRecord(offered.blob);
    if (present && keepsBlobRecord(present, { ...offered, chunkSet }, { isCopy: true })) this.willBeNamed(offered.blob);
    else await this.installRecord(offered, chunkSet);
  }

  /** Stores changes of the list without a wait. Commits keep their order, so a log's position does not pass them. */
  #note(operations: readonly StoreOperation[]): void {
    // A store that refuses this commit refuses the next one too, whose caller learns of it.
    if (operations.length > 0)
      this.#context.store.commit(operations, { delayMsMax: NOTE_DELAY_MS_MAX }).catch(() => {});
  }

  /** A blob that is not on the list has a name, and its hour begins when it loses that. */
  #arrivedAgain(blob: string, { chunkSet, length }: BlobRecord): readonly StoreOperation[] {
    const { keys, unnamed } = this.#context;
    const mayBeUnnamed = this.mayBeUnnamed(blob);
    return [
      ...unnamed.remove(keys.number, `chunks:${chunkSet}`),
      ...(mayBeUnnamed ? [unnamed.addWanted(keys.number, `blob:${blob}`, blobMetadataBytesMax + length)] : []),
    ];
  }

  /** @throws TercetError `not_found`, `damaged_data`; BucketUnavailableError */
  async *read(blob: string, range?: { readonly start: number; readonly end: number }): AsyncGenerator<Uint8Array> {
    let record = this.chunksOf(blob);
    const end = Math.min(range?.end ?? record.length, record.length);
    let at = range?.start ?? 0;
    while (at < end) {
      if (record.bucket !== undefined && at < record.bucket.length) {
        try {
          for await (const part of readBucketPart(this.#context.bucket, record.bucket, { start: at, end })) {
            at += part.length;
            yield part;
          }
        } catch (error) {
          // An upload may have repaired the content during the download.
          if (this.chunksOf(blob).chunkSet === record.chunkSet) throw error;
          this.#context.bucket?.forget(record.bucket);
          record = this.chunksOf(blob);
        }
        continue;
      }
      const index = Math.floor(at / CHUNK_BYTES);
      const stored = this.#context.store.get(this.#context.keys.chunk(record.chunkSet, index));
      // The content may have moved to the bucket during the download.
      if (stored === undefined && this.chunksOf(blob).chunkSet !== record.chunkSet) {
        record = this.chunksOf(blob);
        continue;
      }
      const chunk = stored ?? this.chunk(record.chunkSet, index);
      const chunkStart = index * CHUNK_BYTES;
      const part = chunk.subarray(at - chunkStart, Math.min(end - chunkStart, chunk.length));
      at += part.length;
      yield part;
    }
  }

  /** The sum of the lengths of all contents, each counted once. */
  async totalBytes(): Promise<number> {
    if (this.#totalBytes !== undefined) return this.#totalBytes;
    const { keys, store } = this.#context;
    const changes = this.#contentChanges;
    let bytes = 0;
    for await (const entries of store.scan(keys.range(databaseKeyKinds.blob))) {
      for (const { value } of entries) bytes += decodeJsonRecord<BlobRecord>(value).length;
    }
    // Contents came or went while this was counting, so the sum is not cached.
    if (this.#contentChanges === changes) this.#totalBytes = bytes;
    return bytes;
  }

  /** Whether there is no record of the blob. False also when the disk lost its record, because its length was counted. */
  #isUnknown(blob: string): boolean {
    const { keys, store } = this.#context;
    const found = readUnlessDamaged(() => [store.get(keys.blob(blob))]);
    return found !== undefined && found[0] === undefined;
  }

  /** @param added the length of one new content; undefined: the next call of `totalBytes` must count again */
  #contentsChanged(added?: number): void {
    if (added === undefined || this.#totalBytes === undefined) this.#totalBytes = undefined;
    else this.#totalBytes += added;
    this.#contentChanges += 1;
  }

  /** All blobs, and the chunk sets that have no record, with their approximate bytes. */
  async list(): Promise<Map<UnnamedContentName, number>> {
    const { keys, store } = this.#context;
    const contents = new Map<UnnamedContentName, number>();
    for await (const entries of store.scan(keys.range(databaseKeyKinds.chunk), { keysOnly: true })) {
      for (const { key } of entries)
        contents.set(`chunks:${chunkSetIdOfKey(key)}`, chunkIndexOfKey(key) * CHUNK_BYTES + blobMetadataBytesMax);
    }
    for await (const entries of store.scan(keys.range(databaseKeyKinds.blob), { onLost: () => {} })) {
      for (const { key, value } of entries) {
        contents.delete(`chunks:${decodeJsonRecord<BlobRecord>(value).chunkSet}`);
        contents.set(`blob:${blobDigestOfKey(key)}`, storedBlobBytes(value));
      }
    }
    return contents;
  }

  async chunkKeysOf(chunkSet: string): Promise<readonly Uint8Array[]> {
    const found: Uint8Array[] = [];
    for await (const entries of this.#context.store.scan(this.#context.keys.chunksOf(chunkSet), { keysOnly: true }))
      for (const { key } of entries) found.push(key);
    return found;
  }

  /** Takes a chunk set off the list, and deletes these chunks of it. */
  async deleteChunks(chunkSet: string, chunks: readonly Uint8Array[]): Promise<void> {
    const { keys, unnamed } = this.#context;
    if (this.#uploads.has(chunkSet)) return unnamed.want(keys.number, `chunks:${chunkSet}`);
    const [doomed, ranges] = chunks.length === 0 ? [[], []] : [[chunkSet], [keys.chunksOf(chunkSet)]];
    await this.#delete({ names: [`chunks:${chunkSet}`], doomed, keys: [...chunks], ranges });
  }

  /** Takes blobs off the list, and deletes those that have no name. */
  async deleteUnlessNamed(blobs: readonly string[], named: ReadonlySet<string>): Promise<void> {
    const { keys, unnamed } = this.#context;
    const deletion: Deletion = { names: [], doomed: [], keys: [], ranges: [] };
    for (const blob of blobs) {
      if ([...this.#pinned].some((pinned) => pinned.has(blob))) continue;
      const record = named.has(blob) ? undefined : readUnlessDamaged(() => this.#record(blob));
      // Another replica is sending the content again, and the chunks that were here have not been written anew.
      if (record !== undefined && unnamed.of(keys.number).has(`chunks:${record.chunkSet}`)) continue;
      deletion.names.push(`blob:${blob}`);
      if (named.has(blob)) continue;
      deletion.doomed.push(blob);
      deletion.keys.push(keys.blob(blob));
      if (record === undefined) continue;
      deletion.doomed.push(record.chunkSet);
      if (record.bucket !== undefined) this.#context.bucket?.forget(record.bucket);
      const { count, first } = diskChunksOf(record);
      for (let index = first; index < count; index++) deletion.keys.push(keys.chunk(record.chunkSet, index));
      if (record.bucket === undefined || first < count) deletion.ranges.push(keys.chunksOf(record.chunkSet));
    }
    await this.#delete(deletion);
    if (deletion.doomed.length > 0) this.#contentsChanged();
  }

  /** The commit is called without a pause after the decision. So a content that arrives again is written after it. */
  async #delete({ doomed, keys, names, ranges }: Deletion): Promise<void> {
    const { reclaimer, unnamed } = this.#context;
    const { number } = this.#context.keys;
    const listed = names.map((name) => ({ name, bytes: unnamed.of(number).get(name)?.bytes }));
    const deletions = keys.map((key): StoreOperation => ({ kind: 'delete', key }));
    for (const each of doomed) this.#doomed.add(each);
    try {
      await reclaimer.reclaimLater(ranges, [...deletions, ...names.flatMap((name) => unnamed.remove(number, name))]);
    } catch (cause) {
      for (const { bytes, name } of listed) unnamed.add(number, name, bytes);
      throw cause;
    } finally {
      this.#doomed.clear();
    }
  }

  /** Equal contents finish one after the other. Otherwise each would keep its chunks, and only the last would have a record. */
  async #exclusively<Result>(blob: string, finish: () => Promise<Result>): Promise<Result> {
    const finishing = this.#finishing.get(blob)?.then(finish, finish) ?? finish();
    this.#finishing.set(blob, finishing);
    return finishing.finally(() => {
      if (this.#finishing.get(blob) === finishing) this.#finishing.delete(blob);
    });
  }

  async #finish(uploaded: UploadedBlob, isCopy: boolean): Promise<BlobReference> {
    const { keys, store, unnamed } = this.#context;
    const { blob, lastChunk, record } = uploaded;
    unnamed.noteUpload(keys.number, blob);
    const present = this.#intactRecord(blob);
    if (present === undefined || !keepsBlobRecord(present, record, { isCopy })) await this.#storeRecord(uploaded);
    else {
      const { count, first } = diskChunksOf(record);
      const deletions = deleteChunksOperations(keys, record.chunkSet, { first, count: count - lastChunk.length });
      const operations = [...deletions, ...this.#arrivedAgain(blob, record)];
      if (operations.length > 0) await store.commit(operations);
    }
    this.#context.onStored?.(blobMetadataBytesMax + record.length);
    return { blob, digest: record.digest, length: record.length };
  }

  async #storeRecord({ blob, lastChunk, record }: UploadedBlob): Promise<void> {
    const { keys, store, unnamed } = this.#context;
    const isNew = this.#isUnknown(blob);
    const replaced = readUnlessDamaged(() => this.#intactRecord(blob));
    // A content that only changes its place keeps its names.
    const isMoved = replaced !== undefined && (replaced.bucket ?? record.bucket) !== undefined;
    await store.commit([
      ...this.#replacedChunks(blob, record.chunkSet),
      ...lastChunk,
      putJsonRecordOperation(keys.blob(blob), record),
      ...unnamed.remove(keys.number, `chunks:${record.chunkSet}`),
      ...(isMoved
        ? this.#arrivedAgain(blob, record)
        : [unnamed.addWanted(keys.number, `blob:${blob}`, blobMetadataBytesMax + record.length)]),
    ]);
    if (replaced?.bucket !== undefined) {
      this.#context.bucket?.forget(replaced.bucket);
      this.#context.onLeftBucket?.();
    }
    if (this.#lost.has(blob)) this.#lost = new Set([...this.#lost].filter((each) => each !== blob));
    if (!isMoved) this.#contentsChanged(isNew ? record.length : undefined);
  }

  #intactRecord(blob: string): BlobRecord | undefined {
    return this.#lost.has(blob) || this.#doomed.has(blob) ? undefined : this.#record(blob);
  }

  /**
   * The remains of a content that the disk lost go at once. Intact chunks wait on the list, because a download may be
   * reading them. If the record is lost too, a requested compaction finds them.
   */
  #replacedChunks(blob: string, chunkSet: string): readonly StoreOperation[] {
    const { keys, unnamed } = this.#context;
    const before = readUnlessDamaged(() => this.#record(blob));
    if (before === undefined || before.chunkSet === chunkSet) return [];
    if (this.#lost.has(blob)) return deleteChunksOperations(keys, before.chunkSet, diskChunksOf(before));
    if (isWhollyInBucket(before)) return [];
    return [unnamed.add(keys.number, `chunks:${before.chunkSet}`, before.length - (before.bucket?.length ?? 0))];
  }

  #record(blob: string): BlobRecord | undefined {
    const bytes = this.#context.store.get(this.#context.keys.blob(blob));
    return bytes === undefined ? undefined : decodeJsonRecord<BlobRecord>(bytes);
  }
}

interface Deletion {
  /** The entries that leave the list of unnamed contents. */
  readonly names: UnnamedContentName[];
  /** Blobs and chunk sets. */
  readonly doomed: string[];
  readonly keys: Uint8Array[];
  readonly ranges: StoreKeyRange[];
}

interface IncomingBlobContext {
  readonly quota: BlobQuotaReservation | undefined;
  /** @throws TercetError not_found once the database is deleted */
  readonly throwIfRetired: () => void;
  readonly finish: (uploaded: UploadedBlob) => Promise<BlobReference>;
  readonly release: () => void;
}

/** A content whose chunks are written as they arrive. It belongs to the database only after `keep`. */
export class IncomingBlob {
  /** Resolves once the content has been kept or discarded. */
  readonly closed: Promise<void>;
  readonly #upload: BlobUpload;
  readonly #context: IncomingBlobContext;
  #resolveClosed: () => void = () => {};
  #uploaded: UploadedBlob | undefined;
  #kept: Promise<BlobReference> | undefined;
  #taken = 0;
  length = 0;

  constructor(upload: BlobUpload, context: IncomingBlobContext) {
    this.#upload = upload;
    this.#context = context;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  /** A refused content leaves the disk at once. @throws TercetError too_large, quota_exceeded, not_found */
  async write(bytes: Uint8Array): Promise<void> {
    try {
      await this.#context.quota?.take(bytes.length);
      this.#taken += bytes.length;
      this.#context.throwIfRetired();
      this.length += bytes.length;
      await this.#upload.write(bytes);
    } catch (cause) {
      await this.#discard();
      throw cause;
    }
  }

  /** Makes the whole content durable, so that it no longer takes memory. */
  async end(): Promise<void> {
    this.#uploaded = await this.#upload.endDurably();
  }

  /** The bytes of a content that has ended, and is not kept. */
  read(): AsyncIterable<Uint8Array> {
    return this.#upload.read();
  }

  /** Adds the content to the database. Further calls return the same reference. */
  keep(): Promise<BlobReference> {
    this.#kept ??= this.#keep();
    return this.#kept;
  }

  async #keep(): Promise<BlobReference> {
    const { finish, throwIfRetired, quota } = this.#context;
    const uploaded = this.#uploaded ?? (await this.#upload.end());
    throwIfRetired();
    quota?.hold(uploaded.blob);
    const reference = await finish(uploaded);
    quota?.keep(this.#taken);
    return reference;
  }

  #discard(): Promise<void> {
    const deleting = this.#upload.discard();
    this.#context.quota?.discard(this.#taken, deleting);
    this.#taken = 0;
    return deleting;
  }

  /** Must be called at the end. Deletes the chunks unless the content was kept. */
  async close(): Promise<void> {
    const isKept = await this.#kept?.then(
      () => true,
      () => false,
    );
    if (isKept !== true) await this.#discard();
    this.#upload.close({ mayBeRecorded: this.#kept !== undefined });
    this.#context.release();
    this.#resolveClosed();
  }
}

/** The bytes that a content takes together with its record. */
export function storedBlobBytes(record: Uint8Array): number {
  return blobMetadataBytesMax + decodeJsonRecord<BlobRecord>(record).length;
}
