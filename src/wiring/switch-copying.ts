/** Assembles for node.ts the parts that copy a database between nodes while its replication strategy is switched. */

import { StrategySwitchCopier, type StrategySwitchCopierContext } from '../cluster/switching/switch-copier.ts';
import type { IndexManager } from '../indexes/index-manager.ts';
import { replicaCopyStreamPeerRequest } from '../log/state-transfer/replica-stream-codec.ts';
import { ReplicaCopyStreamServer } from '../log/state-transfer/replica-stream-server.ts';
import { snapshotServerDefaults } from '../log/state-transfer/snapshot-server.ts';
import { SwitchBaseReplicaGatherer } from '../multi-leader/gathering/switch-revision-gatherer.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import type { NodeLifecycle } from '../runtime/lifecycle.ts';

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
