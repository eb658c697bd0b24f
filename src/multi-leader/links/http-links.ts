/** Copies from a peer whose release knows no streams, with one continuous replication over HTTP for each database. */

import type { CopiedDatabases } from '../copied-databases.ts';
import { runOf } from '../core/replicator-attempt.ts';
import { passedOverBy } from '../job.ts';
import { type LinkedPeer, linkNameOf, type PulledDatabase, pullFrom } from '../linked-peer.ts';
import type { ScheduledJob, Scheduler } from '../scheduler.ts';

export interface HttpLinksContext {
  readonly peer: LinkedPeer;
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
  readonly copied: CopiedDatabases;
  readonly scheduler: Pick<Scheduler, 'add' | 'remove'>;
  readonly onDefect: (error: unknown) => void;
}

export class HttpLinks {
  readonly #context: HttpLinksContext;
  /** By the identities of the databases. */
  readonly #jobs = new Map<string, ScheduledJob>();
  readonly #stopListening: () => void;

  constructor(context: HttpLinksContext) {
    this.#context = context;
    for (const identity of context.copied.replicas.keys()) this.#begin(identity);
    this.#stopListening = context.copied.onChange((identity, change) => {
      if (change !== 'replaced') return;
      this.#end(identity);
      this.#begin(identity);
    });
  }

  pulled(identity: string): Omit<PulledDatabase, 'database'> {
    const { job, lastFault } = this.#jobs.get(identity) ?? {};
    const run = job && runOf(job.state);
    return {
      through: run?.finishedThrough,
      pending: run?.pending,
      error: run === undefined ? lastFault?.reason : undefined,
      passedOver: job === undefined ? 0 : passedOverBy(job.state),
    };
  }

  close(): void {
    this.#stopListening();
    for (const identity of this.#jobs.keys()) this.#end(identity);
  }

  #begin(identity: string): void {
    const { copied, into, peer, scheduler } = this.#context;
    const replica = copied.replicas.get(identity);
    if (replica === undefined) return;
    const origin = { kind: 'peer', name: linkNameOf(peer) } as const;
    this.#jobs.set(
      identity,
      scheduler.add(pullFrom(peer, replica.name, into), origin, () => undefined),
    );
  }

  #end(identity: string): void {
    const job = this.#jobs.get(identity);
    this.#jobs.delete(identity);
    if (job !== undefined) this.#context.scheduler.remove(job.id).catch(this.#context.onDefect);
  }
}
