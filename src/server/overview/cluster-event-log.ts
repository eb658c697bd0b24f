/** Keeps a node's latest cluster events (roles, members, links, disks) in memory, for `GET /_cluster/events`. */

import {
  type ClusterEvent,
  type ClusterEventPayload,
  clusterEventKeyOf,
  isClusterEventOfDefaultState,
} from '../../core/overview/events.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { ClusterEventFeed } from '../../replication/services/monitoring.ts';

const eventsMax = 1_000;

interface ClusterEventLogContext {
  readonly self: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Pick<RandomSource, 'hex'>;
}

export class ClusterEventLog implements ClusterEventFeed {
  readonly #context: ClusterEventLogContext;
  /** Ids name the run of the node, so an id from before a restart skips nothing. */
  readonly #run: string;
  readonly #events: ClusterEvent[] = [];
  /** The last fact about each subject, unless that one is the default. */
  readonly #known = new Map<string, string>();
  readonly #listeners = new Set<() => void>();
  #count = 0;

  constructor(context: ClusterEventLogContext) {
    this.#context = context;
    this.#run = `${context.self}-${context.random.hex(4)}`;
  }

  /** Adds an event if the fact is new. */
  record(fact: ClusterEventPayload): void {
    if (!this.remember(fact)) return;
    const { clock, self } = this.#context;
    this.#count += 1;
    const at = new Date(clock.now()).toISOString();
    if (this.#events.push({ id: `${this.#run}-${this.#count}`, at, node: self, ...fact }) > eventsMax)
      this.#events.shift();
    for (const listener of this.#listeners) listener();
  }

  /** Takes a fact without an event, and says whether it is new. */
  remember(fact: ClusterEventPayload): boolean {
    const subject = clusterEventKeyOf(fact);
    if (isClusterEventOfDefaultState(fact)) return this.#known.delete(subject);
    const [before, now] = [this.#known.get(subject), JSON.stringify(fact)];
    this.#known.set(subject, now);
    return before !== now;
  }

  after(id: string | undefined): readonly ClusterEvent[] {
    return this.#events.slice(this.#events.findLastIndex((event) => event.id === id) + 1);
  }

  onEvent(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
