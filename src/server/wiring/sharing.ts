/** Builds the service for databases that users share, for node.ts, and gives it the parser of replication settings. */

import type { NodeSettings } from '../../core/config/config.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import type { ClusterNode } from '../../replication/cluster/cluster.ts';
import { requestParameterReaderOfJson } from '../http/input/parameter-source.ts';
import { parseReplicationSettings, rejectUnknownReplicationSettings } from '../http/input/replication-parameters.ts';
import { DatabaseSharing, type DatabaseSharingContext } from '../sharing/database-sharing.ts';

interface Context extends Pick<DatabaseSharingContext, 'clock' | 'databases' | 'isOfUser' | 'log' | 'random'> {
  readonly cluster: ClusterNode;
  readonly isAdmin: (name: string) => boolean;
}

export function createDatabaseSharing({ providers }: NodeSettings, context: Context): DatabaseSharing {
  // The people of such a provider keep their names when an admin deletes their accounts with passwords.
  const hasPlainNames = Object.values(providers).some(({ plain_names }) => plain_names === true);
  return new DatabaseSharing({
    ...context,
    signsInOtherwise: (name) => hasPlainNames || context.isAdmin(name),
    replicationOf: (replication) => parseDatabaseReplicationSettings(replication, context.cluster),
  });
}

/** The settings that a `replication` object gives with the present members. @throws TercetError `bad_request` */
export function parseDatabaseReplicationSettings(replication: JsonObject, cluster: ClusterNode) {
  const parameters = requestParameterReaderOfJson(replication);
  const requested = parseReplicationSettings(parameters, {
    nodes: cluster.ownersMax() ?? 1,
    defaultStrategy: 'single-leader',
  });
  rejectUnknownReplicationSettings(replication, requested.choice);
  return requested;
}
