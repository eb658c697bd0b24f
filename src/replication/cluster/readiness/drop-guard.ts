/**
 * Keeps the deletion of a multi-leader or leaderless database from destroying writes that a node acknowledged after it,
 * unaware. The node stores a marker for a database with such unconfirmed writes, and keeps its replica if the drop
 * arrives. guarded-writes.ts calls it for each write, and replication/unconfirmed-writes.ts decides.
 */

import { databaseNotFoundError, failure, TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { DropGuardWriteTracker } from '../../../core/replication/unconfirmed-writes.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import { TimerGroup } from '../../../core/runtime/timer-group.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { dropGuardMarkerKey, dropGuardMarkerKeyRange, parseDropGuardMarkerKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { PeerInbox } from '../../peers/inbox.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestRefusal, toPeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';

/** How long the leader waits for nodes that do not answer its announcement. */
const responseTimeoutMs = 2_000;
/** How long an announcement holds writes back. A request may wait longer, so it is not refused if the drop fails. */
const announcedMs = 4_000;
/** A database keeps its marker while writes follow each other more closely than this. */
const quietMs = 250;
const closingMsMax = 500;
const pollMs = 10;
/** A write that is stored waits so long for its marker, before the node asks its peers. */
const markerWaitMsMax = 100;
/** A marker shares the fsync of the write that needs it. */
const withNextWrite = { delayMsMax: 5 };

export interface DatabaseDropGuardContext {
  readonly store: KeyValueStore;
  readonly databases: Pick<Databases, 'follow' | 'nameOf' | 'onUpdate' | 'replication'>;
  readonly inbox: Pick<PeerInbox, 'handleRequest'>;
  readonly transport: Pick<PeerTransport, 'request'>;
  readonly clock: Clock;
  readonly peers: () => readonly string[];
  readonly readBarrier: () => Promise<unknown>;
  /** Whether this node takes writes although it knows no leader of the cluster. */
  readonly isCutOff: () => boolean;
  readonly onDefect: (error: unknown) => void;
}

export async function openDatabaseDropGuard(context: DatabaseDropGuardContext): Promise<DatabaseDropGuard> {
  const stored: string[] = [];
  for await (const entries of context.store.scan(dropGuardMarkerKeyRange, { keysOnly: true }))
    stored.push(...entries.map(({ key }) => parseDropGuardMarkerKey(key)));
  return new DatabaseDropGuard(context, new DropGuardWriteTracker(stored));
}

export class DatabaseDropGuard {
  readonly #context: DatabaseDropGuardContext;
  readonly #writes: DropGuardWriteTracker;
  /** The commits of markers that are under way, by the identity of the database. */
  readonly #storing = new Map<string, Promise<void>>();
  readonly #timers = new TimerGroup();
  #isConfirming = false;
  #isClosed = false;

  /** Use {@link openDatabaseDropGuard}. */
  constructor(context: DatabaseDropGuardContext, writes: DropGuardWriteTracker) {
    this.#context = context;
    this.#writes = writes;
    context.inbox.handleRequest(peerMessageRegistry.dropAnnouncement, async (_, bytes) => {
      await this.#onAnnouncement(Buffer.from(bytes).toString());
      return new Uint8Array();
    });
    context.inbox.handleRequest(peerMessageRegistry.dropCheck, async (_, bytes) => {
      const identity = Buffer.from(bytes).toString();
      await context.readBarrier().catch((cause: unknown) => {
        throw toPeerRequestRefusal(cause);
      });
      if (!this.#isHere(identity) || this.isDropPending(identity))
        throw new PeerRequestRefusal('the database is not here, or is being dropped');
      return new Uint8Array();
    });
  }

  start(): void {
    const { databases, isCutOff } = this.#context;
    databases.follow(() => this.#writes.forgetDropped((identity) => this.#isHere(identity)));
    // Nodes that are cut off together keep each other's writes, so that these do not depend on one disk.
    databases.onUpdate(({ name }) => {
      const replication = databases.replication(name);
      if ('identity' in replication && !this.#isClosed && isCutOff()) this.expectWrite(replication.identity);
    });
    this.#confirmLater();
  }

  /** Confirms the last writes. Otherwise the node would keep a database that is deleted while it is away. */
  async close(): Promise<void> {
    if (this.#writes.hasMarkers && !this.#context.isCutOff())
      await awaitWithTimeout(this.#context.clock, closingMsMax, this.#confirm(this.#writes.beginRound()));
    this.#isClosed = true;
    this.#timers.cancelAll();
  }

  isDropPending(identity: string): boolean {
    return this.#writes.isClosed(identity);
  }

  /** Begins to store the marker that a write will need. */
  expectWrite(identity: string): void {
    if (this.#writes.write(identity) === 'note') this.#storeMarker(identity);
  }

  /**
   * Resolves when a write that is stored may be acknowledged; undefined: at once.
   * @throws TercetError `not_found` when the database was dropped, `write_outcome_unknown`
   */
  acknowledge(identity: string): Promise<void> | undefined {
    const decision = this.#isHere(identity) ? this.#writes.write(identity) : 'refuse';
    if (decision === 'refuse') throw databaseNotFoundError();
    if (decision === 'wait' && this.#isClosed) throw failure('write_outcome_unknown', 'The node is closing.');
    if (decision === 'note') this.#storeMarker(identity);
    if (decision === 'wait') return sleepOnClock(this.#context.clock, pollMs).then(() => this.acknowledge(identity));
    const storing = this.#storing.get(identity);
    return storing && this.#awaitMarkerOrPeer(identity, storing);
  }

  /**
   * A quorum may have stored a write although the disk of this node is silent or full. The write then needs no marker
   * if a peer finds the database after a read barrier, because every drop comes after the write.
   */
  async #awaitMarkerOrPeer(identity: string, storing: Promise<void>): Promise<void> {
    const { clock, peers, transport } = this.#context;
    const markerStored = storing.then(() => 'stored' as const);
    const requestFrom = (peer: string) =>
      transport.request(peer, peerMessageRegistry.dropCheck.kind, Buffer.from(identity), {
        timeoutMs: responseTimeoutMs,
      });
    // The error of the disk is reported below, if no peer helps.
    const storedOrFailed = markerStored.catch(() => undefined);
    const early = await awaitWithTimeout(clock, markerWaitMsMax, storedOrFailed);
    const outcome =
      early ??
      (await Promise.any([markerStored, ...peers().map(requestFrom)]).catch(({ errors }: AggregateError) =>
        Promise.reject(toUnknownOutcomeError(errors[0])),
      ));
    if (outcome === 'stored') await this.acknowledge(identity);
  }

  /** Runs on the leader, before it logs the drop. */
  async announce(identity: string): Promise<void> {
    const { clock, peers, transport } = this.#context;
    const notify = (peer: string) =>
      transport
        .request(peer, peerMessageRegistry.dropAnnouncement.kind, Buffer.from(identity), {
          timeoutMs: responseTimeoutMs,
        })
        .catch((error: unknown) => {
          // A node that has not heard the announcement decides by its markers.
          if (!(error instanceof PeerRequestError)) throw error;
        });
    const announced = Promise.all([this.#onAnnouncement(identity), ...peers().map(notify)]);
    await awaitWithTimeout(clock, responseTimeoutMs, announced);
  }

  /** Ends the acknowledgements of a database that the log has dropped, and tells whether its replica has to stay. */
  mustKeep(identity: string): boolean {
    return this.#writes.drop(identity) === 'keep';
  }

  async #onAnnouncement(identity: string): Promise<void> {
    this.#writes.announce(identity);
    this.#after(announcedMs, () => this.#writes.expire(identity));
    if (this.#writes.hasMarker(identity)) await this.#confirm(this.#writes.beginRound());
  }

  #storeMarker(identity: string): void {
    const { peers, store } = this.#context;
    // The only node of a cluster hears every announcement.
    if (peers().length === 0) {
      this.#writes.withdraw(identity);
      return;
    }
    this.#confirmLater();
    const key = dropGuardMarkerKey(identity);
    const storing = store.commit([{ kind: 'put', key, value: Uint8Array.of(1) }], withNextWrite);
    this.#storing.set(identity, storing);
    const end = (isDurable: boolean) => {
      if (this.#storing.get(identity) !== storing) return;
      this.#storing.delete(identity);
      if (!isDurable) this.#writes.withdraw(identity);
    };
    // A write that needs the marker gets its error in `acknowledge`.
    storing.then(
      () => end(true),
      () => end(false),
    );
  }

  #confirmLater(): void {
    if (this.#isConfirming || !this.#writes.hasMarkers) return;
    this.#isConfirming = true;
    const round = this.#writes.beginRound();
    this.#after(quietMs, async () => {
      if (this.#writes.quietSince(round).length > 0) await this.#confirm(round).catch(this.#context.onDefect);
      this.#isConfirming = false;
      this.#confirmLater();
    });
  }

  async #confirm(round: number): Promise<void> {
    const { readBarrier, store } = this.#context;
    try {
      await readBarrier();
      if (this.#isClosed) return;
      const gone = this.#writes
        .confirm(round)
        .map((identity): StoreOperation => ({ kind: 'delete', key: dropGuardMarkerKey(identity) }));
      if (gone.length > 0) await store.commit(gone, withNextWrite);
    } catch (cause) {
      // Without a leader, or with a disk that refuses, the markers stay. A marker too many deletes nothing.
      if (!(cause instanceof TercetError)) throw cause;
    }
  }

  #isHere(identity: string): boolean {
    return this.#context.databases.nameOf(identity) !== undefined;
  }

  #after(delayMs: number, work: () => void): void {
    if (!this.#isClosed) this.#timers.after(this.#context.clock, delayMs, work);
  }
}
