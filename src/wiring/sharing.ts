/** Connects shared databases to the cluster, and to the parsers that HTTP has for the settings of a database. */

import type { Cluster } from '../cluster/cluster.ts';
import type { NodeSettings } from '../config/config.ts';
import { objectParameters } from '../http/input/parameters.ts';
import { conflictResolver, mustBeKnown, replicationChoice } from '../http/input/replication-parameters.ts';
import type { JsonObject } from '../services/services.ts';
import { Sharing, type SharingContext } from '../sharing/sharing.ts';

interface Context extends Pick<SharingContext, 'clock' | 'databases' | 'isOfUser' | 'log'> {
  readonly cluster: Cluster;
  readonly isAdmin: (name: string) => boolean;
}

export function createSharing({ providers }: NodeSettings, context: Context): Sharing {
  // The people of such a provider keep their names when an admin deletes their accounts with passwords.
  const hasPlainNames = Object.values(providers).some(({ plain_names }) => plain_names === true);
  return new Sharing({
    ...context,
    signsInOtherwise: (name) => hasPlainNames || context.isAdmin(name),
    replicationOf: (replication) => parseReplication(replication, context.cluster),
  });
}

/** The settings that a `replication` object gives with the present members. @throws TercetError `bad_request` */
export function parseReplication(replication: JsonObject, cluster: Cluster) {
  const parameters = objectParameters(replication);
  const choice = replicationChoice(parameters, {
    nodes: cluster.ownersMax() ?? 1,
    standard: 'single-leader',
  });
  mustBeKnown(replication, choice);
  return { choice, resolver: conflictResolver(parameters, choice) };
}
