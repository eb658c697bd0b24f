/**
 * When a multi-leader or leaderless database switches its replication strategy, the switch uses this to copy everything
 * that the other replicas have into one base replica: revisions, attachment contents and local documents. That includes
 * revisions on fallback nodes, which no comparison of owners finds.
 *
 * The law: when `through` resolves with true, the base has every revision that the feeds had up to these ends.
 *
 * It sends the stream's requests, but reads each feed from its start and passes nothing over. The links cannot promise
 * that: they skip a document that fails, and follow the topology. Its writes are the only ones that a closed database
 * takes, so the base is still once it has everything.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { Poller } from '../../../core/runtime/poller.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import { decodeLocalDocument } from '../../../storage/database/local-documents.ts';
import { documentIdOfKey } from '../../../storage/store/keys.ts';
import type { ReplicaCopyStreamRecord } from '../../log/state-transfer/replica-stream-codec.ts';
import {
  ReplicaCopyStreamClient,
  type ReplicaCopyStreamClientContext,
} from '../../log/state-transfer/replica-stream-reader.ts';
import type { RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import { takeLocalDocumentIfNewer } from '../../replicator/take-local-document.ts';
import type { ChangesFeedSource, StrategySwitchRevisionGatherer } from '../../services/switching.ts';
import type { SourceFeedCursor } from '../core/stream-model.ts';
import { MultiLeaderStreamClient } from '../stream/stream-client.ts';
import { applyChangeBatch } from '../stream/write-changes.ts';

const responseMsMax = 30_000;
/** So many local documents share an fsync. */
const localsAtOnce = 256;

export interface StrategySwitchBaseReplica {
  readonly replica: Database;
  readonly identity: string;
}

export class SwitchBaseReplicaGatherer implements StrategySwitchRevisionGatherer {
  readonly #context: ReplicaCopyStreamClientContext;
  readonly #base: StrategySwitchBaseReplica;
  /** By incarnation. */
  readonly #feeds = new Map<string, GatheredFeed>();
  #latestSources: readonly ChangesFeedSource[] = [];

  constructor(context: ReplicaCopyStreamClientContext, base: StrategySwitchBaseReplica) {
    this.#context = context;
    this.#base = base;
  }

