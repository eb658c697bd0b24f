/**
 * Stores the contents of attachments (blobs) in the key-value store: each once per database, in chunks, under its
 * SHA-256. The write paths stream uploads in, `Database` streams them out, and sweeps delete unused ones (content-sweep.ts).
 *
 * A content streams in under a chunk set with a random name, because its digest is known only at the end. Then one
 * record links the digest and the chunk set. If the content is already here, that is noticed now, and the new chunks are
 * deleted. Chunk sets without a record, and blobs that no write has named yet, are on the node's list of unnamed contents.
 * There they wait for an hour, so that the write that will name them finds them.
 */

import { createHash } from 'node:crypto';
import { databaseNotFoundError, failure, type TercetError } from '../../errors/errors.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import {
  blobDigestOfKey,
  chunkIndexOfKey,
  chunkSetIdOfKey,
  type DatabaseKeyBuilder,
  databaseKeyKinds,
} from '../../store/keys.ts';
import type { StoreKeyRange, StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { BlobReference } from '../model.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';
import { contentPinMs, type UnnamedContentName } from './unnamed-contents.ts';

const CHUNK_BYTES = 262_144;
const NOTE_DELAY_MS_MAX = 50;
const COMMITS_IN_FLIGHT_MAX = 4;
/** A sender may cut a content into single bytes, each of which takes hundreds of bytes of memory until they are joined. */
const PIECES_MAX = 1_000;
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
  extends Pick<ServerDatabaseContext, 'clock' | 'isLogged' | 'keys' | 'random' | 'reclaimer' | 'store' | 'unnamed'> {
  /** Called with the bytes of each content that has arrived. */
  readonly onStored?: (bytes: number) => void;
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

  /** Whether other replicas of a log may have swept the blob: no leaf may name it, and it was not uploaded here just now. */
  mayBeSweptElsewhere(blob: string): boolean {
    const { clock, keys, unnamed } = this.#context;
    const listed = unnamed.of(keys.number);
    if (!listed.has(`blob:${blob}`) && !listed.has('survey')) return false;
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

  /** The chunk set of a blob. Another replica can install it under the same names. */
  chunksOf(blob: string): BlobRecord & { readonly count: number } {
    const record = this.#record(blob);
    if (record === undefined) throw failure('not_found', 'The content of the attachment is not here.');
    return { ...record, count: Math.ceil(record.length / CHUNK_BYTES) };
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
    if (!this.#doomed.has(chunkSet) && readUnlessDamaged(() => store.get(key)) !== undefined) this.#note([listed]);
    else await store.commit([{ kind: 'put', key, value }, listed]);
  }

  async installRecord({ blob, digest, length }: BlobReference, chunkSet: string): Promise<void> {
    const { isLogged, keys, unnamed } = this.#context;
    const record = { digest, length, chunkSet };
    if (isLogged !== true) unnamed.noteUpload(keys.number, blob);
    // The record may be here already: on the replica that stored it, and when a log is applied again after a crash.
    if (this.#intactRecord(blob)?.chunkSet === chunkSet) return this.#note(this.#arrivedAgain(blob, record));
    await this.#storeRecord({ blob, record, lastChunk: [] });
    this.#context.onStored?.(blobMetadataBytesMax + length);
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
    const listed = unnamed.of(keys.number);
    const mayBeUnnamed = listed.has(`blob:${blob}`) || listed.has('survey');
    return [
      ...unnamed.remove(keys.number, `chunks:${chunkSet}`),
      ...(mayBeUnnamed ? [unnamed.addWanted(keys.number, `blob:${blob}`, blobMetadataBytesMax + length)] : []),
    ];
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
      for (let index = 0; index * CHUNK_BYTES < record.length; index++)
        deletion.keys.push(keys.chunk(record.chunkSet, index));
      deletion.ranges.push(keys.chunksOf(record.chunkSet));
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
  async #finishExclusively(uploaded: Uploaded): Promise<BlobReference> {
    const finish = () => this.#finish(uploaded);
    const finishing = this.#finishing.get(uploaded.blob)?.then(finish, finish) ?? finish();
    this.#finishing.set(uploaded.blob, finishing);
    return finishing.finally(() => {
      if (this.#finishing.get(uploaded.blob) === finishing) this.#finishing.delete(uploaded.blob);
    });
  }

  async #finish(uploaded: Uploaded): Promise<BlobReference> {
    const { keys, store, unnamed } = this.#context;
    const { blob, lastChunk, record } = uploaded;
    unnamed.noteUpload(keys.number, blob);
    if (this.#intactRecord(blob) === undefined) await this.#storeRecord(uploaded);
    else {
      const count = Math.ceil(record.length / CHUNK_BYTES) - lastChunk.length;
      const operations = [...deleteChunksOperations(keys, record.chunkSet, count), ...this.#arrivedAgain(blob, record)];
      if (operations.length > 0) await store.commit(operations);
    }
    this.#context.onStored?.(blobMetadataBytesMax + record.length);
    return { blob, digest: record.digest, length: record.length };
  }

  async #storeRecord({ blob, lastChunk, record }: Uploaded): Promise<void> {
    const { keys, store, unnamed } = this.#context;
    const isNew = this.#isUnknown(blob);
    await store.commit([
      ...this.#replacedChunks(blob, record.chunkSet),
      ...lastChunk,
      putJsonRecordOperation(keys.blob(blob), record),
      ...unnamed.remove(keys.number, `chunks:${record.chunkSet}`),
      unnamed.addWanted(keys.number, `blob:${blob}`, blobMetadataBytesMax + record.length),
    ]);
    if (this.#lost.has(blob)) this.#lost = new Set([...this.#lost].filter((each) => each !== blob));
    this.#contentsChanged(isNew ? record.length : undefined);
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
    return this.#lost.has(blob)
      ? deleteChunksOperations(keys, before.chunkSet, Math.ceil(before.length / CHUNK_BYTES))
      : [unnamed.add(keys.number, `chunks:${before.chunkSet}`, before.length)];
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

function deleteChunksOperations(keys: DatabaseKeyBuilder, chunkSet: string, count: number): StoreOperation[] {
  return Array.from({ length: count }, (_, index) => ({ kind: 'delete', key: keys.chunk(chunkSet, index) }));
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

  /** Deletes the chunks of an unfinished upload. If the disk refuses even that, the next start finds them on the list. */
  async discard(): Promise<void> {
    await Promise.allSettled(this.#commits);
    const { keys, unnamed } = this.#context;
    const operations = [
      ...deleteChunksOperations(keys, this.#chunkSet, this.#chunks),
      ...unnamed.remove(keys.number, `chunks:${this.#chunkSet}`),
    ];
    this.#buffered = [];
    this.#chunks = 0;
    if (operations.length > 0) await Promise.allSettled([this.#context.store.commit(operations)]);
  }

  async #cut(): Promise<void> {
    const { keys, store, unnamed } = this.#context;
    const commit = store.commit([
      this.#nextChunk(),
      unnamed.add(keys.number, `chunks:${this.#chunkSet}`, this.#length),
    ]);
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
