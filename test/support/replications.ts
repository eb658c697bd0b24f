/** The replications of a node without a cluster, for tests. */

import type { Databases } from '../../src/database/databases.ts';
import { Inbox } from '../../src/peers/inbox.ts';
import { noPeers } from '../../src/peers/peer-transport.ts';
import {
  createReplications,
  type NodeReplications,
  type ReplicationsOptions,
} from '../../src/replicator/replications.ts';
import { digest128 } from '../../src/runtime/digest.ts';
import { systemRandom } from '../../src/runtime/system-random.ts';
import type { ClusterStatus } from '../../src/services/services.ts';
import { noFunctions } from './no-functions.ts';

export function openTestReplications(
  databases: Databases,
  ports: Pick<ReplicationsOptions, 'clock' | 'onDefect'>,
): NodeReplications {
  const status = { leader: undefined, members: [] } as Partial<ClusterStatus> as ClusterStatus;
  return createReplications({
    ...ports,
    databases,
    functions: noFunctions,
    self: 'n1',
    clusterUuid: 'uuid',
    cluster: {
      log: { isLeading: false },
      onLeaderChange: () => () => {},
      removal: () => undefined,
      status: () => status,
    },
    inbox: new Inbox('n1'),
    transport: noPeers,
    isInTouch: () => false,
    edit: (edit) => databases.get('_replicator').edit([edit]),
    peerHeaders: () => ({}),
    digest: digest128,
    random: systemRandom,
    onRefused: () => undefined,
  });
}
