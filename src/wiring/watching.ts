/** Connects the overview and the events to the parts of a node that they tell of. */

import { clusterStatusToJson } from '../http/endpoints/cluster.ts';
import type { RegionManager } from '../multi-leader/regions/region.ts';
import { replicaShortfallsInOverview } from '../overview/core/shortfalls.ts';
import type { ClusterStatusResponse } from '../overview/core/status-answers.ts';
import { ClusterEventLog } from '../overview/event-log.ts';
import { createNodeHealthReader } from '../overview/health.ts';
import { ClusterEventMonitor } from '../overview/lookout.ts';
import { ClusterOverviewCollector } from '../overview/reports.ts';
import { memoizeByDatabaseCount } from '../overview/sparing.ts';
import type { ClusterServices, NodeServices } from '../services/services.ts';
import type { ClusterMonitoringService } from '../services/watching.ts';
import type { PeerNetwork } from './network.ts';

export interface MonitoredNodeServices extends NodeServices {
  readonly cluster: ClusterServices;
  readonly region: RegionManager;
}

export function createClusterMonitoring(
  parts: MonitoredNodeServices,
  { inbox, transport }: PeerNetwork,
): ClusterMonitoringService {
  const { clock, cluster, databases, node, random, region, replications } = parts;
  const metrics = replications.metrics && memoizeByDatabaseCount({ clock, databases }, replications.metrics);
  const services = { ...parts, replications: { ...replications, ...(metrics && { metrics }) } };
  const events = new ClusterEventLog({ self: node.name, clock, random });
  const { poll, pollWithReplications } = new ClusterEventMonitor({ ...services, events, transport });
  cluster.onLeaderChange(poll);
  inbox.onGone(poll);
  // The region also calls after each round of its questions, so slow changes are noticed without a further timer.
  region.onChange(poll);
  const health = createNodeHealthReader({ clock, services, transport });
  const { overview } = new ClusterOverviewCollector({
    ...{ clock, inbox, node, region, transport },
    own: async ({ events: count = 0, limit }) => {
      pollWithReplications();
      return {
        health: await health(),
        cluster: clusterStatusToJson(services, cluster, limit) as ClusterStatusResponse,
        ...(count > 0 && { events: events.after(undefined).slice(-count) }),
      };
    },
  });
  const shortfalls = async () => replicaShortfallsInOverview(await overview({ limit: 0 }));
  return { overview, shortfalls, events, poll: pollWithReplications };
}
