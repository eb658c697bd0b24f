/**
 * The write path of a database whose content goes through a Raft log: the leader checks a write, logs it, and answers. Database
 * calls it for every write to a single-leader database, and to a multi-leader one within a region.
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

import { setImmediate as nextTick } from 'node:timers/promises';
import { keptBranchGenerationsMin } from '../../../core/document/graph/old-branches.ts';
import { failure, TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { idsLockedByTransaction } from '../../../core/replication/transaction.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { WriteWithIndex } from '../../../storage/database/admission/write-validator.ts';
import {
  idsToMergeAfterReplication,
  mergeReplicatedConflict,
} from '../../../storage/database/conflicts/in-batch-resolution.ts';
import type { Database } from '../../../storage/database/database.ts';
import { applyLocalDocumentUpdate } from '../../../storage/database/local-documents.ts';
import type {
  AckSettings,
  BlobReference,
  DocumentEdit,
  EditOutcome,
  PurgeOutcome,
  ReplicatedRevision,
} from '../../../storage/database/model.ts';
import type { DatabaseSettings } from '../../../storage/database/settings.ts';
import type { BlobPart } from '../../../storage/database/storage/blob-record.ts';
import type { BlobContent } from '../../../storage/database/storage/blobs.ts';
import {
  applyDocumentEdit,
  applyReplicatedRevision,
  endOfStemmedArrival,
} from '../../../storage/database/writing/apply-writes.ts';
import { applyDeposedLeaderRevision } from '../../../storage/database/writing/late-revision.ts';
import { applyPurgePlan, type PurgeRequest, planPurge } from '../../../storage/database/writing/purge.ts';
import {
  type MultiDocumentTransaction,
  type TransactionOutcome,
  tryTransactionInBatch,
} from '../../../storage/database/writing/transaction.ts';
import type { WriteBatch } from '../../../storage/database/writing/write-batch.ts';
import { takeUntilBatchFull } from '../../../storage/database/writing/write-batch-cost.ts';
import {
  type DatabaseWriteOptions,
  type DatabaseWritePath,
  type LocalDocumentUpdate,
  settingsForInsert,
} from '../../../storage/database/writing/write-path.ts';
import type { DatabaseRaftRef, RaftCommand, RaftLoggedRevision } from '../catalog/raft-commands.ts';
import {
  type CommandProposalResult,
  catalogWriteAckSettings,
  mayAckBeforeCommit,
  needsAcksBeyondCommit,
  type RaftCommandProposer,
  withAckOnlyAfterCommit,
} from './command-proposer.ts';
import { DocumentIdLocks } from './document-id-locks.ts';
import {
  LeaderEditBatcher,
  raftLoggedRevisionsOfWrites,
  splitByLogEntrySize,
  splitWritesIntoLogEntries,
  type ValidatedDocumentWrite,
} from './edit-batcher.ts';
import { captureRevisionsToLog, conflictTombstonesToLog, toRaftLoggedRevisions } from './logged-revision.ts';
import { findBlobsSweptElsewhere } from './swept-contents.ts';

/** A larger body gets an entry of its own: other edits in it would wait until the whole body is on the disks. */
const BATCHED_BODY_BYTES = 65_536;
/** The number of attachment chunks that go to the other nodes together. A few share an fsync, and need little memory. */
const CHUNKS_AT_ONCE = 8;

interface AnyWrite {
  readonly id: string;
  readonly body: Uint8Array;
}

/** Checks and logs as many of the first writes as a replica can apply in one batch, and reports their number first. */
type LogPart<Write> = (
  part: readonly WriteWithIndex<Write>[],
  onChecked: (count: number) => void,
) => Promise<ResultWithProposal<undefined>>;

interface ResultWithProposal<Result> {
  readonly result: Result;
  readonly logged: CommandProposalResult;
}

