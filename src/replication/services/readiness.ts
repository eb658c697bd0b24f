/** The interface by which requests and replications wait while a bootstrapping node has only a part of its data. */

import type { ReplicaRequestKind } from '../../core/replication/readiness.ts';

export interface NodeReadinessProblem {
  /** A sentence for people, which begins with "this node". */
  readonly reason: string;
  /** Whether the node serves clients well enough meanwhile, so that a load balancer may keep it. */
  readonly isReady: boolean;
}

export interface StartupCatchUpService {
  /** Continues "this node waits for". Undefined: it has caught up with its peers since its start. */
  awaited(): string | undefined;
}

export interface ReadinessService {
  /** Why this node is bootstrapping; undefined: it has all its data. */
  problem(): NodeReadinessProblem | undefined;
  /** Whether {@link admit} would wait. */
  wouldWait(database: string, use: ReplicaRequestKind): boolean;
  /**
   * Resolves when this node may answer for the database; undefined: at once. Another database may have the name by then, or none.
   * @throws TercetError `service_unavailable` with the reason, after the time that a request may wait for a leader
   */
  admit(database: string, use: ReplicaRequestKind): Promise<void> | undefined;
  /** Does the same as {@link admit} for the names of all databases, or for their contents. */
  admitAll(wanted: 'names' | 'contents'): Promise<void>;
}
