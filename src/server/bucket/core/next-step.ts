/**
 * Decides how a cluster comes to own its bucket. In each run, bucket-monitor.ts checks the members, takes one step if its node leads,
 * and pauses. A new cluster needs three runs:
 *
 *     all members have the location ─► record     no owner object ─► claim     all members have found the claim ─► confirm
 *
 * 1. The leader records the bucket in the cluster's log only once every member has the same one. So no replica ever gets a record of
 *    a content that its release cannot read.
 * 2. The leader claims only the recorded bucket, and only if its last probe has found no owner object. Taking a bucket from another
 *    cluster is left to the operator.
 * 3. A claim counts only once every member has found it, because one path or address may lead to another store on each machine.
 * 4. A cluster that began as a copy of another one never uses the claim of the original.
 * 5. While the members agree and the bucket answers, the leader is done after three steps at most.
 */

import { type BucketObservation, type BucketRecord, ownsBucket } from './observation.ts';
import { describeBucket } from './state.ts';

/** A wait that outlasts so many runs needs the operator. */
const quickRunsMax = 40;

export interface BucketMemberCheck {
  readonly location: string;
  /** The id that each replica must have found in the owner object. */
  readonly claim?: string | undefined;
}

/** Undefined: no step depends on the members. A follower checks them too, so that its status names the blocker. */
export function chooseBucketMemberCheck(observed: BucketObservation): BucketMemberCheck | undefined {
  const { location, record } = observed;
  if (location === undefined) return undefined;
  if (record === undefined) return { location };
  return record.isClaimed === false && ownsBucket(observed) ? { location, claim: record.id } : undefined;
}

/**
 * - `record`: write a record with this cluster's uuid and a new id, whose claim does not count yet.
 * - `rewrite`: write the record again, because `_users` has lost it.
 * - `claim`: write the first owner object.
 * - `confirm`: write into the record that its claim counts.
 */
export type BucketLeaderStep =
  | { readonly kind: 'none' }
  | { readonly kind: 'record'; readonly settings: Pick<BucketRecord, 'acceptsUploads' | 'location'> }
  | { readonly kind: 'rewrite' | 'claim' | 'confirm'; readonly record: BucketRecord };

/** @param checked the check of this run. A take-over may have changed the record while the members answered. */
export function chooseBucketLeaderStep(
  { blocker, clusterUuid, isRecordStored, location, outage, owner, record }: BucketObservation,
  checked: BucketMemberCheck | undefined,
): BucketLeaderStep {
  const agreed = blocker === undefined ? checked : undefined;
  if (record === undefined)
    return agreed
      ? { kind: 'record', settings: { location: agreed.location, acceptsUploads: true } }
      : { kind: 'none' };
  // Invariant 4.
  if (record.cluster !== clusterUuid) return { kind: 'record', settings: record };
  if (!isRecordStored) return { kind: 'rewrite', record };
  if (record.isClaimed || record.location !== location || outage !== undefined) return { kind: 'none' };
  if (owner === undefined) return { kind: 'claim', record };
  return agreed?.claim === record.id ? { kind: 'confirm', record } : { kind: 'none' };
}

/** `idle`: the node has no bucket to probe, so only a change of the record begins the next run. */
export type BucketMonitorPace = 'waiting' | 'waitingLong' | 'failing' | 'steady' | 'idle';

/** @param waitingRuns how many runs in a row have ended in the state `waiting` */
export function chooseBucketMonitorPace(observed: BucketObservation, waitingRuns: number): BucketMonitorPace {
  const { clusterUuid, isRecordStored, location, outage, record } = observed;
  const { state } = describeBucket(observed);
  if (state === 'waiting') return waitingRuns > quickRunsMax ? 'waitingLong' : 'waiting';
  // A follower may become the leader, and has to write the record then.
  const isRecordDue = record !== undefined && (!isRecordStored || record.cluster !== clusterUuid);
  if (state === 'failing' || outage !== undefined || isRecordDue) return 'failing';
  return location === undefined ? 'idle' : 'steady';
}
