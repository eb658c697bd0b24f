/**
 * Reads the changes of each database that a connection of `_news` has subscribed to, once for all its streams (change-stream.ts).
 * A database without subscribers has no broadcast.
 *
 * The simple way is to send the database's name after each change, and let each client pull. But one keystroke in a room of a thousand
 * devices then costs a thousand requests, which all read and encode the same document. Sending every change as a batch fails too: a
 * purge or a restore leaves no row in the feed, and an import would fill the node's memory. So the node does both.
 *
 * The law: a batch says what `_sync` or `_changes` would have brought from the former position, and gives the position that the
 * request would have given. For each `NoBatchReason` the streams send the database's name, and the clients make that request.
 *
 * Invariants:
 * 1. A batch shows the replica exactly as it was at its `to`. The store shows only durable writes, and a log applies only committed ones.
 * 2. Under the present `#cacheKey`, the cache has documents as they were at `#position`, because every change since has passed it.
 * 3. A connection subscribes to a topic at most once, because a stream keeps one receiver for it. news-request.ts drops repetitions.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { assert, TercetError } from '../../../core/errors/errors.ts';
import { formatSessionPositions } from '../../../core/replication/session-positions.ts';
import type { SyncedDocument } from '../../../core/sync/synced-document.ts';
import type { NodeServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ChangeRow } from '../../../storage/database/model.ts';
import type { HttpServerState } from '../../http/exchange/exchange.ts';
import { sessionIdentityOf } from '../../http/request/session-consistency.ts';
import { formatGroupPosition } from '../../http/request/single-leader.ts';
import { recentHistoryGenerations } from '../device-documents.ts';
import {
  formatSyncPosition,
  initialSyncPosition,
  type StreamTopic,
  streamTopicKeyOf,
  streamVersionOf,
  syncEpochOf,
} from '../sync-position.ts';
import { type BatchConnection, type BroadcastChanges, type BroadcastPosition, ChangeStream } from './change-stream.ts';
import { EncodedChange, readPredecessorDocument } from './encoded-change.ts';
import { estimateSyncedDocumentLength, SentDocumentCache } from './sent-documents.ts';

/** One step reads all changes of a batch. More of them are an import, which clients read at their own pace. */
const changesMax = 200;
const readLengthMax = 4_000_000;
/** While the streams of a node hold more than this, its broadcasts read only small batches. */
const heldLengthMax = 32_000_000;
const smallReadLengthMax = 65_536;
const rowLength = 200;
/** The first change after a pause leaves at once. Later ones gather, for so long that the writes take a small part of the time. */
const gatherMs = { min: 5, perReceiver: 0.1, max: 200 };
/** A log delays what it applies, to share an fsync with later writes. After so long without a change, none is likely to come. */
const quietMs = 50;

type NoBatchReason =
  /** The node does not answer reads of the database now, or did not at the former position. */
  | 'not_serving'
  | 'read_failed'
  /** Another replica has taken the name, as after a restore or a switch of the strategy. */
  | 'other_replica'
  /** Something has changed that no row tells, as with a purge or new rules: see `streamVersionOf`. */
  | 'other_version'
  /** The update has added no change to the feed. */
  | 'no_new_change'
  | 'too_many_changes'
  /** No subscriber may read the database. */
  | 'no_reader'
  | 'too_large'
  /** One of the changes is a deletion that the replica has forgotten already. */
  | 'forgotten_deletion';

interface ReadBatch {
  readonly kind: 'batch';
  readonly from: BroadcastPosition;
  readonly to: BroadcastPosition;
  readonly rows: readonly { readonly row: ChangeRow; readonly synced: SyncedDocument | undefined }[];
  /** The memory of the rows, in characters. */
  readonly length: number;
  readonly hasDevices: boolean;
  readonly hasEveryChange: boolean;
}

type ReadOutcome =
  | ReadBatch
  /** The store has shown a later commit during the read. */
  | { readonly kind: 'overtaken' }
  | { readonly kind: 'name'; readonly reason: NoBatchReason };

interface NodeBroadcasts {
  readonly byName: Map<string, DatabaseBroadcast>;
  readonly sent: SentDocumentCache;
  lastCacheKey: number;
  heldLength: number;
}

/** A node has an entry while it has subscribers. */
const broadcastsByNode = new WeakMap<HttpServerState, NodeBroadcasts>();

/**
 * From now on the connection gets each change in a batch, or the name after it. The returned function stops that.
 * @param subscription the number by which the client knows the topic
 */
export function subscribeToChanges(
  shared: HttpServerState,
  topic: StreamTopic,
  connection: BatchConnection,
  subscription: number,
): () => void {
  const node = broadcastsByNode.get(shared) ?? {
    byName: new Map<string, DatabaseBroadcast>(),
    sent: new SentDocumentCache(shared.services.clock),
    lastCacheKey: 0,
    heldLength: 0,
  };
  broadcastsByNode.set(shared, node);
  const name = topic.database;
  const broadcast = node.byName.get(name) ?? new DatabaseBroadcast(shared, node, name);
  node.byName.set(name, broadcast);
  const stream = broadcast.streamOf(topic);
  assert(!stream.receivers.has(connection), 'broadcast invariant 3: a connection subscribes to a topic once');
  stream.receivers.set(connection, { subscription, line: undefined });
  return () => {
    stream.receivers.delete(connection);
    if (stream.receivers.size > 0 || broadcast.remove(stream) === 'open') return;
    node.byName.delete(name);
    if (node.byName.size > 0) return;
    node.sent.close();
    broadcastsByNode.delete(shared);
  };
}

