/**
 * The leader's way of writes: check, log, answer.
 *
 *   edit ──► lock its ids ──► check against applied state ──► log the revisions it makes ──► acknowledged ──► client
 *                                                                                   └─► applied ──► unlock
 *
 * An id is locked until its write is applied. So the leader needs nothing but applied state for its checks, and `_rev` is a true
 * compare-and-set. A new leader first applies an entry of its own term: before that, its applied state may lack writes that an
 * earlier leader acknowledged.
 *
 * A write that is refused before it is logged definitely did not happen. If leadership is lost after that, the outcome is
 * unknown.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { idsToMerge, mergeArrived } from '../../database/conflicts/siblings.ts';
import type { Database } from '../../database/database.ts';
import { applyLocal } from '../../database/local-documents.ts';
import type {
  AckSettings,
  BlobReference,
  DocumentEdit,
  EditOutcome,
  PurgeOutcome,
  ReplicatedRevision,
} from '../../database/model.ts';
import type { DatabaseSettings } from '../../database/settings.ts';
import type { BlobContent } from '../../database/storage/blobs.ts';
import { applyEdit, applyReplicated } from '../../database/writing/apply.ts';
import { applyLate } from '../../database/writing/late-revision.ts';
import { purgeInTurn } from '../../database/writing/local-writes.ts';
import { type Transaction, type TransactionOutcome, tryTransaction } from '../../database/writing/transaction.ts';
import type { Turn } from '../../database/writing/turn.ts';
import { whileRoom } from '../../database/writing/turn-cost.ts';
import type { LocalWrite, WriteOptions, Writes } from '../../database/writing/writes.ts';
import { recentGenerations } from '../../document/graph/old-branches.ts';
import { failure, onceBegun, TercetError } from '../../errors/errors.ts';
import { lockedIds } from '../../replication/transaction.ts';
import { type Tenant, yieldIfDue } from '../../runtime/time-slices.ts';
import type { Command, DatabaseRef, LoggedRevision } from '../catalog/commands.ts';
import {
  type CommandLog,
  catalogAck,
  type Logged,
  tellsEarly,
  toldOnceCommitted,
  wantsMoreThanCommitted,
} from './command-log.ts';
import { type Checked, GatheredEdits, inEntries, inParts, revisionsOf } from './gathered-edits.ts';
import { IdLocks } from './id-locks.ts';
import { loggedEnds, loggedRevision, loggedWork } from './logged-revision.ts';

/** A larger body gets an entry of its own: other edits in it would wait until the whole body is on the disks. */
const GATHERED_BODY_BYTES = 65_536;
/** The number of attachment chunks that go to the other nodes together. A few share an fsync, and need little memory. */
const CHUNKS_AT_ONCE = 8;

interface AnyWrite {
  readonly id: string;
  readonly body: Uint8Array;
}

/** A write with its place in the request. */
interface Placed<Write> {
  readonly write: Write;
  readonly place: number;
}

/** Checks and logs as many of the first writes as a replica can apply in one turn. It tells their number before they are logged. */
type LogPart<Write> = (
  part: readonly Placed<Write>[],
  onChecked: (count: number) => void,
) => Promise<Worked<undefined>>;

interface Worked<Result> {
  readonly result: Result;
  readonly logged: Logged;
}

export interface LoggedWritesContext {
  readonly database: Database;
  readonly reference: DatabaseRef;
  readonly ack: () => AckSettings;
  readonly log: CommandLog;
  /** Takes edits to the leader, where this node does not lead. */
  readonly forward: (edits: readonly DocumentEdit[], options: WriteOptions) => Promise<EditOutcome[]>;
  /** Stores attachments on this node before they are logged. */
  readonly local: Writes;
  /** Present for a multi-leader database, whose content goes through the log of its region. */
  readonly region?: {
    /** The identity of the database, which each command names. */
    readonly identity: string;
    /** The `_revs_limit` by which all replicas apply the next write. Undefined: the default. */
    readonly revisionsLimit: () => number | undefined;
    /** Whether every member of the region is known to follow an entry that says to forget old branches. */
    readonly mayForgetBranches: () => boolean;
    /** Settings are those of the cluster, not of the region. */
    readonly changeSettings: Writes['changeSettings'];
  };
  /** Answers a write only once it can be read here. Access rights must not lag behind an answer that a client got. */
  readonly tellsApplied?: boolean;
}

