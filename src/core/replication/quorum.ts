/** Quorum arithmetic for Raft elections and commits, leaderless replication and the cluster's health checks. */

import { assert } from '../errors/errors.ts';

/** The smallest number of members for which any two choices have one in common. */
export function majoritySizeOf(size: number): number {
  return Math.floor(size / 2) + 1;
}

/**
 * The highest value that at least `count` of `values` reach. For match indexes this is what a majority holds: of [9, 5, 7] two
 * reach 7. It is -Infinity if `count` exceeds the number of values.
 */
export function highestValueAtQuorum(count: number, values: readonly number[]): number {
  assert(count >= 1, 'at least one value is asked for');
  if (count > values.length) return Number.NEGATIVE_INFINITY;
  // A leader needs this at every step, for few values: comparing each with each is less work than sorting a copy.
  let reached = Number.NEGATIVE_INFINITY;
  for (const value of values) {
    if (value <= reached) continue;
    let holders = 0;
    for (const other of values) if (other >= value) holders += 1;
    if (holders >= count) reached = value;
  }
  return reached;
}

export type VoteCountResult = 'won' | 'lost' | 'open';

/** The result of an election with these answers. A member without an answer may still grant or refuse its vote. */
export function tallyVotes(votes: readonly (boolean | undefined)[]): VoteCountResult {
  const needed = majoritySizeOf(votes.length);
  const granted = votes.filter((vote) => vote === true).length;
  const refused = votes.filter((vote) => vote === false).length;
  if (granted >= needed) return 'won';
  return votes.length - refused < needed ? 'lost' : 'open';
}
