/** Builds the cluster's health overview and event log from a node's parts, for the HTTP server (wiring/http.ts). */

import { replicaShortfallsInOverview } from '../../core/overview/replica-shortfalls.ts';
import type { ClusterStatusResponse } from '../../core/overview/status-responses.ts';
import type { RegionManager } from '../../replication/multi-leader/regions/region-manager.ts';
import type { ClusterMonitoringService } from '../../replication/services/monitoring.ts';
import type { ClusterServices, NodeServices } from '../../replication/services/node-services.ts';
import { clusterStatusToJson } from '../http/endpoints/cluster.ts';
import { failedReadinessChecks } from '../http/endpoints/probes.ts';
import { ClusterEventLog } from '../overview/cluster-event-log.ts';
import { ClusterEventMonitor } from '../overview/cluster-event-monitor.ts';
import { createNodeHealthReader } from '../overview/node-health.ts';
import { ClusterOverviewCollector } from '../overview/overview-collector.ts';
import { createRefusalCollector } from '../overview/refusal-collector.ts';
import type { PeerNetwork } from './peer-network.ts';

export interface MonitoredNodeServices extends NodeServices {
  readonly cluster: ClusterServices;
  readonly region: RegionManager;
}

export function createClusterMonitoring(
  services: MonitoredNodeServices,
  { inbox, transport }: PeerNetwork,
): ClusterMonitoringService {
  const { clock, cluster, databases, node, random, region } = services;
  const events = new ClusterEventLog({ self: node.name, clock, random });
  const { poll, pollWithReplications } = new ClusterEventMonitor({ ...services, events, transport });
  cluster.onLeaderChange(poll);
  inbox.onGone(poll);
  // The region also calls after each round of its requests, so slow changes are noticed without a further timer.
  region.onChange(poll);
  const health = createNodeHealthReader({ clock, services, transport });
  const { overview } = new ClusterOverviewCollector({
    ...{ clock, inbox, node, region, transport },
    own: async ({ events: count = 0, limit }) => {
      pollWithReplications();
      return {
        health: { ...(await health()), not_ready: failedReadinessChecks(services) },
        cluster: clusterStatusToJson(services, cluster, limit) as ClusterStatusResponse,
        ...(count > 0 && { events: events.after(undefined).slice(-count) }),
      };
    },
  });
  const shortfalls = async () => replicaShortfallsInOverview(await overview({ limit: 0 }));
  const refusals = createRefusalCollector({ databases, inbox, node, transport });
  // An id may be personal, and logs outlive a purge.
  databases.refusals.onRefusal((database, { by, error, user }) =>
    services.warn?.({ database, by, error, user }, 'refused a write; the console lists the latest refusals'),
  );
  return { overview, shortfalls, refusals, events, poll: pollWithReplications };
}
