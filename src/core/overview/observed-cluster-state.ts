/**
 * Derives from the status reports of all nodes who leads, who can vote, and which databases take writes. The health
 * summary of the console and of `tercet status` rests on it.
 *
 * Nodes answer at different times, and each says only what it believes. A leader believes in its quorum for a second after its
 * followers have died. So a group counts as led only if its leader and a majority have answered this very overview.
 */

import { majoritySizeOf } from '../replication/quorum.ts';
import type {
  AckRequirementWithDatabaseCount,
  ClusterOverview,
  ClusterOverviewNode,
  LastBackupPoint,
  LastReplicaCheck,
  NodeHealth,
  NodeStatusReport,
} from './overview.ts';
import { type ClusterStatusResponse, findLeaderStatus, latestRegionStatuses } from './status-responses.ts';

export type NodeWithStatusReport = ClusterOverviewNode & NodeStatusReport;

export interface RaftGroupQuorumState {
  readonly leader: string | undefined;
  /** Voters and witnesses. */
  readonly electors: readonly string[];
  /** Those of them that cannot vote now. */
  readonly missing: readonly string[];
  /** How many more may fail. Below zero there is no majority. */
  readonly spare: number;
}

export interface ObservedClusterState {
  readonly asked: NodeWithStatusReport;
  /** Without nodes of another cluster. */
  readonly answering: readonly NodeWithStatusReport[];
  readonly silent: readonly ClusterOverviewNode[];
  /** The status of the leader, or else of the node that knows most. */
  readonly view: ClusterStatusResponse;
  /** The health of the node that knows most databases. */
  readonly catalog: NodeHealth | undefined;
  readonly group: RaftGroupQuorumState;
  /** The regions with several nodes of which one answers. */
  readonly regions: readonly (RaftGroupQuorumState & { readonly name: string; readonly term: number })[];
}

/** Undefined: the asked node does not answer. */
export function observedClusterStateOf({ node, nodes }: ClusterOverview): ObservedClusterState | undefined {
  const asked = nodes.filter(isAnswering).find(({ name }) => name === node);
  if (asked === undefined) return undefined;
  const foreignNodes = nodeNamesOf(asked.cluster.split?.nodes ?? []);
  const answering = nodes.filter(isAnswering).filter(({ name }) => !foreignNodes.includes(name));
  const views = answering.map(({ cluster }) => cluster).filter((each) => each.nodes.length > 0);
  const leading = findLeaderStatus(answering);
  const view = leading ?? views.toSorted((left, right) => right.commit - left.commit)[0] ?? asked.cluster;
  const isMember = (name: string) => view.nodes.length === 0 || nodeNamesOf(view.nodes).includes(name);
  const withHealthyDisk = answering.filter(({ cluster }) => !cluster.disk);
  const voting = withHealthyDisk.filter(({ cluster }) => cluster.kind === 'voter' || cluster.kind === 'witness');
  const votingInRegions = withHealthyDisk.filter(({ cluster }) => cluster.region?.nodes.length);
  return {
    asked,
    answering,
    silent: nodes.filter(({ answers, name }) => !answers && isMember(name)),
    view,
    catalog: answering
      .flatMap(({ health }) => health ?? [])
      .toSorted((left, right) => nodeDatabaseCount(right) - nodeDatabaseCount(left))[0],
    group: groupOf(view.nodes, leading?.has_quorum ? leading.node : null, voting),
    regions: latestRegionStatuses(answering).map(({ leader, name, nodes: members, term }) => ({
      ...groupOf(members, leader, votingInRegions),
      name: name ?? '',
      term,
    })),
  };
}

function groupOf(
  members: readonly { readonly name: string; readonly kind?: string }[],
  leader: string | null,
  voting: readonly ClusterOverviewNode[],
): RaftGroupQuorumState {
  const electors = nodeNamesOf(members.filter(({ kind }) => kind !== 'learner'));
  const missing = electors.filter((name) => !nodeNamesOf(voting).includes(name));
  const spare = electors.length - missing.length - majoritySizeOf(Math.max(1, electors.length));
  const isLed = leader !== null && spare >= 0 && !missing.includes(leader);
  return { leader: isLed ? leader : undefined, electors, missing, spare };
}

/** The nodes that can store a document now. */
export function writableClusterNodes({ answering }: ObservedClusterState): readonly NodeWithStatusReport[] {
  return answering.filter(({ cluster: { disk, kind } }) => !disk && (kind === 'voter' || kind === 'learner'));
}

/** The databases whose writes wait for more nodes than can confirm them. */
export function unmetAckRequirements(state: ObservedClusterState): readonly AckRequirementWithDatabaseCount[] {
  const { catalog, group, view } = state;
  const writers = nodeNamesOf(writableClusterNodes(state));
  const present = (names: readonly string[]) => names.filter((name) => writers.includes(name)).length;
  const voters = nodeNamesOf(view.nodes.filter(({ kind }) => kind === 'voter'));
  const confirming = voters.filter((name) => !group.missing.includes(name)).length;
  return (catalog?.needs ?? []).filter((need) => {
    if ('owners' in need) {
      const owners = present(need.owners);
      return owners < Math.max(1, need.pw) || owners + present(need.stand_ins) < need.w;
    }
    const wanted = need.followers === 'all' ? voters.length : need.followers + 1;
    return group.leader !== undefined && confirming < wanted;
  });
}

export function lastBackupPointsOf(state: ObservedClusterState): readonly LastBackupPoint[] {
  return bestInformedHealthOf(state)?.backups ?? [];
}

/** Undefined also in a cluster that has only one node with documents, unless a check has found damage there. */
export function lastReplicaCheckOf(state: ObservedClusterState): LastReplicaCheck | undefined {
  const check = bestInformedHealthOf(state)?.check;
  const hasReplicas = state.view.nodes.filter(({ kind }) => kind !== 'witness').length > 1;
  return hasReplicas || check?.differing.databases ? check : undefined;
}

/** A node that lags would show an older record, so records come from the one that knows most. */
function bestInformedHealthOf({ answering, view }: ObservedClusterState): NodeHealth | undefined {
  const reporting = answering.filter(({ health }) => health);
  return (reporting.find(({ cluster }) => cluster === view) ?? reporting[0])?.health;
}

export function nodeNamesOf(nodes: readonly { readonly name: string }[]): readonly string[] {
  return nodes.map(({ name }) => name);
}

export function nodeDatabaseCount({ databases }: NodeHealth): number {
  return Object.values(databases).reduce((sum, count) => sum + count, 0);
}

function isAnswering(node: ClusterOverviewNode): node is NodeWithStatusReport {
  return node.cluster !== undefined;
}
