/**
 * Finds the memberships that may be in force, from those that the nodes know.
 *
 *     n1  latest at 40, committed        n2 (down)  latest at 52       n3, on a new disk  latest at 12
 *     the membership at 40 or the one at 52 is in force, depending on the election; the one at 12 is over
 *
 * A node with a new disk replays the whole log, and so also passes through memberships that name replaced disks. Such an old
 * membership needs no living members.
 */

import { majoritySizeOf } from '../src/core/replication/quorum.ts';
import type { LogIndex, RaftMembership } from '../src/replication/log/group/raft/log-entry.ts';
import { asLogIndex, maxLogIndex } from '../src/replication/log/group/raft/log-entry.ts';
import { type LoggedMembership, votingMembersOf } from '../src/replication/log/group/raft/membership.ts';
import type { RaftState } from '../src/replication/log/group/raft/state.ts';

export interface KnownMembership {
  readonly latest: LoggedMembership;
  /** The place of the last membership that the node knows to be committed. */
  readonly committedAt: LogIndex;
}

/** Undefined: the node waits to join. */
export function knownMembership({
  commit,
  memberships,
}: Pick<RaftState, 'commit' | 'memberships'>): KnownMembership | undefined {
  const latest = memberships.at(-1);
  if (latest === undefined) return undefined;
  const committed = memberships.findLast(({ index }) => index <= commit);
  return { latest, committedAt: committed?.index ?? asLogIndex(0) };
}

/** Memberships of the latest lineage that are not followed by a committed one. */
export function mayBeInForce(known: readonly KnownMembership[]): readonly RaftMembership[] {
  const lineage = Math.max(0, ...known.map(({ latest }) => latest.membership.lineage));
  const ofLineage = known.filter(({ latest }) => latest.membership.lineage === lineage);
  const committedAt = ofLineage.reduce((last, each) => maxLogIndex(last, each.committedAt), asLogIndex(0));
  return ofLineage.flatMap(({ latest }) => (latest.index >= committedAt ? [latest.membership] : []));
}

/** Whether these members can elect a leader under each of these memberships. */
export function areMajority(ids: readonly string[], memberships: readonly RaftMembership[]): boolean {
  return memberships.every((membership) => {
    const voters = votingMembersOf(membership);
    return voters.filter(({ id }) => ids.includes(id)).length >= majoritySizeOf(voters.length);
  });
}
