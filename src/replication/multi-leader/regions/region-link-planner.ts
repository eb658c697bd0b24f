/**
 * Chooses the nodes from which this one pulls multi-leader databases, for `RegionManager`: one node of each other
 * region, or of those that the topology names. Each node that is a region of its own counts as one.
 */

import type { PeerNode, ReplicationTopology } from '../../../core/config/config.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { ClusterMember } from '../../services/node-services.ts';
import type { RegionStatus } from '../core/region-formation.ts';
import { SourceRegionChooser } from '../core/topology.ts';
import type { ReplicationPeer } from '../links/replication-peer.ts';

/** How long a link stays that somebody asked for. */
const wantedMs = 60_000;

export interface RegionLinkPlannerContext {
  readonly self: string;
  readonly topology: ReplicationTopology;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly peers: () => readonly PeerNode[];
  /** The members of the cluster; none while this node does not know them. */
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
  readonly others: () => ReadonlyMap<string, RegionStatus | undefined>;
  readonly isPresent: (node: string) => boolean;
  /** Whether the disk of this node takes data. */
  readonly isWritable: () => boolean;
}

export interface LocalRegionIdentity {
  /** See `--region`. */
  readonly name: string | undefined;
  /** Undefined while the node writes multi-leader databases by itself. */
  readonly group: string | undefined;
}

/** Another region. A node without `--region` is one with its own name. */
interface Neighbour {
  readonly name: string;
  readonly group: string | undefined;
  readonly nodes: readonly PeerNode[];
  /** False: no other region copies through this one. */
  readonly isMember: boolean;
}

export class RegionLinkPlanner {
  readonly #context: RegionLinkPlannerContext;
  readonly #selector: SourceRegionChooser;
  /** The node from which this one pulls, for each other region. */
  readonly #pulledFrom = new Map<string, string>();
  /** Until when a node is pulled from although the topology does not name its region. */
  readonly #wanted = new Map<string, number>();
  /** Peers that have been in the cluster since this node started. */
  readonly #seenMembers = new Set<string>();
  #detour: string | undefined;

  constructor(context: RegionLinkPlannerContext) {
    this.#context = context;
    this.#selector = new SourceRegionChooser(context.topology);
  }

  /** Why the region copied from all others at the last call of {@link sources}, although it was told otherwise. */
  get detour(): string | undefined {
    return this.#detour;
  }

  sources(own: LocalRegionIdentity): readonly ReplicationPeer[] {
    const { clock, log, others, self, topology } = this.#context;
    const neighbours = this.#neighbours(own);
    const connectivity = neighbours.filter(isMember).map(({ name, nodes }) => {
      const canPull = nodes.some((node) => this.#canPullFrom(node));
      const statuses = nodes.flatMap((node) => (this.#isReachable(node) ? [others().get(node.name)] : []));
      const [first] = statuses;
      return {
        name,
        // Any of the nodes may lead the region, and then chooses by what it was told.
        topology: statuses.every((status) => status?.topology === first?.topology) ? first?.topology : undefined,
        passesOn: canPull && statuses.every((status) => status?.passesOn === true),
      };
    });
    const { names, reason } = this.#selector.choose(own.name ?? self, connectivity, clock.monotonic());
    if (reason !== undefined && reason !== this.#detour)
      log.warn({ reason, topology }, 'each region copies from all others for now');
    if (reason === undefined && this.#detour !== undefined)
      log.info({ topology }, 'the region copies as its topology says again');
    this.#detour = reason;
    return neighbours
      .filter((neighbour) => names.includes(neighbour.name) || !neighbour.isMember || this.#isWanted(neighbour))
      .map(({ group, name, nodes }) =>
        group === undefined ? nodes[0]! : { ...this.#nodeOf(group, nodes), region: { name, group } },
      );
  }

  /** What this node says to others, so that all of them choose alike. */
  topologyStatus(own: LocalRegionIdentity): Pick<RegionStatus, 'topology' | 'passesOn'> {
    const members = this.#neighbours(own).filter(isMember);
    const canPullFromAll = members.every(({ nodes }) => nodes.some((node) => this.#canPullFrom(node)));
    return { topology: this.#context.topology, passesOn: canPullFromAll && this.#context.isWritable() };
  }

  /** Pulls from a node for some time, because somebody has to know how far this one has copied it. */
  want(node: string): void {
    this.#wanted.set(node, this.#context.clock.monotonic() + wantedMs);
  }

  #isWanted({ nodes }: Neighbour): boolean {
    const now = this.#context.clock.monotonic();
    return nodes.some(({ name }) => now < (this.#wanted.get(name) ?? Number.NEGATIVE_INFINITY));
  }

  #isReachable({ name }: PeerNode): boolean {
    return this.#context.isPresent(name);
  }

  /** Whether changes can be copied from the node. One that has lost the leader of its region refuses to read. */
  #canPullFrom(node: PeerNode): boolean {
    const { group, leader } = this.#context.others().get(node.name) ?? {};
    return this.#isReachable(node) && (group === undefined || leader !== undefined);
  }

  #neighbours({ group: into }: LocalRegionIdentity): readonly Neighbour[] {
    const { members, others, peers } = this.#context;
    const kinds = new Map(members().map(({ kind, name }) => [name, kind]));
    const statuses = others();
    const found = new Map<string, Neighbour>();
    for (const peer of peers()) {
      // A witness has no documents, so nothing can be copied from it.
      if (kinds.get(peer.name) === 'witness' || this.#isGone(peer, kinds.has(peer.name))) continue;
      const { group, region = peer.name } = statuses.get(peer.name) ?? {};
      if (group !== undefined && group === into) continue;
      const known = found.get(group ?? peer.name);
      found.set(group ?? peer.name, {
        name: region,
        group,
        nodes: [...(known?.nodes ?? []), peer],
        // A node that was added to `--peers` only, or removed, may still have documents.
        isMember: known?.isMember === true || kinds.size === 0 || kinds.has(peer.name),
      });
    }
    return [...found.values()];
  }

  /** A removed node that does not answer. `--peers` may still name it. */
  #isGone(peer: PeerNode, isMember: boolean): boolean {
    if (isMember) this.#seenMembers.add(peer.name);
    return !isMember && this.#seenMembers.has(peer.name) && !this.#isReachable(peer);
  }

  /** The same node as long as it gives changes: another one means another connection. */
  #nodeOf(region: string, nodes: readonly PeerNode[]): PeerNode {
    const pullable = nodes.filter((node) => this.#canPullFrom(node));
    // If the whole region is cut off, or has no leader, another node of it would be no better.
    const candidates = pullable.length === 0 ? nodes : pullable;
    const known = candidates.find(({ name }) => name === this.#pulledFrom.get(region));
    const leader = this.#context.others().get(candidates[0]!.name)?.leader;
    const node = known ?? candidates.find(({ name }) => name === leader) ?? candidates[0]!;
    this.#pulledFrom.set(region, node.name);
    return node;
  }
}

function isMember(neighbour: Neighbour): boolean {
  return neighbour.isMember;
}
