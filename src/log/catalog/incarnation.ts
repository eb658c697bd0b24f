/** The incarnation of a replica. replication-choice.ts explains why replicas of one database may have different ones. */

import { isLogged } from '../../config/strategies.ts';
import type { ReplicationChoice } from '../../database/model.ts';
import { digest128 } from '../../runtime/digest.ts';

const incarnationLength = 16;

/**
 * Gives the same incarnation for the same place, whether the node learned of the database from the log or from a fetched state.
 * @param place the disk whose replica counts by itself, or the region whose replicas count alike
 */
export function incarnationOf(
  choice: ReplicationChoice,
  { identity, place }: { readonly identity: string; readonly place: string },
): string {
  if (isLogged(choice)) return identity;
  return digest128(Buffer.from(`${identity} ${place}`)).slice(0, incarnationLength);
}
