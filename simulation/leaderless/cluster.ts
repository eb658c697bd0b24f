/** The nodes of a simulated leaderless database, its owners, and the network between them. */

import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import { computeReplicaPlacement, type ReplicaPlacement } from '../../src/core/leaderless/placement.ts';
import { SimulatedClock } from '../clock.ts';
import { digest128 } from '../digest.ts';
import { SimulatedDisk } from '../disk.ts';
import { SimulatedNetwork } from '../network.ts';
import type { SimulatedWorld } from '../world.ts';
import type { LeaderlessCanary } from './canaries.ts';
import { ClusterGroupModel, type LeaderlessReplication } from './group.ts';
import type { FinalReplica } from './history.ts';
import { LeaderlessNode } from './leaderless-node.ts';
import type { PeerMessage } from './messages.ts';
import { LeaderlessOracle } from './oracle.ts';

export interface LeaderlessClusterOptions {
  readonly world: SimulatedWorld;
  readonly nodes: number;
  readonly settings: LeaderlessSettings;
  readonly canary: LeaderlessCanary;
  /** Owners are replaced. */
  readonly isReplacing?: boolean;
  /** By default the seed decides which nodes are owners. */
  readonly placement?: ReplicaPlacement;
}

const driftMillionthsMax = 200;
const firstDisk = '00000000';

export class LeaderlessCluster {
  readonly oracle: LeaderlessOracle;
  readonly network: SimulatedNetwork<PeerMessage>;
  readonly nodes: readonly LeaderlessNode[];
  readonly settings: LeaderlessSettings;
  readonly group: ClusterGroupModel;

  constructor({ world, nodes, settings, canary, isReplacing = false, placement }: LeaderlessClusterOptions) {
    this.settings = settings;
    this.oracle = new LeaderlessOracle(world);
    const names = Array.from({ length: nodes }, (_, index) => `n${index + 1}`);
    const identity = `seed ${world.seed}`;
    const { owners, fallbackNodes } =
      placement ?? computeReplicaPlacement({ database: identity, nodes: names, n: settings.n }, digest128);
    this.group = new ClusterGroupModel({ members: names, replication: replicationOf(identity, owners, settings) });
    this.oracle.placed(this.group.owners(), names);
    this.network = new SimulatedNetwork({
      world,
      nodes: names,
      deliver: (from, to, message) => this.node(to).receive(from, message),
    });
    const random = world.random.fork('clocks');
    this.nodes = names.map((id) => {
      const rate = 1 + random.between(-driftMillionthsMax, driftMillionthsMax) / 1_000_000;
      return new LeaderlessNode({
        id,
        world,
        identity,
        isReplacing,
        settings,
        canary,
        oracle: this.oracle,
        group: this.group,
        peers: [...owners, ...fallbackNodes],
        disk: new SimulatedDisk({ world, node: id }),
        clock: new SimulatedClock(world, rate, id),
        send: (from, to, message) => this.network.send(from, to, message),
      });
    });
  }

  /** The owners by the group's decisions, even if some nodes do not know them yet. */
  get owners(): readonly LeaderlessNode[] {
    return this.group.owners().map(({ node }) => this.node(node));
  }

  /** The nodes that clients ask: owners, and nodes that count themselves as owners. */
  get coordinators(): readonly LeaderlessNode[] {
    const others = this.nodes.filter((node) => !this.group.isOwner(node.id) && node.isOwner());
    return [...this.owners, ...others];
  }

  node(id: string): LeaderlessNode {
    const found = this.nodes?.find((node) => node.id === id);
    if (found === undefined) throw new Error(`no node ${id}`);
    return found;
  }

  start(): void {
    for (const node of this.nodes) node.start(true);
  }

  /** The state of the owners at the end, and the hints that other nodes keep for them. */
  finals(): readonly FinalReplica[] {
    const members = this.group.members();
    // Hints on a node that was removed are never delivered.
    const hinted = this.nodes.filter(({ id }) => members.includes(id)).flatMap((node) => node.hinted());
    return this.owners.map((node) => {
      const store = node.store()!;
      return {
        node: node.id,
        documents: new Map(store.ids().map((id) => [id, store.leaves(id)])),
        graves: store.graves().flatMap(({ leaves }) => leaves),
        quarantined: store.quarantined().map(({ revision }) => revision),
        hinted,
      };
    });
  }

  /** Whether all owners are up and hold the same documents and graves. */
  isEqual(): boolean {
    const roots = this.owners.map((node) => node.store()?.sums(0, [0])[0]);
    return roots.every((root) => root !== undefined && root === roots[0]);
  }
}

function replicationOf(
  identity: string,
  owners: readonly string[],
  settings: LeaderlessSettings,
): LeaderlessReplication {
  const chosen = owners.map((node) => ({ node, disk: firstDisk }));
  return { strategy: 'leaderless', reference: 1, identity, settings, owners: chosen };
}
