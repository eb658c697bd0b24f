/**
 * The type of a leaderless database's settings: N, R, W, hints, repair and timeouts. The catalog logs them with the
 * database, and reads, writes, HTTP and the client use them. presets.ts has their defaults.
 */

export type LeaderlessPreset = 'dynamo' | 'riak' | 'cassandra' | 'voldemort';

/** Strict: only owners count. Sloppy: a fallback node for an owner that does not answer counts too. */
export type QuorumStrictness = 'strict' | 'sloppy';

export interface LeaderlessSettings {
  readonly preset: LeaderlessPreset;
  /** How many nodes hold the database. */
  readonly n: number;
  /**
   * How many nodes hold it once the cluster has enough voters. Absent in settings that a release before 0.5.0 wrote;
   * desired-replica-count.ts has the rule for those.
   */
  readonly nWanted?: number;
  /** How many replicas a read asks, and a write waits for, fallback nodes included where `quorum` is sloppy. */
  readonly r: number;
  readonly w: number;
  /** How many of them must be owners, not fallback nodes. */
  readonly pr: number;
  readonly pw: number;
  readonly quorum: QuorumStrictness;
  /** Whether siblings stay, or are resolved in the same way on every replica. Rules for fields override it, so ask `Database.resolver()`. */
  readonly resolver: 'siblings' | 'last-write-wins' | 'merge';
  /** Whether a write is kept for an owner that did not answer. */
  readonly hints: boolean;
  /** `blocking`: a read is answered once R replicas hold the full answer. */
  readonly readRepair: 'off' | 'async' | 'blocking';
  readonly antiEntropy: boolean;
  readonly readTimeoutMs: number;
  readonly writeTimeoutMs: number;
  /** Older hints are dropped. */
  readonly hintWindowMs: number;
  /** Minimum age of a tombstone before it is forgotten. A reader whose checkpoint rests this long is not waited for. */
  readonly tombstoneHorizonMs: number;
}
