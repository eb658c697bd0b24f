/**
 * Brings the base of a switch everything that the other replicas of its database have: revisions, contents of attachments, and
 * local documents. It serves leaderless databases too, whose stand-ins have revisions that no comparison of owners finds.
 *
 * The law: when `through` resolves with true, the base has every revision that the feeds had up to these ends.
 *
 * It asks the stream's questions, but reads each feed from its start and passes nothing over. The links cannot promise that: they
 * skip a document that fails, and follow the topology. Its writes are the only ones that a closed database takes, so the base is
 * still once it has everything.
 */

import type { Database } from '../../database/database.ts';
import { decodeLocal, isLaterLocal, revisionBefore } from '../../database/local-documents.ts';
import type { Revision } from '../../document/graph/revision.ts';
import { failure } from '../../errors/errors.ts';
import type { LiveRecord } from '../../log/state-transfer/live-codec.ts';
import { LiveReader, type LiveReaderContext } from '../../log/state-transfer/live-reader.ts';
import type { Position } from '../../replication/position.ts';
import type { Refusal } from '../../replicator/endpoint.ts';
import { Follower } from '../../runtime/follower.ts';
import type { Clock } from '../../runtime/ports.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import type { FeedSource, Gathering } from '../../services/switching.ts';
import { unlessLost } from '../../store/changed-on-disk.ts';
import { textOf } from '../../store/keys.ts';
import type { Reach } from '../core/stream-model.ts';
import { RemoteSource } from '../stream/remote-source.ts';
import { writeBatch } from '../stream/writing.ts';

const answerMsMax = 30_000;
/** So many local documents share an fsync. */
const localsAtOnce = 256;

export interface Base {
  readonly replica: Database;
  readonly identity: string;
}

export class BaseGathering implements Gathering {
  readonly #context: LiveReaderContext;
  readonly #base: Base;
  /** By incarnation. */
  readonly #feeds = new Map<string, GatheredFeed>();
  #namedLast: readonly FeedSource[] = [];

  constructor(context: LiveReaderContext, base: Base) {
    this.#context = context;
    this.#base = base;
  }

  follow(sources: readonly FeedSource[]): void {
    this.#namedLast = sources;
    for (const source of sources) {
      const known = this.#feeds.get(source.incarnation);
      if (source.incarnation === this.#base.replica.incarnation || known?.node === source.node) continue;
      void known?.stop();
      this.#feeds.set(source.incarnation, new GatheredFeed(this.#context, this.#base, source, known?.reach));
    }
  }

  standing(): ReturnType<Gathering['standing']> {
    const feeds = this.#namedLast.flatMap(({ incarnation }) => this.#feeds.get(incarnation) ?? []);
    const stuck = feeds.find(({ failure }) => failure !== undefined);
    return {
      changesToGather: feeds.reduce((sum, { pending }) => sum + pending, 0),
      hindrance: (stuck ?? feeds.find((feed) => feed.hindrance() !== undefined))?.hindrance(),
      isStuck: stuck !== undefined,
    };
  }

  async through(ends: readonly (FeedSource & Position)[]): Promise<boolean> {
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
  reach: Reach | undefined;
  /** The number of changes behind the reach, as of the last batch. */
  pending = 0;
  readonly #clock: Clock;
  readonly #base: Base;
  readonly #stopping = new AbortController();
  readonly #source: RemoteSource;
  readonly #revisions: Follower;
  readonly #locals: Follower;
  #hasAllLocals = false;

  constructor(context: LiveReaderContext, base: Base, { incarnation, node }: FeedSource, reach: Reach | undefined) {
    const { clock, transport } = context;
    this.node = node;
    this.reach = reach;
    this.#clock = clock;
    this.#base = base;
    this.#source = new RemoteSource(transport, node, this.#stopping.signal, answerMsMax);
    const reader = new LiveReader(
      context,
      { from: node, name: base.replica.name, incarnation, only: 'local' },
      {
        beginAnew: () => {
          this.#hasAllLocals = false;
        },
        take: async ({ isWhole, records }) => {
          await eachSideBySide(records, localsAtOnce, (record) => takeLocal(base.replica, record));
          this.#hasAllLocals = isWhole;
        },
      },
    );
    const reasonOf = (error: unknown) => (this.#stopping.signal.aborted ? 'stopped' : reader.reasonOf(error));
    this.#locals = reader.follow();
    this.#revisions = new Follower({ clock, step: () => this.#step(), reasonOf });
  }

  get failure(): string | undefined {
    return this.#revisions.failure ?? this.#locals.failure;
  }

  hindrance(): string | undefined {
    if (this.failure !== undefined) return `cannot gather from ${this.node} (${this.failure})`;
    return this.reach === undefined || !this.#hasAllLocals ? `begins to gather from ${this.node}` : undefined;
  }

  async through({ incarnation, place }: Position): Promise<boolean> {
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
    const refused: Refusal[] = [];
    const { signal } = this.#stopping;
    const onRefused = (refusal: Refusal) => refused.push(refusal);
    await writeBatch({
      source,
      database,
      replica,
      batch,
      clock: this.#clock,
      signal,
      onRefused,
      isGathered: true,
    });
    const lacking = refused.find((refusal) => !isInQuarantine(replica, refusal));
    if (lacking !== undefined)
      throw failure('precondition_failed', `document ${JSON.stringify(lacking.id)}: ${lacking.reason}`);
    [this.reach, this.pending] = [batch.reach, batch.pending];
    return batch.pending === 0 ? 'all' : 'more';
  }
}

/** Such a revision is on the base, where an operator decides on it. */
function isInQuarantine({ leaderless }: Database, { id, revision }: Refusal): boolean {
  return leaderless?.quarantined({ id, revision: revision as Revision }) !== undefined;
}

/** Of two versions the base keeps the one that was written more often, as nodes do for a client that changes between them. */
async function takeLocal(replica: Database, { suffix, value }: LiveRecord): Promise<void> {
  if (value === undefined) return;
  const { body, id, revision } = decodeLocal(textOf(replica.inTurn.keys.ofSuffix(suffix)), value);
  const here = unlessLost(() => replica.readLocal(id));
  if (isLaterLocal({ id, revision, body }, here))
    await replica.replaceLocal({ id, named: revisionBefore(revision), body }, { isGathered: true });
}
