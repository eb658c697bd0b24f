/** Counts a node's HTTP requests, statuses, refusals and latencies, for the endpoints `_stats` and `_prometheus`. */

export interface HttpCounters {
  requests: number;
  /** Those of the requests that came as calls over a WebSocket. */
  socketCalls: number;
  readonly methods: Map<string, number>;
  readonly statuses: Map<number, number>;
  /** By the name of the limit that refused. */
  readonly refusals: Map<string, number>;
  /**
   * Answers that began within each of {@link httpLatencyBucketBounds}, but not within the bound before it. The last count is for all
   * later ones.
   */
  readonly durationCounts: number[];
  /** In seconds. */
  durationSum: number;
  /** The batches that subscribers of `_news` were due, by what the node has sent. */
  readonly newsBatches: { changes: number; name: number };
  /** The time of the last backup of all databases that was sent to its end, in milliseconds since 1970. */
  backupAtMs?: number;
}

/** In seconds: from a read in memory to a write that waits for a leader. */
export const httpLatencyBucketBounds: readonly number[] = [
  0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

export function createHttpCounters(): HttpCounters {
  return {
    requests: 0,
    socketCalls: 0,
    methods: new Map(),
    statuses: new Map(),
    refusals: new Map(),
    durationCounts: [...httpLatencyBucketBounds.map(() => 0), 0],
    durationSum: 0,
    newsBatches: { changes: 0, name: 0 },
  };
}

export function recordRequestLatency(counters: HttpCounters, seconds: number): void {
  const bucket = httpLatencyBucketBounds.findIndex((bound) => seconds <= bound);
  counters.durationCounts[bucket < 0 ? httpLatencyBucketBounds.length : bucket]! += 1;
  counters.durationSum += seconds;
}

export function countHttpRequest(counters: HttpCounters, method: string): void {
  counters.requests += 1;
  counters.methods.set(method, (counters.methods.get(method) ?? 0) + 1);
}

export function countResponseStatus(counters: HttpCounters, status: number): void {
  counters.statuses.set(status, (counters.statuses.get(status) ?? 0) + 1);
}

export function incrementLimitRefusals(counters: HttpCounters, limit: string): void {
  counters.refusals.set(limit, (counters.refusals.get(limit) ?? 0) + 1);
}
