/** One multi-leader replication link, as `PeerPullLinks` keeps them: the stream from a peer, and its progress. */

import type { Database } from '../../database/database.ts';
import { type MultiLeaderStreamJobStatus, replicationEndpointDisplayName } from '../../replicator/job-views.ts';
import type { NodeReplicatorOptions } from '../../replicator/node-replicator.ts';
import type { RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import type { ReplicationRequest } from '../../replicator/replication-request.ts';
import {
  type RecentSkippedRevisions,
  type ReplicationScheduler,
  recordSkippedRevision,
} from '../../replicator/scheduler.ts';
import { MultiLeaderReplicationStream, type MultiLeaderStreamContext } from '../stream/leader-stream.ts';
import {
  buildPullReplicationJobSpec,
  type DatabasePullProgress,
  type ReplicationPeer,
  replicationLinkNameOf,
} from './replication-peer.ts';
import { SkippedDocumentRecheck } from './skipped-document-recheck.ts';

/** Lists for people show so many databases of a link that lack nothing. */
const listedCompleteMax = 100;

export interface ReplicationLinkContext
  extends Pick<MultiLeaderStreamContext, 'clock' | 'copied' | 'heardElsewhere' | 'onDefect' | 'transport'>,
    Pick<NodeReplicatorOptions, 'onRefused'> {
  readonly peer: ReplicationPeer;
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
  readonly scheduler: Pick<ReplicationScheduler, 'jobIdOf' | 'replicationIdOf'>;
}

export class ReplicationLink {
  readonly name: string;
  readonly recheck: SkippedDocumentRecheck;
  readonly #context: ReplicationLinkContext;
  readonly #startedAt: number;
  readonly #stream: MultiLeaderReplicationStream;
  readonly #refusals = new WeakMap<Database, RecentSkippedRevisions>();

  constructor(context: ReplicationLinkContext) {
    this.name = replicationLinkNameOf(context.peer);
    this.#context = context;
    this.#startedAt = context.clock.now();
    this.#stream = new MultiLeaderReplicationStream({
      ...context,
      peer: context.peer.name,
      checkpointIdOf: ({ name }) => context.scheduler.replicationIdOf(this.#requestFor(name)),
      onRefused: (replica, refusal) => this.#recordSkipped(replica, refusal),
    });
    this.recheck = new SkippedDocumentRecheck(this.#stream, context);
  }

  #requestFor(database: string): ReplicationRequest {
    return buildPullReplicationJobSpec(this.#context.peer, database, this.#context.into);
  }

  pullProgress(identity: string, database: string): DatabasePullProgress {
    const { error, pending, through } = this.#stream.progress(identity);
    return { database, through, pending, error };
  }

  /** All databases of the stream that lack something, and the first of the others. */
  streamedDatabases(): readonly MultiLeaderStreamJobStatus[] {
    const incomplete: MultiLeaderStreamJobStatus[] = [];
    const complete: MultiLeaderStreamJobStatus[] = [];
    for (const [identity, replica] of this.#context.copied.replicas) {
      if (this.#stream.isIncomplete(identity)) incomplete.push(this.#statusOf(identity, replica));
      else if (complete.length < listedCompleteMax) complete.push(this.#statusOf(identity, replica));
    }
    return [...incomplete, ...complete];
  }

  close(): void {
    this.#stream.close();
  }

  #statusOf(identity: string, replica: Database): MultiLeaderStreamJobStatus {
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

  #recordSkipped(replica: Database, refusal: RevisionSkippedByReplication): void {
    const recent = this.#refusals.get(replica) ?? { refusals: [], refusalCount: 0 };
    this.#refusals.set(replica, recent);
    const source = replicationEndpointDisplayName(this.#requestFor(replica.name).source);
    if (recordSkippedRevision(recent, refusal)) this.#context.onRefused({ source, target: replica.name, ...refusal });
  }
}
