/**
 * Garbage collection of tombstones in a leaderless database, which `AntiEntropyScheduler` calls after a successful round. The
 * core (core/leaderless/tombstone-horizon.ts) chooses them. Each replica forgets by itself: graves keep the replicas equal.
 *
 * Registered checkpoints are all local documents in which a reader records its position in this replica's feed. A
 * deletion that a client replicated to this node has no time, so its tombstone stays.
 *
 * The positions of other owners are kept in memory only: after a restart a comparison has to find them again.
 */

import {
  computeTombstoneHorizon,
  type FeedReaderCheckpoint,
  nextTombstoneCheckAtMs,
  selectExpiredTombstones,
} from '../../../core/leaderless/tombstone-horizon.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { LeaderlessReplicaSet } from '../owners/replica-sets.ts';

interface CollectionState {
  /** By owner: the position in this node's feed up to which that owner has everything. */
  readonly owners: Map<string, number>;
  readonly checkpoints: Map<string, FeedReaderCheckpoint>;
  /** No tombstone before this position is left to forget. */
  scanned: number;
}

/** Entries of a feed that are looked at after one round. */
const entriesPerRound = 10_000;

export class TombstoneCollector {
  readonly #self: string;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #states = new WeakMap<Database, CollectionState>();
  /** By name: the wall-clock time at which a database may have tombstones to forget, even if nobody uses it until then. */
  readonly #dueAtMs = new Map<string, number>();
  #firstDueAtMs = Number.POSITIVE_INFINITY;

  constructor(self: string, clock: Pick<Clock, 'now'>) {
    this.#self = self;
    this.#clock = clock;
  }

  /** `peer` has everything up to `position` of this feed. Resolves with the number of forgotten documents. */
  async collectAfterRound(set: LeaderlessReplicaSet, peer: string, position: number): Promise<number> {
    const { database } = set;
    if (database.tombstoneCount() === 0 && !this.#states.has(database)) return 0;
    const state = this.#states.get(database) ?? { owners: new Map(), checkpoints: new Map(), scanned: 0 };
    this.#states.set(database, state);
    // Rounds may end in another order than they began.
    state.owners.set(peer, Math.max(position, state.owners.get(peer) ?? 0));
    return set.isOwner && set.isCaughtUp ? this.#forget(set, state) : 0;
  }

  /** An only owner has no rounds, and nobody to wait for. Undefined when the database has other owners. */
  collectIfOnlyOwner(set: LeaderlessReplicaSet): Promise<number> | undefined {
    const isAlone = set.isOwner && set.owners.length === 1;
    return isAlone ? this.collectAfterRound(set, this.#self, set.database.place) : undefined;
  }

  /** The names of the databases whose time has come. Each is named once, and needs a round. */
  takeDue(): readonly string[] {
    const nowMs = this.#clock.now();
    if (nowMs < this.#firstDueAtMs) return [];
    const due: string[] = [];
    this.#firstDueAtMs = Number.POSITIVE_INFINITY;
    for (const [name, atMs] of this.#dueAtMs) {
      if (atMs <= nowMs) due.push(name);
      else this.#firstDueAtMs = Math.min(this.#firstDueAtMs, atMs);
    }
    for (const name of due) this.#dueAtMs.delete(name);
    return due;
  }

  #scheduleCheck({ name }: Database, atMs: number): void {
    if (atMs < (this.#dueAtMs.get(name) ?? Number.POSITIVE_INFINITY)) this.#dueAtMs.set(name, atMs);
    this.#firstDueAtMs = Math.min(this.#firstDueAtMs, atMs);
  }

  async #forget({ database, owners, settings }: LeaderlessReplicaSet, state: CollectionState): Promise<number> {
    const times = { nowMs: this.#clock.now(), horizonMs: settings.tombstoneHorizonMs };
    const sequence = database.place;
    const compared = owners.filter((owner) => owner !== this.#self).map((owner) => state.owners.get(owner));
    const checkpoints = await this.#checkpoints(database, state);
    const through = computeTombstoneHorizon({ sequence, owners: compared, checkpoints, ...times });
    const behind = checkpoints.filter((checkpoint) => checkpoint.through < sequence);
    const movementsMs = behind.map(({ movedAtMs }) => movedAtMs);
    this.#scheduleCheck(database, nextTombstoneCheckAtMs(movementsMs, times));
    if (through <= state.scanned || database.leaderless === undefined) return 0;
    const query = { after: state.scanned, through, limit: entriesPerRound };
    const found = await database.leaderless.tombstones(query);
    const old = selectExpiredTombstones(found, times);
    const isUnfinished = old.through === found.through && found.through < through;
    const deletionsMs = found.dead.flatMap(({ deletedAtMs }) => deletedAtMs ?? []);
    this.#scheduleCheck(database, isUnfinished ? times.nowMs : nextTombstoneCheckAtMs(deletionsMs, times));
    const forgotten = await database.leaderless.forgetTombstones(
      new Map(old.due.map(({ id, leaves }) => [id, leaves])),
    );
    state.scanned = old.through;
    return forgotten.length;
  }

  /** Movement of checkpoints is watched only while this node runs, so after a restart each counts as moved just now. */
  async #checkpoints(database: Database, state: CollectionState): Promise<readonly FeedReaderCheckpoint[]> {
    const present = new Map<string, FeedReaderCheckpoint>();
    for await (const documents of database.localDocuments({})) {
      for (const { body, id } of documents) {
        const through = checkpointPositionOf(body, database);
        if (through === undefined) continue;
        const before = state.checkpoints.get(id);
        const moved = { through, movedAtMs: this.#clock.now() };
        present.set(id, before?.through === through ? before : moved);
      }
    }
    state.checkpoints.clear();
    for (const [id, checkpoint] of present) state.checkpoints.set(id, checkpoint);
    return [...present.values()];
  }
}

/** Reads the formats of CouchDB's replicator and of PouchDB. Undefined: the document is no checkpoint of this feed. */
function checkpointPositionOf(body: Uint8Array, database: Database): number | undefined {
  const { last_seq, source_last_seq } = JSON.parse(Buffer.from(body).toString()) as Record<string, unknown>;
  const sequence = source_last_seq ?? last_seq;
  return typeof sequence === 'string' ? database.feed.readThrough(sequence) : undefined;
}
