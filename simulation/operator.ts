/**
 * The operator of the cluster: adds nodes again that returned with an empty disk or were fenced out, and appoints a leader if
 * leaders are appointed and there is none.
 *
 * It speaks to the nodes that it can reach, and takes the same steps as a leader does for a node that asks to join
 * (joining.ts).
 */

import type { PendingClusterJoins, RaftJoinStep } from '../src/replication/log/group/joining.ts';
import type { MembershipChange } from '../src/replication/log/group/raft/membership.ts';
import type { SimulatedCluster } from './cluster.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

const lookEveryMs = 250;

export interface SimulatedOperatorOptions {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly appointsLeaders: boolean;
  /** A second voter does not wait for a third one, as in a region whose third node is silent. Default: it waits. */
  readonly isHasty?: boolean;
}

export class SimulatedOperator {
  readonly #options: SimulatedOperatorOptions;
  readonly #joining = new Set<string>();
  #reachable: readonly SimulatedNode[];
  #watch: ((node: SimulatedNode, change: MembershipChange) => void) | undefined;

  constructor(options: SimulatedOperatorOptions) {
    this.#options = options;
    this.#reachable = options.cluster.nodes;
  }

  start(): void {
    this.#options.world.after(microsecondsOf(lookEveryMs), () => {
      this.#look();
      this.start();
    });
  }

  /** Only these nodes work. */
  reach(nodes: readonly SimulatedNode[]): void {
    this.#reachable = nodes;
  }

  takeIn(nodes: readonly SimulatedNode[]): void {
    for (const { name } of nodes) this.#joining.add(name);
  }

  /** Calls back after each change that brings a node one step further in. */
  watch(see: (node: SimulatedNode, change: MembershipChange) => void): void {
    this.#watch = see;
  }

  /** Whether every node that should be a member is one. */
  isIdle(): boolean {
    return this.#joining.size === 0;
  }

  #look(): void {
    this.#options.cluster.announceMoves();
    const { appointsLeaders, cluster } = this.#options;
    const leader = cluster.leader();
    const mayBeAsked = leader !== undefined && leader.lineage() === cluster.lineage();
    if (mayBeAsked && this.#reachable.includes(leader)) this.#takeNextIn(leader);
    else {
      this.#askFollowers();
      if (appointsLeaders) this.#appoint();
    }
  }

  /** A node that finds no leader asks every other node to take it in. */
  #askFollowers(): void {
    const up = this.#reachable.filter((node) => node.isUp());
    for (const node of up.filter(({ name }) => this.#joining.has(name))) {
      for (const asked of up.filter((other) => !other.isLeader())) this.#takeStep(asked, node);
    }
  }

  #arrivals(): PendingClusterJoins {
    const { cluster, isHasty = false } = this.#options;
    const asked = new Map([...this.#joining].map((name) => [name, { id: cluster.node(name).id }]));
    return {
      isExpected: () => true,
      joinRequests: isHasty ? new Map() : asked,
      announced: [],
      awaitsAbsent: !isHasty,
    };
  }

  #takeStep(asked: SimulatedNode, node: SimulatedNode): RaftJoinStep {
    const step = asked.joiningStep(node.id, this.#arrivals());
    if (typeof step === 'object') {
      asked.request((id) => ({ kind: 'change_membership', id, change: step }));
      this.#watch?.(node, step);
    }
    return step;
  }

  /** Adds one of the working nodes. A node that is cut off for good would only add a vote that is missing. */
  #takeNextIn(leader: SimulatedNode): void {
    const { cluster } = this.#options;
    const name = [...this.#joining].find((each) => this.#reachable.includes(cluster.node(each)));
    if (name === undefined) return;
    const step = this.#takeStep(leader, cluster.node(name));
    // Other nodes have their turn if this one is slow.
    this.#joining.delete(name);
    if (step !== 'already_so') this.#joining.add(name);
  }

  /** Appoints the voter with the longest log, which can be elected. A node that is no voter would refuse. */
  #appoint(): void {
    const lineage = this.#options.cluster.lineage();
    const isEligible = (node: SimulatedNode) => node.isUp() && node.isVoter() && node.membership()?.lineage === lineage;
    const [best] = this.#reachable.filter(isEligible).sort((left, right) => byLog(right, left));
    best?.request((id) => ({ kind: 'promote', id }));
  }
}

/** Sorts the node with the shorter log first. */
export function byLog(left: SimulatedNode, right: SimulatedNode): number {
  const [one, other] = [left.lastPosition(), right.lastPosition()];
  return (one?.term ?? 0) - (other?.term ?? 0) || (one?.index ?? 0) - (other?.index ?? 0);
}
