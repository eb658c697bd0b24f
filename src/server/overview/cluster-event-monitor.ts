/**
 * Polls a node's Raft roles, members, peer links, disk and conflicts, and records their changes in the cluster event
 * log. It has no timer: wiring/monitoring.ts decides when it polls.
 */

import type { ClusterEventPayload } from '../../core/overview/events.ts';
import type { PeerTransport } from '../../replication/peers/peer-transport.ts';
import type { NodeServices, RaftGroupStatus } from '../../replication/services/node-services.ts';
import { diskStallMsMax } from '../../storage/store/disk-stall-monitor.ts';
import type { StoreHealth } from '../../storage/store/store.ts';
import type { ClusterEventLog } from './cluster-event-log.ts';
import { countFailingReplications } from './node-health.ts';

interface ClusterEventMonitorContext
  extends Pick<NodeServices, 'cluster' | 'databases' | 'node' | 'region' | 'replications'> {
  readonly events: ClusterEventLog;
  readonly transport: Pick<PeerTransport, 'linkState'>;
}

export class ClusterEventMonitor {
  readonly #context: ClusterEventMonitorContext;
  /** The databases that had conflicts at the last poll, and those for which the answer has changed since. */
  readonly #conflicted = new Set<string>();
  readonly #changed = new Set<string>();
  #members: readonly string[] = [];

  constructor(context: ClusterEventMonitorContext) {
    this.#context = context;
    context.databases.onUpdate(({ name }) => {
      if (this.#hasConflicts(name) !== this.#conflicted.has(name)) this.#changed.add(name);
    });
  }

  #hasConflicts(name: string): boolean {
    const { databases } = this.#context;
    return databases.has(name) && Boolean(databases.get(name).openConflicts());
  }

  readonly poll = (): void => {
    const { cluster, events, node, region, transport } = this.#context;
    for (const { name: peer } of node.peers)
      events.record({ kind: 'link', peer, up: transport.linkState(peer).kind === 'up' });
    events.record({ kind: 'disk', trouble: diskFaultOf(node.storeHealth()) });
    const [ofCluster, ofRegion] = [cluster?.status(), region?.status()];
    if (ofCluster) events.record(roleIn(ofCluster));
    if (ofCluster) this.#pollMembers(ofCluster);
    if (ofRegion) events.record({ ...roleIn(ofRegion), region: node.region ?? '' });
    for (const database of this.#changed) {
      const open = this.#hasConflicts(database);
      if (open) this.#conflicted.add(database);
      else this.#conflicted.delete(database);
      events.record({ kind: 'conflict', database, open });
    }
    this.#changed.clear();
  };

  /** Also counts failing replications. That takes time for each of them, so it is done only while somebody watches. */
  readonly pollWithReplications = (): void => {
    const { events, replications } = this.#context;
    this.poll();
    events.record({ kind: 'replication', failing: countFailingReplications(replications) });
  };

  #pollMembers({ members }: RaftGroupStatus): void {
    // A node whose disk fails knows no members for a while.
    if (members.length === 0) return;
    const { events } = this.#context;
    // The newer disk of a node comes later, and stands for it.
    const kinds = new Map(members.map(({ kind, name }) => [name, kind]));
    for (const member of new Set([...this.#members, ...kinds.keys()])) {
      const fact = { kind: 'member', member, as: kinds.get(member) ?? null } as const;
      if (this.#members.length === 0) events.remember(fact);
      else events.record(fact);
    }
    this.#members = [...kinds.keys()];
  }
}

/** A node without a majority asks for votes again and again. Those rounds change no term, and would fill the log. */
function roleIn({ leader, role, term }: RaftGroupStatus): Extract<ClusterEventPayload, { kind: 'role' }> {
  return { kind: 'role', role: role === 'pre_candidate' ? 'follower' : role, term, leader: leader ?? null };
}

function diskFaultOf(health: StoreHealth): string | null {
  if (health.kind === 'read_only') return health.cause;
  return (health.silentMs ?? 0) < diskStallMsMax ? null : 'disk_silent';
}
