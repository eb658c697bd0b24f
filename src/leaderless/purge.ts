/**
 * Carries out `_purge` on a leaderless database, for its write path. Every replica has to purge the revision at once: a
 * replica that still has it would bring it back to the others.
 */

import type { PurgeOutcome } from '../database/model.ts';
import type { RevisionId } from '../document/graph/revision.ts';
import { failure } from '../errors/errors.ts';
import { type PeerRequester, trySendPeerRequest } from '../peers/typed-requests.ts';
import { replicaControlPeerRequest } from './messages/control-messages.ts';
import type { PeerLivenessMonitor } from './owners/liveness-monitor.ts';

export interface ReplicaPurgeOptions {
  readonly identity: string;
  /** All owners but this node. */
  readonly others: readonly string[];
  /** Fallback nodes keep what they took for an owner, and a switch of strategy would gather it from there. */
  readonly fallbackNodes: readonly string[];
  readonly request: ReadonlyMap<string, readonly string[]>;
  readonly purgeLocally: () => Promise<PurgeOutcome>;
  readonly liveness: Pick<PeerLivenessMonitor, 'isSuspected'>;
  readonly transport: PeerRequester;
}

/**
 * Resolves with the revisions that any of the replicas purged.
 * @throws TercetError `service_unavailable` when a replica is away; `write_outcome_unknown` when one went away during the purge
 */
export async function purgeOnAllReplicas(options: ReplicaPurgeOptions): Promise<PurgeOutcome> {
  const { purgeLocally, liveness, others } = options;
  const unreachable = others.filter((node) => liveness.isSuspected(node));
  if (unreachable.length > 0) {
    throw failure(
      'service_unavailable',
      `A purge needs every replica, and ${unreachable.join(', ')} cannot be reached; nothing was purged.`,
    );
  }
  // No read asks a fallback node, so the purge does not depend on one.
  const fallbackNodes = options.fallbackNodes.filter((node) => !liveness.isSuspected(node));
  const outcomes = await Promise.all([...others, ...fallbackNodes].map((node) => purgeOn(node, options)));
  const purged = [await purgeLocally(), ...outcomes.flatMap((outcome) => (outcome === undefined ? [] : [outcome]))];
  const failed = others.filter((_, at) => outcomes[at] === undefined);
  if (failed.length > 0) {
    throw failure(
      'write_outcome_unknown',
      `${failed.join(', ')} did not say that the revisions are purged there; purge them again.`,
    );
  }
  return union(purged);
}

async function purgeOn(
  node: string,
  { identity, request, transport }: ReplicaPurgeOptions,
): Promise<PurgeOutcome | undefined> {
  const message = { op: 'purge', identity, request: [...request] } as const;
  const response = await trySendPeerRequest(transport, node, replicaControlPeerRequest, message);
  return response?.kind === 'purged' ? new Map(response.purged) : undefined;
}

function union(outcomes: readonly PurgeOutcome[]): PurgeOutcome {
  const all = new Map<string, Set<RevisionId>>();
  for (const [id, revisions] of outcomes.flatMap((outcome) => [...outcome]))
    all.set(id, new Set([...(all.get(id) ?? []), ...revisions]));
  return new Map([...all].map(([id, revisions]) => [id, [...revisions]]));
}
