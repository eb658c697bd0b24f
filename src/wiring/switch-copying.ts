/** Lets a node gather and copy a database whose strategy is being switched, and lets its peers copy from it. */

import { StrategySwitchCopier, type StrategySwitchCopierContext } from '../cluster/switching/copying.ts';
import type { IndexManager } from '../indexes/indexes.ts';
import { replicaStreamMessage } from '../log/state-transfer/live-codec.ts';
import { ReplicaStreamServer } from '../log/state-transfer/live-source.ts';
import { snapshotServerDefaults } from '../log/state-transfer/source.ts';
import { SwitchRevisionGatherer } from '../multi-leader/gathering/gathering.ts';
import type { PeerInbox } from '../peers/inbox.ts';
import type { NodeLifecycle } from '../runtime/parts.ts';

interface Context extends Omit<StrategySwitchCopierContext, 'beginGathering' | 'indexCopy'> {
  readonly inbox: PeerInbox;
  readonly indexes: IndexManager;
}

export function addStrategySwitchCopier(parts: NodeLifecycle, context: Context): StrategySwitchCopier {
  const { inbox, indexes } = context;
  const source = parts.add(new ReplicaStreamServer({ ...context, settings: snapshotServerDefaults }));
  inbox.handleRequest(replicaStreamMessage, (from, request) => source.serve(from, request));
  return parts.add(
    new StrategySwitchCopier({
      ...context,
      beginGathering: (replica, identity) => new SwitchRevisionGatherer(context, { replica, identity }),
      indexCopy: (copy, replica) => indexes.buildLike(copy, replica),
    }),
  );
}
