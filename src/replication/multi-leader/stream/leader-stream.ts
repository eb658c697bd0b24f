/** Drives multi-leader replication from one peer, for a `ReplicationLink`: requests changes, writes them, retries. */

import { setMaxListeners } from 'node:events';
import { assert, TercetError } from '../../../core/errors/errors.ts';
import type { MultiLeaderCopyProgress } from '../../../core/replication/stream-progress.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { updateMissingDocuments } from '../../replicator/core/missing-documents.ts';
import { classifyReplicationError, type RevisionSkippedByReplication } from '../../replicator/replication-endpoint.ts';
import { noMissingStreamDocuments } from '../core/database-copy-state.ts';
import { StreamBacklog } from '../core/stream-backlog.ts';
import {
  type ChangedDatabasesCursor,
  defaultMultiLeaderStreamPacing,
  type FeedUpdatesRequest,
  type MissingStreamDocuments,
  type MultiLeaderStreamEffect,
  type MultiLeaderStreamEvent,
  type MultiLeaderStreamTimer,
} from '../core/stream-model.ts';
import { MultiLeaderStreamReader } from '../core/stream-reader.ts';
import { readMultiLeaderStreamCheckpoint, writeMultiLeaderStreamCheckpoint } from './checkpoints.ts';
import type { EncodedChangeRows } from './codec.ts';
import type { MultiLeaderReplicaRegistry } from './replica-registry.ts';
import { MultiLeaderStreamClient } from './stream-client.ts';
import { applyChangeBatch, type ChangeBatchApplyOptions } from './write-changes.ts';

export interface MultiLeaderStreamContext {
  readonly peer: string;
  /** Whether the checkpoints are those of the peer alone, and not those of its region. */
  readonly expectsNoRegion?: boolean;
  readonly copied: MultiLeaderReplicaRegistry;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly clock: Clock;
  readonly checkpointIdOf: (replica: Database) => string;
  /** The nodes whose writes come here on another path than through this peer. */
  readonly heardElsewhere: () => readonly string[];
  /** Called for every revision that is passed over. */
  readonly onRefused: (replica: Database, refusal: RevisionSkippedByReplication) => void;
  /** The peer has forgotten purges that this node has not copied from it. */
  readonly onPurgesMissed?: (missed: { readonly database: string; readonly peer: string }) => void;
  readonly onDefect: (error: unknown) => void;
}

type Event = MultiLeaderStreamEvent<EncodedChangeRows>;
type Task = Extract<MultiLeaderStreamEffect<EncodedChangeRows>, { readonly task: number }>;

export class MultiLeaderReplicationStream {
  readonly #context: MultiLeaderStreamContext;
  readonly #reader: MultiLeaderStreamReader<EncodedChangeRows>;
  readonly #source: MultiLeaderStreamClient;
  readonly #closing = new AbortController();
  readonly #timers = new Map<MultiLeaderStreamTimer, () => void>();
  readonly #stopListening: () => void;

