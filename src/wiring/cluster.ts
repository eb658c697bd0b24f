/** Turns the options of a node into those of its cluster. */

import { formatOnBehalfOf, onBehalfOfHeader } from '../access/on-behalf-of.ts';
import type { ClusterContext } from '../cluster/cluster.ts';
import type { OpenClusterOptions } from '../cluster/open-cluster.ts';
import { type Asker, askForLeader, askForMembership } from '../cluster/peer-questions.ts';
import type { NodeSettings } from '../config/config.ts';
import type { Databases } from '../database/databases.ts';
import type { DocumentEdit } from '../database/model.ts';
import { placementOf } from '../leaderless/core/placement.ts';
import { digest128 } from '../runtime/digest.ts';
import { clusterQuestion, type Network } from './network.ts';

export function clusterRules(
  settings: NodeSettings,
  { addresses, clock, peerHeaders, transport, trust }: Network & Asker,
) {
  const { join, leaderChoice, peers, readLease, secret } = settings;
  return {
    leaderChoice,
    readLease,
    databasesMax: settings.limits.databasesMax,
    hasSecret: secret !== undefined,
    // A node that joins a cluster founds no group, and has learned from that cluster which nodes there are.
    mayFound: join === undefined,
    peers: (join === undefined ? peers : addresses.peers()).map(({ name }) => name),
    isUpgraded: (node) => {
      if (node === settings.name) return true;
      const link = transport.linkState(node);
      return link.kind === 'up' && link.isOldest !== true;
    },
    askLeader: (url) => askForLeader(url, peerHeaders(clusterQuestion), { clock, trust }),
    askMembership: (url) => askForMembership(url, peerHeaders(clusterQuestion), { clock, trust }),
    placeOwners: ({ identity, n, nodes }) => placementOf({ database: identity, nodes, n }, digest128).owners,
    peerHeaders: (request) => ({ ...peerHeaders(request), [onBehalfOfHeader]: request.onBehalfOf }),
  } satisfies Partial<ClusterContext & OpenClusterOptions>;
}

/** Lets this node edit `_replicator` as an admin. A follower takes the edit to the leader. */
export function editReplicator(databases: Databases) {
  const onBehalfOf = formatOnBehalfOf({
    name: undefined,
    roles: ['_admin'],
    isAdmin: true,
    isPeer: true,
    by: 'peer',
  });
  return (edit: DocumentEdit) => databases.get('_replicator').edit([edit], { onBehalfOf });
}
