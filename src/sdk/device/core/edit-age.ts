/** Computes the age of an offline edit for a device's push, so that a node can date it despite a wrong clock. */

import { clockSkewMsMax } from '../../../core/document/hlc-stamp.ts';
import type { DocumentPushOfferRevision } from './push-offers.ts';

/** The node gives such an edit the time of its parent. A node that has compacted the parent also has a later edit, which must win. */
const unchangedAgeMs = 1e12;
const rememberedEditsMax = 10_000;

/** Undefined for a revision of somebody else, whose time is that of a node's clock, and for the end of a side, which must not win. */
export function editAgeMsOf(
  { deleted, endsAll, isOwn, isUnchanged, ms }: DocumentPushOfferRevision,
  nowMs: number,
): number | undefined {
  if (isUnchanged) return unchangedAgeMs;
  return isOwn && ms !== undefined && (endsAll || !deleted) ? nowMs - ms : undefined;
}

/**
 * Keeps an edit from getting a later time at a second node whose clock is ahead. It could then win against an edit that somebody has
 * made from it at the first node.
 */
export class EditAges {
  /** The present node's clock is ahead of the device's by at least the first, and at most the second. */
  offsetMs: readonly [number, number] = [-Infinity, Infinity];
  /** By the time of an edit, the highest possible offset of the first node that got it. */
  readonly #firstOffsetsMs = new Map<number | undefined, number>();

  of(revision: DocumentPushOfferRevision, nowMs: number): number | undefined {
    const ageMs = editAgeMsOf(revision, nowMs);
    if (ageMs === undefined) return undefined;
    const [lowestMs, highestMs] = this.offsetMs;
    const firsts = this.#firstOffsetsMs;
    const firstMs = firsts.get(revision.ms) ?? highestMs;
    if (firsts.set(revision.ms, firstMs).size > rememberedEditsMax) firsts.delete(firsts.keys().next().value);
    const aheadMs = lowestMs - firstMs;
    // No two nodes differ by more, so the device's own clock has been set then.
    return aheadMs > 0 && aheadMs < clockSkewMsMax ? ageMs + aheadMs : ageMs;
  }
}
