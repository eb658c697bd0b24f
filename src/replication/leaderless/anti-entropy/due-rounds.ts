/**
 * Tracks which leaderless databases have to be compared with which peer. `AntiEntropyScheduler` takes its work from
 * here, so a database that nobody uses needs no round.
 *
 * Two replicas that were equal stay equal until one of them changes. The node of that replica knows of the change, and
 * compares. A node that starts knows of no earlier rounds, so it also finds what its disk has forgotten.
 *
 * 1. A database is due with every other owner at the start, after each commit, and when its owners or settings change.
 * 2. It stays due until a round that began afterwards finds the two replicas equal.
 */

import type { LeaderlessReplicaSet, LeaderlessReplicaSetRegistry } from '../owners/replica-sets.ts';

export class DueAntiEntropyRounds {
  readonly #sets: LeaderlessReplicaSetRegistry;
  /** Names of databases, by peer. */
  readonly #due = new Map<string, Set<string>>();

  constructor(sets: LeaderlessReplicaSetRegistry) {
    this.#sets = sets;
  }

  /** Makes a database due with one owner, or with all others. */
  add(set: LeaderlessReplicaSet, only?: string): void {
    for (const peer of only === undefined ? set.owners : [only]) {
      if (this.#isScheduled(set, peer)) this.#due.set(peer, (this.#due.get(peer) ?? new Set()).add(set.database.name));
    }
  }

  /** The peers with which a database was ever due. */
  peers(): readonly string[] {
    return [...this.#due.keys()];
  }

  /** The databases that are due with a peer. The caller adds those again that it does not find equal (invariant 2). */
  take(peer: string): ReadonlySet<string> {
    const names = this.#due.get(peer);
    if (names !== undefined) this.#due.set(peer, new Set());
    return names ?? new Set();
  }

  /** A database that was taken, as it is now. Undefined: it needs no scheduled rounds with this peer any more. */
  current(name: string, peer: string): LeaderlessReplicaSet | undefined {
    const set = this.#sets.of(name);
    return set !== undefined && this.#isScheduled(set, peer) ? set : undefined;
  }

  #isScheduled({ isOwner, owners, settings }: LeaderlessReplicaSet, peer: string): boolean {
    return isOwner && settings.antiEntropy && peer !== this.#sets.self && owners.includes(peer);
  }
}
