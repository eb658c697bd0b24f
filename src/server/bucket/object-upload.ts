/**
 * Streams the chunks of one content into objects, for node-bucket.ts. Nothing is written to the node's disk meanwhile.
 *
 * When the bucket fails, the upload gives back the chunks that it still has, and the caller stores them on the disk. So it keeps
 * chunks that the bucket has confirmed, as long as the node's budget allows. A photo then ends up wholly on the disk, and can be
 * read during the outage. A long video keeps its confirmed beginning in the bucket.
 */

import type { BucketUpload } from '../../storage/database/storage/content-bucket.ts';
import {
  type BucketContentIdentity,
  bucketChunkBytes,
  chunksPerBucketObject,
  putContentObject,
} from '../../storage/objects/content-objects.ts';
import { type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';

const putsInFlightMax = 2;
const keptObjectsOfUploadMax = 16;
const keptObjectsOfNodeMax = 64;

export interface ObjectUploadContext {
  readonly store: ObjectStore;
  /** The confirmed objects whose chunks all uploads of the node keep. */
  readonly kept: { objects: number };
  readonly onWritten: (bytes: number) => void;
  readonly onFailure: (error: ObjectStoreError) => void;
  /** @param unrecordedObjects so many objects may exist, and no record will ever name them */
  readonly onClosed: (unrecordedObjects: number) => void;
}

export class ObjectUpload implements BucketUpload {
  readonly #context: ObjectUploadContext;
  readonly #identity: BucketContentIdentity;
  /** Each resolves with its error, if it has one. */
  readonly #puts: Promise<unknown>[] = [];
  /** The chunks of all objects after the released ones. */
  #chunks: Uint8Array[] = [];
  #length = 0;
  /** Counts of objects from the first one on: released ≤ confirmed ≤ begun. */
  #released = 0;
  #confirmed = 0;
  #begun = 0;
  #hasFailed = false;

  constructor(context: ObjectUploadContext, identity: BucketContentIdentity) {
    this.#context = context;
    this.#identity = identity;
  }

  async add(chunk: Uint8Array): Promise<boolean> {
    this.#chunks.push(chunk);
    this.#length += chunk.length;
    if (this.#unsent.length === chunksPerBucketObject) this.#putNext();
    if (this.#puts.length >= putsInFlightMax) await this.#confirmNext();
    return !this.#hasFailed;
  }

  async end(): ReturnType<BucketUpload['end']> {
    if (!this.#hasFailed && this.#unsent.length > 0) this.#putNext();
    while (!this.#hasFailed && this.#puts.length > 0) await this.#confirmNext();
    const releasedBytes = Math.min(this.#released * chunksPerBucketObject * bucketChunkBytes, this.#length);
    const [length, rest] = this.#hasFailed ? [releasedBytes, this.#chunks] : [this.#length, []];
    this.#releaseConfirmed();
    this.#chunks = [];
    return { bucket: length === 0 ? undefined : { ...this.#identity, length }, rest };
  }

  close({ mayBeRecorded }: { readonly mayBeRecorded: boolean }): void {
    this.#releaseConfirmed();
    this.#chunks = [];
    // A deletion must not overtake its object.
    void Promise.all(this.#puts).then(() => this.#context.onClosed(mayBeRecorded ? 0 : this.#begun));
  }

  get #unsent(): Uint8Array[] {
    return this.#chunks.slice((this.#begun - this.#released) * chunksPerBucketObject);
  }

  #putNext(): void {
    const { onWritten, store } = this.#context;
    const chunks = this.#unsent;
    const put = putContentObject(store, this.#identity, { index: this.#begun++, chunks });
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0);
    this.#puts.push(
      put.then(
        () => onWritten(bytes),
        (error: unknown) => error,
      ),
    );
  }

  async #confirmNext(): Promise<void> {
    const { kept, onFailure } = this.#context;
    const error = await this.#puts.shift();
    if (error !== undefined) {
      if (!(error instanceof ObjectStoreError)) throw error;
      this.#hasFailed = true;
      return onFailure(error);
    }
    this.#confirmed += 1;
    kept.objects += 1;
    const isOverBudget = this.#confirmed > keptObjectsOfUploadMax || kept.objects > keptObjectsOfNodeMax;
    if (isOverBudget || this.#released > 0) this.#releaseConfirmed();
  }

  #releaseConfirmed(): void {
    const count = this.#confirmed - this.#released;
    this.#chunks = this.#chunks.slice(count * chunksPerBucketObject);
    this.#context.kept.objects -= count;
    this.#released = this.#confirmed;
  }
}
