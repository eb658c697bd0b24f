/**
 * The term of a forced membership. It must be higher than any term that the lost side could ever reach or choose.
 *
 *     two sides of n1 n2 n3, forced at the same moment     n1 │ …000 + 0
 *                                                       n2 n3 │ …000 + 1     this one wins
 *
 * Clocks may agree to the millisecond, and two sides with equal lineages would both be led for good. So the clock counts in
 * strides, and the node's place among the members that both sides know decides within a stride.
 */

import { asTerm, type Term } from './raft/entry.ts';

/** More elections than any group holds: one every millisecond for a year. A whole number of strides. */
const electionsMax = 366 * 86_400_000;
/** In milliseconds. A stride divides a day, and is larger than the number of members in any group. */
const stride = 64;

export interface ForcingFacts {
  /** The time of the wall clock. Elections add one to the term at a time, so they do not come near it. */
  readonly nowMs: number;
  /**
   * The highest term and lineage that this node has heard of. It is later than the present time if a clock was ahead when a
   * membership was forced.
   */
  readonly known: number;
  /** The place of the node that is to lead, among all former members of the group. */
  readonly place: number;
}

export function forcedTerm({ known, nowMs, place }: ForcingFacts): Term {
  const ownPlace = place % stride;
  const term = strideAt(nowMs) + ownPlace;
  if (term > known) return asTerm(term);
  // Two sides that are forced from about the same term still get different ones, because their clocks differ.
  return asTerm(strideAt(known) + stride + electionsMax + (strideAt(nowMs) % electionsMax) + ownPlace);
}

function strideAt(milliseconds: number): number {
  return milliseconds - (milliseconds % stride);
}
