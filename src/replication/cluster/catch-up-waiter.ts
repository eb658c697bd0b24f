/**
 * The waits of a node that catches up with its peers after a start (readiness/startup-catch-up.ts). The strategies say what is
 * missing. This file decides how long that may take, and tells `/readyz` of it.
 */

import { startupPeerWaitMsMax } from '../../core/replication/readiness.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { TimerGroup } from '../../core/runtime/timer-group.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';

/** A wait ends after so long without progress. Nodes that could serve are worth more than the database that is stuck. */
const stalledMsMax = 10_000;
/** A wait also ends after so long with progress. */
export const catchUpWaitMsMax = 600_000;

export interface CatchUpBacklog {
  /** Continues "this node waits for". */
  readonly awaited: string;
  /** Any measure that rises while the backlog shrinks. */
  readonly progress: number;
}

export interface CatchUpWaiterContext {
  readonly transport: Pick<PeerTransport, 'linkState'>;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
}

/** A short wait ends soon after its cause, and a long one costs few polls. */
export function catchUpPollMsAfter(waitedMs: number): number {
  return Math.min(5 + Math.floor(waitedMs / 10), 250);
}

export class CatchUpWaiter {
  readonly #context: CatchUpWaiterContext;
  readonly #waits = new Set<{ awaited?: string }>();
  readonly #pauses = new TimerGroup();
  #startedAt = 0;
  #isClosed = false;

  constructor(context: CatchUpWaiterContext) {
    this.#context = context;
  }

  start(): void {
    this.#startedAt = this.#context.clock.monotonic();
  }

  close(): void {
    this.#isClosed = true;
    this.#pauses.fireAll();
  }

  /** The subject of the latest wait, which is the most exact one. */
  get awaited(): string | undefined {
    return [...this.#waits].findLast(({ awaited }) => awaited !== undefined)?.awaited;
  }

  isLinked(peer: string): boolean {
    return this.#context.transport.linkState(peer).kind === 'up';
  }

  /**
   * The peers that this node can reach. Just after the start it waits for all whose process may run, because a node refuses a peer
   * until that one's clock has passed its start.
   */
  async reachable(peers: readonly string[]): Promise<readonly string[]> {
    const { clock, transport } = this.#context;
    const isDialled = (peer: string) => {
      const link = transport.linkState(peer);
      return link.kind === 'connecting' || (link.kind === 'down' && link.isGone !== true);
    };
    await this.until(() => {
      const peer = clock.monotonic() - this.#startedAt < startupPeerWaitMsMax ? peers.find(isDialled) : undefined;
      return peer === undefined ? undefined : { awaited: `a connection to ${peer}`, progress: 0 };
    });
    return peers.filter((peer) => this.isLinked(peer));
  }

  /** Polls until no backlog is left. Returns false if the wait has ended without that. */
  async until(poll: () => CatchUpBacklog | undefined | Promise<CatchUpBacklog | undefined>): Promise<boolean> {
    const { clock, log } = this.#context;
    const beganAt = clock.monotonic();
    let best = { progress: Number.NEGATIVE_INFINITY, at: beganAt };
    const wait: { awaited?: string } = {};
    this.#waits.add(wait);
    try {
      while (!this.#isClosed) {
        const backlog = await poll();
        if (backlog === undefined) return true;
        const [{ awaited, progress }, now] = [backlog, clock.monotonic()];
        wait.awaited = awaited;
        if (progress > best.progress) best = { progress, at: now };
        if (now - best.at >= stalledMsMax || now - beganAt >= catchUpWaitMsMax) {
          log.warn({ awaited }, 'this node stops waiting for its peers, and may show an old state');
          break;
        }
        if (!this.#isClosed) await this.#pauses.pause(clock, catchUpPollMsAfter(now - beganAt));
      }
      return false;
    } finally {
      this.#waits.delete(wait);
    }
  }

  /** Names the subject of work that ends by itself. */
  during<Result>(awaited: string, work: Promise<Result>): Promise<Result> {
    const wait = { awaited };
    this.#waits.add(wait);
    return work.finally(() => this.#waits.delete(wait));
  }
}
