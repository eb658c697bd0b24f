/**
 * How a node learns that it was removed from the group while it did not listen.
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
 * The answers also name members that were added while this node was away. It would refuse such a leader as a stranger otherwise.
 *
 * Left out: nodes that wait to be taken in, and nodes that know that a forced membership left them behind. Both ask to be taken
 * in by themselves (upkeep.ts).
 */

import { json, type ValueOf } from '../../peers/json-shapes.ts';
import type { NodeId } from '../../replication/strategy.ts';
import { nodeIdShape } from './group-shapes.ts';
import { nameOf } from './node-id.ts';
import type { PlacedMembership } from './raft/membership.ts';
import { memberOf } from './raft/membership.ts';
import type { Raft } from './raft/state.ts';

/** The members of a group, as one of them tells it. */
export type CommittedMembership = ValueOf<typeof committedMembershipShape>;
export const committedMembershipShape = json.object({
  /** The founders tell which group it is. */
  founders: json.array(nodeIdShape),
  /**
   * The membership was committed at this index. Of two memberships the one with the higher lineage is newer, and then the one
   * with the higher index.
   */
  index: json.number,
  lineage: json.number,
  /** Name and disk of each member. */
  members: json.array(nodeIdShape),
});

export interface ToldMembership extends CommittedMembership {
  /** The name of the node that told it. */
  readonly by: string;
}

/** The node that says that this one is no member any more, and the index of the group's log from which that is so. */
export interface Removal {
  readonly by: string;
  readonly index: number;
  /** The member that has this node's name now, on another disk. */
  readonly successor?: NodeId;
}

/** Undefined where this node is no member, as far as it knows. */
export function committedMembership(
  { self, commit, memberships }: Pick<Raft, 'self' | 'commit' | 'memberships'>,
  founders: readonly NodeId[],
): CommittedMembership | undefined {
  const placed = memberships.findLast(({ index }) => index <= commit);
  if (placed === undefined || memberOf(placed.membership, self) === undefined) return undefined;
  const { index, membership } = placed;
  return { founders, index, lineage: membership.lineage, members: membership.members.map(({ id }) => id) };
}

/** Undefined: this node belongs to the group, or no answer shows that it does not. */
export function removalOf(
  { self, memberships }: Pick<Raft, 'self' | 'memberships'>,
  told: readonly ToldMembership[],
): Removal | undefined {
  const own = memberships.findLast(({ membership }) => memberOf(membership, self) !== undefined);
  if (own === undefined) return undefined;
  const newest = told.reduce<ToldMembership | undefined>(newer, undefined);
  if (newest === undefined || newest.members.includes(self) || !isNewer(newest, own)) return undefined;
  const successor = newest.members.find((member) => nameOf(member) === nameOf(self));
  return { by: newest.by, index: newest.index, ...(successor !== undefined && { successor }) };
}

function newer(best: ToldMembership | undefined, next: ToldMembership): ToldMembership {
  if (best === undefined || next.lineage > best.lineage) return next;
  return next.lineage === best.lineage && next.index > best.index ? next : best;
}

function isNewer({ index, lineage }: ToldMembership, own: PlacedMembership): boolean {
  const { lineage: ownLineage } = own.membership;
  return lineage > ownLineage || (lineage === ownLineage && index > own.index);
}

export interface RemovalContext {
  readonly now: () => number;
  /** The names of the nodes to ask. */
  readonly peers: () => readonly string[];
  /** Undefined: no answer. */
  readonly ask: (peer: string) => Promise<CommittedMembership | undefined>;
  /** The pause between two rounds of questions, and before the first. */
  readonly pauseMs: number;
}

/** Asks the other nodes while no leader is heard, and keeps their answers. */
export class RemovalWatch {
  readonly #context: RemovalContext;
  #told: readonly ToldMembership[] = [];
  #askAt: number | undefined;

  constructor(context: RemovalContext) {
    this.#context = context;
  }

  removal(raft: Raft): Removal | undefined {
    return this.#told.length === 0 ? undefined : removalOf(raft, this.#told);
  }

  /** Undefined: no answer is newer than the last membership in the log of this node. */
  newerMembers({ memberships }: Pick<Raft, 'memberships'>): readonly NodeId[] | undefined {
    const own = memberships.at(-1);
    const newest = this.#told.reduce<ToldMembership | undefined>(newer, undefined);
    return newest !== undefined && (own === undefined || isNewer(newest, own)) ? newest.members : undefined;
  }

  /** Call this when a leader is heard, or when there is nothing to ask. */
  forget(): void {
    this.#told = [];
    this.#askAt = undefined;
  }

  /** Call this while no leader is heard. It asks, unless it has asked or heard a leader lately. */
  async evaluate(founders: readonly NodeId[]): Promise<void> {
    const { now, pauseMs } = this.#context;
    this.#askAt ??= now() + pauseMs;
    if (now() >= this.#askAt) await this.ask(founders);
  }

  /** Asks at once. */
  async ask(founders: readonly NodeId[]): Promise<void> {
    const { ask, now, pauseMs, peers } = this.#context;
    this.#askAt ??= now();
    const answers = await Promise.all(
      peers().map(async (by): Promise<ToldMembership | undefined> => {
        const membership = await ask(by);
        return membership && { ...membership, by };
      }),
    );
    // A leader was heard meanwhile.
    if (this.#askAt === undefined) return;
    this.#askAt = now() + pauseMs;
    const heard = answers
      .filter((told) => told !== undefined)
      .filter((told) => told.founders.join() === founders.join());
    // A node that answered before and is silent now has not taken its answer back.
    const silent = this.#told.filter(({ by }) => heard.every((told) => told.by !== by));
    this.#told = [...silent, ...heard];
  }
}

/** The message of a removed node: who says that it was removed, and what an operator can do. */
export function removedText(self: string, { by, index, successor }: Removal): string {
  const taken = `"tercet node add" it at ${by}`;
  const way =
    successor === undefined
      ? `To take it in again, ${taken}`
      : `Its name is that of another disk now: to take this one in again instead, "tercet node remove ${successor}" at ${by}, and then ${taken}`;
  return `${nameOf(self as NodeId)} was removed from the cluster (${by} says so, as of index ${index} of the group's log): ask another node. ${way}; else stop it.`;
}
