/**
 * Compares the update sequences of a replication's source, so that a one-shot `ReplicationJob` knows when it has read enough.
 *
 * Sequences are opaque in general. But those of PouchDB and CouchDB 1 are plain numbers, and Tercet's contain a number
 * that counts within one incarnation. The number at the start of a CouchDB cluster's sequence is the sum over its
 * shards. It may be greater than another one's while one shard is behind, so such sequences are never compared.
 */

import { feedPositionsInToken, parseSinceToken } from '../../core/replication/feed-position.ts';

const plainNumber = /^\d{1,15}$/;

/** Whether `sequence` includes all changes that `goal` includes; false when that cannot be determined. */
export function hasSequenceReached(sequence: string, goal: string): boolean {
  if (plainNumber.test(sequence) && plainNumber.test(goal)) return Number(sequence) >= Number(goal);
  // The first position is in the feed that gave the goal. The others only say how far its reader is in other feeds.
  const [wanted] = feedPositionsInToken(parseSinceToken(goal));
  if (wanted === undefined) return false;
  return feedPositionsInToken(parseSinceToken(sequence)).some(
    ({ incarnation, place }) => incarnation === wanted.incarnation && place >= wanted.place,
  );
}
