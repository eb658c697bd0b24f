/** Who leads a group, for requests that need the leader, or data that is as current as its own. */

import { failure } from '../errors/errors.ts';
import type { Clock } from '../runtime/ports.ts';
import type { GroupPosition, LeaderPlace, LeaderServices } from '../services/services.ts';
import type { Group } from './group/group.ts';

export interface LeadershipContext {
  readonly group: () => Group;
  readonly clock: Clock;
  readonly addresses: { urlOfPeer(name: string): string | undefined };
  readonly followerWrites: LeaderServices['followerWrites'];
  readonly transport: { readonly takesPeers: boolean };
  /** Why this node is no member any more, and what to do; undefined while it is one. */
  readonly removal: () => string | undefined;
}

/** So many requests may wait for a leader at once. Without this limit, requests pile up on a node that is cut off. */
export const waitingMax = 4_096;

export class Leadership implements LeaderServices {
  readonly followerWrites: LeaderServices['followerWrites'];
  readonly forwardsEdits: boolean;
  readonly #context: LeadershipContext;
  /** The number of requests that wait for a leader. */
  #waiting = 0;

  constructor(context: LeadershipContext) {
    this.#context = context;
    this.followerWrites = context.followerWrites;
    this.forwardsEdits = context.transport.takesPeers;
  }

  leader(waitMs: number): Promise<LeaderPlace> {
    const now = this.#leaderNow();
    if (now.kind !== 'none' || waitMs <= 0 || this.#waiting >= waitingMax) return Promise.resolve(now);
    this.#waiting += 1;
    return new Promise((resolve) => {
      const end = (place: LeaderPlace) => {
        this.#waiting -= 1;
        stopListening();
        cancel();
        resolve(place);
      };
      const stopListening = this.#group.onChange(() => {
        const place = this.#leaderNow();
        if (place.kind !== 'none') end(place);
      });
      const cancel = this.#context.clock.after(waitMs, () => end({ kind: 'none' }));
    });
  }

  onLeaderChange(listener: () => void): () => void {
    return this.#group.onChange(listener);
  }

  readBarrier(): ReturnType<LeaderServices['readBarrier']> {
    if (this.#group.standing().leader !== undefined) return this.#group.readBarrier();
    if (this.#waiting >= waitingMax)
      return Promise.reject(failure('service_unavailable', 'Too many requests wait for a leader already.'));
    this.#waiting += 1;
    return this.#group.readBarrier().finally(() => {
      this.#waiting -= 1;
    });
  }

  stalenessMs(): number | undefined {
    return this.#group.stalenessMs();
  }

  visiblePosition(): GroupPosition {
    return this.#group.standing().visible;
  }

  async waitForPosition({ index, term }: GroupPosition, timeoutMs: number): Promise<void> {
    await this.#group.appliedThrough(index, timeoutMs);
    if (this.#termAt(index) !== term) {
      throw failure('service_unavailable', 'The position was never committed, and its writes are gone.');
    }
  }

  get #group(): Group {
    return this.#context.group();
  }

  #leaderNow(): LeaderPlace {
    const { leader, leaderReady } = this.#group.standing();
    if (leaderReady) return { kind: 'here' };
    const advice = this.#context.removal();
    if (advice !== undefined) return { kind: 'removed', advice };
    // A leader that has not applied everything yet finds its own name here. It has no address for itself, so it waits.
    if (leader === undefined) return { kind: 'none' };
    const url = this.#context.addresses.urlOfPeer(leader);
    return url === undefined ? { kind: 'none' } : { kind: 'there', name: leader, url };
  }

  #termAt(index: number): number {
    const epoch = this.#group.status().epochs.findLast(({ firstIndex }) => firstIndex <= index);
    return epoch?.term ?? 0;
  }
}
