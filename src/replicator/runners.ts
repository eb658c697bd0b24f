/**
 * Decides which node runs the replication of a document in `_replicator`: the node that the document names, or else the leader.
 *
 * The cluster's log brings the documents to all nodes, and a term has one leader. So the nodes agree without a further protocol.
 * A leader that is cut off steps down, and its replications stop. Until then it may copy what the next leader copies too. That does
 * no harm, because a target joins a revision only once.
 */

import { isLogged } from '../config/strategies.ts';
import type { Databases } from '../database/databases.ts';
import type { ClusterServices } from '../services/services.ts';

export const replicatorName = '_replicator';
/** The member of a document that ties its replication to one node. */
export const nodeMember = 'tercet_node';

export type Body = Readonly<Record<string, unknown>>;

export interface RunnersContext {
  readonly self: string;
  readonly databases: Databases;
  readonly cluster: Pick<ClusterServices, 'onLeaderChange' | 'removal' | 'status'> & {
    readonly log: { readonly isLeading: boolean };
  };
  readonly isInTouch: (peer: string) => boolean;
}

/** The part of a node in one replication. */
export type Duty =
  /** The node runs it for the cluster, and the next leader goes on with it. */
  | 'for_cluster'
  /** The node runs it, and no other node will. */
  | 'own'
  | 'none';

/** Whether `_replicator` is the cluster's. Each node has one of its own as long as a member may run 0.3.0. */
export function isShared(databases: Databases): boolean {
  return isLogged(databases.replication(replicatorName));
}

export function nodeNamedBy(body: Body): string | undefined {
  const named = body[nodeMember];
  return typeof named === 'string' ? named : undefined;
}

export function dutyOf(named: string | undefined, { cluster, databases, self }: RunnersContext): Duty {
  if (!isShared(databases)) return 'own';
  if (named === undefined) return cluster.log.isLeading ? 'for_cluster' : 'none';
  // A node that was removed would never hear that the document is deleted.
  return named === self && cluster.removal() === undefined ? 'own' : 'none';
}

/** Why the node that a document names does not run its replication; undefined: it does, as far as this node knows. */
export function whyNotAt(named: string, { cluster, isInTouch, self }: RunnersContext): string | undefined {
  const member = cluster.status().members.findLast(({ name }) => name === named);
  const tied = `\`${nodeMember}\` ties this replication to ${JSON.stringify(named)}`;
  if (member === undefined || member.kind === 'witness') return `${tied}, which is no member with documents.`;
  return named === self || isInTouch(named) ? undefined : `${tied}, which does not answer.`;
}
