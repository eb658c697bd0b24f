/** The server of the multi-leader replication stream: answers peers that pull changes, and keeps no state of them. */

import { setImmediate as nextTick } from 'node:timers/promises';
import type { LifecycleComponent } from '../../../core/runtime/lifecycle.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import { TimerGroup } from '../../../core/runtime/timer-group.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { PeerRequestRefusal, toPeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import type { PeerRequestDeclaration } from '../../peers/typed-requests.ts';
import { ChangedDatabaseList } from '../core/changed-database-list.ts';
import type { ChangedDatabasesCursor, DatabaseFeedUpdate } from '../core/stream-model.ts';
import {
  type MultiLeaderStreamRequests,
  type MultiLeaderStreamResponse,
  multiLeaderStreamPeerRequests,
} from './codec.ts';
import { readPurgesWithLeaves } from './copy-purges.ts';
import {
  type ChangeFeedBatchReadOptions,
  type EncodedChangeBatch,
  feedEndPositionOf,
  isFeedIntactUpToPosition,
  readAttachmentChunk,
  readChangeFeedBatch,
  readRequestedRevisions,
} from './read-changes.ts';
import type { MultiLeaderReplicaRegistry } from './replica-registry.ts';

const waitMsMax = 10_000;
const databasesPerUpdateMax = 256;
/** The reader asks for the changes of a database that has more. */
const carriedRowsMax = 256;
/** Updates and short batches are small enough to overtake long frames; see peers/peer-frames.ts. */
const bytesMax = { carried: 64_000, short: 100_000, long: 4_000_000 } as const;

export interface MultiLeaderStreamServerContext {
  readonly copied: MultiLeaderReplicaRegistry;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly clock: Clock;
  readonly random: RandomSource;
  /** False while this node has lost the leader of its region, and so cannot tell whether it has all changes. */
  readonly isCurrent: () => boolean;
  readonly hasRegion: () => boolean;
}

export class MultiLeaderStreamServer implements LifecycleComponent {
  readonly #context: MultiLeaderStreamServerContext;
  readonly #changed: ChangedDatabaseList;
  readonly #waiting = new TimerGroup();
  #isClosed = false;

  constructor(context: MultiLeaderStreamServerContext) {
    this.#context = context;
    const { copied, random } = context;
    this.#changed = new ChangedDatabaseList(random.hex(8));
    for (const identity of copied.replicas.keys()) this.#recordChange(identity);
    copied.onChange((identity, change) => {
      if (change === 'replaced') this.#changed.forget(identity);
      this.#recordChange(identity);
    });
    this.#handle(multiLeaderStreamPeerRequests.streamUpdates, (request, isOldest) => this.#updates(request, isOldest));
    this.#handle(multiLeaderStreamPeerRequests.streamBatch, (request, isOldest) => this.#batch(request, isOldest));
    this.#handle(multiLeaderStreamPeerRequests.streamRevisions, (request, isOldest) =>
      this.#revisions(request, isOldest),
    );
    this.#handle(multiLeaderStreamPeerRequests.streamPurges, async ({ after, database }) =>
      readPurgesWithLeaves(this.#replica(database), after),
    );
    this.#handle(multiLeaderStreamPeerRequests.streamContent, ({ blob, database, start }) =>
      readAttachmentChunk(this.#replica(database), blob, start),
    );
  }

  get listEnd(): ChangedDatabasesCursor {
    return this.#changed.end;
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.fireAll();
  }

  #recordChange(identity: string): void {
    const replica = this.#context.copied.replicas.get(identity);
    if (replica === undefined) return;
    this.#changed.recordChange(identity, replica.place);
    this.#waiting.fireAll();
  }

  #handle<Request, Response>(
    message: PeerRequestDeclaration<Request, Response>,
    work: (request: Request, isOldest: boolean) => Promise<NoInfer<Response>>,
  ): void {
    this.#context.inbox.handleRequest(message, async (_from, request, isOldest) => {
      try {
        this.#throwIfClosed();
        return await work(request, isOldest);
      } catch (cause) {
        // The store may close while a batch is being read.
        this.#throwIfClosed();
        throw toPeerRequestRefusal(cause);
      }
    });
  }

  async #updates(
    { expectsNoRegion, heardElsewhere, mayWait, position: known }: MultiLeaderStreamRequests['streamUpdates'],
    isOldest: boolean,
  ): Promise<MultiLeaderStreamResponse<'streamUpdates'>> {
    // A reader that has just started may not have heard of the region. It would miss its checkpoints, and compare every database.
    if (expectsNoRegion === true && this.#context.hasRegion())
      throw new PeerRequestRefusal('it has entered a region, and the asking node has not heard of that yet');
    if (mayWait && !this.#changed.hasChangesSince(known)) await this.#nextChange();
    if (!this.#context.isCurrent()) throw new PeerRequestRefusal('its region has no leader');
    const { databases: changed, hasMore, position } = this.#changed.since(known, databasesPerUpdateMax);
    const databases: DatabaseFeedUpdate<number>[] = [];
    const parts: Uint8Array[] = [];
    let bytesLeft: number = bytesMax.carried;
    let hasBodies = false;
    for (const [database, after] of changed) {
      const replica = this.#context.copied.replicas.get(database);
      if (replica === undefined) continue;
      const read =
        after === undefined
          ? undefined
          : await lastChanges(replica, { after, bytesMax: bytesLeft, bodiesExceptOf: heardElsewhere, isOldest });
      const { end, purges } = read?.batch.reach ?? { end: feedEndPositionOf(replica), purges: replica.purgeCursor() };
      databases.push({ database, end, purges, batch: read?.batch });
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
    await nextTick();
  }

  async #batch(
    { database, ids, since, size, wantsBodies }: MultiLeaderStreamRequests['streamBatch'],
    isOldest: boolean,
  ): Promise<MultiLeaderStreamResponse<'streamBatch'>> {
    const replica = this.#context.copied.readable(database);
    if (replica === undefined) return { json: { batch: undefined }, parts: [] };
    const known = since !== undefined && (await isFeedIntactUpToPosition(replica, since.end)) ? since.place : 0;
    // A request for no document only asks where the feed ends.
    const after = ids?.length === 0 ? replica.place : known;
    const bodiesExceptOf = wantsBodies ? [] : undefined;
    const { batch, parts } = await readChangeFeedBatch(replica, {
      after,
      bytesMax: bytesMax[size],
      bodiesExceptOf,
      ids,
      isOldest,
    });
    return { json: { batch }, parts };
  }

  async #revisions(
    { database, end, leaves }: MultiLeaderStreamRequests['streamRevisions'],
    isOldest: boolean,
  ): Promise<MultiLeaderStreamResponse<'streamRevisions'>> {
    const replica = this.#replica(database);
    // The reader would take revisions that an emptied node lacks for purged ones, although the node's region has them.
    if (!(await isFeedIntactUpToPosition(replica, end)))
      throw new PeerRequestRefusal(`its replica of ${replica.name} was replaced`);
    return readRequestedRevisions(replica, leaves, isOldest);
  }

  #replica(identity: string): Database {
    const replica = this.#context.copied.readable(identity);
    if (replica === undefined) throw new PeerRequestRefusal('the database was deleted there');
    return replica;
  }

  #throwIfClosed(): void {
    if (this.#isClosed) throw new PeerRequestRefusal('the node is closing');
  }
}

/** The batch that goes along with an update, if the changes are few. */
async function lastChanges(
  replica: Database,
  options: ChangeFeedBatchReadOptions,
): Promise<EncodedChangeBatch | undefined> {
  const count = replica.place - options.after;
  if (count <= 0 || count > carriedRowsMax || options.bytesMax <= 0) return undefined;
  // A fault of one database must not end the updates of all. The reader asks for the batch by itself, and then gets the error.
  return readChangeFeedBatch(replica, options).catch(() => undefined);
}
