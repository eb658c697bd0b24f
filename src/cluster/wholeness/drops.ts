/** Keeps acknowledged writes from drops that were committed before them. replication/unconfirmed-writes.ts decides. */

import type { Databases } from '../../database/databases.ts';
import { failure, noDatabase, onceBegun, TercetError } from '../../errors/errors.ts';
import type { Inbox } from '../../peers/inbox.ts';
import { messages } from '../../peers/messages.ts';
import { asRefusal, PeerRefusal } from '../../peers/peer-acceptor.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { UnconfirmedWrites } from '../../replication/unconfirmed-writes.ts';
import { pause } from '../../runtime/pause.ts';
import type { Clock } from '../../runtime/ports.ts';
import { Timers } from '../../runtime/timers.ts';
import { within } from '../../runtime/within.ts';
import { unconfirmedIdentityOf, unconfirmedKey, unconfirmedRange } from '../../store/keys.ts';
import type { Operation, Store } from '../../store/store.ts';

/** How long the leader waits for nodes that do not answer its announcement. */
const answerMsMax = 2_000;
/** How long an announcement holds writes back. A request may wait longer, so it is not refused if the drop fails. */
const announcedMs = 4_000;
/** A database keeps its note while writes follow each other more closely than this. */
const quietMs = 250;
const closingMsMax = 500;
const pollMs = 10;
/** A write that is stored waits so long for its note, before the node asks its peers. */
const noteMsMax = 100;
/** A note shares the fsync of the write that needs it. */
const withNextWrite = { patienceMs: 5 };

export interface DropsContext {
  readonly store: Store;
  readonly databases: Pick<Databases, 'follow' | 'nameOf' | 'onUpdate' | 'replication'>;
  readonly inbox: Pick<Inbox, 'answer'>;
  readonly transport: Pick<PeerTransport, 'request'>;
  readonly clock: Clock;
  readonly peers: () => readonly string[];
  /** The read barrier of the cluster's log. */
  readonly readBarrier: () => Promise<unknown>;
  /** Whether this node takes writes although it knows no leader of the cluster. */
  readonly isCutOff: () => boolean;
  readonly onDefect: (error: unknown) => void;
}

export async function openDrops(context: DropsContext): Promise<Drops> {
  const stored: string[] = [];
  for await (const entries of context.store.scan(unconfirmedRange, { keysOnly: true }))
    stored.push(...entries.map(({ key }) => unconfirmedIdentityOf(key)));
  return new Drops(context, new UnconfirmedWrites(stored));
}

export class Drops {
  readonly #context: DropsContext;
  readonly #writes: UnconfirmedWrites;
  /** Notes on their way to the disk. */
  readonly #storing = new Map<string, Promise<void>>();
  readonly #timers = new Timers();
  #isConfirming = false;
  #isClosed = false;