export interface RaftDatabaseWritePathContext {
  readonly database: Database;
  readonly reference: DatabaseRaftRef;
  readonly ack: () => AckSettings;
  readonly log: RaftCommandProposer;
  /** Takes edits to the leader, where this node does not lead. */
  readonly forward: (edits: readonly DocumentEdit[], options: DatabaseWriteOptions) => Promise<EditOutcome[]>;
  /** Stores attachments on this node before they are logged. */
  readonly local: DatabaseWritePath;
  /** Present for a multi-leader database, whose content goes through the log of its region. */
  readonly region?: {
    /** The identity of the database, which each command names. */
    readonly identity: string;
    /** The `_revs_limit` by which all replicas apply the next write. Undefined: the default. */
    readonly revisionsLimit: () => number | undefined;
    /** Whether every member of the region is known to follow an entry that says to forget old branches. */
    readonly mayForgetBranches: () => boolean;
    /** Settings are those of the cluster, not of the region. */
    readonly changeSettings: DatabaseWritePath['changeSettings'];
  };
  /** Answers a write only once it can be read here. Access rights must not lag behind an answer that a client got. */
  readonly acksAfterApply?: boolean;
}

export class RaftDatabaseWritePath implements DatabaseWritePath {
  readonly #context: RaftDatabaseWritePathContext;
  readonly #locks = new DocumentIdLocks();
  readonly #batcher: LeaderEditBatcher;

