/** The port by which blobs.ts keeps large contents in the cluster's bucket. bucket/node-bucket.ts implements it. */

import { TercetError } from '../../../core/errors/errors.ts';
import type { BucketContent } from '../../objects/content-objects.ts';
import type { ObjectByteRange } from '../../objects/object-store.ts';

export interface ContentBucket {
  /** As the cluster has recorded it, or else as this node was given it. Undefined: neither knows of a bucket. */
  readonly location: string | undefined;
  /** Undefined: the content has to stay on the disk, for example because the bucket is down. */
  beginUpload(): Promise<BucketUpload | undefined>;
  /** Verified bytes. @throws BucketUnavailableError, TercetError `damaged_data` */
  read(content: BucketContent, range?: ObjectByteRange): AsyncIterable<Uint8Array>;
  /** Damage to a content whose record was replaced or deleted does not count against the health of the node. */
  forget(content: BucketContent): void;
}

export interface BucketUpload {
  /** Only the last chunk may be short. False: the bucket has failed, so the caller has to call {@link end} now. */
  add(chunk: Uint8Array): Promise<boolean>;
  /**
   * `bucket`: the first chunks, which are durable there. `rest`: the following ones, which the caller has to store. There are
   * none unless the bucket has failed.
   */
  end(): Promise<{ readonly bucket: BucketContent | undefined; readonly rest: readonly Uint8Array[] }>;
  /** Must be called in the end. The objects are deleted unless a record may name them. */
  close(outcome: { readonly mayBeRecorded: boolean }): void;
}

const retryAfterSeconds = 2;

/** The 503 for a content that is intact, as far as the node knows, and out of reach. */
export class BucketUnavailableError extends TercetError {
  constructor(cause: string) {
    const reason = `The content of the attachment is in a bucket that this node cannot read now. ${cause}`;
    super('service_unavailable', { status: 503, error: 'service_unavailable', reason }, reason, { retryAfterSeconds });
  }
}
