/** Gives HTTP the parts of a node, and the facts that it tells about the node. */

import { join } from 'node:path';
import type { WrittenSettings } from '../access/written-settings.ts';
import type { NodeSettings } from '../config/config.ts';
import { type App, createApp } from '../http/app.ts';
import { corsSettings } from '../http/exchange/cors.ts';
import { writtenCorsSettings } from '../http/exchange/written-cors.ts';
import type { Certificates } from '../runtime/certificates.ts';
import type { Log } from '../runtime/log.ts';
import type { Clock, Random } from '../runtime/ports.ts';
import { packageDirectory, version } from '../runtime/version.ts';
import { diskRoom } from '../store/disk-room.ts';
import type { Store } from '../store/store.ts';
import type { Network } from './network.ts';
import { type WatchedServices, watch } from './watching.ts';

interface AppContext extends Network {
  readonly certificates: Certificates;
  readonly clock: Clock;
  readonly random: Random;
  readonly clusterUuid: string;
  readonly store: Store;
  readonly written: WrittenSettings;
  readonly log: Log;
}

export function createNodeApp(
  settings: NodeSettings,
  context: AppContext,
  parts: Omit<WatchedServices, 'clock' | 'random' | 'node' | 'http' | 'settings' | 'reportDefect' | 'reportPage'>,
): App {
  const { addresses, certificates, clusterUuid, log, refusals, store, transport, written } = context;
  const cors = corsSettings(settings.corsOrigins);
  const services: WatchedServices = {
    ...parts,
    clock: context.clock,
    random: context.random,
    node: {
      name: settings.name,
      region: settings.region,
      clusterUuid,
      version,
      get url() {
        return addresses.urlOf(settings.name);
      },
      get peers() {
        return addresses.peers();
      },
      isOpen: settings.admins.size === 0,
      storeHealth: () => store.health(),
      peerRefusals: () => [...refusals].map(([peer, reason]) => ({ peer, reason })),
      diskRoom: async () => (settings.isInMemory ? undefined : diskRoom(settings.dataDirectory)),
      storeDamage: () => {
        const { keys, mendedBytes } = store.damage();
        return { lost: keys.length, mendedBytes };
      },
    },
    http: {
      get cors() {
        return cors ?? writtenCorsSettings(written);
      },
      isCorsByOption: cors !== undefined,
      consoleDirectory: settings.hasConsole ? join(packageDirectory, 'dist', 'console') : undefined,
      limits: settings.limits,
    },
    settings: written,
    tls: {
      get shown() {
        return certificates.shown;
      },
      isOptional: settings.tls.isOptional,
      trust: context.trust,
      onRenewed: (listener) => certificates.onRenewed(listener),
    },
    ...(transport.takesPeers && { acceptPeer: transport.accept }),
    reportPage: (text) => log.warn({}, text),
    reportDefect: (error, request) => log.error({ err: error, request }, 'answered 500, which is a defect'),
    warn: (fields, message) => log.warn(fields, message),
  };
  return createApp({ ...services, watching: watch(services, context) });
}
