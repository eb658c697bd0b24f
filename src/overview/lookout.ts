/** Looks at the parts of a node, and tells the event log their facts. It has no timer: other parts say when to look. */

import type { PeerTransport } from '../peers/peer-transport.ts';
import type { ClusterStatus, Services } from '../services/services.ts';
import { diskSilentMsMax } from '../store/disk-watch.ts';
import type { StoreHealth } from '../store/store.ts';
import type { Fact } from './core/events.ts';
import type { EventLog } from './event-log.ts';

interface LookoutContext extends Pick<Services, 'cluster' | 'databases' | 'node' | 'region' | 'replications'> {
  readonly events: EventLog;
  readonly transport: Pick<PeerTransport, 'linkState'>;
}

export class Lookout {
  readonly #context: LookoutContext;
  /** Databases that have changed since the last look. */
  readonly #changed = new Set<string>();
  #members: readonly string[] = [];

  constructor(context: LookoutContext) {
    this.#context = context;
    context.databases.onUpdate(({ name }) => this.#changed.add(name));
  }

  readonly look = (): void => {
    const { cluster, databases, events, node, region, transport } = this.#context;
    for (const { name: peer } of node.peers)
      events.note({ kind: 'link', peer, up: transport.linkState(peer).kind === 'up' });
    events.note({ kind: 'disk', trouble: troubleOf(node.storeHealth()) });
    const [ofCluster, ofRegion] = [cluster?.status(), region?.status()];
    if (ofCluster) events.note(roleIn(ofCluster));
    if (ofCluster) this.#lookAtMembers(ofCluster);
    if (ofRegion) events.note({ ...roleIn(ofRegion), region: node.region ?? '' });
    for (const database of this.#changed) {
      const open = databases.has(database) && Boolean(databases.get(database).openConflicts());
      events.note({ kind: 'conflict', database, open });
    }
    this.#changed.clear();
  };

  /** Also counts failing replications. That takes time for each database, so it is done only while somebody watches. */
  readonly lookClosely = (): void => {
    const { events, replications } = this.#context;
    this.look();
    events.note({ kind: 'replication', failing: replications.figures?.().states.crashing ?? 0 });
  };

  #lookAtMembers({ members }: ClusterStatus): void {
    // A node whose disk fails knows no members for a while.
    if (members.length === 0) return;
    const { events } = this.#context;
    // The newer disk of a node comes later, and stands for it.
    const kinds = new Map(members.map(({ kind, name }) => [name, kind]));
    for (const member of new Set([...this.#members, ...kinds.keys()])) {
      const fact = { kind: 'member', member, as: kinds.get(member) ?? null } as const;
      if (this.#members.length === 0) events.learn(fact);
      else events.note(fact);
    }
    this.#members = [...kinds.keys()];
  }
}

/** A node without a majority asks for votes again and again. Those rounds change no term, and would fill the log. */
function roleIn({ leader, role, term }: ClusterStatus): Extract<Fact, { kind: 'role' }> {
  return { kind: 'role', role: role === 'pre_candidate' ? 'follower' : role, term, leader: leader ?? null };
}

function troubleOf(health: StoreHealth): string | null {
  if (health.kind === 'read_only') return health.cause;
  return (health.silentMs ?? 0) < diskSilentMsMax ? null : 'disk_silent';
}
