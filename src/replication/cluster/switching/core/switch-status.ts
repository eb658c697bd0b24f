/**
 * The requests and node statuses of a switch of replication strategy, and pure functions that derive from them the base
 * replica, the backlog and the blockers. The leader's protocol (switch-leader.ts) and its driver use them.
 */

import { formatDiskSize } from '../../../../core/errors/format-size.ts';
import type { FeedPosition } from '../../../../core/replication/feed-position.ts';
import { isReplicaHolder, type ReplicationStrategyAndOwners } from '../../../../core/replication/switch-state.ts';

/**
 * A node answers each request with its status, once it has done what the request says. It refuses a request whose
 * `close` is over. The values of `op` are sent between nodes.
 */
export type StrategySwitchStepRequest =
  /** Report the status at once. */
  | { readonly op: 'standing' }
  /**
   * Apply the log through this `close`, and wait until the writes that passed the gate have ended. A write that was proposed to a
   * log has ended when it is applied, even if its client has had an answer.
   */
  | { readonly op: 'shut'; readonly closed: number }
  /**
   * Take no more changes from other replicas either, and wait for those on their way to the disk. A node of a region passes a
   * read barrier. A node that starts with a `close` in force behaves as if it had been asked this.
   */
  | { readonly op: 'end'; readonly closed: number }
  /** To the base: take what these feeds have up to these positions, and nothing after you have answered. */
  | { readonly op: 'gather'; readonly closed: number; readonly ends: readonly FeedEndPosition[] }
  /** Bring your copy to this position, on disk. A node that has the base's feed itself brings its replica there. */
  | { readonly op: 'reach'; readonly closed: number; readonly at: FeedPosition };

export interface FeedEndPosition extends FeedPosition {
  /** A node that has the feed up to this position. */
  readonly node: string;
}

export interface ReplicaPositionAndCounts extends FeedPosition {
  /** Any text that is equal for equal replicas, such as their numbers of documents and deletions. */
  readonly counters: string;
}

export interface StrategySwitchNodeStatus {
  readonly own: ReplicaPositionAndCounts;
  /** The copy of the base, under the base's incarnation. */
  readonly copy?: ReplicaPositionAndCounts | undefined;
  /** Another node of the region leads, so this one cannot gather. */
  readonly isFollower?: boolean | undefined;
  /** The size of the replica on disk. */
  readonly bytes: number;
  /** Undefined: the node cannot tell. */
  readonly freeBytes?: number | undefined;
  /** The disk refuses writes for lack of space. */
  readonly isFull?: boolean | undefined;
  /** The size of the records that the copy has got so far. */
  readonly bytesCopied?: number | undefined;
  /** At the base: the changes of other feeds that it has yet to gather. */
  readonly changesToGather?: number | undefined;
  /** Why the switch has to wait for this node. Continues a sentence that begins with its name. The key is sent between nodes. */
  readonly hindrance?: string | undefined;
  /** The node fails to get data from another one. The leader does not wait long for that. */
  readonly isStuck?: boolean | undefined;
}

/** By the name of the node. A node that did not answer is missing. */
export type StrategySwitchStatusByNode = ReadonlyMap<string, StrategySwitchNodeStatus>;

export interface NodeSwitchCapabilities {
  readonly name: string;
  readonly hasDocuments: boolean;
  /** False: the node runs a release that does not know the commands of a switch. */
  readonly canSwitch: boolean;
}

export interface StrategySwitchTopology {
  readonly from: ReplicationStrategyAndOwners;
  readonly to: ReplicationStrategyAndOwners;
  readonly leader: string;
  readonly members: readonly NodeSwitchCapabilities[];
}

export interface StrategySwitchBlocker {
  /** `owner_gone` and `no_room` end a switch. `busy` usually passes by itself. */
  readonly kind: 'earlier_release' | 'owner_gone' | 'silent' | 'no_room' | 'busy';
  readonly node: string;
  readonly reason: string;
}

/** A copy must leave this share of its size free. A full disk would stop the writes of all databases on the node. */
const reserveShare = 0.1;

/** The nodes that must confirm a `close`. Any node with documents may acknowledge a write, or answer from its old replica. */
export function nodesRequiredForStrategySwitch({
  members,
}: Pick<StrategySwitchTopology, 'members'>): readonly string[] {
  return members.filter((each) => each.hasDocuments).map(({ name }) => name);
}

/** The node that answers for the base. Of the replicas of a single-leader database it is the most advanced one. */
export function findNodeServingBaseReplica(statuses: StrategySwitchStatusByNode, base: string): string | undefined {
  const candidates = [...statuses].filter(([, { isFollower, own }]) => own.incarnation === base && !isFollower);
  return candidates.sort(([, left], [, right]) => right.own.place - left.own.place)[0]?.[0];
}

