/** Assembles for node.ts the parts that copy a database between nodes while its replication strategy is switched. */

import type { NodeLifecycle } from '../../core/runtime/lifecycle.ts';
import {
  StrategySwitchCopier,
  type StrategySwitchCopierContext,
} from '../../replication/cluster/switching/switch-copier.ts';
import { replicaCopyStreamPeerRequest } from '../../replication/log/state-transfer/replica-stream-codec.ts';
import { ReplicaCopyStreamServer } from '../../replication/log/state-transfer/replica-stream-server.ts';
import { snapshotServerDefaults } from '../../replication/log/state-transfer/snapshot-server.ts';
import { SwitchBaseReplicaGatherer } from '../../replication/multi-leader/gathering/switch-revision-gatherer.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import type { IndexManager } from '../indexes/index-manager.ts';

interface Context extends Omit<StrategySwitchCopierContext, 'beginGathering' | 'indexCopy'> {
  readonly inbox: PeerInbox;
  readonly indexes: IndexManager;
}

export function addStrategySwitchCopier(parts: NodeLifecycle, context: Context): StrategySwitchCopier {
  const { inbox, indexes } = context;
  const source = parts.add(new ReplicaCopyStreamServer({ ...context, settings: snapshotServerDefaults }));
  inbox.handleRequest(replicaCopyStreamPeerRequest, (from, request) => source.serve(from, request));
  return parts.add(
    new StrategySwitchCopier({
      ...context,
      beginGathering: (replica, identity) => new SwitchBaseReplicaGatherer(context, { replica, identity }),
      indexCopy: (copy, replica) => indexes.buildLike(copy, replica),
    }),
  );
}
