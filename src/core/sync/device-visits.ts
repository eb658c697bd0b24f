/**
 * Decides, for the `_sync` endpoint, what an offline-capable device does after it has moved to another replica. The
 * device may then show data that its present replica lacks.
 *
 * So its position names its visits: how far each replica's feed was when the device read there. The present replica finds out where the
 * data of each other visit is:
 *
 *     here                           →  the visit to this replica takes its place
 *     at a node that is in touch     →  the device waits, because copying will bring it
 *     perhaps at a node that is not  →  the device waits a while, because that node may be restarting
 *     nowhere                        →  the device compares its documents with the replica's (device/core/lost-revisions.ts)
 *
 * Invariants:
 * 1. Every revision that a device got from a node is within one of its visits, or the device is comparing.
 * 2. A device that waits does not say `synced`, and takes no version for lost.
 */

import { assert } from '../errors/errors.ts';
import type { SessionFeedPosition } from '../replication/session-positions.ts';

/** A reader has seen the data up to the sequence `place` of a feed, at this time. */
export interface DeviceReplicaVisit {
  readonly feed: string;
  readonly place: number;
  /** Undefined in feeds without chapters. */
  readonly chapter?: string | undefined;
  readonly ms: number;
}

export type SessionDataReachability = 'here' | 'coming' | 'out_of_reach' | 'nowhere';

export interface DeviceReplicaVisitHistory {
  /** The latest one first, and at most one for each feed. */
  readonly visits: readonly DeviceReplicaVisit[];
  /** Since this time the device waits only for nodes that are out of reach. */
  readonly strandedMs?: number | undefined;
}

export interface SyncAfterReplicaChangeDecision {
  readonly kind: 'covered' | 'waits' | 'compares';
  /** The visits to other replicas that still matter. */
  readonly trail: DeviceReplicaVisitHistory;
}

export const deviceReplicaVisitsMax = 5;
/** A node that restarts is back in touch within this time. */
const strandedMsMax = 10_000;

export function sessionPositionOfReplicaVisit({ chapter, feed, place }: DeviceReplicaVisit): SessionFeedPosition {
  return { kind: 'place', feed, through: place, chapter };
}

/** @param locations where the data of each visit is. The trail has only visits to other replicas */
export function decideSyncAfterReplicaChange(
  trail: DeviceReplicaVisitHistory,
  locations: readonly SessionDataReachability[],
  nowMs: number,
): SyncAfterReplicaChangeDecision {
  assert(locations.length === trail.visits.length, 'visits invariant 1: a visit ends only by its own location');
  const visits = trail.visits.filter((_, at) => locations[at] !== 'here');
  if (visits.length === 0) return { kind: 'covered', trail: { visits } };
  // The visit to this replica needs a slot, too (invariant 1).
  if (visits.length < deviceReplicaVisitsMax) {
    if (locations.includes('coming')) return { kind: 'waits', trail: { visits } };
    // The clock of another node may be ahead.
    const strandedMs = Math.min(trail.strandedMs ?? nowMs, nowMs);
    if (locations.includes('out_of_reach') && nowMs < strandedMs + strandedMsMax)
      return { kind: 'waits', trail: { visits, strandedMs } };
  }
  return { kind: 'compares', trail: { visits: [] } };
}
