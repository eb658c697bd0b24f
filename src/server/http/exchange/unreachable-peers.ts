/** Tells which nodes and regions do not answer this node, for quorum errors, `/readyz`, `/metrics` and `/_cluster`. */

import type { LeadershipServices, NodeServices, RaftGroupStatus } from '../../../replication/services/node-services.ts';

/** A node that restarts, or is busy for a moment, answers again within this time. */
const silentMsMin = 3_000;

export interface PeerOrRegionUnreachableDuration {
  readonly name: string;
  /** The time since its last answer; 0 while it answers. */
  readonly silentMs: number;
}

interface PeerUnreachableDuration extends PeerOrRegionUnreachableDuration {
  /** Undefined for a node that has named no region since this one started, and for a witness, which keeps no documents. */
  readonly region: string | undefined;
}

/** The other members of the cluster. */
export function peerUnreachableDurations({ cluster, node, region }: NodeServices): readonly PeerUnreachableDuration[] {
  if (cluster === undefined || region === undefined) return [];
  const kinds = new Map(cluster.status().members.map(({ kind, name }) => [name, kind]));
  kinds.delete(node.name);
  return [...kinds].map(([name, kind]) => {
    const silentMs = Math.round(region.silentMs(name));
    return {
      name,
      region: kind === 'witness' ? undefined : region.regionOf(name),
      silentMs: silentMs < silentMsMin ? 0 : silentMs,
    };
  });
}

/** The other regions. A region answers as long as one of its nodes does. */
export function regionUnreachableDurations(services: NodeServices): readonly PeerOrRegionUnreachableDuration[] {
  const regions = new Map<string, number>();
  for (const { region, silentMs } of peerUnreachableDurations(services)) {
    if (region !== undefined && region !== services.node.region)
      regions.set(region, Math.min(silentMs, regions.get(region) ?? silentMs));
  }
  return [...regions].map(([name, silentMs]) => ({ name, silentMs }));
}

/** The silent ones among these nodes or regions, as JSON shows them. */
export function unreachablePeersOrRegionsToJson(
  durations: readonly PeerOrRegionUnreachableDuration[],
): readonly object[] {
  return durations.flatMap(({ name, silentMs }) => (silentMs > 0 ? [{ name, silent_ms: silentMs }] : []));
}

/**
 * Why the cluster or this node's region elects no leader, and what to do; undefined while it has one, or enough nodes answer.
 * @param log the leadership of either
 */
export function explainLostQuorum(services: NodeServices, log: LeadershipServices): string | undefined {
  const { cluster, node, region } = services;
  const isRegion = log === region?.leadership;
  const shortfall = quorumShortfall(services, isRegion ? region.status() : cluster?.status());
  if (shortfall === undefined) return undefined;
  const { count, silent } = shortfall;
  return isRegion
    ? `No majority in region ${node.region}: ${count}. Bring back ${silent}, or take out nodes that are gone for good with "tercet node remove".`
    : `No majority in the cluster: ${count}. Bring back ${silent}, or go on without nodes that are gone for good: "tercet promote NODE --force --dry-run" says what that may lose.`;
}

function quorumShortfall({ node, region }: NodeServices, status: RaftGroupStatus | undefined) {
  if (region === undefined || status?.quorum === undefined || status.leader !== undefined) return undefined;
  const voters = status.members.filter(({ kind }) => kind !== 'learner').map(({ name }) => name);
  const silent = voters.filter((name) => name !== node.name && region.silentMs(name) > 0);
  const [answering, needed] = [voters.length - silent.length, status.quorum.needed];
  if (answering >= needed) return undefined;
  const [answer, are] = [answering === 1 ? 'answers' : 'answer', needed === 1 ? 'is' : 'are'];
  return {
    count: `${answering} of ${voters.length} nodes ${answer}, ${needed} ${are} needed`,
    silent: silent.join(', '),
  };
}