  constructor(context: RaftDatabaseWritePathContext) {
    this.#context = context;
    this.#batcher = new LeaderEditBatcher({
      locks: this.#locks,
      tenant: () => this.#tenant,
      check: (edits) => this.#checkEach(edits),
      log: (revisions, options, unlock) => this.#logEntry(revisions, options, unlock),
      barrier: () => context.log.barrier(),
      editUnbatched: async (edit, options) => (await this.#writeAll([edit], options, this.#checkEdit))[0]!,
    });
  }

  edit(edits: readonly DocumentEdit[], requested: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const { ack, database, forward, log } = this.#context;
    // A deposed leader would bring an uncommitted patch back, beside its retry.
    const options = edits[0]?.patch === undefined ? requested : withAckOnlyAfterCommit(ack(), requested);
    if (options.onBehalfOf !== undefined && !log.isLeading) return forward(edits, options);
    // A deposed leader may bring an earlier attempt back, and under `fields` that attempt then counts (late-revision.ts).
    // This throws for a deleted database, so it comes before the edit begins, whose rejection nobody would handle.
    const mayAttemptReturn = mayAckBeforeCommit(ack(), options) && database.fieldRules() !== undefined;
    const logging = this.#logSweptContents(edits, options);
    const editing = logging === undefined ? this.#edit(edits, options) : logging.then(() => this.#edit(edits, options));
    return mayAttemptReturn ? editing.then((outcomes) => outcomes.map(asOutcomeOfOneAttempt)) : editing;
  }

  #edit(edits: readonly DocumentEdit[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const [edit] = edits;
    if (edit === undefined || edits.length !== 1 || edit.body.length > BATCHED_BODY_BYTES)
      return this.#writeAll(edits, options, this.#checkEdit);
    return this.#batcher.edit(edit, options).then((outcome) => [outcome]);
  }

  readonly #checkEdit = (batch: WriteBatch, edit: DocumentEdit): ValidatedDocumentWrite => {
    const outcome = applyDocumentEdit(batch, edit, this.#settings());
    if (outcome.kind === 'failed') return { outcome, logged: [] };
    const ofRegion = this.#context.region !== undefined;
    const logged = toRaftLoggedRevisions(batch, edit.id, outcome.revision, undefined, ofRegion);
    return {
      outcome,
      logged: ofRegion ? logged : [...logged, ...conflictTombstonesToLog(edit, this.#settings().digest)],
    };
  };

  /** Checks edits in one batch, which is then thrown away. They are of different documents, so they do not affect each other. */
  #checkEach(edits: readonly DocumentEdit[]): (ValidatedDocumentWrite | Error)[] {
    this.#context.log.requireLeading();
    return this.#preview((batch) =>
      Array.from(takeUntilBatchFull(batch, edits), (edit) => {
        try {
          return this.#checkEdit(batch, edit);
        } catch (cause) {
          return cause instanceof Error ? cause : new Error(String(cause));
        }
      }),
    );
  }

  /** Checks writes without making them. A design document that is not applied yet may have to validate all later writes. */
  #preview<Result>(check: (batch: WriteBatch) => Result): Result {
    return this.#context.database.preview((batch) => {
      if (this.#locks.hasLockedDesignDocs) batch.expectValidationChange();
      return check(batch);
    });
  }

  #logEntry(
    revisions: readonly RaftLoggedRevision[],
    options: DatabaseWriteOptions,
    unlock: () => void,
  ): Promise<void> {
    const logging = async (): Promise<ResultWithProposal<undefined>> => {
      const ack = this.#context.ack();
      const command = this.#writeCommand(revisions, ack, options);
      return { result: undefined, logged: await this.#context.log.tryPropose([command], ack, options) };
    };
    return this.#unlockWhenApplied(logging(), unlock, this.#acknowledgedWhen);
  }

  #writeCommand(
    revisions: readonly RaftLoggedRevision[],
    ack: AckSettings,
    options: DatabaseWriteOptions,
  ): RaftCommand {
    const isToldEarly = mayAckBeforeCommit(ack, options) ? ({ isToldEarly: true } as const) : undefined;
    if (isToldEarly !== undefined && this.#context.region !== undefined)
      throw failure(
        'bad_request',
        'A majority of the region acknowledges writes to a multi-leader database: `ack=async` and `on_timeout=degrade` are for single-leader ones.',
      );
    const { reference: database, region } = this.#context;
    const command: RaftCommand = { kind: 'write', database, ...this.#identity, revisions, ...isToldEarly };
    const revisionsLimit = region?.revisionsLimit();
    const limited = revisionsLimit === undefined ? command : { ...command, revisionsLimit };
    return this.#forgetsBranches(revisions) ? { ...limited, forgetsBranches: true } : limited;
  }

  #forgetsBranches(revisions: readonly RaftLoggedRevision[]): boolean {
    const { database, region } = this.#context;
    if (region === undefined || !database.forgetsMergedBranches) return false;
    const isLarge = ({ id, path }: RaftLoggedRevision) =>
      path.start > keptBranchGenerationsMin && database.countRevisions(id) > database.revisionsLimit();
    return revisions.some(isLarge) && region.mayForgetBranches();
  }

  insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const check = (batch: WriteBatch, incoming: ReplicatedRevision): ValidatedDocumentWrite => {
      const settings = settingsForInsert(this.#settings(), options);
      const { lastSequence } = batch;
      const localFieldVersions = () =>
        incoming.marks === undefined ? undefined : batch.fieldVersionsOf(incoming.id, incoming.revision);
      const fieldVersionsBefore = localFieldVersions();
      const { outcome, keptBy } =
        options.onOvertaken === undefined
          ? { outcome: applyReplicatedRevision(batch, incoming, settings), keptBy: undefined }
          : applyDeposedLeaderRevision(batch, incoming, settings);
      // A revision that is known already need not be logged again, unless it lacked its field versions.
      const mustBeLogged =
        outcome.kind === 'written' &&
        (batch.lastSequence > lastSequence || localFieldVersions() !== fieldVersionsBefore);
      if (!mustBeLogged) return { outcome, logged: [] };
      if (keptBy !== undefined)
        options.onOvertaken?.({ id: incoming.id, revision: incoming.revision, keptBy: keptBy.revision });
      // An overtaken revision and its tombstone are in one entry, so that no node ever shows the revision without the tombstone.
      const toLog = [incoming, keptBy ?? endOfStemmedArrival(batch, incoming, settings)].filter(
        (each) => each !== undefined,
      );
      // In the cluster's log, tombstones end the other sides of a client's merge. A restored merge keeps its parents.
      // So does any merge under a rule that merges, or the leader would merge its sides again before the tombstones come.
      const namesParents =
        this.#context.region !== undefined || incoming.from === undefined || this.#context.database.mergesFields;
      return {
        outcome,
        logged: toLog.flatMap(({ id, revision, path }) =>
          toRaftLoggedRevisions(batch, id, revision, path, namesParents),
        ),
      };
    };
    const write = () => this.#writeAll(revisions, options, check, (batch, part) => this.#withMerges(batch, part));
    return this.#logSweptContents(revisions, options)?.then(write) ?? write();
  }

  /** Puts the merge of each document behind its last arrival, so that one entry has both. */
  #withMerges(batch: WriteBatch, part: readonly ValidatedDocumentWrite[]): readonly ValidatedDocumentWrite[] {
    const settings = this.#settings();
    const toLog = part.flatMap(({ logged, outcome }) => (logged.length > 0 ? outcome : []));
    const ids = new Set(idsToMergeAfterReplication(batch, toLog));
    const withMerge = ({ logged, outcome }: ValidatedDocumentWrite) => {
      const { id } = outcome;
      const isLast = logged.length > 0 && ids.delete(id);
      const merges = isLast ? captureRevisionsToLog(batch, id, () => mergeReplicatedConflict(batch, id, settings)) : [];
      return { outcome, logged: [...logged, ...merges] };
    };
    return part.toReversed().map(withMerge).reverse();
  }

  /** Keeps the invariants of replication/transaction.ts. */
  async transact(transaction: MultiDocumentTransaction, requested: DatabaseWriteOptions): Promise<TransactionOutcome> {
    const { ack, log } = this.#context;
    const { edits, reads } = transaction;
    const options = withAckOnlyAfterCommit(ack(), requested);
    const logging = this.#logSweptContents(edits, options);
    if (logging !== undefined) await logging;
    const editedIds = edits.map(({ id }) => id);
    const ids = idsLockedByTransaction(reads, editedIds);
    const bytes = edits.reduce((sum, { body }) => sum + body.length, 0);
    const attempt = async () => {
      const release = await log.acquireCapacity(bytes, ack(), options);
      return this.#locked(ids, () => this.#logTransaction(transaction, options), this.#acknowledgedWhen).finally(
        release,
      );
    };
    const first = edits.length === 0 ? undefined : await attempt();
    if (first?.kind === 'written' || first?.kind === 'repeated') return first;
    // No ids are locked during the barrier (4), so that the losers of a race share one round trip.
    await log.barrier();
    return attempt();
  }

  async #logTransaction(
    transaction: MultiDocumentTransaction,
    options: DatabaseWriteOptions,
  ): Promise<ResultWithProposal<TransactionOutcome>> {
    const { log, reference: database } = this.#context;
    const ack = this.#context.ack();
    const { result, revisions } = this.#preview((batch) => {
      const result = tryTransactionInBatch(batch, transaction, this.#settings());
      const made = result.kind === 'written' ? result.revisions : [];
      const revisions = made.flatMap((revision, at) =>
        toRaftLoggedRevisions(batch, transaction.edits[at]!.id, revision, undefined, false),
      );
      return { result, revisions };
    });
    // For a repetition, an empty entry shows which nodes have the earlier one.
    const needsEntry = revisions.length > 0 || (result.kind === 'repeated' && needsAcksBeyondCommit(ack, options));
    const commands: RaftCommand[] = needsEntry ? [{ kind: 'write', database, revisions, isTransaction: true }] : [];
    return { result, logged: await log.tryPropose(commands, ack, options) };
  }

  /** A deposed leader brings no purge back, so even with `async` one is acknowledged only once it is committed. */
  async purge(request: PurgeRequest, requested: DatabaseWriteOptions): Promise<PurgeOutcome> {
    const { ack, database, log } = this.#context;
    const isAsync = (requested.ack?.policy ?? ack().policy) === 'async';
    const options = isAsync ? withAckOnlyAfterCommit(ack(), requested) : requested;
    const { purges } = options;
    const logPurge = async () => {
      const { commands, result } = database.preview((batch) => {
        const settings = this.#settings();
        const plan = planPurge(batch, request, { digest: settings.digest, purges });
        const source = purges === undefined ? { timeMs: batch.latestTimeMs } : { purges: plan.purges };
        const command = this.#command({ kind: 'purge', request: [...plan.request], ...source });
        return {
          result: applyPurgePlan(batch, plan, settings),
          commands: source.purges?.length === 0 ? [] : [command],
        };
      });
      return { result, logged: await log.tryPropose(commands, ack(), options) };
    };
    // The stream compares revisions next. It must not take a purged one for known.
    return this.#locked([...new Set(purges?.map(({ id }) => id) ?? request.keys())], logPurge, 'applied');
  }

  async writeLocal(write: LocalDocumentUpdate, options: DatabaseWriteOptions): Promise<string> {
    const { database } = this.#context;
    const log = () => {
      const revision = database.preview((batch) => applyLocalDocumentUpdate(batch, database.batchContext, write));
      const command = this.#command({ kind: 'local', id: write.id, revision, body: write.body });
      return this.#propose(revision, command, options);
    };
    return this.#locked([`_local/${write.id}`], log, this.#acknowledgedWhen);
  }

  /** Uses the ack settings of the catalog: access rights must not be lost with a leader, even if documents may be. */
  async changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    if (this.#context.region !== undefined) return this.#context.region.changeSettings(change);
    const log = () =>
      this.#propose(undefined, this.#command({ kind: 'settings', change }), {}, catalogWriteAckSettings);
    await this.#locked(['_settings'], log, 'applied');
  }

  /** Stores the content here, then logs it in chunks. So it is on its way to the other nodes before a write names it. */
  async storeBlob(content: BlobContent, bytesMax: number, options: DatabaseWriteOptions): Promise<BlobReference> {
    this.#context.log.requireLeading();
    const reference = await this.#context.local.storeBlob(content, bytesMax, options);
    await this.#logBlob(reference.blob, options);
    return reference;
  }

  /** Whatever the policy of the database is, a record must not follow chunks that a change of leader may still take back. */
  async logBlobParts(parts: readonly BlobPart[]): Promise<void> {
    const { log } = this.#context;
    log.requireLeading();
    await this.#logContent(
      parts.map((part) => this.#command(part)),
      { ack: catalogWriteAckSettings },
    );
    await this.#expedited(log.whenApplied());
  }

  /**
   * Logs the contents again that writes take from replaced revisions, because other replicas may have swept them
   * (compaction-queue.ts). Undefined when the writes have no attachments.
   */
  #logSweptContents(
    writes: readonly (DocumentEdit | ReplicatedRevision)[],
    options: DatabaseWriteOptions,
  ): Promise<void> | undefined {
    if (writes.every(({ attachments }) => attachments.length === 0)) return undefined;
    const { database, log } = this.#context;
    const logAll = async () => {
      log.requireLeading();
      for (const blob of await findBlobsSweptElsewhere(database, writes)) await this.#logBlob(blob, options);
    };
    return logAll();
  }

  async #logBlob(blob: string, options: DatabaseWriteOptions): Promise<void> {
    const { database } = this.#context;
    const { bucket, chunkSet, count, digest, first, length } = database.blobs.chunksOf(blob);
    for (let from = first; from < count; from += CHUNKS_AT_ONCE) {
      const commands = Array.from({ length: Math.min(CHUNKS_AT_ONCE, count - from) }, (_, at) => {
        const index = from + at;
        return this.#command({ kind: 'chunk', chunkSet, index, bytes: database.blobs.chunk(chunkSet, index) });
      });
      await this.#logContent(commands, options);
    }
    await this.#logContent(
      [this.#command({ kind: 'blob', blob, digest, length, chunkSet, ...(bucket && { bucket }) })],
      options,
    );
  }

  /** Logs a part of a content. No document names it yet, so its loss means only that the document was not written. */
  async #logContent(commands: readonly RaftCommand[], { ack }: DatabaseWriteOptions): Promise<void> {
    const { log } = this.#context;
    const bytes = commands.reduce((sum, command) => sum + ('bytes' in command ? command.bytes.length : 0), 0);
    const release = await log.acquireCapacity(bytes, this.#context.ack(), { ack });
    const { failed } = await log.tryPropose(commands, this.#context.ack(), { ack }).finally(release);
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

  rework(id: string, work: (batch: WriteBatch) => void): Promise<void> {
    const log = async (): Promise<ResultWithProposal<undefined>> => {
      const revisions = this.#preview((batch) => captureRevisionsToLog(batch, id, () => work(batch)));
      const ack = this.#context.ack();
      const commands = revisions.length === 0 ? [] : [this.#writeCommand(revisions, ack, {})];
      return { result: undefined, logged: await this.#context.log.tryPropose(commands, ack, {}) };
    };
    return this.#locked([id], log, 'applied');
  }

  decidesHere(): boolean {
    return this.#context.log.isLeading;
  }

  whenCommitted(ids: readonly string[]): Promise<void> | undefined {
    const free = this.#locks.whenAllFree(ids);
    return free && this.#expedited(free);
  }

  async flush(): Promise<void> {
    await this.#context.log.barrier();
  }

  /** Makes the writes of one request, in their order. The second write of a document is checked against the result of the first. */
  async #writeAll<Write extends AnyWrite>(
    writes: readonly Write[],
    options: DatabaseWriteOptions,
    check: (batch: WriteBatch, write: Write) => ValidatedDocumentWrite,
    finish?: (batch: WriteBatch, part: readonly ValidatedDocumentWrite[]) => readonly ValidatedDocumentWrite[],
  ): Promise<EditOutcome[]> {
    const outcomes: EditOutcome[] = new Array(writes.length);
    const indexed = writes.map((write, index) => ({ write, index }));
    let isBegun = false;
    const logPart: LogPart<Write> = async (part, onChecked) => {
      const logged = await this.#logChecked(options, (batch) => {
        const some = Array.from(takeUntilBatchFull(batch, part), ({ index, write }) => {
          const checked = check(batch, write);
          outcomes[index] = checked.outcome;
          return checked;
        });
        onChecked(some.length);
        return finish?.(batch, some) ?? some;
      });
      isBegun ||= logged.isBegun;
      return { result: undefined, logged };
    };
    try {
      await this.#writeInParts(indexed, options, logPart);
      // A refusal needs proof that this node leads: a leader that was replaced without knowing would decide by old data.
      if (outcomes.some((outcome) => outcome.kind === 'failed')) await this.#context.log.barrier();
    } catch (cause) {
      throw isBegun ? toUnknownOutcomeError(cause) : cause;
    }
    return outcomes;
  }

  /**
   * Checks about one entry at a time, and lets other work run in between. A leader that checked a hundred thousand documents at
   * once would say nothing for so long that the others replaced it.
   */
  async #writeInParts<Write extends AnyWrite>(
    writes: Iterable<WriteWithIndex<Write>>,
    options: DatabaseWriteOptions,
    logPart: LogPart<Write>,
  ): Promise<void> {
    const { ack, log } = this.#context;
    const parts: Promise<void>[] = [];
    const unacknowledged = new Set<string>();
    let hasFailed = false;
    /** Resolves with the number of writes that are on their way, once the next ones may be checked. */
    const begin = async (part: readonly WriteWithIndex<Write>[]): Promise<number> => {
      if (parts.length > 0) await nextTick();
      const ids = [...new Set(part.map(({ write }) => write.id))];
      // A part that is not acknowledged keeps its locks. The request has to fail then, and must not wait for these locks.
      if (ids.some((id) => unacknowledged.has(id))) {
        await Promise.allSettled(parts);
        unacknowledged.clear();
      }
      for (const id of ids) unacknowledged.add(id);
      const bytes = part.reduce((sum, { write }) => sum + write.body.length, 0);
      // A write waits for capacity before it locks ids, so that no write waits for capacity while it holds an id.
      const release = await log.acquireCapacity(bytes, ack(), options);
      if (hasFailed) {
        release();
        return 0;
      }
      return new Promise((onChecked) => {
        const work = async () => {
          const pause = yieldIfTimeSliceOver(this.#tenant);
          if (pause !== undefined) await pause;
          return this.#ifLeading(() => logPart(part, onChecked));
        };
        const writing = this.#locked(ids, work, this.#acknowledgedWhen).finally(release);
        writing.catch(() => {
          hasFailed = true;
          onChecked(0);
        });
        parts.push(writing);
      });
    };
    for (const part of splitByLogEntrySize(writes, ({ write }) => [write])) {
      for (let at = 0; at < part.length && !hasFailed;) at += await begin(part.slice(at));
      if (hasFailed) break;
    }
    // The outcome of the request is known once the outcome of each part is known.
    await Promise.allSettled(parts);
    await Promise.all(parts);
  }

  #logChecked(
    options: DatabaseWriteOptions,
    check: (batch: WriteBatch) => readonly ValidatedDocumentWrite[],
  ): Promise<CommandProposalResult> {
    const checked = this.#preview(check);
    const toLog = checked.filter(({ logged }) => logged.length > 0);
    const ack = this.#context.ack();
    const commands = splitWritesIntoLogEntries(toLog).map((entry) =>
      this.#writeCommand(raftLoggedRevisionsOfWrites(entry), ack, options),
    );
    // The write is known already, so it is not logged again. An empty entry shows who has it: a node that has an entry has all
    // earlier ones.
    const isRepeated = toLog.length === 0 && checked.some(({ outcome }) => outcome.kind === 'written');
    if (isRepeated && needsAcksBeyondCommit(ack, options)) commands.push(this.#writeCommand([], ack, options));
    return this.#context.log.tryPropose(commands, ack, options);
  }

  async #propose<Result>(
    result: Result,
    command: RaftCommand,
    options: DatabaseWriteOptions,
    ack = this.#context.ack(),
  ): Promise<ResultWithProposal<Result>> {
    return { result, logged: await this.#context.log.tryPropose([command], ack, options) };
  }

  /** Holds ids while `work` checks and logs, and until the logged commands are applied, or never will be. */
  async #locked<Result>(
    ids: readonly string[],
    work: () => Promise<ResultWithProposal<Result>>,
    until: 'acknowledged' | 'applied' = 'acknowledged',
  ): Promise<Result> {
    const unlock = await this.#acquire(ids);
    return this.#unlockWhenApplied(this.#ifLeading(work), unlock, until);
  }

  async #unlockWhenApplied<Result>(
    logging: Promise<ResultWithProposal<Result>>,
    unlock: () => void,
    until: 'acknowledged' | 'applied',
  ): Promise<Result> {
    const outcome = await logging.catch((cause: unknown) => {
      unlock();
      throw cause;
    });
    // A write that was not acknowledged in time is in the log, too. No other write of its document may be checked until it is
    // applied.
    const unlocked = outcome.logged.applied.then(unlock);
    if (outcome.logged.failed !== undefined) throw outcome.logged.failed;
    if (until === 'applied') await this.#expedited(unlocked);
    return outcome.result;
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

  #command<Part extends { readonly kind: RaftCommand['kind'] }>(part: Part): RaftCommand {
    return { ...part, database: this.#context.reference, ...this.#identity } as unknown as RaftCommand;
  }

  get #tenant(): Tenant {
    return `database:${this.#context.database.name}`;
  }

  get #acknowledgedWhen(): 'acknowledged' | 'applied' {
    return this.#context.acksAfterApply === true ? 'applied' : 'acknowledged';
  }

  get #identity(): { readonly identity: string } | undefined {
    const { region } = this.#context;
    return region && { identity: region.identity };
  }

  #settings() {
    return this.#context.database.applySettings();
  }
}

function asOutcomeOfOneAttempt(outcome: EditOutcome): EditOutcome {
  if (outcome.kind !== 'failed' || !outcome.error.coversEarlierAttempts) return outcome;
  return { ...outcome, error: failure('conflict', outcome.error.reason) };
}
