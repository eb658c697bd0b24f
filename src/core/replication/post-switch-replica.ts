/**
 * Decides whether a node keeps, replaces or deletes its replica when a database completes a switch of its replication
 * strategy. log/catalog/switch-cutover.ts calls it when the node applies the `succeed` command (switch-state.ts).
 *
 * The leader has made sure of most nodes. But a node may have been away, have joined just now, or have lost its copy, so
 * each node decides by what is on its own disk.
 *
 * 1. A replica of the new database begins exactly as the base was at `succeed`, or empty. Replicas that only had the same
 *    documents would count their changes differently.
 * 2. A node deletes an old replica only if the base has gathered all of it.
 */

import type { FeedPosition } from './feed-position.ts';
import type { SwitchCutoverCommand } from './switch-state.ts';

export type PostSwitchReplicaPlan =
  /** The node's replica becomes one of the new database. */
  | { readonly takes: 'replica' }
  /**
   * `nothing`: a holder begins empty and bootstraps; another node needs no documents.
   * `moves_in`: the old replica is set aside, and its documents reach the new database as late writes.
   */
  | { readonly takes: 'copy' | 'nothing'; readonly old: 'deleted' | 'moves_in' };

export interface ReplicaStateAtStrategySwitch {
  readonly own: FeedPosition;
  readonly copy?: FeedPosition | undefined;
  /** Whether the new strategy gives this node a replica. */
  readonly isHolder: boolean;
}

export function planReplicaAfterStrategySwitch(
  { copy, isHolder, own }: ReplicaStateAtStrategySwitch,
  { at, gathered }: Pick<SwitchCutoverCommand, 'at' | 'gathered'>,
): PostSwitchReplicaPlan {
  const isBase = (held: FeedPosition | undefined) =>
    isHolder && held?.incarnation === at.incarnation && held.place === at.place; // Invariant 1.
  if (isBase(own)) return { takes: 'replica' };
  const isGathered =
    own.place === 0 || [at, ...gathered].some((end) => end.incarnation === own.incarnation && end.place >= own.place); // Invariant 2.
  return { takes: isBase(copy) ? 'copy' : 'nothing', old: isGathered ? 'deleted' : 'moves_in' };
}
