/**
 * The health of the other nodes, as this node sees it: the failure detector (leaderless/core/failure-detector.ts), fed by
 * heartbeats and by every answer. It orders which peers to ask first, and says when an answer is late. No node is refused
 * because of it.
 */

import { messages } from '../../peers/messages.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { atNextBeat } from '../../runtime/beat.ts';
import type { Clock } from '../../runtime/ports.ts';
import { type DetectorOptions, FailureDetector, type PeerVerdict } from '../core/failure-detector.ts';

export interface LivenessOptions {
  readonly peers: () => readonly string[];
  readonly transport: Pick<PeerTransport, 'send' | 'linkState'>;
  readonly clock: Clock;
  readonly detector: DetectorOptions;
  /** Called when a peer answers again after an absence: hints for it may be delivered. */
  readonly onBack: (peer: string) => void;
}

export interface PeerHealth {
  readonly peer: string;
  readonly verdict: PeerVerdict | 'no_link';
  readonly phi: number;
  /** Median of its recent answers. */
  readonly latencyMs: number;
}

/** Bounds in milliseconds after which an answer counts as late, however quick or slow the peer usually is. */
const patience = { msMin: 10, msMax: 250 };

interface Known {
  readonly health: PeerHealth;
  readonly patienceMs: number;
}

const nothing = new Uint8Array(0);

export class Liveness {
  readonly #options: LivenessOptions;
  readonly #detector: FailureDetector;
  readonly #known = new Map<string, Known>();
  /** Rank of each peer; the quickest has rank 0. */
  #places: ReadonlyMap<string, number> = new Map();
  #cancelBeat: () => void = () => {};

  constructor(options: LivenessOptions) {
    this.#options = options;
    this.#detector = new FailureDetector(options.detector);
  }

  start(): void {
    this.#beat();
  }

  stop(): void {
    this.#cancelBeat();
  }

  heard(peer: string): void {
    this.#detector.heartbeat(peer, this.#options.clock.monotonic());
    if (this.#known.get(peer)?.health.verdict !== 'alive') this.#judge();
  }

  answered(peer: string, elapsedMs: number): void {
    this.#detector.answered(peer, elapsedMs, this.#options.clock.monotonic());
  }

  /** Whether the peer probably does not answer: its link is down, or it has been silent for unusually long. */
  isSuspected(peer: string): boolean {
    if (this.#options.transport.linkState(peer).kind !== 'up') return true;
    return this.#known.get(peer)?.health.verdict === 'suspected';
  }

  /** Time after which an answer of this peer counts as late. */
  patienceMs(peer: string): number {
    return this.#known.get(peer)?.patienceMs ?? patience.msMax;
  }

  /** Sorts nodes by which one to ask first. */
  preferred(nodes: readonly string[]): readonly string[] {
    if (nodes.length < 2) return nodes;
    const places = this.#places;
    const rank = (node: string) => (places.get(node) ?? places.size) + (this.isSuspected(node) ? 1_000_000 : 0);
    return nodes.toSorted((a, b) => rank(a) - rank(b));
  }

  health(): readonly PeerHealth[] {
    this.#judge();
    return [...this.#known.values()].map(({ health }) => health);
  }

  /** Judges all peers once per heartbeat, for all requests until the next one: the detector has to sort its samples. */
  #judge(): void {
    const { clock, onBack, peers, transport } = this.#options;
    const nowMs = clock.monotonic();
    const before = new Map(this.#known);
    this.#known.clear();
    for (const peer of peers()) {
      this.#detector.add(peer, nowMs);
      const isLinked = transport.linkState(peer).kind === 'up';
      const verdict = isLinked ? this.#detector.verdict(peer, nowMs) : 'no_link';
      const health: PeerHealth = {
        peer,
        verdict,
        phi: this.#detector.phi(peer, nowMs),
        latencyMs: this.#detector.latencyMs(peer),
      };
      this.#known.set(peer, { health, patienceMs: this.#detector.lateAfterMs(peer, patience) });
      if (isThere(health) && !isThere(before.get(peer)?.health)) onBack(peer);
    }
    for (const peer of before.keys()) if (!this.#known.has(peer)) this.#detector.remove(peer);
    const order = this.#detector.preferred([...this.#known.keys()], nowMs);
    this.#places = new Map(order.map((peer, place) => [peer, place]));
  }

  #beat(): void {
    const { clock, detector, peers, transport } = this.#options;
    for (const peer of peers()) transport.send(peer, messages.replicaHeartbeat.kind, nothing, 'any');
    this.#judge();
    this.#cancelBeat = atNextBeat(clock, detector.heartbeatMs, () => this.#beat());
  }
}

function isThere(health: PeerHealth | undefined): boolean {
  return health !== undefined && health.verdict !== 'no_link' && health.verdict !== 'suspected';
}
