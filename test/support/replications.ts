/** The replications of a node without a cluster, for tests. */

import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import { PeerInbox } from '../../src/replication/peers/inbox.ts';
import { noopPeerTransport } from '../../src/replication/peers/peer-transport.ts';
import {
  createNodeReplicator,
  type NodeReplicator,
  type NodeReplicatorOptions,
} from '../../src/replication/replicator/node-replicator.ts';
import type { RaftGroupStatus } from '../../src/replication/services/node-services.ts';
import type { Databases } from '../../src/storage/database/databases.ts';
import { noDesignFunctions } from './no-functions.ts';

export function openTestReplications(
  databases: Databases,
  ports: Pick<NodeReplicatorOptions, 'clock' | 'onDefect'>,
): NodeReplicator {
  const status = { leader: undefined, members: [] } as Partial<RaftGroupStatus> as RaftGroupStatus;
  return createNodeReplicator({
    ...ports,
    databases,
    functions: noDesignFunctions,
    self: 'n1',
    clusterUuid: 'uuid',
    cluster: {
      log: { isLeading: false },
      onLeaderChange: () => () => {},
      removal: () => undefined,
      status: () => status,
    },
    inbox: new PeerInbox('n1'),
    transport: noopPeerTransport,
    isInTouch: () => false,
    edit: (edit) => databases.get('_replicator').edit([edit]),
    peerHeaders: () => ({}),
    digest: sha256Digest128,
    random: systemRandom,
    onRefused: () => undefined,
  });
}