class DatabaseBroadcast {
  readonly #services: NodeServices;
  readonly #node: NodeBroadcasts;
  readonly #name: string;
  readonly #streams = new Map<string, ChangeStream>();
  readonly #stopWatching: () => void;
  /** The streams have all changes up to here. Undefined while this node does not answer reads of the database. */
  #position: BroadcastPosition | undefined;
  #cacheKey: number | undefined;
  #nextReadMs = 0;
  #cancelTimer: (() => void) | undefined;

  constructor({ services, updates }: HttpServerState, node: NodeBroadcasts, name: string) {
    this.#services = services;
    this.#node = node;
    this.#name = name;
    this.#moveTo(this.#unlessFailing(() => readBroadcastPosition(services, name)));
    this.#stopWatching = updates.watch(name, () => this.#onUpdate());
  }

  streamOf(topic: StreamTopic): ChangeStream {
    const key = streamTopicKeyOf(topic);
    const stream = this.#streams.get(key) ?? new ChangeStream(this.#services, topic);
    this.#streams.set(key, stream);
    return stream;
  }

  /** The broadcast closes with its last stream. */
  remove(stream: ChangeStream): 'open' | 'closed' {
    stream.interrupt();
    this.#streams.delete(streamTopicKeyOf(stream.topic));
    if (this.#streams.size > 0) return 'open';
    this.#stopWatching();
    this.#cancelTimer?.();
    this.#moveTo(undefined);
    return 'closed';
  }

  #moveTo(position: BroadcastPosition | undefined): void {
    if (this.#position) this.#position.database.feed.awaitedFromMs = undefined;
    if (position) position.database.feed.awaitedFromMs = this.#services.clock.monotonic() + quietMs;
    this.#position = position;
  }

  #onUpdate(): void {
    const waitMs = this.#nextReadMs - this.#services.clock.monotonic();
    if (waitMs <= 0) this.#publish();
    else this.#publishAfter(waitMs);
  }

  #publishAfter(waitMs: number): void {
    this.#cancelTimer ??= this.#services.clock.after(waitMs, () => this.#publish());
  }

  #publish(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    const to = this.#unlessFailing(() => readBroadcastPosition(this.#services, this.#name));
    const outcome = this.#unlessFailing(() => this.#read(this.#position, to)) ?? nameBecause('read_failed');
    switch (outcome.kind) {
      case 'batch': {
        const changes = this.#unlessFailing(() => this.#prepare(outcome));
        this.#send(to, changes);
        break;
      }
      case 'name':
        this.#send(to, undefined);
        break;
      case 'overtaken':
        // The next commit calls at once, and no other one can overtake that read. The timer is for a commit that fails.
        this.#nextReadMs = 0;
        this.#publishAfter(gatherMs.min);
    }
  }

  /** Brings all streams to the position: by these changes, or without them by the database's name. */
  #send(to: BroadcastPosition | undefined, changes: BroadcastChanges | undefined): void {
    this.#moveTo(to);
    // Invariant 2.
    if (changes === undefined) this.#cacheKey = undefined;
    let receivers = 0;
    for (const stream of this.#streams.values()) {
      receivers += stream.receivers.size;
      if (changes === undefined) stream.interrupt();
      else stream.publish(changes);
    }
    const pauseMs = Math.min(Math.max(gatherMs.min, receivers * gatherMs.perReceiver), gatherMs.max);
    this.#nextReadMs = this.#services.clock.monotonic() + pauseMs;
  }

  /** Decides what the streams get for the changes between two positions. It changes nothing. */
  #read(from: BroadcastPosition | undefined, to: BroadcastPosition | undefined): ReadOutcome {
    if (from === undefined || to === undefined) return nameBecause('not_serving');
    const { database } = to;
    const count = to.place - from.place;
    if (database !== from.database) return nameBecause('other_replica');
    if (to.version !== from.version) return nameBecause('other_version');
    if (count <= 0) return nameBecause('no_new_change');
    if (count > changesMax) return nameBecause('too_many_changes');
    const topics = [...this.#streams.values()].filter((stream) => stream.firstReader()).map(({ topic }) => topic);
    if (topics.length === 0) return nameBecause('no_reader');
    const lengthMax = this.#node.heldLength > heldLengthMax ? smallReadLengthMax : readLengthMax;
    const { hasDevices, length, rows } = readRowsAfter(from, topics, lengthMax);
    if (length > lengthMax) return nameBecause('too_large');
    // Invariant 1.
    if (database.feed.visiblePosition().through !== to.place) return { kind: 'overtaken' };
    // A change leaves no row if its document has changed again, or was a deletion that the replica has forgotten.
    const hasEveryChange = rows.length === count;
    if (!hasEveryChange && database.feed.lacksDeletionAfter(from.sequence)) return nameBecause('forgotten_deletion');
    return { kind: 'batch', from, to, rows, length, hasDevices, hasEveryChange };
  }

  /** Passes the documents through the cache, which gives the bases of their deltas. */
  #prepare({ from, hasDevices, hasEveryChange, length, rows, to }: ReadBatch): BroadcastChanges {
    const { database } = to;
    assert(rows.length <= to.place - from.place, 'broadcast invariant 1: a batch has no row beyond its end');
    this.#cacheKey = hasDevices ? (this.#cacheKey ?? ++this.#node.lastCacheKey) : undefined;
    const changes = rows.map(({ row, synced }) => {
      const sent = synced && this.#node.sent.replace(`${this.#cacheKey} ${row.id}`, synced);
      // A wrong base makes every receiver pull, which costs more than the whole document.
      const findFormer = () =>
        sent ?? (synced && hasEveryChange ? readPredecessorDocument(database, synced) : undefined);
      return new EncodedChange(row, synced, findFormer);
    });
    // If this node fails, the others can then tell that they have what the devices have seen.
    if (hasDevices) this.#services.sessions?.spread(database, [database.feed.visiblePosition()]);
    return { from, to, changes, length, ...countWhileRetained(this.#node, length) };
  }

  /** The broadcast runs within a commit, which must not fail with it. The clients meet an operating error again in their requests. */
  #unlessFailing<Result>(read: () => Result): Result | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof TercetError)) this.#services.reportDefect?.(error, 'reading changes for subscribers');
      return undefined;
    }
  }
}