/**
 * The incarnation of the best base. An old owner has little to gather, a new one saves a copy, and the leader saves round
 * trips. Undefined: no node that could gather has answered.
 */
export function chooseStrategySwitchBaseReplica(
  topology: StrategySwitchTopology,
  statuses: StrategySwitchStatusByNode,
): string | undefined {
  const { from, leader, to } = topology;
  const score = (node: string) =>
    4 * Number(isReplicaHolder(from, node)) + 2 * Number(isReplicaHolder(to, node)) + Number(node === leader);
  const [best] = nodesRequiredForStrategySwitch(topology)
    .filter((node) => statuses.has(node) && !statuses.get(node)!.isFollower)
    .sort((left, right) => score(right) - score(left));
  return best === undefined ? undefined : statuses.get(best)!.own.incarnation;
}

/** The nodes that have answered and need a copy of the base beside their replica. */
export function nodesNeedingStrategySwitchCopy(
  topology: StrategySwitchTopology,
  statuses: StrategySwitchStatusByNode,
  base: string,
): readonly string[] {
  return nodesRequiredForStrategySwitch(topology).filter(
    (node) => isReplicaHolder(topology.to, node) && (statuses.get(node)?.own.incarnation ?? base) !== base,
  );
}

/** The position of the node's replica or of its copy, whichever has the base's feed. Undefined: neither has. */
export function nodePositionInBaseReplicaFeed(
  { copy, own }: Pick<StrategySwitchNodeStatus, 'own' | 'copy'>,
  base: string,
): ReplicaPositionAndCounts | undefined {
  return [own, copy].find((position) => position?.incarnation === base);
}

/** For each node that has answered and will hold the database, the changes that it has yet to gather or to copy. */
export function strategySwitchBacklogByNode(
  topology: StrategySwitchTopology,
  statuses: StrategySwitchStatusByNode,
  base: string,
): ReadonlyMap<string, number> {
  const baseNode = findNodeServingBaseReplica(statuses, base);
  if (baseNode === undefined) return new Map();
  const { changesToGather = 0, own } = statuses.get(baseNode)!;
  const holders = nodesRequiredForStrategySwitch(topology).filter(
    (node) => statuses.has(node) && isReplicaHolder(topology.to, node),
  );
  const toCopy = (node: string) =>
    Math.max(0, own.place - (nodePositionInBaseReplicaFeed(statuses.get(node)!, base)?.place ?? 0));
  return new Map([...holders.map((node) => [node, toCopy(node)] as const), [baseNode, changesToGather]]);
}

/** Everything that forbids closing the database now, apart from changes to go. */
export function findStrategySwitchBlockers(
  topology: StrategySwitchTopology,
  statuses: StrategySwitchStatusByNode,
  base: string | undefined,
): readonly StrategySwitchBlocker[] {
  const { members, to } = topology;
  const found: StrategySwitchBlocker[] = [];
  const add = (kind: StrategySwitchBlocker['kind'], node: string, problem: string) =>
    found.push({ kind, node, reason: `${node} ${problem}.` });
  for (const { canSwitch, name } of members)
    if (!canSwitch) add('earlier_release', name, 'runs an earlier release, which cannot switch databases');
  for (const { node } of to.owners ?? [])
    if (!members.some(({ name }) => name === node))
      add('owner_gone', node, 'was to be an owner, and has left the cluster');
  for (const node of nodesRequiredForStrategySwitch(topology)) {
    if (found.some((known) => known.node === node)) continue;
    const status = statuses.get(node);
    const remedy = `start it, or remove it with "tercet node remove ${node}"`;
    if (status === undefined) add('silent', node, `does not answer: ${remedy}`);
    else if (status.isFull) add('no_room', node, 'has a full disk');
    else if (status.hindrance !== undefined) add('busy', node, status.hindrance);
  }
  const baseNode = base === undefined ? undefined : findNodeServingBaseReplica(statuses, base);
  if (base === undefined || baseNode === undefined) return found;
  const { bytes } = statuses.get(baseNode)!;
  for (const node of nodesNeedingStrategySwitchCopy(topology, statuses, base)) {
    const { bytesCopied = 0, freeBytes = Number.POSITIVE_INFINITY } = statuses.get(node)!;
    const needed = Math.max(0, bytes - bytesCopied) + reserveShare * bytes;
    if (freeBytes < needed)
      add('no_room', node, `needs ${formatDiskSize(needed)} for its copy and has ${formatDiskSize(freeBytes)}`);
  }
  return found;
}
