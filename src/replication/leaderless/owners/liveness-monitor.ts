/**
 * Sends heartbeats to the other nodes, and feeds theirs and every response to the failure detector. Leaderless reads,
 * writes, hints and anti-entropy ask it which peers to try first, and when a response is late. No node is refused
 * because of it.
 */

import {
  FailureDetector,
  type FailureDetectorOptions,
  type PeerLivenessStatus,
} from '../../../core/leaderless/failure-detector.ts';
import { scheduleAlignedTimer } from '../../../core/runtime/aligned-timer.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';

export interface PeerLivenessMonitorOptions {
  readonly peers: () => readonly string[];
  readonly transport: Pick<PeerTransport, 'send' | 'linkState'>;
  readonly clock: Clock;
  readonly detector: FailureDetectorOptions;
  /** Called when a peer answers again after an absence: hints for it may be delivered. */
  readonly onPeerReturned: (peer: string) => void;
}

export interface PeerHealth {
  readonly peer: string;
  readonly status: PeerLivenessStatus | 'no_link';
  readonly phi: number;
  /** Median of its recent answers. */
  readonly latencyMs: number;
}

/** Bounds in milliseconds after which an answer counts as late, however quick or slow the peer usually is. */
const hedgeDelayBounds = { msMin: 10, msMax: 250 };

interface PeerAssessment {
  readonly health: PeerHealth;
  readonly hedgeDelayMs: number;
}

const nothing = new Uint8Array(0);

export class PeerLivenessMonitor {
  readonly #options: PeerLivenessMonitorOptions;
  readonly #detector: FailureDetector;
  readonly #assessments = new Map<string, PeerAssessment>();
  /** Rank of each peer; the quickest has rank 0. */
  #ranks: ReadonlyMap<string, number> = new Map();
  #cancelBeat: () => void = () => {};

  constructor(options: PeerLivenessMonitorOptions) {
    this.#options = options;
    this.#detector = new FailureDetector(options.detector);
  }

  start(): void {
    this.#beat();
  }

  stop(): void {
    this.#cancelBeat();
  }

  recordHeartbeat(peer: string): void {
    this.#detector.heartbeat(peer, this.#options.clock.monotonic());
    if (this.#assessments.get(peer)?.health.status !== 'alive') this.#assessPeers();
  }

  recordResponse(peer: string, elapsedMs: number): void {
    this.#detector.recordResponse(peer, elapsedMs, this.#options.clock.monotonic());
  }

  /** Whether the peer probably does not answer: its link is down, or it has been silent for unusually long. */
  isSuspected(peer: string): boolean {
    if (this.#options.transport.linkState(peer).kind !== 'up') return true;
    return this.#assessments.get(peer)?.health.status === 'suspected';
  }

  hedgeDelayMs(peer: string): number {
    return this.#assessments.get(peer)?.hedgeDelayMs ?? hedgeDelayBounds.msMax;
  }

  sortByPreference(nodes: readonly string[]): readonly string[] {
    if (nodes.length < 2) return nodes;
    const ranks = this.#ranks;
    const rank = (node: string) => (ranks.get(node) ?? ranks.size) + (this.isSuspected(node) ? 1_000_000 : 0);
    return nodes.toSorted((a, b) => rank(a) - rank(b));
  }

  health(): readonly PeerHealth[] {
    this.#assessPeers();
    return [...this.#assessments.values()].map(({ health }) => health);
  }

  /** Runs once per heartbeat, for all requests until the next one, because the detector has to sort its samples. */
  #assessPeers(): void {
    const { clock, onPeerReturned, peers, transport } = this.#options;
    const nowMs = clock.monotonic();
    const before = new Map(this.#assessments);
    this.#assessments.clear();
    for (const peer of peers()) {
      this.#detector.add(peer, nowMs);
      const isLinked = transport.linkState(peer).kind === 'up';
      const status = isLinked ? this.#detector.statusOf(peer, nowMs) : 'no_link';
      const health: PeerHealth = {
        peer,
        status,
        phi: this.#detector.phi(peer, nowMs),
        latencyMs: this.#detector.latencyMs(peer),
      };
      this.#assessments.set(peer, { health, hedgeDelayMs: this.#detector.hedgeDelayMs(peer, hedgeDelayBounds) });
      if (isReachable(health) && !isReachable(before.get(peer)?.health)) onPeerReturned(peer);
    }
    for (const peer of before.keys()) if (!this.#assessments.has(peer)) this.#detector.remove(peer);
    const order = this.#detector.sortByPreference([...this.#assessments.keys()], nowMs);
    this.#ranks = new Map(order.map((peer, rank) => [peer, rank]));
  }

  #beat(): void {
    const { clock, detector, peers, transport } = this.#options;
    for (const peer of peers()) transport.send(peer, peerMessageRegistry.replicaHeartbeat.kind, nothing, 'any');
    this.#assessPeers();
    this.#cancelBeat = scheduleAlignedTimer(clock, detector.heartbeatMs, () => this.#beat());
  }
}

function isReachable(health: PeerHealth | undefined): boolean {
  return health !== undefined && health.status !== 'no_link' && health.status !== 'suspected';
}