function nameBecause(reason: NoBatchReason): ReadOutcome {
  return { kind: 'name', reason };
}

/** Reads each document in the forms that the topics need. It stops as soon as the length is above the maximum. */
function readRowsAfter({ database, place }: BroadcastPosition, topics: readonly StreamTopic[], lengthMax: number) {
  const hasDevices = topics.some(({ format }) => format === 'sync');
  const includeDocuments = topics.some(
    ({ format, includesDocuments, selector }) => format === 'changes' && (includesDocuments || selector !== undefined),
  );
  const rows = [];
  let length = 0;
  for (const row of database.feed.recentRows(place, { includeDocuments })) {
    const synced = hasDevices ? database.readSynced(row.id, recentHistoryGenerations) : undefined;
    length += rowLength + (row.document?.body.length ?? 0) + (synced ? estimateSyncedDocumentLength(synced) : 0);
    if (length > lengthMax) break;
    rows.push({ row, synced });
  }
  return { hasDevices, length, rows };
}

export function readBroadcastPosition(services: NodeServices, name: string): BroadcastPosition | undefined {
  if (!services.databases.has(name)) return undefined;
  const database = services.databases.get(name);
  if (!answersReadsAtOnce(services, database)) return undefined;
  const epoch = syncEpochOf(services, database);
  const initial = initialSyncPosition(database, epoch, undefined);
  const sequence = database.currentSequence();
  const syncPosition = formatSyncPosition(database, { ...initial, since: sequence, from: undefined });
  return {
    database,
    place: database.place,
    epoch,
    version: streamVersionOf(database, epoch),
    sequence,
    session: sessionPositionOf(services, database),
    syncPosition,
  };
}

/**
 * A `Tercet-Position` that stands for the replica as it is now. That of a read would include the entries that the log is still
 * applying, and a live query would take the batch to have its own write.
 */
function sessionPositionOf(
  { cluster, databases, node, sessions }: NodeServices,
  database: Database,
): string | undefined {
  const replication = databases.replication(database.name);
  if (cluster && replication.reference !== undefined && usesLogReplication(replication)) {
    const index = database.lastEntry ?? 0;
    const term = cluster.status().epochs.findLast(({ firstIndex }) => firstIndex <= index)?.term ?? 0;
    return formatGroupPosition({ index, term });
  }
  const issuer = sessions && { database: sessionIdentityOf(replication), node: node.name, stamp: sessions.stamp };
  return issuer && formatSessionPositions([database.feed.visiblePosition()], issuer);
}

/** False where routing would forward a read of the feed, refuse it, or let it wait for more than a read barrier. */
function answersReadsAtOnce({ cluster, leaderless, readiness }: NodeServices, { gate, name }: Database): boolean {
  const placement = leaderless?.placementOf(name);
  if (placement !== undefined && !(placement.isOwner && placement.isCaughtUp)) return false;
  return !gate.isClosed && readiness?.wouldWait(name, 'read') !== true && cluster?.removal() === undefined;
}

function countWhileRetained(node: NodeBroadcasts, length: number): Pick<BroadcastChanges, 'release' | 'retain'> {
  let holders = 0;
  return {
    retain() {
      if (holders++ === 0) node.heldLength += length;
    },
    release() {
      if (--holders === 0) node.heldLength -= length;
    },
  };
}
