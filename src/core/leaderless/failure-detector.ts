/**
 * The phi accrual failure detector (Hayashibara, Défago, Yared and Katayama, 2004): it tells from heartbeats which peers are
 * alive, slow or probably dead. `PeerLivenessMonitor` feeds it, for the reads and writes of leaderless databases.
 *
 * The detector learns how regularly a peer's heartbeats come, and says how surprising the present silence is:
 * phi = -log10(probability that a heartbeat comes this late or later). At phi 1 every tenth such silence is a mistake, at
 * phi 8 one in a hundred million. So a peer with an irregular link gets more time than one with a steady link.
 *
 *     heartbeats every 1,000 ms, give or take 100      silence  1,000 ms → phi 0.3    1,500 ms → phi 7.3   2,000 ms → dead
 *
 * Leaderless databases have no leader, so no failover depends on this detector: it only orders which peers to ask first, and
 * lets hints begin early. A wrong suspicion costs a message. A slow peer is not treated as a dead one: it is asked later and
 * waited for longer, while a dead peer is replaced at once.
 *
 * Times are monotonic milliseconds. Answers prove that a peer lives, but say nothing of how regularly it is heard, so
 * only heartbeats are samples.
 */

export interface FailureDetectorOptions {
  /** How often peers promise to be heard. */
  readonly heartbeatMs: number;
  /** A longer silence is an outage, and no measure of how regularly a peer is heard. */
  readonly intervalMsMax: number;
  /** Suspected from this phi on. */
  readonly phiMax: number;
  /** Number of heartbeats and latencies that are remembered for each peer. */
  readonly samplesMax: number;
  /** Slow: its latency is so many times the median of all peers', and more than `slowMsMin`. */
  readonly slowFactor: number;
  readonly slowMsMin: number;
}

export type PeerLivenessStatus = 'alive' | 'slow' | 'suspected';

interface PeerHistory {
  readonly intervals: number[];
  readonly latencies: number[];
  /** The latencies, shortest first. Undefined: not sorted since the last answer. */
  sorted: readonly number[] | undefined;
  heartbeatAt: number | undefined;
  heardAt: number;
}

/** No link is as steady as a few samples may look: the deviation is at least this part of the mean. */
const deviationOfMeanMin = 0.1;
const lateQuantile = 0.95;
const lateFactor = 1.5;

export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #peers = new Map<string, PeerHistory>();

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
  }

  /** A peer to watch from now on: it counts as heard of just now. */
  add(peer: string, nowMs: number): void {
    if (this.#peers.has(peer)) return;
    const { heartbeatMs } = this.#options;
    // Until there are samples, the promised interval replaces them, with a wide spread.
    const intervals = [heartbeatMs / 2, heartbeatMs * 1.5];
    this.#peers.set(peer, { intervals, latencies: [], sorted: [], heartbeatAt: undefined, heardAt: nowMs });
  }

  remove(peer: string): void {
    this.#peers.delete(peer);
  }

  heartbeat(peer: string, nowMs: number): void {
    const history = this.#peers.get(peer);
    if (history === undefined) return;
    if (history.heartbeatAt !== undefined) {
      const interval = nowMs - history.heartbeatAt;
      if (interval <= this.#options.intervalMsMax) this.#remember(history.intervals, interval);
    }
    history.heartbeatAt = nowMs;
    history.heardAt = nowMs;
  }

  recordResponse(peer: string, latencyMs: number, nowMs: number): void {
    const history = this.#peers.get(peer);
    if (history === undefined) return;
    history.heardAt = Math.max(history.heardAt, nowMs);
    this.#remember(history.latencies, latencyMs);
    history.sorted = undefined;
  }

  /** How surprising the silence of a peer is; 0 for one that is not watched. */
  phi(peer: string, nowMs: number): number {
    const exponent = this.#exponent(peer, nowMs);
    // log10(1 + e^x); for large x the 1 does not show, and e^x would overflow.
    return exponent > 30 ? exponent / Math.LN10 : Math.log1p(Math.exp(exponent)) / Math.LN10;
  }

  #exponent(peer: string, nowMs: number): number {
    const history = this.#peers.get(peer);
    if (history === undefined) return Number.NEGATIVE_INFINITY;
    const { intervals, heardAt } = history;
    const mean = average(intervals);
    const spread = Math.max(deviation(intervals, mean), mean * deviationOfMeanMin);
    return exponentOf(nowMs - heardAt, mean, spread);
  }

  statusOf(peer: string, nowMs: number): PeerLivenessStatus {
    // Engines may round logarithms differently, so the decision uses none. At phi 8 that moves the limit by less than 1e-8.
    if (this.#exponent(peer, nowMs) >= this.#options.phiMax * Math.LN10) return 'suspected';
    const { slowFactor, slowMsMin } = this.#options;
    const own = this.latencyMs(peer);
    const usual = quantile([...this.#peers.keys()].map((name) => this.latencyMs(name)).sort(ascending), 0.5);
    return own > slowMsMin && own > slowFactor * usual ? 'slow' : 'alive';
  }

  /** The median of its last answers; 0 for one that never answered. */
  latencyMs(peer: string): number {
    return quantile(this.#latenciesOf(peer), 0.5);
  }

  /** Time after which an answer of this peer counts as late, and another peer is asked as well. */
  hedgeDelayMs(peer: string, bounds: { readonly msMin: number; readonly msMax: number }): number {
    const usual = quantile(this.#latenciesOf(peer), lateQuantile);
    return usual === 0 ? bounds.msMax : Math.min(bounds.msMax, Math.max(bounds.msMin, usual * lateFactor));
  }

  /** Sorts peers by which one to ask first: alive, then slow, then suspected ones, each group by latency. Equal ones keep their order. */
  sortByPreference(peers: readonly string[], nowMs: number): readonly string[] {
    const rank = { alive: 0, slow: 1, suspected: 2 };
    const scored = peers.map((peer) => ({
      peer,
      rank: rank[this.statusOf(peer, nowMs)],
      latency: this.latencyMs(peer),
    }));
    scored.sort((a, b) => a.rank - b.rank || a.latency - b.latency);
    return scored.map(({ peer }) => peer);
  }

  #latenciesOf(peer: string): readonly number[] {
    const history = this.#peers.get(peer);
    if (history === undefined) return [];
    history.sorted ??= history.latencies.toSorted(ascending);
    return history.sorted;
  }

  #remember(samples: number[], sample: number): void {
    samples.push(sample);
    if (samples.length > this.#options.samplesMax) samples.shift();
  }
}

/** The normal distribution's upper tail is 1 / (1 + e^exponent), by the logistic approximation of Bowling et al. (2009). */
function exponentOf(silence: number, mean: number, spread: number): number {
  const y = (silence - mean) / spread;
  return y * (1.5976 + 0.070566 * y * y);
}

function average(samples: readonly number[]): number {
  return samples.reduce((sum, sample) => sum + sample, 0) / samples.length;
}

function deviation(samples: readonly number[], mean: number): number {
  const squares = samples.reduce((sum, sample) => sum + (sample - mean) * (sample - mean), 0);
  return Math.sqrt(squares / (samples.length - 1));
}

function quantile(sorted: readonly number[], part: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * part))] ?? 0;
}

function ascending(a: number, b: number): number {
  return a - b;
}
