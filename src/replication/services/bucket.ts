/** The interface by which HTTP endpoints, the status and the metrics use the bucket of large attachments. */

import type { ObjectStore } from '../../storage/objects/object-store.ts';

/**
 * - `none`: neither the node nor its cluster has a bucket, or the node is a witness.
 * - `waiting`: the cluster has not recorded the bucket yet, or not all members have found its owner object.
 * - `active`: new large contents go to the bucket.
 * - `paused`: the cluster takes no new contents into the bucket.
 * - `unconfigured`: the cluster has a bucket, and this node was started with none, or with another one.
 * - `foreign`: the cluster does not own the bucket, so it only reads.
 * - `failing`: the bucket does not answer, or refuses.
 */
export type BucketState = 'none' | 'waiting' | 'active' | 'paused' | 'unconfigured' | 'foreign' | 'failing';

export interface BucketStatus {
  readonly state: BucketState;
  /** The cluster's, or else this node's. */
  readonly location: string | undefined;
  /** Why new contents stay on the disks, with the remedy. Undefined: the operator has nothing to do. */
  readonly problem: string | undefined;
  /** The contents in which a read has lately met a missing or changed object. */
  readonly damagedContents: number;
}

/** Since the node started. */
export interface BucketCounters {
  readonly writtenBytes: number;
  readonly readBytes: number;
  /** Large contents that stayed on the disk, wholly or in part, although the node was given a bucket. */
  readonly uploadsOnDisk: number;
  readonly failedReads: number;
  readonly damagedReads: number;
}

export interface BucketService {
  status(): BucketStatus;
  readonly counters: BucketCounters;
  /** The cluster's bucket, for reading and listing. @throws TercetError `precondition_failed` when this node lacks it */
  store(): ObjectStore;
  /**
   * The cluster's bucket, once it has confirmed just now that this cluster owns it, and so may write and delete.
   * @throws TercetError `precondition_failed`, `service_unavailable`
   */
  ownedStore(): Promise<ObjectStore>;
  /** The names of contents that this node is uploading, which no record may name yet. */
  uploadingNames(): readonly string[];
  /** Records in the cluster's log whether new contents go to the bucket. @throws TercetError `not_leader`, `precondition_failed` */
  setAcceptsUploads(acceptsUploads: boolean): Promise<void>;
  /**
   * Makes this node's bucket that of the cluster, and the cluster its owner. The former owner stops writing within a minute.
   * @throws TercetError `not_leader`, `precondition_failed`, `service_unavailable`
   */
  takeOver(): Promise<void>;
}
