/** Derives the options and peer callbacks of the cluster's Raft group from a node's settings, for node.ts. */

import type { NodeSettings } from '../../core/config/config.ts';
import { computeReplicaPlacement } from '../../core/leaderless/placement.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { ClusterNodeContext } from '../../replication/cluster/cluster.ts';
import type { OpenClusterRaftLogOptions } from '../../replication/cluster/open-cluster-log.ts';
import {
  fetchCommittedMembership,
  fetchLeaderKnownToPeer,
  type PeerHttpRequestContext,
} from '../../replication/cluster/peer-http-requests.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { DocumentEdit } from '../../storage/database/model.ts';
import { formatOnBehalfOfHeader, onBehalfOfHeader } from '../access/on-behalf-of.ts';
import { clusterStatusRequest, type PeerNetwork } from './peer-network.ts';

export function buildClusterOptions(settings: NodeSettings, network: PeerNetwork & PeerHttpRequestContext) {
  const { addresses, peerHeaders } = network;
  const { join, leaderChoice, peers, readLease, secret } = settings;
  return {
    leaderChoice,
    readLease,
    databasesMax: settings.limits.databasesMax,
    hasSecret: secret !== undefined,
    // A node that joins a cluster founds no group, and has learned from that cluster which nodes there are.
    mayFound: join === undefined,
    peers: (join === undefined ? peers : addresses.peers()).map(({ name }) => name),
    fetchLeader: (url) => fetchLeaderKnownToPeer(url, peerHeaders(clusterStatusRequest), network),
    fetchMembership: (url) => fetchCommittedMembership(url, peerHeaders(clusterStatusRequest), network),
    placeOwners: ({ identity, n, nodes }) =>
      computeReplicaPlacement({ database: identity, nodes, n }, sha256Digest128).owners,
    peerHeaders: (request) => ({ ...peerHeaders(request), [onBehalfOfHeader]: request.onBehalfOf }),
  } satisfies Partial<ClusterNodeContext & OpenClusterRaftLogOptions>;
}

/** Lets this node edit `_replicator` as an admin. A follower takes the edit to the leader. */
export function createReplicatorDocumentWriter(databases: Databases) {
  const onBehalfOf = formatOnBehalfOfHeader({
    name: undefined,
    roles: ['_admin'],
    isAdmin: true,
    isPeer: true,
    by: 'peer',
  });
  return (edit: DocumentEdit) => databases.get('_replicator').edit([edit], { onBehalfOf });
}
