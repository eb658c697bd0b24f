/** Gives leaderless quorum reads and writes the network, clock and replica of a real node, not a simulated one. */

import type { DigestFunction } from '../../../core/document/graph/revision.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { PeerRequester } from '../../peers/typed-requests.ts';
import type { HintedHandoff } from '../hints/hinted-handoff.ts';
import { readLocalReplicaDocument, replicaDocumentDigest } from '../messages/local-replica-reads.ts';
import type { RemoteRevisionApplier } from '../messages/remote-revision-applier.ts';
import type { ReplicaRpcClient } from '../messages/replica-rpc-client.ts';
import type { ReplicaRevisionSender } from '../messages/revision-sender.ts';
import type { PeerLivenessMonitor } from '../owners/liveness-monitor.ts';
import type { LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';
import type { NodeQuorumReadPorts } from './quorum-reads.ts';
import type { QuorumWritePorts } from './write-round.ts';

export interface QuorumRoundComponents {
  readonly self: string;
  readonly clock: Clock;
  readonly transport: PeerRequester;
  readonly caller: ReplicaRpcClient;
  readonly delivery: ReplicaRevisionSender;
  readonly handoff: HintedHandoff;
  readonly applier: RemoteRevisionApplier;
  readonly liveness: PeerLivenessMonitor;
}

export function createQuorumWritePorts(
  { clock, delivery, handoff, liveness, self }: QuorumRoundComponents,
  sets: LeaderlessReplicaSetRegistry,
): QuorumWritePorts {
  return {
    self,
    clock,
    liveness,
    send: delivery.send,
    isMember: (node) => sets.isMember(node),
    keepHints: (owner, set, revisions) => handoff.enqueueHints(owner, set, revisions),
  };
}

export function createQuorumReadPorts(
  { caller, clock, delivery, applier, liveness, self, transport }: QuorumRoundComponents,
  sets: LeaderlessReplicaSetRegistry,
  { digest, onRepair }: { readonly digest: DigestFunction; readonly onRepair: () => void },
): NodeQuorumReadPorts {
  return {
    self,
    digest,
    clock,
    caller,
    transport,
    liveness,
    localDigest: replicaDocumentDigest,
    localDocument: readLocalReplicaDocument,
    onRepair,
    send: delivery.send,
    isMember: (node) => sets.isMember(node),
    applyLocally: (set, revisions, done) => void applier.applyLocally(set, revisions).then(done),
    fetchAttachments(from, set, revisions, done) {
      const hasAttachments = revisions.some(({ attachments }) => attachments.length > 0);
      if (hasAttachments) void applier.fetchAttachments(from, set, revisions).then(done);
      else done();
    },
    sendGrave: (to, set, { id, tombstones }, done) => void applier.sendGrave(to, set, id, tombstones).then(done),
  };
}
