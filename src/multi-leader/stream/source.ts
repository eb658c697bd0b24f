/** Answers the leaders that copy from this node. It keeps nothing about them but their open questions. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Database } from '../../database/database.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { asRefusal, PeerRefusal } from '../../peers/peer-acceptor.ts';
import type { TypedMessage } from '../../peers/typed-requests.ts';
import type { Part } from '../../runtime/parts.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import { Timers } from '../../runtime/timers.ts';
import { ChangedDatabases } from '../core/changed-databases.ts';
import type { DatabaseNews } from '../core/stream-model.ts';
import { type Answer, type Questions, streamMessages } from './codec.ts';
import type { CopiedDatabases } from './copied-databases.ts';
import { type BatchWish, confirms, endOf, type ReadBatch, readBatch, readContent, readRevisions } from './reading.ts';

const waitMsMax = 10_000;
const databasesInNewsMax = 256;
/** The reader asks for the changes of a database that has more. */
const carriedRowsMax = 256;
/** News and short batches are small enough to overtake long frames; see peers/peer-frames.ts. */
const bytesMax = { carried: 64_000, short: 100_000, long: 4_000_000 } as const;

export interface StreamSourceContext {
  readonly copied: CopiedDatabases;
  readonly inbox: Pick<Inbox, 'answer'>;
  readonly clock: Clock;
  readonly random: Random;
  /** False while this node has lost the leader of its region, and so cannot tell whether it has all changes. */
  readonly isCurrent: () => boolean;
}

export class StreamSource implements Part {
  readonly #context: StreamSourceContext;
  readonly #changed: ChangedDatabases;
  readonly #waiting = new Timers();
  #isClosed = false;

  constructor(context: StreamSourceContext) {
    this.#context = context;
    const { copied, random } = context;
    this.#changed = new ChangedDatabases(random.hex(8));
    for (const identity of copied.replicas.keys()) this.#note(identity);
    copied.onChange((identity, change) => {
      if (change === 'replaced') this.#changed.forget(identity);
      this.#note(identity);
    });
    this.#answer(streamMessages.streamNews, (question, isOldest) => this.#news(question, isOldest));
    this.#answer(streamMessages.streamBatch, (question, isOldest) => this.#batch(question, isOldest));
    this.#answer(streamMessages.streamRevisions, (question, isOldest) => this.#revisions(question, isOldest));
    this.#answer(streamMessages.streamContent, ({ blob, database, start }) =>
      readContent(this.#replica(database), blob, start),
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.fireAll();
  }

  #note(identity: string): void {
    const replica = this.#context.copied.replicas.get(identity);
    if (replica === undefined) return;
    this.#changed.note(identity, replica.place);
    this.#waiting.fireAll();
  }

  #answer<Request, Response>(
    message: TypedMessage<Request, Response>,
    work: (question: Request, isOldest: boolean) => Promise<NoInfer<Response>>,
  ): void {
    this.#context.inbox.answer(message, async (_from, question, isOldest) => {
      try {
        this.#mustBeOpen();
        return await work(question, isOldest);
      } catch (cause) {
        // The store may close while a batch is being read.
        this.#mustBeOpen();
        throw asRefusal(cause);
      }
    });
  }

  async #news(
    { heardElsewhere, mayWait, position: known }: Questions['streamNews'],
    isOldest: boolean,
  ): Promise<Answer<'streamNews'>> {
    if (mayWait && !this.#changed.hasNews(known)) await this.#nextChange();
    if (!this.#context.isCurrent()) throw new PeerRefusal('its region has no leader');
    const { databases: changed, hasMore, position } = this.#changed.since(known, databasesInNewsMax);
    const databases: DatabaseNews<number>[] = [];
    const parts: Uint8Array[] = [];
    let bytesLeft: number = bytesMax.carried;
    let hasBodies = false;
    for (const [database, after] of changed) {
      const replica = this.#context.copied.replicas.get(database);
      if (replica === undefined) continue;
      const read =
        after === undefined
          ? undefined
          : await lastChanges(replica, {
              after,
              bytesMax: bytesLeft,
              bodiesExceptOf: heardElsewhere,
              isOldest,
            });
      databases.push({ database, end: read?.batch.reach.end ?? endOf(replica), batch: read?.batch });
      if (read === undefined) continue;
      parts.push(...read.parts);
      bytesLeft -= read.bytes;
      hasBodies ||= read.hasBodies;
    }
    return { json: { position, databases, hasMore, hasBodies }, parts };
  }

  async #nextChange(): Promise<void> {
    await this.#waiting.pause(this.#context.clock, waitMsMax);
    // The clients of the commit get their answers first.
    await nextTurn();
  }

  async #batch(
    { database, ids, since, size, wantsBodies }: Questions['streamBatch'],
    isOldest: boolean,
  ): Promise<Answer<'streamBatch'>> {
    const replica = this.#context.copied.readable(database);
    if (replica === undefined) return { json: { batch: undefined }, parts: [] };
    const known = since !== undefined && (await confirms(replica, since.end)) ? since.place : 0;
    // A question for no document only asks where the feed ends.
    const after = ids?.length === 0 ? replica.place : known;
    const bodiesExceptOf = wantsBodies ? [] : undefined;
    const { batch, parts } = await readBatch(replica, {
      after,
      bytesMax: bytesMax[size],
      bodiesExceptOf,
      ids,
      isOldest,
    });
    return { json: { batch }, parts };
  }

  async #revisions(
    { database, end, leaves }: Questions['streamRevisions'],
    isOldest: boolean,
  ): Promise<Answer<'streamRevisions'>> {
    const replica = this.#replica(database);
    // The reader would take revisions that an emptied node lacks for purged ones, although the node's region has them.
    if (!(await confirms(replica, end))) throw new PeerRefusal(`its replica of ${replica.name} was replaced`);
    return readRevisions(replica, leaves, isOldest);
  }

  #replica(identity: string): Database {
    const replica = this.#context.copied.readable(identity);
    if (replica === undefined) throw new PeerRefusal('the database was deleted there');
    return replica;
  }

  #mustBeOpen(): void {
    if (this.#isClosed) throw new PeerRefusal('the node is closing');
  }
}

/** The batch that goes along with news, if the changes are few. */
async function lastChanges(replica: Database, wish: BatchWish): Promise<ReadBatch | undefined> {
  const count = replica.place - wish.after;
  if (count <= 0 || count > carriedRowsMax || wish.bytesMax <= 0) return undefined;
  // A fault of one database must not end the news of all. The reader asks for the batch by itself, and then gets the error.
  return readBatch(replica, wish).catch(() => undefined);
}