  constructor(context: MultiLeaderStreamContext) {
    this.#context = context;
    const { checkpointIdOf, clock, copied, peer, transport } = context;
    const checkpointOf = (identity: string) => {
      const replica = copied.replicas.get(identity);
      return replica && readMultiLeaderStreamCheckpoint(replica, checkpointIdOf(replica));
    };
    // Each batch that pauses between two tries listens.
    setMaxListeners(0, this.#closing.signal);
    this.#reader = new MultiLeaderStreamReader(
      { pace: defaultMultiLeaderStreamPacing, checkpointOf },
      clock.monotonic(),
    );
    this.#source = new MultiLeaderStreamClient(transport, peer, this.#closing.signal);
    this.#stopListening = copied.onChange((database, change) => {
      if (change === 'replaced') this.#dispatch({ kind: 'replaced', database });
    });
    this.#dispatch({ kind: 'start' });
  }

  progress(identity: string): MultiLeaderCopyProgress {
    return this.#reader.progress(identity, this.#context.clock.monotonic());
  }

  /** The identities of the databases that are known to lack something of the peer. */
  get incomplete(): ReadonlySet<string> {
    return this.#reader.incomplete;
  }

  backlog(listEnd: ChangedDatabasesCursor | undefined): StreamBacklog {
    return new StreamBacklog(this.#reader, listEnd);
  }

  countMissing(): number {
    return this.#reader.countMissing();
  }

  missingOf(identity: string): MissingStreamDocuments | undefined {
    return this.#reader.missingOf(identity);
  }

  /** Tries the missing documents of a database again, without waiting for the next round. */
  recheckNow(identity: string): void {
    this.#dispatch({ kind: 'recheck_wanted', database: identity });
  }

  /** Work that has begun ends at its next step. The next stream goes on from the checkpoints. */
  close(): void {
    this.#closing.abort();
    this.#stopListening();
    for (const cancel of this.#timers.values()) cancel();
  }

  #dispatch(event: Event): void {
    if (this.#closing.signal.aborted) return;
    for (const effect of this.#reader.step(event, this.#context.clock.monotonic())) this.#perform(effect);
  }

  #perform(effect: MultiLeaderStreamEffect<EncodedChangeRows>): void {
    const { clock, onDefect } = this.#context;
    switch (effect.kind) {
      case 'wake': {
        const wake = () => this.#dispatch({ kind: 'woken', timer: effect.timer });
        this.#timers.set(effect.timer, clock.after(effect.delayMs, wake));
        return;
      }
      case 'reached':
        this.#replica(effect.database)
          .feed.hasCaughtUpWith(effect.sequence, effect.entry)
          .catch((error: unknown) => {
            // Without this record a roaming client only sees some changes again.
            if (!(error instanceof TercetError)) onDefect(error);
          });
        return;
      case 'ask':
        this.#dispatchWhenDone(this.#requestUpdates(effect.request), (reason) => ({ kind: 'no_news', reason }));
        return;
      default:
        this.#dispatchWhenDone(this.#execute(effect), (reason) => ({ kind: 'failed', task: effect.task, reason }));
    }
  }

  #dispatchWhenDone(work: Promise<Event>, failed: (reason: string) => Event): void {
    work
      .then(
        (event) => this.#dispatch(event),
        (error: unknown) => {
          if (!this.#closing.signal.aborted) this.#dispatch(failed(this.#reasonOf(error)));
        },
      )
      .catch(this.#context.onDefect);
  }

  async #requestUpdates(request: FeedUpdatesRequest): Promise<Event> {
    const [{ expectsNoRegion }, heardElsewhere] = [this.#context, this.#context.heardElsewhere()];
    return { kind: 'news', news: await this.#source.updates({ ...request, heardElsewhere, expectsNoRegion }) };
  }

  async #execute(effect: Task): Promise<Event> {
    const { checkpointIdOf } = this.#context;
    const { task } = effect;
    if (effect.kind === 'read') return { kind: 'read', task, batch: await this.#source.batch(effect.request) };
    const replica = this.#replica(effect.database);
    if (effect.kind === 'save') {
      await writeMultiLeaderStreamCheckpoint(replica, checkpointIdOf(replica), effect.checkpoint);
      return { kind: 'saved', task };
    }
    if (effect.kind === 'recheck') return this.#recheck(replica, effect);
    return { kind: 'written', task, ...(await this.#write(replica, effect)) };
  }

  async #recheck(
    replica: Database,
    { database, ids, task }: Extract<Task, { readonly kind: 'recheck' }>,
  ): Promise<Event> {
    let missing = noMissingStreamDocuments;
    for await (const batch of this.#source.feed(database, ids)) {
      // The batches of the stream copy the purges.
      const { skipped } = await this.#write(replica, { batch, database, purgesAfter: batch.reach.purges });
      missing = updateMissingDocuments(missing, { skipped });
      if (batch.pending === 0) return { kind: 'rechecked', task, missing, end: batch.reach.end };
    }
    return { kind: 'failed', task, reason: 'the database was deleted there' };
  }

  async #write(
    replica: Database,
    { batch, database, purgesAfter }: Pick<ChangeBatchApplyOptions, 'batch' | 'database' | 'purgesAfter'>,
  ) {
    const { clock, onPurgesMissed, onRefused, peer } = this.#context;
    const skipped: RevisionSkippedByReplication[] = [];
    const counts = await applyChangeBatch({
      source: this.#source,
      clock,
      signal: this.#closing.signal,
      batch,
      database,
      purgesAfter,
      replica,
      onRefused: (refusal) => {
        skipped.push(refusal);
        onRefused(replica, refusal);
      },
      onPurgesMissed: () => onPurgesMissed?.({ database: replica.name, peer }),
    });
    return { counts, skipped };
  }

  #replica(identity: string): Database {
    const replica = this.#context.copied.replicas.get(identity);
    assert(replica !== undefined, 'the reader has work only for replicas that are here');
    return replica;
  }

  #reasonOf(error: unknown): string {
    const { onDefect, peer, transport } = this.#context;
    if (error instanceof PeerRequestError) {
      const link = transport.linkState(peer);
      if (link.kind === 'up') return error.message;
      return `${peer} cannot be reached${link.kind === 'down' ? `: ${link.reason}` : ''}`;
    }
    const { isDefect, reason } = classifyReplicationError(error);
    if (isDefect) onDefect(error);
    return reason;
  }
}
