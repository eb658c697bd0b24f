/** Connects the overview and the events to the parts of a node that they tell of. */

import { shownCluster } from '../http/endpoints/cluster.ts';
import type { Region } from '../multi-leader/regions/region.ts';
import { shortfallsIn } from '../overview/core/shortfalls.ts';
import type { ShownCluster } from '../overview/core/status-answers.ts';
import { EventLog } from '../overview/event-log.ts';
import { healthReader } from '../overview/health.ts';
import { Lookout } from '../overview/lookout.ts';
import { Reports } from '../overview/reports.ts';
import { sparing } from '../overview/sparing.ts';
import type { ClusterServices, Services } from '../services/services.ts';
import type { Watching } from '../services/watching.ts';
import type { Network } from './network.ts';

export interface WatchedServices extends Services {
  readonly cluster: ClusterServices;
  readonly region: Region;
}

export function watch(parts: WatchedServices, { inbox, transport }: Network): Watching {
  const { clock, cluster, databases, node, random, region, replications } = parts;
  const figures = replications.figures && sparing({ clock, databases }, replications.figures);
  const services = { ...parts, replications: { ...replications, ...(figures && { figures }) } };
  const events = new EventLog({ self: node.name, clock, random });
  const { look, lookClosely } = new Lookout({ ...services, events, transport });
  cluster.onLeaderChange(look);
  inbox.onGone(look);
  // The region also calls after each round of its questions, so slow changes are noticed without a further timer.
  region.onChange(look);
  const health = healthReader({ clock, services, transport });
  const { overview } = new Reports({
    ...{ clock, inbox, node, region, transport },
    own: async ({ events: count = 0, limit }) => {
      lookClosely();
      return {
        health: await health(),
        cluster: shownCluster(services, cluster, limit) as ShownCluster,
        ...(count > 0 && { events: events.after(undefined).slice(-count) }),
      };
    },
  });
  const shortfalls = async () => shortfallsIn(await overview({ limit: 0 }));
  return { overview, shortfalls, events, look: lookClosely };
}
