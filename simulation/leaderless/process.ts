/** The data that the parts of one life of a simulated replica share. */

import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import type { Clock } from '../../src/core/runtime/ports.ts';
import type { PeerLivenessMonitor } from '../../src/replication/leaderless/owners/liveness-monitor.ts';
import type {
  LeaderlessDatabaseHandle,
  LeaderlessReplicaSet,
  LeaderlessReplicaSetRegistry,
} from '../../src/replication/leaderless/owners/replica-sets.ts';
import type { SimulatedDisk } from '../disk.ts';
import type { SeededRandom } from '../random.ts';
import type { SimulatedPeerCalls } from './calls.ts';
import type { LeaderlessCanary } from './canaries.ts';
import type { LeaderlessOracle } from './oracle.ts';
import type { ReplicaStore } from './replica-store.ts';

/** Stands for a database in the production code that decides what this replica may answer. */
export type SimulatedDatabase = LeaderlessDatabaseHandle;

export interface LeaderlessProcess {
  readonly self: string;
  /** Production code that knows the owners, and whether this replica may count. */
  readonly sets: LeaderlessReplicaSetRegistry<SimulatedDatabase>;
  /** Identifies the database in `sets`. */
  readonly identity: string;
  /** The present owners. */
  readonly owners: readonly string[];
  readonly standIns: readonly string[];
  /** The database's settings. Requests may ask for other counts. */
  readonly settings: LeaderlessSettings;
  readonly canary: LeaderlessCanary;
  /** Its timers end with this life. */
  readonly clock: Clock;
  readonly disk: SimulatedDisk;
  readonly random: SeededRandom;
  readonly store: ReplicaStore;
  readonly calls: SimulatedPeerCalls;
  /** Production code that judges which peers are alive. */
  readonly liveness: PeerLivenessMonitor;
  readonly oracle: LeaderlessOracle;
  /** Runs a callback, unless this life has ended by then. */
  readonly after: (delayMs: number, run: () => void) => () => void;
  readonly note: (what: string, detail?: unknown) => void;
}

/** Undefined: the node does not know the database. */
export function replicaSetOf({
  identity,
  sets,
}: LeaderlessProcess): LeaderlessReplicaSet<SimulatedDatabase> | undefined {
  return sets.byIdentity(identity);
}
