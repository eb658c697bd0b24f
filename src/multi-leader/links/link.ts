/** The link to one peer: its stream, and the progress of that stream for people and for the removal of a node. */

import type { Database } from '../../database/database.ts';
import type { Refusal } from '../../replicator/endpoint.ts';
import { type StreamedDatabase, shownEnd } from '../../replicator/job-views.ts';
import type { ReplicationRequest } from '../../replicator/replication-request.ts';
import type { ReplicationsOptions } from '../../replicator/replications.ts';
import { noteRefusal, type Refusals, type Scheduler } from '../../replicator/scheduler.ts';
import { Stream, type StreamContext } from '../stream/stream.ts';
import { type LinkedPeer, linkNameOf, type PulledDatabase, pullFrom } from './linked-peer.ts';
import { SecondLooks } from './second-look.ts';

/** Lists for people show so many databases of a link that lack nothing. */
const completeShownMax = 100;

export interface LinkContext
  extends Pick<StreamContext, 'clock' | 'copied' | 'heardElsewhere' | 'onDefect' | 'transport'>,
    Pick<ReplicationsOptions, 'onRefused'> {
  readonly peer: LinkedPeer;
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
  readonly scheduler: Pick<Scheduler, 'jobIdOf' | 'replicationIdOf'>;
}

export class Link {
  readonly name: string;
  readonly secondLooks: SecondLooks;
  readonly #context: LinkContext;
  readonly #startedAt: number;
  readonly #stream: Stream;
  readonly #refusals = new WeakMap<Database, Refusals>();

  constructor(context: LinkContext) {
    this.name = linkNameOf(context.peer);
    this.#context = context;
    this.#startedAt = context.clock.now();
    this.#stream = new Stream({
      ...context,
      peer: context.peer.name,
      checkpointIdOf: ({ name }) => context.scheduler.replicationIdOf(this.#requestFor(name)),
      onRefused: (replica, refusal) => this.#refused(replica, refusal),
    });
    this.secondLooks = new SecondLooks(this.#stream, context);
  }

  #requestFor(database: string): ReplicationRequest {
    return pullFrom(this.#context.peer, database, this.#context.into);
  }

  pulled(identity: string, database: string): PulledDatabase {
    const { error, pending, through } = this.#stream.progress(identity);
    return { database, through, pending, error };
  }

  /** All databases of the stream that lack something, and the first of the others. */
  streamed(): readonly StreamedDatabase[] {
    const lacking: StreamedDatabase[] = [];
    const complete: StreamedDatabase[] = [];
    for (const [identity, replica] of this.#context.copied.replicas) {
      if (this.#stream.lacks(identity)) lacking.push(this.#shown(identity, replica));
      else if (complete.length < completeShownMax) complete.push(this.#shown(identity, replica));
    }
    return [...lacking, ...complete];
  }

  close(): void {
    this.#stream.close();
  }

  #shown(identity: string, replica: Database): StreamedDatabase {
    const { clock, scheduler } = this.#context;
    const request = this.#requestFor(replica.name);
    const progress = this.#stream.progress(identity);
    return {
      // The id costs a digest, and metrics do not need it.
      get id() {
        return scheduler.jobIdOf(request);
      },
      request,
      origin: { kind: 'peer', name: this.name },
      addedAt: this.#startedAt,
      startedAt: this.#startedAt,
      updatedAt: clock.now() - progress.lagMs,
      refusals: this.#refusals.get(replica)?.refusals ?? [],
      progress,
    };
  }

  #refused(replica: Database, refusal: Refusal): void {
    const noted = this.#refusals.get(replica) ?? { refusals: [], refusalsTold: 0 };
    this.#refusals.set(replica, noted);
    const source = shownEnd(this.#requestFor(replica.name).source);
    if (noteRefusal(noted, refusal)) this.#context.onRefused({ source, target: replica.name, ...refusal });
  }
}
