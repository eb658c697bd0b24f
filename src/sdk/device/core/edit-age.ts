/** Computes the age of an offline edit for a device's push, so that a node can date it despite a wrong clock. */

import type { DocumentPushOfferRevision } from './push-offers.ts';

/** The node gives such an edit the time of its parent. A node that has compacted the parent also has a later revision, which must win. */
const unchangedAgeMs = 1e12;

/** Undefined for a revision of somebody else, whose time is that of a node's clock, and for the end of a side, which must not win. */
export function editAgeMsOf(
  { deleted, endsAll, isOwn, isUnchanged, ms }: DocumentPushOfferRevision,
  nowMs: number,
): number | undefined {
  if (isUnchanged) return unchangedAgeMs;
  return isOwn && ms !== undefined && (endsAll || !deleted) ? nowMs - ms : undefined;
}
