import { followAdminMarker } from '../access/admin-marker.ts';
import type { Addresses } from '../cluster/addresses.ts';
import {
  type NodeIdentity,
  openIdentity,
  passingIdentity,
  rememberPlace,
  rememberSeparated,
} from '../cluster/identity.ts';
import { askPeerUuid } from '../cluster/peer-questions.ts';
import type { NodeSettings } from '../config/config.ts';
import { Databases } from '../database/databases.ts';
import { TercetError } from '../errors/errors.ts';
import type { NodeFunctions } from '../functions/node-functions.ts';
import type { ConnectOptionsSource } from '../runtime/certificates.ts';
import { digest128 } from '../runtime/digest.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import type { WriteRoutes } from '../services/strategy.ts';
import type { NodeStore } from './machine.ts';
import { separate } from './separating.ts';

interface Disk {
  readonly self: string;
  readonly store: NodeStore;
  readonly log: Log;
  readonly clock: Clock;
  readonly random: Random;
}

/** Finds out to which cluster the directory belongs. A copy becomes a cluster of its own here, if the options ask for that. */
export async function identify(settings: NodeSettings, disk: Disk, trust: ConnectOptionsSource): Promise<NodeIdentity> {
  if (!settings.isInMemory) await followAdminMarker(settings);
  const diskUuid = disk.store.identity;
  const askPeer = (url: string) => askPeerUuid(url, { clock: disk.clock, trust });
  const open = settings.isInMemory ? passingIdentity : openIdentity;
  const identity = await open({ settings, directoryUuid: diskUuid, askPeer });
  if (identity.mustSeparate === true) {
    await separate({ ...disk, diskUuid, databases: createDatabases(disk) });
    await rememberSeparated(settings, identity);
    disk.log.info({ cluster: identity.clusterUuid }, 'the copied data directory is a cluster of its own now');
  }
  return identity;
}

export function createDatabases({ clock, log, random, self, store }: Disk, functions?: NodeFunctions): Databases {
  return new Databases({
    store,
    node: self,
    digest: digest128,
    clock,
    random,
    ...(functions && { judge: functions.judge }),
    onBackgroundFailure: (work, err) => {
      // A change of the leader, or a switch, interrupts such work in a healthy cluster.
      const isPassing = err instanceof TercetError && err.status === 503;
      log[isPassing ? 'warn' : 'error']({ err }, `${work} failed`);
    },
  });
}

export async function loadDatabases(databases: Databases, routes: WriteRoutes): Promise<void> {
  await databases.open(
    (database, replication, local) => routes[replication.strategy](database, replication, local) ?? local,
  );
  if (!databases.has('_replicator')) await databases.create('_replicator');
}

/** Notes where the data directory is, as soon as there are peers: a copy of it is dangerous only to them. */
export function followPlace({ dataDirectory }: NodeSettings, addresses: Addresses, onDefect: (error: unknown) => void) {
  const note = () => {
    if (addresses.peers().length === 0) return;
    stop();
    rememberPlace(dataDirectory).catch(onDefect);
  };
  const stop = addresses.onChange(note);
  note();
}
