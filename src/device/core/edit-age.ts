/** Computes the age of an offline edit for a device's push, so that a node can date it despite a wrong clock. */

import type { DocumentPushOfferRevision } from './push-offers.ts';

/** Undefined for a revision of somebody else, whose time is that of a node's clock, and for the end of a side, which must not win. */
export function editAgeMsOf(
  { deleted, endsAll, isOwn, ms }: DocumentPushOfferRevision,
  nowMs: number,
): number | undefined {
  return isOwn && (endsAll || !deleted) ? nowMs - ms! : undefined;
}