  /** Use {@link openDrops}. */
  constructor(context: DropsContext, writes: UnconfirmedWrites) {
    this.#context = context;
    this.#writes = writes;
    context.inbox.answer(messages.dropAnnouncement, async (_, bytes) => {
      await this.#hear(Buffer.from(bytes).toString());
      return new Uint8Array();
    });
    context.inbox.answer(messages.dropQuestion, async (_, bytes) => {
      const identity = Buffer.from(bytes).toString();
      await context.readBarrier().catch((cause: unknown) => {
        throw asRefusal(cause);
      });
      if (!this.#isHere(identity) || this.isDue(identity))
        throw new PeerRefusal('the database is not here, or is being dropped');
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
    if (this.#writes.hasNotes && !this.#context.isCutOff())
      await within(this.#context.clock, closingMsMax, this.#confirm(this.#writes.beginRound()));
    this.#isClosed = true;
    this.#timers.cancelAll();
  }

  /** Whether the database is about to be dropped. */
  isDue(identity: string): boolean {
    return this.#writes.isClosed(identity);
  }

  /** Begins to store the note that a write will need. */
  expectWrite(identity: string): void {
    if (this.#writes.write(identity) === 'note') this.#note(identity);
  }

  /**
   * Resolves when a write that is stored may be acknowledged; undefined: at once.
   * @throws TercetError `not_found` when the database was dropped, `write_outcome_unknown`
   */
  acknowledge(identity: string): Promise<void> | undefined {
    const verdict = this.#isHere(identity) ? this.#writes.write(identity) : 'refuse';
    if (verdict === 'refuse') throw noDatabase();
    if (verdict === 'wait' && this.#isClosed) throw failure('write_outcome_unknown', 'The node is closing.');
    if (verdict === 'note') this.#note(identity);
    if (verdict === 'wait') return pause(this.#context.clock, pollMs).then(() => this.acknowledge(identity));
    const storing = this.#storing.get(identity);
    return storing && this.#noteOrAsk(identity, storing);
  }

  /**
   * A quorum may have stored a write although the disk of this node is silent or full. The write then needs no note if a peer finds
   * the database after a read barrier, because every drop comes after the write.
   */
  async #noteOrAsk(identity: string, storing: Promise<void>): Promise<void> {
    const { clock, peers, transport } = this.#context;
    const noted = storing.then(() => 'noted' as const);
    const ask = (peer: string) =>
      transport.request(peer, messages.dropQuestion.kind, Buffer.from(identity), { timeoutMs: answerMsMax });
    // The error of the disk is reported below, if no peer helps.
    const early = await within(
      clock,
      noteMsMax,
      noted.catch(() => undefined),
    );
    const outcome =
      early ??
      (await Promise.any([noted, ...peers().map(ask)]).catch(({ errors }: AggregateError) =>
        Promise.reject(onceBegun(errors[0])),
      ));
    if (outcome === 'noted') await this.acknowledge(identity);
  }

  /** Runs on the leader, before it logs the drop. */
  async announce(identity: string): Promise<void> {
    const { clock, peers, transport } = this.#context;
    const tell = (peer: string) =>
      transport
        .request(peer, messages.dropAnnouncement.kind, Buffer.from(identity), { timeoutMs: answerMsMax })
        .catch((error: unknown) => {
          // A node that has not heard the announcement decides by its notes.
          if (!(error instanceof PeerRequestError)) throw error;
        });
    await within(clock, answerMsMax, Promise.all([this.#hear(identity), ...peers().map(tell)]));
  }

  /** Ends the acknowledgements of a database that the log has dropped, and tells whether its replica has to stay. */
  mustKeep(identity: string): boolean {
    return this.#writes.drop(identity) === 'keep';
  }

  async #hear(identity: string): Promise<void> {
    this.#writes.announce(identity);
    this.#after(announcedMs, () => this.#writes.expire(identity));
    if (this.#writes.hasNote(identity)) await this.#confirm(this.#writes.beginRound());
  }

  #note(identity: string): void {
    const { peers, store } = this.#context;
    // The only node of a cluster hears every announcement.
    if (peers().length === 0) {
      this.#writes.withdraw(identity);
      return;
    }
    this.#confirmLater();
    const key = unconfirmedKey(identity);
    const storing = store.commit([{ kind: 'put', key, value: Uint8Array.of(1) }], withNextWrite);
    this.#storing.set(identity, storing);
    const end = (isDurable: boolean) => {
      if (this.#storing.get(identity) !== storing) return;
      this.#storing.delete(identity);
      if (!isDurable) this.#writes.withdraw(identity);
    };
    // A write that needs the note gets its error in `acknowledge`.
    storing.then(
      () => end(true),
      () => end(false),
    );
  }

  #confirmLater(): void {
    if (this.#isConfirming || !this.#writes.hasNotes) return;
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
        .map((identity): Operation => ({ kind: 'delete', key: unconfirmedKey(identity) }));
      if (gone.length > 0) await store.commit(gone, withNextWrite);
    } catch (cause) {
      // Without a leader, or with a disk that refuses, the notes stay. A note too many deletes nothing.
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
