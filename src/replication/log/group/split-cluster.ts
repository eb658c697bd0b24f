/**
 * Detects that `--peers` names a node of another Raft group, which will never replicate with this one. The group's maintenance
 * task runs the check.
 *
 * A node that runs alone founds a group of its own, and keeps it. If two such nodes are told of each other later, each leads a
 * group with one voter and takes writes. Each of them seems healthy to itself.
 *
 *     n1  founders { n1#aa }    --peers n1,n2,n3    asks n2 for its membership: founders { n2#bb }    another group
 *     n3  an empty disk         --peers n1,n2,n3    n1 and n2 name different founders                 joins neither
 *
 * Only an operator can decide whose data is kept. So the log and the status report the split, and the nodes change nothing.
 *
 * The requests go over plain HTTP, because such nodes often have no stream between them: each took its cluster's uuid from its
 * own disk.
 */

import type { Logger } from '../../../core/runtime/logger.ts';
import type { RaftGroupFoundingRecord } from './founding.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import type { CommittedMembership } from './removal.ts';
import type { RaftHelloResponse } from './rpc-messages.ts';

export interface SplitClusterWarning {
  /** The names of peers that belong to another group than this node. For a node without a group: of all peers that have one. */
  readonly nodes: readonly string[];
  /** Says what is wrong, and what an operator can do. */
  readonly advice: string;
}

export interface SplitClusterMonitorContext {
  readonly self: string;
  readonly now: () => number;
  /** The pause between two rounds of requests. */
  readonly pauseMs: number;
  /** Undefined: the node does not answer, or is no member of a group. */
  readonly fetchMembership: (peer: string) => Promise<CommittedMembership | undefined>;
  readonly log: Logger;
}

export class SplitClusterMonitor {
  readonly #context: SplitClusterMonitorContext;
  #split: SplitClusterWarning | undefined;
  #nextPollAt = 0;
  #loggedAdvice = '';

  constructor(context: SplitClusterMonitorContext) {
    this.#context = context;
  }

  get split(): SplitClusterWarning | undefined {
    return this.#split;
  }

  /** For a node with a group. `nonMembers` are peers that are no members of it. */
  async pollIfDue({ founders }: RaftGroupFoundingRecord, nonMembers: readonly string[]): Promise<void> {
    const { fetchMembership, now, pauseMs, self } = this.#context;
    if (nonMembers.length === 0) {
      this.#split = undefined;
      return;
    }
    if (now() < this.#nextPollAt) return;
    const memberships = await Promise.all(nonMembers.map(fetchMembership));
    this.#nextPollAt = now() + pauseMs;
    const isElsewhere = (_: string, at: number) => (memberships[at]?.founders ?? founders).join() !== founders.join();
    const elsewhere = nonMembers.filter(isElsewhere);
    this.#report(elsewhere.length === 0 ? undefined : { nodes: elsewhere, advice: adviceOn(self, elsewhere) });
  }

  /** For a node without a group, after its peers have answered. */
  checkHellos(hellos: readonly RaftHelloResponse[]): void {
    const grouped = hellos.filter(({ founders }) => founders !== undefined);
    const [first] = grouped;
    const others = grouped.filter(({ founders }) => founders?.join() !== first?.founders?.join());
    if (first === undefined || others.length === 0) return this.#report(undefined);
    const otherNames = others.map(({ id }) => nodeNameOfNodeId(id));
    const advice = adviceOn(nodeNameOfNodeId(first.id), otherNames);
    this.#report({ nodes: grouped.map(({ id }) => nodeNameOfNodeId(id)), advice });
  }

  /** Logs a split once. A peer that is away for a moment and comes back unchanged is not logged again. */
  #report(split: SplitClusterWarning | undefined): void {
    this.#split = split;
    if (split === undefined || split.advice === this.#loggedAdvice) return;
    this.#loggedAdvice = split.advice;
    this.#context.log.warn({ nodes: split.nodes }, split.advice);
  }
}

function adviceOn(one: string, others: readonly string[]): string {
  const who = `${others.join(' and ')} ${others.length === 1 ? 'belongs' : 'belong'} to another group than ${one}`;
  return `${who} (one of them ran alone before), so they do not replicate with each other: keep the data of one, and start the other with an empty data directory.`;
}
