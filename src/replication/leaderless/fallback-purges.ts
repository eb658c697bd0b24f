/**
 * Lets a fallback node copy the purges that it missed while it was away. It keeps the revisions that it took for an owner, and takes
 * no part in anti-entropy. open-leaderless.ts wakes this task whenever a peer answers again.
 */

import { TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { PeerRequestError } from '../peers/peer-link.ts';
import type { LeaderlessReplicaSetRegistry } from './owners/replica-sets.ts';
import { copyPurgesFromReplica, type ReplicaPurgeContext } from './purge.ts';

const databasesAtOnce = 16;
const retryMs = 10_000;

interface FallbackPurgeContext extends ReplicaPurgeContext {
  readonly sets: LeaderlessReplicaSetRegistry;
  readonly clock: Clock;
  readonly onDefect: (error: unknown) => void;
}

export class FallbackPurgeCopier extends BackgroundTask {
  readonly #context: FallbackPurgeContext;
  readonly #returned = new Set<string>();
  /** The identities of databases, each with an owner that has to be asked. */
  #due: (readonly [identity: string, owner: string])[] = [];

  constructor(context: FallbackPurgeContext) {
    super({ clock: context.clock, run: () => this.#copy(), onFailure: context.onDefect });
    this.#context = context;
  }

  onPeerReturned(peer: string): void {
    this.#returned.add(peer);
    this.wakeSoon();
  }

  async #copy() {
    const { liveness, sets, transport } = this.#context;
    const returned = new Set(this.#returned);
    const due = this.#due.filter(([, owner]) => !returned.has(owner));
    this.#returned.clear();
    this.#due = [];
    await forEachConcurrently(returned.size === 0 ? [] : sets.names(), 1, async (name) => {
      const set = sets.of(name);
      if (set === undefined || set.isOwner || set.database.documentCount() + set.database.tombstoneCount() === 0)
        return;
      for (const owner of set.owners) if (returned.has(owner)) due.push([set.identity, owner]);
    });
    await forEachConcurrently(due, databasesAtOnce, async ([identity, owner]) => {
      const set = sets.byIdentity(identity);
      if (set === undefined || this.isClosed || !sets.isMember(owner) || liveness.isSuspected(owner)) return;
      await copyPurgesFromReplica(set, owner, transport).catch((error: unknown) => {
        if (!(error instanceof PeerRequestError || error instanceof TercetError)) throw error;
        this.#due.push([identity, owner]);
      });
    });
    return this.#due.length === 0 ? undefined : { afterMs: retryMs };
  }
}
