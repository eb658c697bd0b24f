/** Builds the HTTP server for node.ts, and gives its handlers the node's services, settings and status. */

import { join } from 'node:path';
import type { NodeSettings } from '../../core/config/config.ts';
import type { TlsCertificates } from '../../core/runtime/tls-certificates.ts';
import { packageDirectory, packageVersion } from '../../core/runtime/version.ts';
import { readDiskSpace } from '../../storage/store/disk-space.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';
import type { DynamicClusterConfig } from '../access/dynamic-settings.ts';
import { fingerprintOfSecret } from '../access/key-ring.ts';
import { createHttpApp, type HttpApp } from '../http/app.ts';
import { corsSettingsForOrigins } from '../http/exchange/cors.ts';
import { readStoredCorsSettings } from '../http/exchange/stored-cors-settings.ts';
import { createClusterMonitoring, type MonitoredNodeServices } from './monitoring.ts';
import type { ClockRandomAndLogger, PeerNetwork } from './peer-network.ts';

interface AppContext extends PeerNetwork, ClockRandomAndLogger {
  readonly certificates: TlsCertificates;
  readonly clusterUuid: string;
  readonly store: KeyValueStore;
  readonly written: DynamicClusterConfig;
}

export function createNodeHttpApp(
  settings: NodeSettings,
  context: AppContext,
  parts: Omit<
    MonitoredNodeServices,
    'clock' | 'random' | 'node' | 'http' | 'settings' | 'reportDefect' | 'reportBlockedWebPage'
  >,
): HttpApp {
  const { addresses, certificates, clusterUuid, log, refusals, store, transport, written } = context;
  const cors = corsSettingsForOrigins(settings.corsOrigins);
  const services: MonitoredNodeServices = {
    ...parts,
    clock: context.clock,
    random: context.random,
    node: {
      name: settings.name,
      region: settings.region,
      clusterUuid,
      version: packageVersion,
      get url() {
        return addresses.urlOf(settings.name);
      },
      get peers() {
        return addresses.peers();
      },
      isOpen: settings.admins.size === 0,
      secretFingerprints: context.peerSecrets.map(fingerprintOfSecret),
      storeHealth: () => store.health(),
      peerRefusals: () => [...refusals].map(([peer, reason]) => ({ peer, reason })),
      linkDamage: context.linkDamage.counts,
      diskSpace: async () => (settings.isInMemory ? undefined : readDiskSpace(settings.dataDirectory)),
      storeDamage: () => {
        const { keys, repairedBytes } = store.damage();
        return { lost: keys.length, repairedBytes };
      },
    },
    http: {
      get cors() {
        return cors ?? readStoredCorsSettings(written);
      },
      isCorsByOption: cors !== undefined,
      consoleDirectory: settings.hasConsole ? join(packageDirectory, 'dist', 'console') : undefined,
      keepAliveMs: settings.keepAliveMs,
      limits: settings.limits,
    },
    settings: written,
    tls: {
      get serverCertificate() {
        return certificates.serverCertificate;
      },
      isOptional: settings.tls.isOptional,
      tlsOptions: context.tlsOptions,
      onRenewed: (listener) => certificates.onRenewed(listener),
    },
    ...(transport.takesPeers && { acceptPeer: transport.accept, peerAgentOf: transport.httpAgentOf }),
    reportBlockedWebPage: (text) => log.warn({}, text),
    reportDefect: (error, request) => log.error({ err: error, request }, 'answered 500, which is a defect'),
    auditLog: log,
    warn: (fields, message) => log.warn(fields, message),
  };
  return createHttpApp({ ...services, monitoring: createClusterMonitoring(services, context) });
}
