/** The steps of a node's start (node.ts) that read its disk: finds its cluster identity, and opens its databases. */

import type { NodeSettings } from '../../core/config/config.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { AuditTrail } from '../../core/runtime/audit-trail.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { NodeAddressBook } from '../../replication/cluster/address-book.ts';
import {
  createInMemoryNodeIdentity,
  type NodeIdentity,
  openNodeIdentity,
  saveDataDirectoryLocation,
  saveNewClusterIdentity,
} from '../../replication/cluster/node-identity.ts';
import { fetchClusterUuid, type PeerHttpRequestContext } from '../../replication/cluster/peer-http-requests.ts';
import type { WriteRoutesByStrategy } from '../../replication/services/strategy.ts';
import { Databases, type DatabasesContext } from '../../storage/database/databases.ts';
import { enforceAdminMarkerFile } from '../access/admin-marker.ts';
import { withAuditedWrites } from '../access/audited-writes.ts';
import type { DesignFunctionDispatcher } from '../functions/design-function-dispatcher.ts';
import { forceNewCluster } from './force-new-cluster.ts';
import type { NodeKeyValueStore } from './host-machine.ts';
import type { ClockRandomAndLogger } from './peer-network.ts';

interface DiskContext extends ClockRandomAndLogger {
  readonly self: string;
  readonly store: NodeKeyValueStore;
}

/** Finds out to which cluster the directory belongs. A copy becomes a cluster of its own here, if the options ask for that. */
export async function establishNodeIdentity(
  settings: NodeSettings,
  disk: DiskContext,
  requester: Omit<PeerHttpRequestContext, 'clock'>,
): Promise<NodeIdentity> {
  if (!settings.isInMemory) await enforceAdminMarkerFile(settings);
  const diskUuid = disk.store.identity;
  const fetchUuid = (url: string) => fetchClusterUuid(url, { ...requester, clock: disk.clock });
  const open = settings.isInMemory ? createInMemoryNodeIdentity : openNodeIdentity;
  const identity = await open({ settings, directoryUuid: diskUuid, fetchClusterUuid: fetchUuid });
  if (identity.mustSeparate === true) {
    await forceNewCluster({ ...disk, diskUuid, databases: createLocalDatabases(disk) });
    await saveNewClusterIdentity(settings, identity);
    new AuditTrail(disk.log, { by: 'node' }).record({ action: 'cluster.new', target: disk.self }, 'done');
    disk.log.info({ cluster: identity.clusterUuid }, 'the copied data directory is a cluster of its own now');
  }
  return identity;
}

export function createLocalDatabases(
  { bucket, clock, log, random, self, store }: DiskContext & Pick<DatabasesContext, 'bucket'>,
  functions?: DesignFunctionDispatcher,
): Databases {
  return new Databases({
    store,
    bucket,
    node: self,
    digest: sha256Digest128,
    clock,
    random,
    ...(functions && { runValidation: functions.runValidation }),
    onBackgroundFailure: (work, err) => {
      // A change of the leader, or a switch, interrupts such work in a healthy cluster.
      const isTransient = err instanceof TercetError && err.status === 503;
      log[isTransient ? 'warn' : 'error']({ err }, `${work} failed`);
    },
  });
}

export async function openStoredDatabases(
  databases: Databases,
  routes: WriteRoutesByStrategy,
  log: Logger,
): Promise<void> {
  const audit = new AuditTrail(log, { by: 'node' });
  await databases.open((database, replication, local) =>
    withAuditedWrites(database, routes[replication.strategy](database, replication, local) ?? local, audit),
  );
  if (!databases.has('_replicator')) await databases.create('_replicator');
}

/** Records where the data directory is, as soon as there are peers: a copy of it is dangerous only to them. */
export function recordDataDirectoryLocation(
  { dataDirectory }: NodeSettings,
  addresses: NodeAddressBook,
  onDefect: (error: unknown) => void,
) {
  const record = () => {
    if (addresses.peers().length === 0) return;
    stop();
    saveDataDirectoryLocation(dataDirectory).catch(onDefect);
  };
  const stop = addresses.onChange(record);
  record();
}
