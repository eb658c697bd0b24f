/**
 * Detects that this node was removed from its Raft group while it was away. The group's maintenance task polls the peers through
 * it, and the status and errors of the node then report the removal.
 *
 * A removed member may never hear of its removal: no member sends it the entry, and none links to it any more. To itself it looks
 * cut off. So a node that has heard no leader for a while asks the nodes that it knows, over plain HTTP, which members the group
 * has now:
 *
 *     n4  members at 50: n1 n2 n3 n4    no leader ─► n1: at 120: n1 n2 n3    removed, says n1
 *                                                  ─► n2: at 50: n1 n2 n3 n4  (behind: the newer answer counts)
 *
 * 1. Only members answer, and only with committed memberships.
 * 2. An answer counts if it is newer than the last membership to which this node belongs. So a node that is only cut off gets no
 *    answer, and a node that is behind hears that it belongs.
 * 3. The removal is forgotten when the process ends, and as soon as a leader is heard. A node that is taken in again under its
 *    old id gets the entry that says so.
 *
 * The answers also name members that were added while this node was away. It would refuse such a leader as an unknown peer
 * otherwise.
 *
 * Left out: nodes that wait to be taken in, and nodes that know that a forced membership left them behind. Both ask to be taken
 * in by themselves (maintenance.ts).
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { nodeIdShape } from './group-shapes.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import { findRaftMember, type LoggedMembership } from './raft/membership.ts';
import type { RaftState } from './raft/state.ts';

export type CommittedMembership = DecodedValueOf<typeof committedMembershipShape>;
export const committedMembershipShape = json.object({
  /** The founders tell which group it is. */
  founders: json.array(nodeIdShape),
  /** The index at which the membership was committed. Memberships are ordered by lineage, and then by this index. */
  index: json.number,
  lineage: json.number,
  /** Name and disk of each member. */
  members: json.array(nodeIdShape),
});

export interface PeerReportedMembership extends CommittedMembership {
  /** The name of the node that told it. */
  readonly by: string;
}

/** The node that says that this one is no member any more, and the index of the group's log from which that is so. */
export interface MemberRemovalNotice {
  readonly by: string;
  readonly index: number;
  /** The member that has this node's name now, on another disk. */
  readonly successor?: NodeId;
}

/** Undefined where this node is no member, as far as it knows. */
export function committedMembershipOf(
  { self, commit, memberships }: Pick<RaftState, 'self' | 'commit' | 'memberships'>,
  founders: readonly NodeId[],
): CommittedMembership | undefined {
  const logged = memberships.findLast(({ index }) => index <= commit);
  if (logged === undefined || findRaftMember(logged.membership, self) === undefined) return undefined;
  const { index, membership } = logged;
  return { founders, index, lineage: membership.lineage, members: membership.members.map(({ id }) => id) };
}

/** Undefined: this node belongs to the group, or no answer shows that it does not. */
export function detectRemovalFromGroup(
  { self, memberships }: Pick<RaftState, 'self' | 'memberships'>,
  reports: readonly PeerReportedMembership[],
): MemberRemovalNotice | undefined {
  const own = memberships.findLast(({ membership }) => findRaftMember(membership, self) !== undefined);
  if (own === undefined) return undefined;
  const newest = newestOf(reports);
  if (newest === undefined || newest.members.includes(self) || !isNewer(newest, own)) return undefined;
  const successor = newest.members.find((member) => nodeNameOfNodeId(member) === nodeNameOfNodeId(self));
  return { by: newest.by, index: newest.index, ...(successor !== undefined && { successor }) };
}

function newestOf(reports: readonly PeerReportedMembership[]): PeerReportedMembership | undefined {
  return reports.toSorted((left, right) => right.lineage - left.lineage || right.index - left.index)[0];
}

function isNewer({ index, lineage }: PeerReportedMembership, own: LoggedMembership): boolean {
  const { lineage: ownLineage } = own.membership;
  return lineage > ownLineage || (lineage === ownLineage && index > own.index);
}

export interface MemberRemovalMonitorContext {
  readonly now: () => number;
  /** The names of the nodes to ask. */
  readonly peers: () => readonly string[];
  /** Undefined: no answer. */
  readonly fetchMembership: (peer: string) => Promise<CommittedMembership | undefined>;
  /** The pause between two rounds of requests, and before the first. */
  readonly pauseMs: number;
}

/** Asks the other nodes while no leader is heard, and keeps their answers. */
export class MemberRemovalMonitor {
  readonly #context: MemberRemovalMonitorContext;
  #reports: readonly PeerReportedMembership[] = [];
  #nextPollAt: number | undefined;

  constructor(context: MemberRemovalMonitorContext) {
    this.#context = context;
  }

  removal(raft: RaftState): MemberRemovalNotice | undefined {
    return this.#reports.length === 0 ? undefined : detectRemovalFromGroup(raft, this.#reports);
  }

  /** Undefined: no answer is newer than the last membership in the log of this node. */
  newerMembers({ memberships }: Pick<RaftState, 'memberships'>): readonly NodeId[] | undefined {
    const own = memberships.at(-1);
    const newest = newestOf(this.#reports);
    return newest !== undefined && (own === undefined || isNewer(newest, own)) ? newest.members : undefined;
  }

  /** Call this when a leader is heard, or when there is nothing to ask. */
  forget(): void {
    this.#reports = [];
    this.#nextPollAt = undefined;
  }

  /** Call this while no leader is heard. It asks, unless it has asked or heard a leader lately. */
  async pollIfDue(founders: readonly NodeId[]): Promise<void> {
    const { now, pauseMs } = this.#context;
    this.#nextPollAt ??= now() + pauseMs;
    if (now() >= this.#nextPollAt) await this.poll(founders);
  }

  async poll(founders: readonly NodeId[]): Promise<void> {
    const { fetchMembership, now, pauseMs, peers } = this.#context;
    this.#nextPollAt ??= now();
    const responses = await Promise.all(
      peers().map(async (by): Promise<PeerReportedMembership | undefined> => {
        const membership = await fetchMembership(by);
        return membership && { ...membership, by };
      }),
    );
    // A leader was heard meanwhile.
    if (this.#nextPollAt === undefined) return;
    this.#nextPollAt = now() + pauseMs;
    const received = responses
      .filter((report) => report !== undefined)
      .filter((report) => report.founders.join() === founders.join());
    // A node that answered before and is silent now has not taken its answer back.
    const silent = this.#reports.filter(({ by }) => received.every((report) => report.by !== by));
    this.#reports = [...silent, ...received];
  }
}

/** The message of a removed node: who says that it was removed, and what an operator can do. */
export function formatNodeWasRemovedText(self: string, { by, index, successor }: MemberRemovalNotice): string {
  const addCommand = `"tercet node add" it at ${by}`;
  const advice =
    successor === undefined
      ? `To take it in again, ${addCommand}`
      : `Its name is that of another disk now: to take this one in again instead, "tercet node remove ${successor}" at ${by}, and then ${addCommand}`;
  return `${nodeNameOfNodeId(self as NodeId)} was removed from the cluster (${by} says so, as of index ${index} of the group's log): ask another node. ${advice}; else stop it.`;
}
