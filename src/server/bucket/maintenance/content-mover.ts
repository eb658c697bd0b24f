/**
 * Moves one content of one replica into the bucket or back to the disk, or checks it, for member-tasks.ts.
 *
 * 1. A record is replaced only after the bytes of the new place were compared with the content's SHA-256.
 * 2. The content of a logged database moves by entries of its log. Otherwise a new member would replay the old record.
 * 3. A replica uses the objects that another one has already, so replicas without a common log end with one set of objects.
 * 4. A replica whose objects are lost takes the content from another member. A restore repairs only the replica that takes it,
 *    because no new revision travels.
 *
 * Old chunks leave the disk like those of any replaced content (database/storage/unnamed-contents.ts), and old objects by a sweep.
 */

import { createHash } from 'node:crypto';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { BucketService } from '../../../replication/services/bucket.ts';
import type { ContentOutcome, ContentPlace } from '../../../replication/services/bucket-maintenance.ts';
import type { Database } from '../../../storage/database/database.ts';
import { type BlobPart, isWhollyInBucket } from '../../../storage/database/storage/blob-record.ts';
import type { ContentBucket } from '../../../storage/database/storage/content-bucket.ts';
import { contentPinMs } from '../../../storage/database/storage/unnamed-contents.ts';
import type { BucketContent } from '../../../storage/objects/content-objects.ts';
import { isDamagedDataError } from '../../../storage/store/damaged-values.ts';

const chunksPerCommit = 4;

type InstallParts = (parts: readonly BlobPart[]) => Promise<void>;

/** What the other members have of a content. Nothing of it is verified yet. */
export interface ContentCopies {
  readonly inBucket: readonly BucketContent[];
  /** The chunks are fetched only when they are read. */
  readonly onDisks: readonly AsyncIterable<Uint8Array>[];
}

export interface ContentMoverContext {
  readonly bucket: BucketService & ContentBucket;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly signal: AbortSignal;
  readonly locate: (database: string, blob: string) => Promise<ContentCopies>;
}

export class ContentMover {
  readonly #context: ContentMoverContext;
  readonly #database: Database;
  readonly #blob: string;

  constructor(context: ContentMoverContext, database: Database, blob: string) {
    this.#context = context;
    this.#database = database;
    this.#blob = blob;
  }

  check(): Promise<ContentOutcome> {
    return this.#reportingDamage(async () => {
      if (await this.#isUnnamed()) return { kind: 'unnamed' };
      try {
        for await (const _ of this.#verified(this.#database.blobs.read(this.#blob)));
        return { kind: 'done' };
      } catch (error) {
        await this.#repair(error, 'bucket', (parts) => this.#database.installBlobParts(parts, { isAlone: true }));
        return { kind: 'repaired' };
      }
    });
  }

