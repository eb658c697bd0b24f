import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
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
import type { NodeSettings } from '../config.ts';
import { Databases } from '../database/databases.ts';
import type { NodeFunctions } from '../functions/node-functions.ts';
import type { Trust } from '../runtime/certificates.ts';
import { digest128 } from '../runtime/digest.ts';
import type { Log } from '../runtime/log.ts';
import { systemClock } from '../runtime/system-clock.ts';
import { systemRandom } from '../runtime/system-random.ts';
import type { WriteRoutes } from '../services/strategy.ts';
import { type Damage, type LevelStore, openLevelStore } from '../store/level-store.ts';
import { createMemoryStore } from '../store/memory-store.ts';
import type { Store } from '../store/store.ts';
import { version } from '../version.ts';
import { separate } from './separating.ts';

type NodeStore = Store & Pick<LevelStore, 'identity'>;

export async function openStore({ dataDirectory, isInMemory }: NodeSettings, log: Log): Promise<NodeStore> {
  // A commit takes a turn of the event loop, so that a loop of writes lets timers run.
  if (isInMemory)
    return Object.assign(createMemoryStore({ sync: () => nextTurn() }), { identity: randomUUID() });
  return openLevelStore(dataDirectory, {
    createdBy: version,
    onDamage: (damage) => logDamage(log, damage),
    report: (what) => log.warn({ data: dataDirectory }, what),
    // A node that stops waits for its writes, but not for a long list, a backup or a comparison of replicas.
    interruptsReaders: true,
  });
}

function logDamage(log: Log, damage: Damage): void {
  if (damage.kind === 'mended') {
    log.warn(damage, 'the disk had changed bytes; the node restored them from their checksums');
  } else log.error({ what: damage.what }, 'the disk changed data, which is lost on this node');
}

interface Disk {
  readonly self: string;
  readonly store: NodeStore;
  readonly log: Log;
}

/** Finds out to which cluster the directory belongs. A copy becomes a cluster of its own here, if the options ask for that. */
export async function identify(settings: NodeSettings, disk: Disk, trust: Trust): Promise<NodeIdentity> {
  if (!settings.isInMemory) await followAdminMarker(settings);
  const diskUuid = disk.store.identity;
  const askPeer = (url: string) => askPeerUuid(url, trust);
  const open = settings.isInMemory ? passingIdentity : openIdentity;
  const identity = await open({ settings, directoryUuid: diskUuid, askPeer });
  if (identity.mustSeparate === true) {
    await separate({ ...disk, diskUuid, databases: createDatabases(disk) });
    await rememberSeparated(settings, identity);
    disk.log.info({ cluster: identity.clusterUuid }, 'the copied data directory is a cluster of its own now');
  }
  return identity;
}

export function createDatabases({ log, self, store }: Disk, functions?: NodeFunctions): Databases {
  return new Databases({
    store,
    node: self,
    digest: digest128,
    clock: systemClock,
    random: systemRandom,
    ...(functions && { judge: functions.judge }),
    onBackgroundFailure: (work, cause) => log.error({ err: cause }, `${work} failed`),
  });
}

export async function loadDatabases(databases: Databases, routes: WriteRoutes): Promise<void> {
  await databases.open(
    (database, replication, local) => routes[replication.strategy](database, replication, local) ?? local,
  );
  if (!databases.has('_replicator')) await databases.create('_replicator');
}

/** Notes where the data directory is, as soon as there are peers: a copy of it is dangerous only to them. */
export function followPlace(
  { dataDirectory }: NodeSettings,
  addresses: Addresses,
  onDefect: (error: unknown) => void,
) {
  const note = () => {
    if (addresses.peers().length === 0) return;
    stop();
    rememberPlace(dataDirectory).catch(onDefect);
  };
  const stop = addresses.onChange(note);
  note();
}