export class LoggedWrites implements Writes {
  readonly #context: LoggedWritesContext;
  readonly #locks = new IdLocks();
  readonly #gathered: GatheredEdits;

  constructor(context: LoggedWritesContext) {
    this.#context = context;
    this.#gathered = new GatheredEdits({
      locks: this.#locks,
      tenant: () => this.#tenant,
      check: (edits) => this.#checkEach(edits),
      log: (revisions, options, unlock) => this.#logEntry(revisions, options, unlock),
      barrier: () => context.log.barrier(),
      alone: async (edit, options) => (await this.#writeAll([edit], options, this.#checkEdit))[0]!,
    });
  }

  edit(edits: readonly DocumentEdit[], options: WriteOptions): Promise<EditOutcome[]> {
    const { forward, log } = this.#context;
    if (options.onBehalfOf !== undefined && !log.isLeading) return forward(edits, options);
    const [edit] = edits;
    if (edit === undefined || edits.length !== 1 || edit.body.length > GATHERED_BODY_BYTES)
      return this.#writeAll(edits, options, this.#checkEdit);
    return this.#gathered.edit(edit, options).then((outcome) => [outcome]);
  }

  readonly #checkEdit = (turn: Turn, edit: DocumentEdit): Checked => {
    const outcome = applyEdit(turn, edit, this.#settings());
    if (outcome.kind === 'failed') return { outcome, logged: [] };
    const ofRegion = this.#context.region !== undefined;
    const logged = loggedRevision(turn, edit.id, outcome.revision, undefined, ofRegion);
    return { outcome, logged: ofRegion ? logged : [...logged, ...loggedEnds(edit, this.#settings().digest)] };
  };

  /**
   * Checks edits on one turn, which is then thrown away. They are of different documents, so they do not affect each other.
   */
  #checkEach(edits: readonly DocumentEdit[]): (Checked | Error)[] {
    this.#context.log.requireLeading();
    return this.#preview((turn) =>
      Array.from(whileRoom(turn, edits), (edit) => {
        try {
          return this.#checkEdit(turn, edit);
        } catch (cause) {
          return cause instanceof Error ? cause : new Error(String(cause));
        }
      }),
    );
  }

  /**
   * Checks writes without making them. A design document that is not applied yet may have a say in each write that is logged
   * behind it.
   */
  #preview<Result>(check: (turn: Turn) => Result): Result {
    return this.#context.database.preview((turn) => {
      if (this.#locks.holdDesigns) turn.expectOtherFunctions();
      return check(turn);
    });
  }

  async #logEntry(revisions: readonly LoggedRevision[], options: WriteOptions, unlock: () => void): Promise<void> {
    const logging = async (): Promise<Logged> => {
      const ack = this.#context.ack();
      return this.#context.log.tryLog([this.#writeCommand(revisions, ack, options)], ack, options);
    };
    const { applied, failed } = await logging().catch((cause: unknown) => {
      unlock();
      throw cause;
    });
    // A write that was not acknowledged in time is in the log, too. No other write of its document may be checked until it is
    // applied.
    const settled = applied.then(unlock);
    if (failed !== undefined) throw failed;
    if (this.#context.tellsApplied === true) await this.#expedited(settled);
  }

  #writeCommand(revisions: readonly LoggedRevision[], ack: AckSettings, options: WriteOptions): Command {
    const isToldEarly = tellsEarly(ack, options) ? ({ isToldEarly: true } as const) : undefined;
    if (isToldEarly !== undefined && this.#context.region !== undefined)
      throw failure(
        'bad_request',
        'A majority of the region acknowledges writes to a multi-leader database: `ack=async` and `on_timeout=degrade` are for single-leader ones.',
      );
    const { reference: database, region } = this.#context;
    const command: Command = { kind: 'write', database, ...this.#identity, revisions, ...isToldEarly };
    const revisionsLimit = region?.revisionsLimit();
    const limited = revisionsLimit === undefined ? command : { ...command, revisionsLimit };
    return this.#forgetsBranches(revisions) ? { ...limited, forgetsBranches: true } : limited;
  }

  #forgetsBranches(revisions: readonly LoggedRevision[]): boolean {
    const { database, region } = this.#context;
    if (region === undefined || !database.hasRule) return false;
    const isLarge = ({ id, path }: LoggedRevision) =>
      path.start > recentGenerations && database.countRevisions(id) > database.revisionsLimit();
    return revisions.some(isLarge) && region.mayForgetBranches();
  }

  insert(revisions: readonly ReplicatedRevision[], options: WriteOptions): Promise<EditOutcome[]> {
    const check = (turn: Turn, arrival: ReplicatedRevision): Checked => {
      const { lastSequence } = turn;
      const marksHere = () => (arrival.marks === undefined ? undefined : turn.marks(arrival.id, arrival.revision));
      const marksBefore = marksHere();
      const { outcome, keptBy } =
        options.onOvertaken === undefined
          ? { outcome: applyReplicated(turn, arrival, this.#settings()), keptBy: undefined }
          : applyLate(turn, arrival, this.#settings());
      // A revision that is known already need not be logged again, unless it lacked its marks.
      const isNews = outcome.kind === 'written' && (turn.lastSequence > lastSequence || marksHere() !== marksBefore);
      if (!isNews) return { outcome, logged: [] };
      if (keptBy !== undefined)
        options.onOvertaken?.({ id: arrival.id, revision: arrival.revision, keptBy: keptBy.revision });
      // An overtaken revision and its tombstone are in one entry, so that no node ever shows the revision without the tombstone.
      const news = keptBy === undefined ? [arrival] : [arrival, keptBy];
      // In the cluster's log, tombstones end the other sides of a client's merge. A restored merge keeps its parents.
      const namesParents = this.#context.region !== undefined || arrival.from === undefined;
      return {
        outcome,
        logged: news.flatMap(({ id, revision, path }) => loggedRevision(turn, id, revision, path, namesParents)),
      };
    };
    return this.#writeAll(revisions, options, check, (turn, part) => this.#withMerges(turn, part));
  }

  /** Puts the merge of each document behind its last arrival, so that one entry has both. */
  #withMerges(turn: Turn, part: readonly Checked[]): readonly Checked[] {
    if (this.#context.region === undefined) return part;
    const settings = this.#settings();
    const news = part.flatMap(({ logged, outcome }) => (logged.length > 0 ? outcome : []));
    const ids = new Set(idsToMerge(turn, news));
    const withMerge = ({ logged, outcome }: Checked) => {
      const { id } = outcome;
      const isLast = logged.length > 0 && ids.delete(id);
      const merges = isLast ? loggedWork(turn, id, () => mergeArrived(turn, id, settings)) : [];
      return { outcome, logged: [...logged, ...merges] };
    };
    return part.toReversed().map(withMerge).reverse();
  }

  /** Keeps the invariants of replication/transaction.ts. */
  async transact(transaction: Transaction, wished: WriteOptions): Promise<TransactionOutcome> {
    const { ack, log } = this.#context;
    const { edits, reads } = transaction;
    const options = toldOnceCommitted(ack(), wished);
    const ids = lockedIds(
      reads,
      edits.map(({ id }) => id),
    );
    const bytes = edits.reduce((sum, { body }) => sum + body.length, 0);
    const attempt = async () => {
      const leave = await log.roomFor(bytes, ack(), options);
      return this.#locked(ids, () => this.#logTransaction(transaction, options), this.#answeredWhen).finally(leave);
    };
    const first = edits.length === 0 ? undefined : await attempt();
    if (first?.kind === 'written' || first?.kind === 'repeated') return first;
    // No ids are locked during the barrier (4), so that the losers of a race share one round trip.
    await log.barrier();
    return attempt();
  }

  async #logTransaction(transaction: Transaction, options: WriteOptions): Promise<Worked<TransactionOutcome>> {
    const { log, reference: database } = this.#context;
    const ack = this.#context.ack();
    const { result, revisions } = this.#preview((turn) => {
      const result = tryTransaction(turn, transaction, this.#settings());
      const made = result.kind === 'written' ? result.revisions : [];
      const revisions = made.flatMap((revision, at) =>
        loggedRevision(turn, transaction.edits[at]!.id, revision, undefined, false),
      );
      return { result, revisions };
    });
    // For a repetition, an empty entry shows which nodes have the earlier one.
    const needsEntry = revisions.length > 0 || (result.kind === 'repeated' && wantsMoreThanCommitted(ack, options));
    const commands: Command[] = needsEntry ? [{ kind: 'write', database, revisions, isTransaction: true }] : [];
    return { result, logged: await log.tryLog(commands, ack, options) };
  }

  async purge(request: ReadonlyMap<string, readonly string[]>, options: WriteOptions): Promise<PurgeOutcome> {
    return this.#locked([...request.keys()], async () => {
      const { database } = this.#context;
      const purged = database.preview((turn) => purgeInTurn(turn, request, database.inTurn));
      const logged = this.#command({ kind: 'purge', request: [...request] });
      return {
        result: purged,
        logged: await this.#context.log.tryLog([logged], this.#context.ack(), options),
      };
    });
  }

  async writeLocal(write: LocalWrite, options: WriteOptions): Promise<string> {
    const log = async (): Promise<Worked<string>> => {
      const { database } = this.#context;
      const revision = database.preview((turn) => applyLocal(turn, database.inTurn, write));
      const logged = this.#command({ kind: 'local', id: write.id, revision, body: write.body });
      return {
        result: revision,
        logged: await this.#context.log.tryLog([logged], this.#context.ack(), options),
      };
    };
    return this.#locked([`_local/${write.id}`], log, this.#answeredWhen);
  }

  /**
   * Settings use the ack settings of the catalog. Access rights must not be lost with a leader, even if documents of the database
   * may be.
   */
  async changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    if (this.#context.region !== undefined) return this.#context.region.changeSettings(change);
    await this.#locked(
      ['_settings'],
      async () => {
        const logged = this.#command({ kind: 'settings', change });
        return { result: undefined, logged: await this.#context.log.tryLog([logged], catalogAck, {}) };
      },
      'applied',
    );
  }

  /** Stores the content here, then logs it in chunks. So it is on its way to the other nodes before a write names it. */
  async storeBlob(content: BlobContent, bytesMax: number, options: WriteOptions): Promise<BlobReference> {
    this.#context.log.requireLeading();
    const { database, local } = this.#context;
    const reference = await local.storeBlob(content, bytesMax, options);
    const { chunkSet, count } = database.blobs.chunksOf(reference.blob);
    for (let from = 0; from < count; from += CHUNKS_AT_ONCE) {
      const commands = Array.from({ length: Math.min(CHUNKS_AT_ONCE, count - from) }, (_, at) => {
        const index = from + at;
        return this.#command({
          kind: 'chunk',
          chunkSet,
          index,
          bytes: database.blobs.chunk(chunkSet, index),
        });
      });
      await this.#logContent(commands, options);
    }
    await this.#logContent([this.#command({ kind: 'blob', ...reference, chunkSet })], options);
    return reference;
  }

  /** Logs a part of a content. No document names it yet, so its loss means only that the document was not written. */
  async #logContent(commands: readonly Command[], { ack }: WriteOptions): Promise<void> {
    const { log } = this.#context;
    const bytes = commands.reduce((sum, command) => sum + ('bytes' in command ? command.bytes.length : 0), 0);
    const leave = await log.roomFor(bytes, this.#context.ack(), { ack });
    const { failed } = await log.tryLog(commands, this.#context.ack(), { ack }).finally(leave);
    if (failed === undefined) return;
    if (!(failed instanceof TercetError) || failed.writeOutcome === 'did_not_happen') throw failed;
    const why = 'The content of an attachment was not acknowledged in time';
    throw failure('service_unavailable', `${why}; its document was not written.`);
  }

  /**
   * Waits until the last write of a document can be read, and until this node has confirmed that it leads. A leader that was
   * replaced may not know it, and has no locks any more.
   */
  async readable(id: string): Promise<void> {
    const free = this.#locks.whenFree(id);
    if (free !== undefined) await this.#expedited(free);
    this.#context.log.requireLeading();
    await this.#context.log.barrier();
  }

  rework(id: string, work: (turn: Turn) => void): Promise<void> {
    const log = async (): Promise<Worked<undefined>> => {
      const revisions = this.#preview((turn) => loggedWork(turn, id, () => work(turn)));
      const ack = this.#context.ack();
      const commands = revisions.length === 0 ? [] : [this.#writeCommand(revisions, ack, {})];
      return { result: undefined, logged: await this.#context.log.tryLog(commands, ack, {}) };
    };
    return this.#locked([id], log, 'applied');
  }

  decidesHere(): boolean {
    return this.#context.log.isLeading;
  }

  settled(ids: readonly string[]): Promise<void> | undefined {
    const free = this.#locks.whenAllFree(ids);
    return free && this.#expedited(free);
  }

  async flush(): Promise<void> {
    await this.#context.log.barrier();
  }

  /** Makes the writes of one request, in their order. The second write of a document is checked against the result of the first. */
  async #writeAll<Write extends AnyWrite>(
    writes: readonly Write[],
    options: WriteOptions,
    check: (turn: Turn, write: Write) => Checked,
    finish?: (turn: Turn, part: readonly Checked[]) => readonly Checked[],
  ): Promise<EditOutcome[]> {
    const outcomes: EditOutcome[] = new Array(writes.length);
    const placed = writes.map((write, place) => ({ write, place }));
    let isBegun = false;
    const logPart: LogPart<Write> = async (part, onChecked) => {
      const logged = await this.#logChecked(options, (turn) => {
        const some = Array.from(whileRoom(turn, part), ({ place, write }) => {
          const checked = check(turn, write);
          outcomes[place] = checked.outcome;
          return checked;
        });
        onChecked(some.length);
        return finish?.(turn, some) ?? some;
      });
      isBegun ||= logged.isBegun;
      return { result: undefined, logged };
    };
    try {
      await this.#inTurns(placed, options, logPart);
      // A refusal needs proof that this node leads: a leader that was replaced without knowing would judge by old data.
      if (outcomes.some((outcome) => outcome.kind === 'failed')) await this.#context.log.barrier();
    } catch (cause) {
      throw isBegun ? onceBegun(cause) : cause;
    }
    return outcomes;
  }

  /**
   * Checks about one entry at a time, and lets other work run in between. A leader that checked a hundred thousand documents at
   * once would say nothing for so long that the others replaced it.
   */
  async #inTurns<Write extends AnyWrite>(
    writes: Iterable<Placed<Write>>,
    options: WriteOptions,
    logPart: LogPart<Write>,
  ): Promise<void> {
    const { ack, log } = this.#context;
    const parts: Promise<void>[] = [];
    const unacknowledged = new Set<string>();
    let hasFailed = false;
    /** Resolves with the number of writes that are on their way, once the next ones may be checked. */
    const begin = async (part: readonly Placed<Write>[]): Promise<number> => {
      if (parts.length > 0) await nextTurn();
      const ids = [...new Set(part.map(({ write }) => write.id))];
      // A part that is not acknowledged keeps its locks. The request has to fail then, and must not wait for these locks.
      if (ids.some((id) => unacknowledged.has(id))) {
        await Promise.allSettled(parts);
        unacknowledged.clear();
      }
      for (const id of ids) unacknowledged.add(id);
      const bytes = part.reduce((sum, { write }) => sum + write.body.length, 0);
      // A write waits for room before it locks ids, so that no write waits for room while it holds an id.
      const leave = await log.roomFor(bytes, ack(), options);
      if (hasFailed) {
        leave();
        return 0;
      }
      return new Promise((onChecked) => {
        const work = async () => {
          const pause = yieldIfDue(this.#tenant);
          if (pause !== undefined) await pause;
          return this.#ifLeading(() => logPart(part, onChecked));
        };
        const writing = this.#locked(ids, work, this.#answeredWhen).finally(leave);
        writing.catch(() => {
          hasFailed = true;
          onChecked(0);
        });
        parts.push(writing);
      });
    };
    for (const part of inParts(writes, ({ write }) => [write])) {
      for (let at = 0; at < part.length && !hasFailed; ) at += await begin(part.slice(at));
      if (hasFailed) break;
    }
    // The outcome of the request is known once the outcome of each part is known.
    await Promise.allSettled(parts);
    await Promise.all(parts);
  }

  #logChecked(options: WriteOptions, check: (turn: Turn) => readonly Checked[]): Promise<Logged> {
    const checked = this.#preview(check);
    const news = checked.filter(({ logged }) => logged.length > 0);
    const ack = this.#context.ack();
    const commands = inEntries(news).map((entry) => this.#writeCommand(revisionsOf(entry), ack, options));
    // The write is known already, so it is not logged again. An empty entry shows who has it: a node that has an entry has all
    // earlier ones.
    const isRepeated = news.length === 0 && checked.some(({ outcome }) => outcome.kind === 'written');
    if (isRepeated && wantsMoreThanCommitted(ack, options)) commands.push(this.#writeCommand([], ack, options));
    return this.#context.log.tryLog(commands, ack, options);
  }

  /** Holds ids while `work` checks and logs, and until the logged commands are applied, or never will be. */
  async #locked<Result>(
    ids: readonly string[],
    work: () => Promise<Worked<Result>>,
    until: 'acknowledged' | 'applied' = 'acknowledged',
  ): Promise<Result> {
    const unlock = await this.#acquire(ids);
    const worked = await this.#ifLeading(work).catch((cause: unknown) => {
      unlock();
      throw cause;
    });
    // A write that was not acknowledged in time is in the log, too. No other write of its document may be checked until it is
    // applied.
    const settled = worked.logged.applied.then(unlock);
    if (worked.logged.failed !== undefined) throw worked.logged.failed;
    if (until === 'applied') await this.#expedited(settled);
    return worked.result;
  }

  #acquire(ids: readonly string[]): Promise<() => void> {
    const isFree = this.#locks.areFree(ids);
    const unlock = this.#locks.acquire(ids);
    return isFree ? unlock : this.#expedited(unlock);
  }

  /** Waits for a promise that depends on applied entries, and makes the group apply them as soon as it can. */
  async #expedited<Result>(result: Promise<Result>): Promise<Result> {
    const done = this.#context.log.expedite();
    return result.finally(done);
  }

  async #ifLeading<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#context.log.requireLeading();
    return work();
  }

  #command<Part extends { readonly kind: Command['kind'] }>(part: Part): Command {
    return { ...part, database: this.#context.reference, ...this.#identity } as unknown as Command;
  }

  get #tenant(): Tenant {
    return `database:${this.#context.database.name}`;
  }

  get #answeredWhen(): 'acknowledged' | 'applied' {
    return this.#context.tellsApplied === true ? 'applied' : 'acknowledged';
  }

  get #identity(): { readonly identity: string } | undefined {
    const { region } = this.#context;
    return region && { identity: region.identity };
  }

  #settings() {
    return this.#context.database.applySettings();
  }
}
