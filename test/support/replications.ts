/** The replications of a node without a cluster, for tests. */

import type { Databases } from '../../src/database/databases.ts';
import { PeerInbox } from '../../src/peers/inbox.ts';
import { noopPeerTransport } from '../../src/peers/peer-transport.ts';
import {
  createNodeReplicator,
  type NodeReplicator,
  type NodeReplicatorOptions,
} from '../../src/replicator/node-replicator.ts';
import { sha256Digest128 } from '../../src/runtime/digest.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import type { RaftGroupStatus } from '../../src/services/node-services.ts';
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
