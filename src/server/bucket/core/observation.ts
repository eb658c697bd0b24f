/**
 * The facts that a node has about its bucket. They come from three places, which may disagree: the node's options, the record in the
 * cluster's log, and the owner object in the bucket. bucket-monitor.ts gathers them, and state.ts and next-step.ts decide by them.
 */

export interface BucketRecord {
  readonly location: string;
  /** The uuid of the cluster that made the record. A copy of a data directory that became a cluster of its own has another one. */
  readonly cluster: string;
  /** Random, because two clusters may have one uuid. The cluster owns the bucket while the owner object has this id. */
  readonly id: string;
  /** All members have found the owner object once. A node that finds none after that has another store than its peers. */
  readonly isClaimed: boolean;
  readonly acceptsUploads: boolean;
}

export interface BucketOwner {
  readonly generation: number;
  /** Undefined: the object is damaged. */
  readonly claim: Pick<BucketRecord, 'cluster' | 'id'> | undefined;
}

export interface BucketObservation {
  readonly clusterUuid: string;
  /** This node's own bucket. Undefined: the node was started without one. */
  readonly location: string | undefined;
  /** The last record that this node has seen. */
  readonly record: BucketRecord | undefined;
  /** Whether `_users` has the record. A deletion of that database takes it away. */
  readonly isRecordStored: boolean;
  /** The owner object, as this node has last read or written it. */
  readonly owner: BucketOwner | undefined;
  /** Why the last probe failed. */
  readonly outage: string | undefined;
  /** Why the last write failed. */
  readonly writeFailure: string | undefined;
  /** A sentence about the first member that failed the last check. */
  readonly blocker: string | undefined;
}

export function ownsBucket({ clusterUuid, owner, record }: BucketObservation): boolean {
  const claim = owner?.claim;
  return claim?.cluster === clusterUuid && claim.id === record?.id;
}
