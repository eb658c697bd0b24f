/**
 * Stores the contents of attachments (blobs) in the key-value store: each once per database, in chunks, under its
 * SHA-256. The write paths stream uploads in, `Database` streams them out, and compaction sweeps unused ones.
 *
 * A content streams in under a chunk set with a random name, because its digest is known only at the end. Then one
 * record links the digest and the chunk set. If the content is already here, that is noticed now, and the new chunks are
 * deleted. Compaction deletes chunk sets without a record (of uploads that a crash interrupted) and blobs that no
 * revision names. A blob is pinned for some time after its arrival, so that the write that will name it finds it. When
 * writes come from a log, compaction deletes a blob only after two compactions have found it without a name, at least as
 * long apart as a pin lasts.
 */

import { createHash } from 'node:crypto';
import { databaseNotFoundError, failure, type TercetError } from '../../errors/errors.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { blobDigestOfKey, chunkSetIdOfKey, databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { BlobReference } from '../model.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';

const CHUNK_BYTES = 262_144;
/** The time that a content waits for the write that names it. It is longer than any request may take. */
const PIN_MS = 3_600_000;
/**
 * In a database whose writes come from a log: the time that a content must be without a name before it is deleted. The
 * entry that names it may still arrive, however old the content is, and entries may be applied with pauses between them.
 */
const UNNAMED_MS = PIN_MS;
const COMMITS_IN_FLIGHT_MAX = 4;
/** A sender may cut a content into single bytes, each of which takes hundreds of bytes of memory until they are joined. */
const PIECES_MAX = 1_000;
const DELETES_PER_BATCH = 1_000;
/** At most what the record of a content takes, with its key and that of a chunk. */
export const blobMetadataBytesMax = 200;

interface BlobRecord {
  readonly digest: string;
  readonly length: number;
  readonly chunkSet: string;
}

/** A stream, or a content that {@link AttachmentBlobStore.arriving} has taken already. */
export type BlobContent = AsyncIterable<Uint8Array> | IncomingBlob;

/** The part of the storage quota that the contents of one request use. */
export interface BlobQuotaReservation {
  /** Counts bytes before they are written. @throws TercetError `quota_exceeded` */
  take(bytes: number): Promise<void>;
  /** Lets a content count as named, because a write is about to name it. */
  hold(blob: string): void;
  /** Taken bytes have become a content of the database, or were deleted. */
  end(bytes: number, outcome: { readonly isKept: boolean }): void;
}

export interface BlobStoreContext
  extends Pick<ServerDatabaseContext, 'clock' | 'isLogged' | 'keys' | 'random' | 'store'> {
  /** Called with the bytes of each content that has arrived. */
  readonly onStored?: (bytes: number) => void;
}

