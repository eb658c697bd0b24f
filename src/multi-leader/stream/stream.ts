/** Drives the stream from one peer. The pure reader (core/stream-reader.ts) decides, and this file asks, writes and waits. */

import { setMaxListeners } from 'node:events';
import type { Database } from '../../database/database.ts';
import { assert, TercetError } from '../../errors/errors.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import type { CopyProgress, Tally } from '../../replication/stream-progress.ts';
import { classify, type Refusal } from '../../replicator/endpoint.ts';
import type { Clock } from '../../runtime/ports.ts';
import {
  type NewsQuestion,
  type StreamEffect,
  type StreamEvent,
  type StreamTimer,
  streamPace,
} from '../core/stream-model.ts';
import { StreamReader } from '../core/stream-reader.ts';
import { readCheckpoint, writeCheckpoint } from './checkpoints.ts';
import type { Rows } from './codec.ts';
import type { CopiedDatabases } from './copied-databases.ts';
import { RemoteSource } from './remote-source.ts';
import { type Writing, writeBatch } from './writing.ts';

export interface StreamContext {
  readonly peer: string;
  readonly copied: CopiedDatabases;
  readonly transport: Pick<PeerTransport, 'request' | 'reportMalformed' | 'linkState'>;
  readonly clock: Clock;
  readonly checkpointIdOf: (replica: Database) => string;
  /** The nodes whose writes come here on another way than through this peer. */
  readonly heardElsewhere: () => readonly string[];
  /** Called for every revision that is passed over. */
  readonly onRefused: (replica: Database, refusal: Refusal) => void;
  readonly onDefect: (error: unknown) => void;
}

export interface ComparisonWatch extends Pick<Writing, 'onRefused'> {
  /** Called after each batch with the number of changes that are still to compare. */
  readonly onPending: (changes: number) => void;
}

type Event = StreamEvent<Rows>;
type Task = Extract<StreamEffect<Rows>, { readonly task: number }>;

export class Stream {
  readonly #context: StreamContext;
  readonly #reader: StreamReader<Rows>;
  readonly #source: RemoteSource;
  readonly #closing = new AbortController();
  readonly #timers = new Map<StreamTimer, () => void>();
  readonly #stopListening: () => void;

  constructor(context: StreamContext) {
    this.#context = context;
    const { checkpointIdOf, clock, copied, peer, transport } = context;
    const checkpointOf = (identity: string) => {
      const replica = copied.replicas.get(identity);
      return replica && readCheckpoint(replica, checkpointIdOf(replica));
    };
    // Each batch that pauses between two tries listens.
    setMaxListeners(0, this.#closing.signal);
    this.#reader = new StreamReader({ pace: streamPace, checkpointOf }, clock.monotonic());
    this.#source = new RemoteSource(transport, peer, this.#closing.signal);
    this.#stopListening = copied.onChange((database, change) => {
      if (change === 'replaced') this.#tell({ kind: 'replaced', database });
    });
    this.#tell({ kind: 'start' });
  }

  progress(identity: string): CopyProgress {
    return this.#reader.progress(identity, this.#context.clock.monotonic());
  }

  lacks(identity: string): boolean {
    return this.#reader.lacks(identity);
  }

  /**
   * Compares a database once more from the start of the peer's feed, and copies missing revisions. The stream goes on beside that,
   * and keeps its checkpoint. Resolves with the reason if the comparison does not reach the end of the feed.
   */
  async compareAgain(database: string, watch: ComparisonWatch): Promise<string | undefined> {
    const replica = this.#replica(database);
    try {
      for await (const batch of this.#source.feed(database)) {
        await this.#write({ batch, database, replica, onRefused: watch.onRefused });
        if (batch.pending === 0) return undefined;
        watch.onPending(batch.pending);
      }
      return 'the database was deleted there';
    } catch (error) {
      return this.#closing.signal.aborted ? 'it was stopped' : this.#reasonOf(error);
    }
  }

  /** Work that has begun ends at its next step. The next stream goes on from the checkpoints. */
  close(): void {
    this.#closing.abort();
    this.#stopListening();
    for (const cancel of this.#timers.values()) cancel();
  }

  #tell(event: Event): void {
    if (this.#closing.signal.aborted) return;
    for (const effect of this.#reader.step(event, this.#context.clock.monotonic())) this.#perform(effect);
  }

  #perform(effect: StreamEffect<Rows>): void {
    const { clock, onDefect } = this.#context;
    switch (effect.kind) {
      case 'wake': {
        const wake = () => this.#tell({ kind: 'woken', timer: effect.timer });
        this.#timers.set(effect.timer, clock.after(effect.delayMs, wake));
        return;
      }
      case 'reached':
        this.#replica(effect.database)
          .feed.hasCaughtUpWith(effect.sequence, effect.entry)
          .catch((error: unknown) => {
            // Without this note a roaming client only sees some changes again.
            if (!(error instanceof TercetError)) onDefect(error);
          });
        return;
      case 'ask':
        this.#report(this.#ask(effect.question), (reason) => ({ kind: 'no_news', reason }));
        return;
      default:
        this.#report(this.#do(effect), (reason) => ({ kind: 'failed', task: effect.task, reason }));
    }
  }

  #report(work: Promise<Event>, failed: (reason: string) => Event): void {
    work
      .then(
        (event) => this.#tell(event),
        (error: unknown) => {
          if (!this.#closing.signal.aborted) this.#tell(failed(this.#reasonOf(error)));
        },
      )
      .catch(this.#context.onDefect);
  }

  async #ask(question: NewsQuestion): Promise<Event> {
    const heardElsewhere = this.#context.heardElsewhere();
    return { kind: 'news', news: await this.#source.news({ ...question, heardElsewhere }) };
  }

  async #do(effect: Task): Promise<Event> {
    const { checkpointIdOf, onRefused } = this.#context;
    const { task } = effect;
    if (effect.kind === 'read') return { kind: 'read', task, batch: await this.#source.batch(effect.question) };
    const replica = this.#replica(effect.database);
    if (effect.kind === 'save') {
      await writeCheckpoint(replica, checkpointIdOf(replica), effect.checkpoint);
      return { kind: 'saved', task };
    }
    const { batch, database } = effect;
    const tally = await this.#write({
      batch,
      database,
      replica,
      onRefused: (refusal) => onRefused(replica, refusal),
    });
    return { kind: 'written', task, tally };
  }

  #write(work: Omit<Writing, 'clock' | 'signal' | 'source'>): Promise<Tally> {
    const { clock } = this.#context;
    return writeBatch({ source: this.#source, clock, signal: this.#closing.signal, ...work });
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
    const { isDefect, reason } = classify(error);
    if (isDefect) onDefect(error);
    return reason;
  }
}