  /** A content that has its place already is installed again, because the followers of this node may have it in the other one. */
  move(to: ContentPlace, { isAlone }: { readonly isAlone: boolean }): Promise<ContentOutcome> {
    const install: InstallParts = (parts) => this.#database.installBlobParts(parts, { isAlone });
    return this.#reportingDamage(async () => {
      // The file of a deleted document must not get a longer life in the bucket. But undo may still name one that is there.
      if (to === 'bucket' && (await this.#isUnnamed())) return { kind: 'unnamed' };
      if (to === 'bucket') await this.#toBucket(install);
      else
        await this.#toDisk(this.#database.blobs.read(this.#blob), install).catch((error: unknown) =>
          this.#repair(error, 'disk', install),
        );
      return { kind: 'done' };
    });
  }

  /** Invariant 4. @throws the error of the read, unless it is about lost objects and another member has the content */
  async #repair(readError: unknown, preferred: ContentPlace, install: InstallParts): Promise<void> {
    const { bucket, locate } = this.#context;
    const own = this.#database.blobs.bucketPartOf(this.#blob);
    if (own === undefined || !isDamagedDataError(readError)) throw readError;
    const { inBucket, onDisks } = await locate(this.#database.name, this.#blob);
    for (const content of inBucket) {
      if (content.name === own.name || !(await this.#isIntact(content))) continue;
      const staysInBucket = preferred === 'bucket' && bucket.status().state === 'active';
      return staysInBucket ? this.#installRecord(content, install) : this.#toDisk(bucket.read(content), install);
    }
    for (const chunks of onDisks) {
      try {
        return await this.#toDisk(chunks, install);
      } catch (error) {
        if (!isDamagedDataError(error)) throw error;
      }
    }
    throw readError;
  }

  #installRecord(bucket: BucketContent, install: InstallParts): Promise<void> {
    this.#requireUploads();
    const { digest, length } = this.#database.blobs.chunksOf(this.#blob);
    return install([{ kind: 'blob', blob: this.#blob, digest, length, chunkSet: this.#context.random.hex(8), bucket }]);
  }

  async #toBucket(install: InstallParts): Promise<void> {
    const { bucket, locate } = this.#context;
    const { blobs, name } = this.#database;
    const record = blobs.chunksOf(this.#blob);
    const installRecord = (content: BucketContent) => this.#installRecord(content, install);
    if (isWhollyInBucket(record)) {
      await this.#verify(record.bucket!);
      return installRecord(record.bucket!);
    }
    for (const content of (await locate(name, this.#blob)).inBucket) {
      if (await this.#isIntact(content)) return installRecord(content);
    }
    const upload = await bucket.beginUpload();
    if (upload === undefined) throw this.#uploadError();
    let mayBeRecorded = false;
    try {
      for await (const chunk of this.#verified(blobs.read(this.#blob))) if (!(await upload.add(chunk))) break;
      const { bucket: content } = await upload.end();
      if (content?.length !== record.length) throw this.#uploadError();
      if (!(await this.#isIntact(content)))
        throw failure('service_unavailable', `${bucket.location} gives back other bytes than it has just taken.`);
      mayBeRecorded = true;
      await installRecord(content);
    } finally {
      upload.close({ mayBeRecorded });
    }
  }

  async #toDisk(chunks: AsyncIterable<Uint8Array>, install: InstallParts): Promise<void> {
    const { clock, random } = this.#context;
    const { blobs } = this.#database;
    const { digest, length } = blobs.chunksOf(this.#blob);
    const chunkSet = random.hex(8);
    const parts: BlobPart[] = [];
    let [index, installedAtMs] = [0, clock.monotonic()];
    const flush = async () => {
      // Replicas delete chunks that have waited an hour for their record.
      if (clock.monotonic() - installedAtMs > contentPinMs / 2)
        throw failure('service_unavailable', 'A content stood still for too long on its way out of the bucket.');
      installedAtMs = clock.monotonic();
      await install(parts.splice(0));
    };
    for await (const bytes of this.#verified(chunks))
      if (parts.push({ kind: 'chunk', chunkSet, index: index++, bytes }) === chunksPerCommit) await flush();
    if (parts.length > 0) await flush();
    parts.push({ kind: 'blob', blob: this.#blob, digest, length, chunkSet });
    await flush();
  }

  /** @throws TercetError `damaged_data` after the last chunk */
  async *#verified(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const sha256 = createHash('sha256');
    for await (const chunk of chunks) {
      this.#context.signal.throwIfAborted();
      sha256.update(chunk);
      yield chunk;
      await yieldIfTimeSliceOver(`database:${this.#database.name}`);
    }
    if (sha256.digest('hex') !== this.#blob)
      throw failure('damaged_data', 'The content has other bytes than were written.');
  }

  async #verify(content: BucketContent): Promise<void> {
    for await (const _ of this.#verified(this.#context.bucket.read(content)));
  }

  /** For objects that no record here names, so their damage says nothing about this node. */
  async #isIntact(content: BucketContent): Promise<boolean> {
    try {
      await this.#verify(content);
      return true;
    } catch (error) {
      if (!isDamagedDataError(error)) throw error;
      this.#context.bucket.forget(content);
      return false;
    }
  }

  async #isUnnamed(): Promise<boolean> {
    const { blobs, compactor } = this.#database;
    return blobs.mayBeUnnamed(this.#blob) && (await compactor.findAttachments(this.#blob)).length === 0;
  }

  async #reportingDamage(work: () => Promise<ContentOutcome>): Promise<ContentOutcome> {
    const { blobs, compactor } = this.#database;
    try {
      return await work();
    } catch (error) {
      if ((error as TercetError).code === 'not_found') return { kind: 'absent' };
      if (!isDamagedDataError(error)) throw error;
      const attachments = await compactor.findAttachments(this.#blob);
      if (attachments.length > 0) return { kind: 'damaged', reason: (error as TercetError).reason, attachments };
      const content = blobs.bucketPartOf(this.#blob);
      if (content !== undefined) this.#context.bucket.forget(content);
      return { kind: 'unnamed' };
    }
  }

  /** Once `move --back` has stopped uploads, no further record may name the bucket. */
  #requireUploads(): void {
    const { state } = this.#context.bucket.status();
    if (state !== 'active') throw this.#uploadError();
  }

  #uploadError(): TercetError {
    const { location, problem, state } = this.#context.bucket.status();
    if (state === 'paused')
      return failure('precondition_failed', '"tercet attachments move --back" has stopped uploads.');
    const mayPass = state !== 'unconfigured' && state !== 'foreign';
    return failure(
      mayPass ? 'service_unavailable' : 'precondition_failed',
      problem ?? `${location} takes no uploads now.`,
    );
  }
}
