/**
 * Decides which node runs the replication of a document in `_replicator`: the node that the document names, or else the
 * leader. The watcher of that database asks on every node.
 *
 * The cluster's log brings the documents to all nodes, and a term has one leader. So the nodes agree without a further protocol.
 * A leader that is cut off steps down, and its replications stop. Until then it may copy what the next leader copies too. That does
 * no harm, because a target joins a revision only once.
 */

import { usesLogReplication } from '../../core/config/strategies.ts';
import type { Databases } from '../../storage/database/databases.ts';
import type { ClusterServices } from '../services/node-services.ts';

export const replicatorDatabaseName = '_replicator';
/** The field of a document that ties its replication to one node. */
export const pinnedNodeField = 'tercet_node';

export type ReplicatorDocumentBody = Readonly<Record<string, unknown>>;

export interface ReplicationAssignmentContext {
  readonly self: string;
  readonly databases: Databases;
  readonly cluster: Pick<ClusterServices, 'onLeaderChange' | 'removal' | 'status'> & {
    readonly log: { readonly isLeading: boolean };
  };
  readonly isInTouch: (peer: string) => boolean;
}

export type ReplicationRunnerRole =
  /** The node runs it for the cluster, and the next leader goes on with it. */
  | 'for_cluster'
  /** The node runs it, and no other node will. */
  | 'own'
  | 'none';

/** Whether `_replicator` is the cluster's. Each node has one of its own as long as a member may run 0.3.0. */
export function isReplicatorDbClusterWide(databases: Databases): boolean {
  return usesLogReplication(databases.replication(replicatorDatabaseName));
}

export function pinnedReplicationNodeOf(body: ReplicatorDocumentBody): string | undefined {
  const pinnedNode = body[pinnedNodeField];
  return typeof pinnedNode === 'string' ? pinnedNode : undefined;
}

export function replicationRunnerRoleOf(
  pinnedNode: string | undefined,
  { cluster, databases, self }: ReplicationAssignmentContext,
): ReplicationRunnerRole {
  if (!isReplicatorDbClusterWide(databases)) return 'own';
  if (pinnedNode === undefined) return cluster.log.isLeading ? 'for_cluster' : 'none';
  // A node that was removed would never hear that the document is deleted.
  return pinnedNode === self && cluster.removal() === undefined ? 'own' : 'none';
}

/** Why the node that a document names does not run its replication; undefined: it does, as far as this node knows. */
export function explainUnavailablePinnedNode(
  pinnedNode: string,
  { cluster, isInTouch, self }: ReplicationAssignmentContext,
): string | undefined {
  const member = cluster.status().members.findLast(({ name }) => name === pinnedNode);
  const tied = `\`${pinnedNodeField}\` ties this replication to ${JSON.stringify(pinnedNode)}`;
  if (member === undefined || member.kind === 'witness') return `${tied}, which is no member with documents.`;
  return pinnedNode === self || isInTouch(pinnedNode) ? undefined : `${tied}, which does not answer.`;
}
