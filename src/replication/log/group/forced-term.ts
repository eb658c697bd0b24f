/**
 * Chooses the Raft term when an operator forces a new membership after the majority is lost (RaftGroupAdministration). The term
 * must be higher than any that the lost side could ever reach or choose.
 *
 *     two sides of n1 n2 n3, forced at the same moment     n1 │ …000 + 0
 *                                                       n2 n3 │ …000 + 1     this one wins
 *
 * Clocks may agree to the millisecond, and two sides with equal lineages would both be led for good. So the clock counts in
 * strides, and the node's rank among the members that both sides know decides within a stride.
 */

import { asRaftTerm, type RaftTerm } from './raft/log-entry.ts';

/** More elections than any group holds: one every millisecond for a year. A whole number of strides. */
const electionsMax = 366 * 86_400_000;
/** In milliseconds. A stride divides a day, and is larger than the number of members in any group. */
const stride = 64;

export interface ForcedElectionTermInput {
  /** The time of the wall clock. Elections add one to the term at a time, so they do not come near it. */
  readonly nowMs: number;
  /**
   * The highest term and lineage that this node has heard of. It is later than the present time if a clock was ahead when a
   * membership was forced.
   */
  readonly known: number;
  /** The position of the node that is to lead, among all former members of the group. */
  readonly rank: number;
}

export function termForForcedLeadership({ known, nowMs, rank }: ForcedElectionTermInput): RaftTerm {
  const ownRank = rank % stride;
  const term = strideAt(nowMs) + ownRank;
  if (term > known) return asRaftTerm(term);
  // Two sides that are forced from about the same term still get different ones, because their clocks differ.
  return asRaftTerm(strideAt(known) + stride + electionsMax + (strideAt(nowMs) % electionsMax) + ownRank);
}

function strideAt(milliseconds: number): number {
  return milliseconds - (milliseconds % stride);
}
