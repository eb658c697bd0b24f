/**
 * Tells request handlers where the leader of a Raft group is, and lets them wait for a leader or a read barrier. Cluster extends
 * it and RegionManager has one; the HTTP layer uses both as LeadershipServices.
 */

import { failure } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import type { LeaderLocation, LeadershipServices, RaftGroupLogPosition } from '../services/node-services.ts';
import { leaderEpochAtIndex } from './group/raft/leader-epochs.ts';
import { asLogIndex } from './group/raft/log-entry.ts';
import type { RaftGroup } from './group/raft-group.ts';

export interface RaftLeaderTrackerContext {
  readonly group: () => RaftGroup;
  readonly clock: Clock;
  readonly addresses: { urlOfPeer(name: string): string | undefined };
  readonly followerWrites: LeadershipServices['followerWrites'];
  readonly transport: { readonly takesPeers: boolean };
  /** Why this node is no member any more, and what to do; undefined while it is one. */
  readonly removal: () => string | undefined;
}

/** So many requests may wait for a leader at once. Without this limit, requests pile up on a node that is cut off. */
export const requestsAwaitingLeaderMax = 4_096;

export class RaftLeaderTracker implements LeadershipServices {
  readonly followerWrites: LeadershipServices['followerWrites'];
  readonly forwardsEdits: boolean;
  readonly #context: RaftLeaderTrackerContext;
  /** The number of requests that wait for a leader. */
  #waiting = 0;

  constructor(context: RaftLeaderTrackerContext) {
    this.#context = context;
    this.followerWrites = context.followerWrites;
    this.forwardsEdits = context.transport.takesPeers;
  }

  leader(waitMs: number): Promise<LeaderLocation> {
    const now = this.#currentLeader();
    if (now.kind !== 'none' || waitMs <= 0 || this.#waiting >= requestsAwaitingLeaderMax) return Promise.resolve(now);
    this.#waiting += 1;
    return new Promise((resolve) => {
      const end = (location: LeaderLocation) => {
        this.#waiting -= 1;
        stopListening();
        cancel();
        resolve(location);
      };
      const stopListening = this.#group.onChange(() => {
        const location = this.#currentLeader();
        if (location.kind !== 'none') end(location);
      });
      const cancel = this.#context.clock.after(waitMs, () => end({ kind: 'none' }));
    });
  }

  onLeaderChange(listener: () => void): () => void {
    return this.#group.onChange(listener);
  }

  readBarrier(): ReturnType<LeadershipServices['readBarrier']> {
    if (this.#group.statusSummary().leader !== undefined) return this.#group.readBarrier();
    if (this.#waiting >= requestsAwaitingLeaderMax)
      return Promise.reject(failure('service_unavailable', 'Too many requests wait for a leader already.'));
    this.#waiting += 1;
    return this.#group.readBarrier().finally(() => {
      this.#waiting -= 1;
    });
  }

  stalenessMs(): number | undefined {
    return this.#group.stalenessMs();
  }

  visiblePosition(): RaftGroupLogPosition {
    return this.#group.statusSummary().visible;
  }

  async waitForPosition({ index, term }: RaftGroupLogPosition, timeoutMs: number): Promise<void> {
    await this.#group.appliedThrough(index, timeoutMs);
    const epoch = leaderEpochAtIndex(this.#group.statusSummary().epochs, asLogIndex(index));
    if ((epoch?.term ?? 0) !== term)
      throw failure('service_unavailable', 'The position was never committed, and its writes are gone.');
  }

  get #group(): RaftGroup {
    return this.#context.group();
  }

  #currentLeader(): LeaderLocation {
    const { leader, leaderReady } = this.#group.statusSummary();
    if (leaderReady) return { kind: 'here' };
    const advice = this.#context.removal();
    if (advice !== undefined) return { kind: 'removed', advice };
    // A leader that has not applied everything yet finds its own name here. It has no address for itself, so it waits.
    if (leader === undefined) return { kind: 'none' };
    const url = this.#context.addresses.urlOfPeer(leader);
    return url === undefined ? { kind: 'none' } : { kind: 'there', name: leader, url };
  }
}
