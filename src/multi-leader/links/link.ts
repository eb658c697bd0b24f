/** The link to one peer: a stream, or replications over HTTP for as long as the peer says that it knows no streams. */

import type { Database } from '../../database/database.ts';
import type { Refusal } from '../endpoint.ts';
import { type StreamedDatabase, shownEnd } from '../job-views.ts';
import { linkNameOf, type PulledDatabase, pullFrom } from '../linked-peer.ts';
import type { ReplicationRequest } from '../replication-request.ts';
import type { ReplicationsOptions } from '../replications.ts';
import { noteRefusal, type Refusals, type Scheduler } from '../scheduler.ts';
import { Stream, type StreamContext } from '../stream/stream.ts';
import { HttpLinks, type HttpLinksContext } from './http-links.ts';

/** Lists for people show so many databases of a link that lack nothing. */
const completeShownMax = 100;

export interface LinkContext
  extends HttpLinksContext,
    Pick<StreamContext, 'clock' | 'heardElsewhere' | 'transport'>,
    Pick<ReplicationsOptions, 'onRefused'> {
  readonly scheduler: Pick<Scheduler, 'add' | 'jobIdOf' | 'remove' | 'replicationIdOf'>;
}

export class Link {
  readonly name: string;
  readonly #context: LinkContext;
  readonly #startedAt: number;
  readonly #stream: Stream;
  readonly #refusals = new WeakMap<Database, Refusals>();
  #overHttp: HttpLinks | undefined;

  constructor(context: LinkContext) {
    this.name = linkNameOf(context.peer);
    this.#context = context;
    this.#startedAt = context.clock.now();
    this.#stream = new Stream({
      ...context,
      peer: context.peer.name,
      checkpointIdOf: ({ name }) => context.scheduler.replicationIdOf(this.requestFor(name)),
      onRelease: (knowsStreams) => {
        if (knowsStreams) this.#overHttp?.close();
        this.#overHttp = knowsStreams ? undefined : (this.#overHttp ?? new HttpLinks(context));
      },
      onRefused: (replica, refusal) => this.#refused(replica, refusal),
    });
  }

  requestFor(database: string): ReplicationRequest {
    return pullFrom(this.#context.peer, database, this.#context.into);
  }

  pulled(identity: string, database: string): PulledDatabase {
    if (this.#overHttp !== undefined) return { database, ...this.#overHttp.pulled(identity) };
    const { error, pending, tally, through } = this.#stream.progress(identity);
    return { database, through, pending, error, passedOver: tally.passedOver };
  }

  /** All databases of the stream that lack something, and the first of the others. The scheduler shows links over HTTP. */
  streamed(): readonly StreamedDatabase[] {
    if (this.#overHttp !== undefined) return [];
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
    this.#overHttp?.close();
  }

  #shown(identity: string, replica: Database): StreamedDatabase {
    const { clock, scheduler } = this.#context;
    const request = this.requestFor(replica.name);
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
    const source = shownEnd(this.requestFor(replica.name).source);
    if (noteRefusal(noted, refusal)) this.#context.onRefused({ source, target: replica.name, ...refusal });
  }
}
