/**
 * The bucket of large attachments as one node uses it: databases upload and read contents through it, and HTTP asks it for its
 * state. A node without a bucket has one too, which learns from the cluster's log whether it should have been given one.
 */

import { failure } from '../../core/errors/errors.ts';
import type { LifecycleComponent } from '../../core/runtime/lifecycle.ts';
import type { BucketService, BucketStatus } from '../../replication/services/bucket.ts';
import {
  BucketUnavailableError,
  type BucketUpload,
  type ContentBucket,
} from '../../storage/database/storage/content-bucket.ts';
import {
  type BucketContent,
  contentObjectName,
  newBucketContentIdentity,
  readBucketContent,
} from '../../storage/objects/content-objects.ts';
import { type ObjectByteRange, type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { BucketMonitor, type BucketMonitorContext } from './bucket-monitor.ts';
import { ObjectUpload } from './object-upload.ts';

/** A damaged content counts against the node's health for so long, unless it is repaired or deleted earlier. */
const damageMs = 86_400_000;
const damagedContentsMax = 1_000;
const timeDigits = 12;

export class NodeBucket implements BucketService, ContentBucket, LifecycleComponent {
  readonly counters = { writtenBytes: 0, readBytes: 0, uploadsOnDisk: 0, failedReads: 0, damagedReads: 0 };
  readonly #context: BucketMonitorContext;
  readonly #monitor: BucketMonitor;
  readonly #uploading = new Set<string>();
  readonly #kept = { objects: 0 };
  /** By the name of the content: when a read last failed, and at which byte. */
  readonly #damaged = new Map<string, { readonly atMs: number; readonly offset: number }>();

  constructor(context: BucketMonitorContext) {
    this.#context = context;
    this.#monitor = new BucketMonitor(context);
  }

  start(): Promise<void> {
    return this.#monitor.start();
  }

  close(): Promise<void> {
    return this.#monitor.close();
  }

  get location(): string | undefined {
    return this.#monitor.record?.location ?? this.#context.objects?.location;
  }

  /** Whether replicas may have records of contents in a bucket. */
  get isRecorded(): boolean {
    return this.#monitor.record !== undefined;
  }

  status(): BucketStatus {
    const sinceMs = this.#context.clock.monotonic() - damageMs;
    for (const [name, { atMs }] of this.#damaged) if (atMs < sinceMs) this.#damaged.delete(name);
    return { ...this.#monitor.describe(), location: this.location, damagedContents: this.#damaged.size };
  }

  store(): ObjectStore {
    return this.#monitor.store();
  }

  ownedStore(): Promise<ObjectStore> {
    return this.#monitor.ownedStore();
  }

  setAcceptsUploads(acceptsUploads: boolean): Promise<void> {
    return this.#monitor.setAcceptsUploads(acceptsUploads);
  }

  takeOver(): Promise<void> {
    return this.#monitor.takeOver();
  }

  uploadingNames(): readonly string[] {
    return [...this.#uploading];
  }

  async beginUpload(): Promise<BucketUpload | undefined> {
    const { clock, log, random } = this.#context;
    const store = this.#monitor.connection?.watched;
    if (store === undefined) return undefined;
    if (!(await this.#monitor.mayUpload())) {
      this.counters.uploadsOnDisk += 1;
      return undefined;
    }
    // Replicas keep the later of two records by its name; see keepsBlobRecord.
    const { key, name: digits } = newBucketContentIdentity(random);
    const name = Math.floor(clock.now()).toString(16).padStart(timeDigits, '0') + digits.slice(timeDigits);
    this.#uploading.add(name);
    return new ObjectUpload(
      {
        store,
        kept: this.#kept,
        onWritten: (bytes) => {
          this.counters.writtenBytes += bytes;
        },
        onFailure: ({ message }) => {
          this.counters.uploadsOnDisk += 1;
          log.warn({ problem: message }, 'the bucket failed during an upload, which goes on to the disk');
        },
        onClosed: (unrecordedObjects) => {
          this.#uploading.delete(name);
          deleteObjects(store, name, unrecordedObjects).catch((err: unknown) =>
            log.info({ err }, 'the objects of a refused upload stay until a sweep'),
          );
        },
      },
      { name, key },
    );
  }

  async *read(content: BucketContent, range?: ObjectByteRange): AsyncGenerator<Uint8Array> {
    const store = this.#monitor.connection?.watched;
    if (store === undefined) throw this.#unavailable(this.#monitor.explainMismatch() ?? 'It has no --attachments.');
    const start = range?.start ?? 0;
    let offset = start;
    try {
      for await (const chunk of readBucketContent(store, content, range)) {
        offset += chunk.length;
        this.counters.readBytes += chunk.length;
        yield chunk;
      }
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error;
      // An object that another bucket lacks is not lost.
      const cause = error.kind === 'damaged' ? this.#monitor.explainOtherStore() : error.message;
      throw cause === undefined ? this.#recordDamage(content, offset, error) : this.#unavailable(cause);
    }
    // The operator may have put the object back.
    const damage = this.#damaged.get(content.name);
    if (damage !== undefined && start <= damage.offset && damage.offset < offset) this.forget(content);
  }

  forget({ name }: BucketContent): void {
    this.#damaged.delete(name);
  }

  #unavailable(cause: string): BucketUnavailableError {
    this.counters.failedReads += 1;
    return new BucketUnavailableError(cause);
  }

  #recordDamage({ name }: BucketContent, offset: number, { message }: ObjectStoreError) {
    const { clock, log } = this.#context;
    this.counters.damagedReads += 1;
    if (!this.#damaged.has(name)) log.error({ problem: message }, 'the bucket has lost the content of an attachment');
    this.#damaged.set(name, { atMs: clock.monotonic(), offset });
    if (this.#damaged.size > damagedContentsMax) this.#damaged.delete(this.#damaged.keys().next().value!);
    const remedy =
      'Upload the file again, or put the object back. Or restore a backup file: `tercet attachments check` then repairs the other members.';
    return failure('damaged_data', `${message} ${remedy}`);
  }
}

async function deleteObjects(store: ObjectStore, name: string, count: number): Promise<void> {
  for (let index = 0; index < count; index++) await store.delete(contentObjectName(name, index));
}