export class AttachmentBlobStore {
  readonly #context: BlobStoreContext;
  /** Blob → the end of its pin, in monotonic milliseconds. */
  readonly #pins = new Map<string, number>();
  readonly #uploads = new Set<string>();
  /** Blobs whose records a sweep is deleting now. */
  readonly #doomed = new Set<string>();
  /** During a sweep: chunk sets whose upload has ended since the sweep began. The sweep must not delete them. */
  #finishedInSweep: Set<string> | undefined;
  /** During a sweep: blobs that writes have named since the sweep began. */
  #namedInSweep: Set<string> | undefined;
  /** Blobs and chunk sets without a name → the time of the first sweep that found them so, in monotonic milliseconds. */
  #unnamedSince = new Map<string, number>();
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
  }

  /** @throws TercetError too_large, quota_exceeded; not_found once the database is deleted */
  async store(content: BlobContent, bytesMax: number, quota?: BlobQuotaReservation): Promise<BlobReference> {
    if (content instanceof IncomingBlob) return content.keep();
    const arriving = this.arriving(bytesMax, quota);
    try {
      for await (const bytes of content) await arriving.write(bytes);
      return await arriving.keep();
    } finally {
      await arriving.close();
    }
  }

  /** Takes a content before it is known whether it will be used. The caller must close it in the end. */
  arriving(bytesMax: number, quota?: BlobQuotaReservation): IncomingBlob {
    const chunkSet = this.#context.random.hex(8);
    this.#uploads.add(chunkSet);
    const content = new IncomingBlob(new Upload(this.#context, chunkSet, bytesMax), {
      quota,
      throwIfRetired: () => {
        if (this.#refusal !== undefined) throw this.#refusal;
      },
      finish: (uploaded) => this.#finishExclusively(uploaded),
      release: () => {
        this.#uploadEnded(chunkSet);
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

  /**
   * Call this before a write names the blob. Returns false when the blob is not here. A running sweep does not delete it
   * then, although it has already collected the names.
   */
  willBeNamed(blob: string): boolean {
    if (this.#doomed.has(blob) || this.#record(blob) === undefined) return false;
    this.#namedInSweep?.add(blob);
    return true;
  }

  /** Like {@link willBeNamed}, but also false when a part of the content is lost. */
  isWhole(blob: string): boolean {
    return !this.#lost.has(blob) && this.willBeNamed(blob);
  }

  /** Records contents as lost. Storing one of them again replaces the remains. */
  noteLost(blobs: ReadonlySet<string>): void {
    this.#lost = blobs;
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

  /** A running sweep may have read the records before this upload's record was visible. */
  #uploadEnded(chunkSet: string): void {
    this.#finishedInSweep?.add(chunkSet);
    this.#uploads.delete(chunkSet);
  }

  /** The chunk set of a blob. Another replica can install it under the same names. */
  chunksOf(blob: string): BlobRecord & { readonly count: number } {
    const record = this.#record(blob);
    if (record === undefined) throw failure('not_found', 'The content of the attachment is not here.');
    return { ...record, count: Math.ceil(record.length / CHUNK_BYTES) };
  }

  chunk(chunkSet: string, index: number): Uint8Array {
    const chunk = this.#context.store.get(this.#context.keys.chunk(chunkSet, index));
    if (chunk === undefined) throw new Error(`chunk ${index} of chunk set ${chunkSet} is missing`);
    return chunk;
  }

  /** Stores a chunk that another replica cut. {@link installRecord} must follow before the next sweep. */
  async installChunk(chunkSet: string, index: number, value: Uint8Array): Promise<void> {
    const { keys, store } = this.#context;
    const key = keys.chunk(chunkSet, index);
    this.#uploads.add(chunkSet);
    // The chunk may be here already: on the replica that cut it, and when a log is applied again after a crash.
    if (readUnlessDamaged(() => store.get(key)) === undefined) await store.commit([{ kind: 'put', key, value }]);
  }

  async installRecord({ blob, digest, length }: BlobReference, chunkSet: string): Promise<void> {
    this.#pins.set(blob, this.#context.clock.monotonic() + PIN_MS);
    try {
      // The record may be here already: on the replica that stored it, and when a log is applied again after a crash.
      if (this.#intactRecord(blob)?.chunkSet === chunkSet && !this.#doomed.has(blob)) return;
      await this.#storeRecord({ blob, record: { digest, length, chunkSet }, lastChunk: [] });
      this.#context.onStored?.(blobMetadataBytesMax + length);
    } finally {
      this.#uploadEnded(chunkSet);
    }
  }

  async *read(blob: string, range?: { readonly start: number; readonly end: number }): AsyncIterable<Uint8Array> {
    const record = this.chunksOf(blob);
    const end = Math.min(range?.end ?? record.length, record.length);
    let at = range?.start ?? 0;
    while (at < end) {
      const index = Math.floor(at / CHUNK_BYTES);
      const chunk = this.chunk(record.chunkSet, index);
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

  /** Deletes contents without a name: blobs that `findNamed` does not return, and chunk sets without a record. */
  async sweep(findNamed: () => Promise<ReadonlySet<string>>): Promise<void> {
    this.#finishedInSweep = new Set();
    this.#namedInSweep = new Set();
    const before = this.#unnamedSince;
    this.#unnamedSince = new Map();
    const mayDelete = (content: string) => this.#mayDelete(content, before);
    try {
      await this.#sweepChunks(await this.#sweepRecords(await findNamed(), mayDelete), mayDelete);
    } finally {
      this.#doomed.clear();
      this.#finishedInSweep = undefined;
      this.#namedInSweep = undefined;
    }
  }

  #mayDelete(content: string, before: ReadonlyMap<string, number>): boolean {
    if (this.#context.isLogged !== true) return true;
    const now = this.#context.clock.monotonic();
    const since = before.get(content) ?? now;
    this.#unnamedSince.set(content, since);
    return now - since >= UNNAMED_MS;
  }

  /** Deletes the records of blobs without a name. Returns the chunk sets of the others. */
  async #sweepRecords(
    named: ReadonlySet<string>,
    mayDelete: (content: string) => boolean,
  ): Promise<ReadonlySet<string>> {
    const { clock, keys, store } = this.#context;
    for (const [blob, until] of this.#pins) if (until < clock.monotonic()) this.#pins.delete(blob);
    const chunkSets = new Set<string>();
    const doomed: string[] = [];
    for await (const entries of store.scan(keys.range(databaseKeyKinds.blob))) {
      for (const { key, value } of entries) {
        const blob = blobDigestOfKey(key);
        if (named.has(blob) || this.#pins.has(blob) || !mayDelete(blob))
          chunkSets.add(decodeJsonRecord<BlobRecord>(value).chunkSet);
        else doomed.push(blob);
      }
    }
    // Since the scan, a blob may have been named, or stored again and pinned. From here on, `#finish` writes the record anew.
    for (const blob of doomed) {
      if (!this.#pins.has(blob) && this.#namedInSweep?.has(blob) !== true) this.#doomed.add(blob);
    }
    await this.#delete([...this.#doomed].map((blob) => keys.blob(blob)));
    this.#contentsChanged();
    this.#doomed.clear();
    for (const blob of doomed) {
      const record = this.#record(blob);
      if (record !== undefined) chunkSets.add(record.chunkSet);
    }
    return chunkSets;
  }

  async #sweepChunks(named: ReadonlySet<string>, mayDelete: (content: string) => boolean): Promise<void> {
    const { keys, store } = this.#context;
    const uploading = new Set(this.#uploads);
    for await (const entries of store.scan(keys.range(databaseKeyKinds.chunk), { keysOnly: true })) {
      const doomed: Uint8Array[] = [];
      for (const { key } of entries) {
        const chunkSet = chunkSetIdOfKey(key);
        const alive = named.has(chunkSet) || uploading.has(chunkSet) || this.#finishedInSweep?.has(chunkSet);
        if (alive !== true && mayDelete(chunkSet)) doomed.push(key);
      }
      await this.#delete(doomed);
    }
  }

  /** Equal contents finish one after the other. Otherwise each would keep its chunks, and only the last would have a record. */
  async #finishExclusively(uploaded: Uploaded): Promise<BlobReference> {
    const finish = () => this.#finish(uploaded);
    const finishing = this.#finishing.get(uploaded.blob)?.then(finish, finish) ?? finish();
    this.#finishing.set(uploaded.blob, finishing);
    return finishing.finally(() => {
      if (this.#finishing.get(uploaded.blob) === finishing) this.#finishing.delete(uploaded.blob);
    });
  }

  async #finish(uploaded: Uploaded): Promise<BlobReference> {
    const { clock, keys } = this.#context;
    const { blob, lastChunk, record } = uploaded;
    this.#pins.set(blob, clock.monotonic() + PIN_MS);
    if (this.#doomed.has(blob) || this.#intactRecord(blob) === undefined) await this.#storeRecord(uploaded);
    else {
      const count = Math.ceil(record.length / CHUNK_BYTES) - lastChunk.length;
      await this.#delete(Array.from({ length: count }, (_, index) => keys.chunk(record.chunkSet, index)));
    }
    this.#context.onStored?.(blobMetadataBytesMax + record.length);
    return { blob, digest: record.digest, length: record.length };
  }

  async #storeRecord({ blob, lastChunk, record }: Uploaded): Promise<void> {
    const { keys, store } = this.#context;
    const isNew = this.#isUnknown(blob);
    const replaced = this.#replacedChunks(blob, record.chunkSet);
    await store.commit([...replaced, ...lastChunk, putJsonRecordOperation(keys.blob(blob), record)]);
    if (this.#lost.has(blob)) this.#lost = new Set([...this.#lost].filter((each) => each !== blob));
    this.#contentsChanged(isNew ? record.length : undefined);
  }

  async #delete(doomed: readonly Uint8Array[]): Promise<void> {
    for (let at = 0; at < doomed.length; at += DELETES_PER_BATCH) {
      const part = doomed.slice(at, at + DELETES_PER_BATCH);
      await this.#context.store.commit(part.map((key) => ({ kind: 'delete', key })));
    }
  }

  #intactRecord(blob: string): BlobRecord | undefined {
    return this.#lost.has(blob) ? undefined : this.#record(blob);
  }

  /** Deletes the remains of a content that the disk lost. If its record is lost too, a compaction finds them. */
  #replacedChunks(blob: string, chunkSet: string): readonly StoreOperation[] {
    const before = this.#lost.has(blob) ? readUnlessDamaged(() => this.#record(blob)) : undefined;
    if (before === undefined || before.chunkSet === chunkSet) return [];
    return Array.from({ length: Math.ceil(before.length / CHUNK_BYTES) }, (_, index) => ({
      kind: 'delete',
      key: this.#context.keys.chunk(before.chunkSet, index),
    }));
  }

  #record(blob: string): BlobRecord | undefined {
    const bytes = this.#context.store.get(this.#context.keys.blob(blob));
    return bytes === undefined ? undefined : decodeJsonRecord<BlobRecord>(bytes);
  }
}

/** A content of which all but the last chunk is durable. The last chunk and the record share a commit. */
interface Uploaded {
  readonly blob: string;
  readonly record: BlobRecord;
  readonly lastChunk: readonly StoreOperation[];
}

interface IncomingBlobContext {
  readonly quota: BlobQuotaReservation | undefined;
  /** @throws TercetError not_found once the database is deleted */
  readonly throwIfRetired: () => void;
  readonly finish: (uploaded: Uploaded) => Promise<BlobReference>;
  readonly release: () => void;
}

/** A content whose chunks are written as they arrive. It belongs to the database only after `keep`. */
export class IncomingBlob {
  /** Resolves once the content has been kept or discarded. */
  readonly closed: Promise<void>;
  readonly #upload: Upload;
  readonly #context: IncomingBlobContext;
  #resolveClosed: () => void = () => {};
  #uploaded: Uploaded | undefined;
  #kept: Promise<BlobReference> | undefined;
  #taken = 0;
  length = 0;

  constructor(upload: Upload, context: IncomingBlobContext) {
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
    quota?.end(this.#taken, { isKept: true });
    return reference;
  }

  async #discard(): Promise<void> {
    await this.#upload.discard();
    this.#context.quota?.end(this.#taken, { isKept: false });
    this.#taken = 0;
  }

  /** Must be called at the end. Deletes the chunks unless the content was kept. */
  async close(): Promise<void> {
    const isKept = await this.#kept?.then(
      () => true,
      () => false,
    );
    if (isKept !== true) await this.#discard();
    this.#context.release();
    this.#resolveClosed();
  }
}

/** A content that is arriving. It is cut into chunks, digested, and written with a few commits at a time. */
class Upload {
  readonly #context: BlobStoreContext;
  readonly #chunkSet: string;
  readonly #bytesMax: number;
  readonly #sha256 = createHash('sha256');
  readonly #md5 = createHash('md5');
  readonly #commits: Promise<void>[] = [];
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #length = 0;
  #chunks = 0;

  constructor(context: BlobStoreContext, chunkSet: string, bytesMax: number) {
    this.#context = context;
    this.#chunkSet = chunkSet;
    this.#bytesMax = bytesMax;
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#length += bytes.length;
    if (this.#length > this.#bytesMax) {
      throw failure('too_large', `The attachment is larger than ${this.#bytesMax} bytes.`);
    }
    this.#sha256.update(bytes);
    this.#md5.update(bytes);
    if (this.#buffered.push(bytes) > PIECES_MAX) this.#buffered = [Buffer.concat(this.#buffered)];
    this.#bufferedBytes += bytes.length;
    while (this.#bufferedBytes >= CHUNK_BYTES) await this.#cut();
  }

  async end(): Promise<Uploaded> {
    const lastChunk = this.#bufferedBytes > 0 ? [this.#nextChunk()] : [];
    await Promise.all(this.#commits);
    const digest = `md5-${this.#md5.digest('base64')}`;
    const record = { digest, length: this.#length, chunkSet: this.#chunkSet };
    return { blob: this.#sha256.digest('hex'), record, lastChunk };
  }

  /** Writes the last chunk too, for a content that may have to wait. */
  async endDurably(): Promise<Uploaded> {
    if (this.#bufferedBytes > 0) await this.#cut();
    return this.end();
  }

  async *read(): AsyncGenerator<Uint8Array> {
    const { keys, store } = this.#context;
    for (let index = 0; index < this.#chunks; index++) {
      const chunk = store.get(keys.chunk(this.#chunkSet, index));
      if (chunk === undefined) throw new Error(`chunk ${index} of chunk set ${this.#chunkSet} is missing`);
      yield chunk;
    }
  }

  /** Deletes the chunks of an unfinished upload. If the disk refuses even that, a compaction finds them. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.#commits);
    const operations: StoreOperation[] = Array.from({ length: this.#chunks }, (_, index) => ({
      kind: 'delete',
      key: this.#context.keys.chunk(this.#chunkSet, index),
    }));
    this.#buffered = [];
    this.#chunks = 0;
    if (operations.length > 0) await Promise.allSettled([this.#context.store.commit(operations)]);
  }

  async #cut(): Promise<void> {
    const commit = this.#context.store.commit([this.#nextChunk()]);
    commit.catch(() => {}); // The error is thrown when the commit is awaited.
    this.#commits.push(commit);
    if (this.#commits.length >= COMMITS_IN_FLIGHT_MAX) await this.#commits.shift();
  }

  /** Takes a chunk, or the rest, out of the buffer. */
  #nextChunk(): StoreOperation {
    const all = this.#buffered.length === 1 ? this.#buffered[0]! : Buffer.concat(this.#buffered);
    const value = all.subarray(0, CHUNK_BYTES);
    const rest = all.subarray(CHUNK_BYTES);
    this.#buffered = rest.length > 0 ? [rest] : [];
    this.#bufferedBytes = rest.length;
    const key = this.#context.keys.chunk(this.#chunkSet, this.#chunks);
    this.#chunks += 1;
    return { kind: 'put', key, value };
  }
}

/** The bytes that a content takes together with its record. */
export function storedBlobBytes(record: Uint8Array): number {
  return blobMetadataBytesMax + decodeJsonRecord<BlobRecord>(record).length;
}
