/**
 * Names the state of a node's bucket for bucket-monitor.ts, and tells the operator what to do about it. A node uploads only in the
 * state `active`. The first row that fits counts:
 *
 *     the node has no bucket, and there is no record          none
 *     the node has no bucket, and the record stops uploads    paused
 *     the node lacks the recorded bucket                      unconfigured
 *     the last probe failed                                   failing
 *     there is no record                                      waiting
 *     the record stops uploads                                paused
 *     the owner object has another claim, or has vanished     foreign
 *     the last write failed                                   failing
 *     the claim does not count yet                            waiting
 *     otherwise                                               active
 *
 * 1. A node uploads only while its bucket is the recorded one, the claim counts, and its last probe has found this cluster as the owner.
 * 2. A node that has a bucket and does not upload says why.
 */

import { assert } from '../../../core/errors/errors.ts';
import type { BucketStatus } from '../../../replication/services/bucket.ts';
import { type BucketObservation, ownsBucket } from './observation.ts';

const takeOverAdvice = '`tercet attachments take-over`';
/** After a take-over alone, no document names the lost cluster's objects, and sweeps delete them. */
const rebuildAdvice =
  'If this cluster replaces a lost one, run `tercet rebuild TARGET` with the target of its backups, which keeps its attachments.';

export function describeBucket(observed: BucketObservation): Pick<BucketStatus, 'problem' | 'state'> {
  const { blocker, location, outage, record, writeFailure } = observed;
  if (location === undefined && !record?.acceptsUploads)
    return { state: record === undefined ? 'none' : 'paused', problem: undefined };
  const mismatch = explainBucketMismatch(observed);
  if (mismatch !== undefined) return { state: 'unconfigured', problem: mismatch };
  if (outage !== undefined) return { state: 'failing', problem: outage };
  const explainWait = (step: string) => `The cluster does not use ${location} yet. ${blocker ?? step}`;
  if (record === undefined) return { state: 'waiting', problem: explainWait('The leader has to record it.') };
  if (!record.acceptsUploads) return { state: 'paused', problem: explainPause(record.location) };
  const foreign = explainForeignBucket(observed);
  if (foreign !== undefined) return { state: 'foreign', problem: foreign };
  if (writeFailure !== undefined) return { state: 'failing', problem: writeFailure };
  if (!record.isClaimed) return { state: 'waiting', problem: explainWait('The leader has to claim it.') };
  assert(record.location === location && ownsBucket(observed), 'a node uploads only into the bucket of its cluster');
  return { state: 'active', problem: undefined };
}

/** Undefined unless the cluster has a bucket that this node was not given. */
export function explainBucketMismatch({ location: own, record }: BucketObservation): string | undefined {
  const theirs = record?.location;
  if (theirs === undefined || theirs === own) return undefined;
  const what = `The cluster keeps attachments in ${theirs}, and this node has ${own ?? 'no bucket'}`;
  const moved = own === undefined ? '' : ` If all objects were copied to ${own}, run ${takeOverAdvice}.`;
  return `${what}: start it with --attachments ${theirs}.${moved}`;
}

/** Undefined if the cluster owns the bucket, or has yet to record or claim it. */
export function explainForeignBucket(observed: BucketObservation): string | undefined {
  const { owner, record } = observed;
  if (record === undefined || ownsBucket(observed)) return undefined;
  const { location } = record;
  if (owner === undefined) {
    const remedy = `${explainSharedStore(location)} If the bucket was emptied, run ${takeOverAdvice}.`;
    return record.isClaimed ? `${location} has no owner object, so this node only reads. ${remedy}` : undefined;
  }
  const other = `another cluster (${owner.claim?.cluster ?? 'its owner object is damaged'})`;
  const remedy = `Otherwise run ${takeOverAdvice} after giving this cluster a prefix of its own, or when the other one is gone for good.`;
  return `${location} belongs to ${other}, so this one only reads. ${rebuildAdvice} ${remedy}`;
}

export function explainSharedStore(location: string): string {
  return location.startsWith('s3://')
    ? 'The --s3-endpoint of all nodes has to lead to one store.'
    : 'A directory works only if all nodes share it.';
}

function explainPause(location: string): string {
  const remedy =
    'Run `tercet attachments move` to use it again. To give it up, finish the move, sweep until it is empty, and only then start the nodes without --attachments.';
  return `${location} takes no new contents since \`tercet attachments move --back\`. ${remedy}`;
}