  follow(sources: readonly ChangesFeedSource[]): void {
    this.#latestSources = sources;
    for (const source of sources) {
      const known = this.#feeds.get(source.incarnation);
      if (source.incarnation === this.#base.replica.incarnation || known?.node === source.node) continue;
      void known?.stop();
      this.#feeds.set(source.incarnation, new GatheredFeed(this.#context, this.#base, source, known?.reach));
    }
  }

  progress(): ReturnType<StrategySwitchRevisionGatherer['progress']> {
    const feeds = this.#latestSources.flatMap(({ incarnation }) => this.#feeds.get(incarnation) ?? []);
    const stuck = feeds.find(({ failure }) => failure !== undefined);
    return {
      changesToGather: feeds.reduce((sum, { pending }) => sum + pending, 0),
      hindrance: (stuck ?? feeds.find((feed) => feed.blocker() !== undefined))?.blocker(),
      isStuck: stuck !== undefined,
    };
  }

  async through(ends: readonly (ChangesFeedSource & FeedPosition)[]): Promise<boolean> {
    this.follow(ends);
    // A node that has left the cluster may still take writes.
    for (const [incarnation, feed] of this.#feeds) {
      if (ends.some((end) => end.incarnation === incarnation)) continue;
      this.#feeds.delete(incarnation);
      await feed.stop();
    }
    const reached = ends.map((end) => this.#feeds.get(end.incarnation)?.through(end) ?? true);
    return (await Promise.all(reached)).every(Boolean);
  }

  stop(): void {
    for (const feed of this.#feeds.values()) void feed.stop();
  }
}

class GatheredFeed {
  readonly node: string;
  /** The base has all changes up to here. */
  reach: SourceFeedCursor | undefined;
  /** The number of changes behind the reach, as of the last batch. */
  pending = 0;
  readonly #clock: Clock;
  readonly #base: StrategySwitchBaseReplica;
  readonly #stopping = new AbortController();
  readonly #source: MultiLeaderStreamClient;
  readonly #revisions: Poller;
  readonly #locals: Poller;
  #hasAllLocals = false;

  constructor(
    context: ReplicaCopyStreamClientContext,
    base: StrategySwitchBaseReplica,
    { incarnation, node }: ChangesFeedSource,
    reach: SourceFeedCursor | undefined,
  ) {
    const { clock, transport } = context;
    this.node = node;
    this.reach = reach;
    this.#clock = clock;
    this.#base = base;
    this.#source = new MultiLeaderStreamClient(transport, node, this.#stopping.signal, responseMsMax);
    const reader = new ReplicaCopyStreamClient(
      context,
      { from: node, name: base.replica.name, incarnation, only: 'local' },
      {
        beginAnew: () => {
          this.#hasAllLocals = false;
        },
        take: async ({ hasAllRecords, records }) => {
          await forEachConcurrently(records, localsAtOnce, (record) => takeLocal(base.replica, record));
          this.#hasAllLocals = hasAllRecords;
        },
      },
    );
    const reasonOf = (error: unknown) => (this.#stopping.signal.aborted ? 'stopped' : reader.reasonOf(error));
    this.#locals = reader.follow();
    this.#revisions = new Poller({ clock, step: () => this.#step(), reasonOf });
  }

  get failure(): string | undefined {
    return this.#revisions.failure ?? this.#locals.failure;
  }

  blocker(): string | undefined {
    if (this.failure !== undefined) return `cannot gather from ${this.node} (${this.failure})`;
    return this.reach === undefined || !this.#hasAllLocals ? `begins to gather from ${this.node}` : undefined;
  }

  async through({ incarnation, place }: FeedPosition): Promise<boolean> {
    const caughtUp = await Promise.all([this.#revisions.catchUp(), this.#locals.catchUp()]);
    return caughtUp.every(Boolean) && this.reach?.end.incarnation === incarnation && this.reach.place >= place;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#locals.stop(), this.#revisions.stop()]);
  }

  async #step(): Promise<'all' | 'more'> {
    const { identity: database, replica } = this.#base;
    const [source, since] = [this.#source, this.reach];
    // The base has nearly all old revisions. Bodies come along with the last changes, which saves a round trip in the pause.
    const wantsBodies = since !== undefined && this.pending === 0;
    const batch = await source.batch({ database, since, size: 'long', wantsBodies });
    if (batch === undefined) throw failure('not_found', 'it does not have the database');
    const refused: RevisionSkippedByReplication[] = [];
    const { signal } = this.#stopping;
    const onRefused = (refusal: RevisionSkippedByReplication) => refused.push(refusal);
    await applyChangeBatch({
      source,
      database,
      replica,
      batch,
      purgesAfter: since?.purges,
      clock: this.#clock,
      signal,
      onRefused,
      isGathered: true,
    });
    const missing = refused.find((refusal) => !isInQuarantine(replica, refusal));
    if (missing !== undefined)
      throw failure('precondition_failed', `document ${JSON.stringify(missing.id)}: ${missing.reason}`);
    [this.reach, this.pending] = [batch.reach, batch.pending];
    return batch.pending === 0 ? 'all' : 'more';
  }
}

/** Such a revision is on the base, where an operator decides on it. */
function isInQuarantine({ leaderless }: Database, { id, revision }: RevisionSkippedByReplication): boolean {
  return leaderless?.quarantined({ id, revision: revision as RevisionId }) !== undefined;
}

/** Of two versions the base keeps the one that was written more often, as nodes do for a client that changes between them. */
async function takeLocal(replica: Database, { suffix, value }: ReplicaCopyStreamRecord): Promise<void> {
  if (value === undefined) return;
  const id = documentIdOfKey(replica.batchContext.keys.ofSuffix(suffix));
  await takeLocalDocumentIfNewer(replica, decodeLocalDocument(id, value), { isGathered: true });
}
