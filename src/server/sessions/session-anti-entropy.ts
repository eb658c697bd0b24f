/**
 * Runs anti-entropy between leaderless replicas on demand, so that a client's session can read its writes at another node.
 * SessionConsistencyManager calls it. However many requests wait, they share one round with each peer.
 */

import { TercetError } from '../../core/errors/errors.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import type { AntiEntropyResult, LeaderlessServices } from '../../replication/services/leaderless-services.ts';
import type { Database } from '../../storage/database/database.ts';

/** A replica that changes all the time is compared with its peers this often. */
const spreadMs = 1_000;

export interface SessionAntiEntropyContext {
  readonly leaderless: Pick<LeaderlessServices, 'reachableOwners'> & {
    compareWith(database: string, peer: string): Promise<AntiEntropyResult>;
  };
  readonly clock: Clock;
  readonly onDefect: (error: unknown) => void;
}

export class SessionAntiEntropyRounds {
  readonly #context: SessionAntiEntropyContext;
  /** By peer and database. A round that has begun may miss data that a client saw since, so requests share only the next one. */
  readonly #running = new Map<string, Promise<boolean>>();
  readonly #next = new Map<string, Promise<boolean>>();
  /** The last sequence of each replica that a session has seen. */
  readonly #seen = new WeakMap<Database, number>();
  readonly #spreading = new Set<Database>();
  #isClosed = false;

  constructor(context: SessionAntiEntropyContext) {
    this.#context = context;
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Resolves with whether this replica has everything that the peer had at the call. */
  compare(database: Database, peer: string): Promise<boolean> {
    const key = `${peer} ${database.name}`;
    const begin = () => {
      this.#next.delete(key);
      const round = this.#run(database, peer).finally(() => this.#running.delete(key));
      this.#running.set(key, round);
      return round;
    };
    const next = this.#next.get(key) ?? (this.#running.get(key) ?? Promise.resolve()).then(begin, begin);
    this.#next.set(key, next);
    return next;
  }

  spread(database: Database, sequence: number): void {
    if (sequence <= (this.#seen.get(database) ?? 0)) return;
    this.#seen.set(database, sequence);
    if (!this.#spreading.has(database)) this.#spread(database).catch(this.#context.onDefect);
  }

  async #spread(database: Database): Promise<void> {
    const { clock, leaderless } = this.#context;
    this.#spreading.add(database);
    try {
      for (let spread: number | undefined; spread !== this.#seen.get(database) && !this.#isClosed;) {
        spread = this.#seen.get(database);
        await Promise.all(leaderless.reachableOwners(database.name).map((peer) => this.compare(database, peer)));
        await sleepOnClock(clock, spreadMs);
      }
    } finally {
      this.#spreading.delete(database);
    }
  }

  async #run({ name }: Database, peer: string): Promise<boolean> {
    try {
      return (await this.#context.leaderless.compareWith(name, peer)).outcome !== 'failed';
    } catch (error) {
      // The database was deleted, or the disk refuses. The request that waits for the round is refused.
      if (error instanceof TercetError) return false;
      throw error;
    }
  }
}
