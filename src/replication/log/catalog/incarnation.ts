/**
 * Derives the incarnation of a database replica: the id of its changes feed. The catalog and the regions call it when they create
 * a replica. replication-choice.ts explains why replicas of one database may have different incarnations.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';

const incarnationLength = 16;

/**
 * The result is the same whether the node learned of the database from the log or from a snapshot.
 * @param diskOrRegion the disk whose replica counts by itself, or the region whose replicas count alike
 */
export function deriveReplicaIncarnation(
  choice: ReplicationStrategyChoice,
  { identity, diskOrRegion }: { readonly identity: string; readonly diskOrRegion: string },
): string {
  if (usesLogReplication(choice)) return identity;
  return sha256Digest128(Buffer.from(`${identity} ${diskOrRegion}`)).slice(0, incarnationLength);
}
