/** One multi-leader replication link, as `PeerPullLinks` keeps them: the stream from a peer, and its progress. */

import type { DatabaseSelection } from '../../../core/replication/feed-progress.ts';
import type { ReplicationLinkMetrics } from '../../../core/replication/stream-progress.ts';
import type { Database } from '../../../storage/database/database.ts';
import { type MultiLeaderStreamJobStatus, replicationEndpointDisplayName } from '../../replicator/job-views.ts';
import type { NodeReplicatorOptions } from '../../replicator/node-replicator.ts';
import type { RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import type { ReplicationRequest } from '../../replicator/replication-request.ts';
import {
  type RecentSkippedRevisions,
  type ReplicationScheduler,
  recordSkippedRevision,
} from '../../replicator/scheduler.ts';
import type { ChangedDatabasesCursor } from '../core/stream-model.ts';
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
  extends Pick<
      MultiLeaderStreamContext,
      'clock' | 'copied' | 'heardElsewhere' | 'onDefect' | 'onPurgesMissed' | 'transport'
    >,
    Pick<NodeReplicatorOptions, 'onRefused'> {
  readonly peer: ReplicationPeer;
  /** The region whose leader this node is; undefined: this node copies for itself. */
  readonly into: string | undefined;
  readonly scheduler: Pick<ReplicationScheduler, 'jobIdOf' | 'replicationIdOf'>;
}

export class ReplicationLink {
  readonly name: string;
  /** The node from which the link reads. */
  readonly peer: string;
  readonly heardElsewhere: ReplicationLinkContext['heardElsewhere'];
  readonly recheck: SkippedDocumentRecheck;
  readonly #context: ReplicationLinkContext;
  readonly #startedAt: number;
  readonly #stream: MultiLeaderReplicationStream;
  readonly #refusals = new WeakMap<Database, RecentSkippedRevisions>();

  constructor(context: ReplicationLinkContext) {
    this.name = replicationLinkNameOf(context.peer);
    this.peer = context.peer.name;
    this.heardElsewhere = context.heardElsewhere;
    this.#context = context;
    this.#startedAt = context.clock.now();
    this.#stream = new MultiLeaderReplicationStream({
      ...context,
      peer: context.peer.name,
      expectsNoRegion: context.peer.region === undefined,
      checkpointIdOf: ({ name }) => context.scheduler.replicationIdOf(this.#requestFor(name)),
      onRefused: (replica, refusal) => this.#recordSkipped(replica, refusal),
    });
    this.recheck = new SkippedDocumentRecheck(this.#stream, context.copied);
  }

  #requestFor(database: string): ReplicationRequest {
    return buildPullReplicationJobSpec(this.#context.peer, database, this.#context.into);
  }

  pullProgress(selection: DatabaseSelection): readonly DatabasePullProgress[] {
    const { replicas } = this.#context.copied;
    return Array.from(this.#identitiesOf(selection), (identity) => {
      const { error, pending, through } = this.#stream.progress(identity);
      return { database: replicas.get(identity)!.name, through, pending, error };
    });
  }

  #identitiesOf(selection: DatabaseSelection): Iterable<string> {
    const { copied } = this.#context;
    if (selection === 'all') return copied.replicas.keys();
    if (selection === 'incomplete') return this.#stream.incomplete;
    return selection.flatMap((name) => copied.identityOf(name) ?? []);
  }

  /** Returns a function that tells what is still missing of the changes that the peer had at this end of its list. */
  backlog(listEnd: ChangedDatabasesCursor | undefined) {
    const backlog = this.#stream.backlog(listEnd);
    return () => {
      const status = backlog.poll();
      if (status === undefined) return undefined;
      const { database, databases, progress } = status;
      const name = database === undefined ? undefined : this.#context.copied.replicas.get(database)?.name;
      const subject = name === undefined ? 'the list of changed databases' : `changes of ${name}`;
      return { awaited: `${subject}${databases > 1 ? ` and ${databases - 1} more` : ''} from ${this.name}`, progress };
    };
  }

  streamedDatabases(): readonly MultiLeaderStreamJobStatus[] {
    const { replicas } = this.#context.copied;
    return this.#listedIdentities().map((identity) => this.#statusOf(identity, replicas.get(identity)!));
  }

  countMissing(): number {
    return this.#stream.countMissing();
  }

  metrics(): readonly ReplicationLinkMetrics[] {
    const { replicas } = this.#context.copied;
    return this.#listedIdentities().map((identity) => {
      const { error, lagMs, pending } = this.#stream.progress(identity);
      return { database: replicas.get(identity)!.name, peer: this.name, pending, lagMs: Math.ceil(lagMs), error };
    });
  }

  /** All databases of the stream that lack something, and the first of the others. */
  #listedIdentities(): readonly string[] {
    const [{ replicas }, { incomplete }] = [this.#context.copied, this.#stream];
    const listed = [...incomplete];
    for (const identity of replicas.keys()) {
      if (listed.length === incomplete.size + listedCompleteMax) break;
      if (!incomplete.has(identity)) listed.push(identity);
    }
    return listed;
  }

  close(): void {
    this.#stream.close();
  }

  #statusOf(identity: string, replica: Database): MultiLeaderStreamJobStatus {
    const { clock, scheduler } = this.#context;
    const request = this.#requestFor(replica.name);
    const progress = this.#stream.progress(identity);
    return {
      id: scheduler.jobIdOf(request),
      request,
      origin: { kind: 'peer', name: this.name },
      addedAt: this.#startedAt,
      startedAt: this.#startedAt,
      updatedAt: clock.now() - progress.lagMs,
      refusals: this.#refusals.get(replica)?.refusals ?? [],
      missing: this.#stream.missingOf(identity)?.missing,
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
