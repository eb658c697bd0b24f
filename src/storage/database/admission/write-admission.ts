/**
 * Admission control for the writes of one database. `Database` sends each write through here on its way to the write
 * path (writing/write-path.ts). A shared text gets its CRDT state first, then the `validate_doc_update` functions check
 * the write, and then it has to fit into the storage quota.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { QuotaUsage } from '../../../core/overview/refusals.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import type { Database } from '../database.ts';
import type { DesignDocumentText, DocumentEdit, EditOutcome, ReplicatedRevision, WriteUserContext } from '../model.ts';
import { attachCrdtPreparerToEdits, CrdtStatePreparer } from '../text/crdt-state-preparer.ts';
import type { MultiDocumentTransaction } from '../writing/transaction.ts';
import { isRetryAfterValidation } from '../writing/validation-pending.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import type { DatabaseWriteOptions, DatabaseWritePath, LocalDocumentUpdate } from '../writing/write-path.ts';
import { insertWithGuardedTombstones } from './ends-of-sides.ts';
import { ReplicatedWriteReviewer } from './replicated-write-reviewer.ts';
import { StorageQuota, type StorageQuotaReservation } from './storage-quota.ts';
import { validationInputForEdit, validationInputForReplicatedWrite } from './validation-input.ts';
import { type WriteReview, WriteValidator } from './write-validator.ts';

export class WriteAdmissionControl {
  readonly validator: WriteValidator;
  readonly #context: ServerDatabaseContext;
  readonly #database: Database;
  readonly #writePath: DatabaseWritePath;
  #quota: StorageQuota | undefined;

  constructor(
    context: ServerDatabaseContext,
    database: Database,
    writePath: DatabaseWritePath,
    designs: readonly DesignDocumentText[],
  ) {
    this.validator = new WriteValidator(context, database, designs);
    this.#context = context;
    this.#database = database;
    this.#writePath = writePath;
  }

  edit(edits: readonly DocumentEdit[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    if (edits.length !== 1 || this.#database.hasValidation) return this.#editValidated(edits, options);
    // Nearly every single edit needs neither a function nor a thread, and its batch tells if it does.
    return this.#withinQuota(edits, options, (fitting) => this.#writePath.edit(fitting, options)).then((outcomes) =>
      isRetryAfterValidation(outcomes[0]!) ? this.#editValidated(edits, options) : outcomes,
    );
  }

  #editValidated(edits: readonly DocumentEdit[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const states = new CrdtStatePreparer(this.#context.name);
    return this.validator.write(attachCrdtPreparerToEdits(edits, states), {
      buildInput: this.#buildValidationInput,
      write: (validated) => this.#withinQuota(validated, options, (fitting) => this.#writePath.edit(fitting, options)),
      whenCommitted: (ids) =>
        states.areWanted
          ? states.prepare(ids).then(() => this.#writePath.whenCommitted?.(ids))
          : this.#writePath.whenCommitted?.(ids),
    });
  }

  async transact(transaction: MultiDocumentTransaction, options: DatabaseWriteOptions): Promise<readonly RevisionId[]> {
    const transact = this.#writePath.transact?.bind(this.#writePath);
    if (transact === undefined) throw failure('bad_request', 'A transaction needs a single-leader database.');
    const states = new CrdtStatePreparer(this.#context.name);
    const [edits, reads] = [[...attachCrdtPreparerToEdits(transaction.edits, states)], transaction.reads];
    // One round is enough, unless a design document changes in between, or a text needs its state.
    for (let isAgain = false; ; isAgain = true) {
      if (isAgain || this.#database.hasValidation) await this.#writePath.whenCommitted?.(edits.map(({ id }) => id));
      const { validated, refusal } = await this.validator.validateAll(edits, this.#buildValidationInput);
      const write = () => transact({ edits: validated, reads }, options);
      options.quota?.unreserve();
      const outcome = await (this.#quotaFor(edits[0]?.author)?.writeAllOrNone(validated, write) ?? write());
      // Without the states, a transaction cannot tell whether it was made before.
      if (outcome.kind !== 'written' && states.areWanted) {
        await states.prepare(edits.map(({ id }) => id));
        continue;
      }
      if (outcome.kind === 'failed') throw outcome.error;
      if (outcome.kind !== 'validation_pending') return outcome.revisions;
      // A conflict goes before a refusal, because the client may write something else once it has read again.
      if (refusal === undefined) continue;
      this.validator.recordRefusal({ id: refusal.id, author: edits[0]?.author }, refusal.error);
      throw refusal.error;
    }
  }

  /** The outcomes name their revisions, and may have another order. */
  insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const insert = async (some: readonly ReplicatedRevision[]) =>
      (await this.#insertReviewed(some, options)).map((outcome, at) =>
        outcome.kind === 'failed' ? { ...outcome, revision: some[at]!.revision } : outcome,
      );
    // Nodes, and a client that coordinates a quorum, copy the tombstones that another replica has taken.
    const isCopy = revisions[0]?.author === undefined || options.coordinator === 'client';
    if (isCopy || !revisions.some(({ deleted }) => deleted)) return insert(revisions);
    return insertWithGuardedTombstones(revisions, insert);
  }

  #insertReviewed(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    const database = this.#database;
    const needsReview = database.resolver() !== 'last-write-wins' && revisions.some(({ author }) => author);
    if (!needsReview) return this.#insertValidated(revisions, options);
    return new ReplicatedWriteReviewer(database, {
      write: (round, review) => this.#insertValidated(round, options, review),
      whenDesignsCommitted: () => this.#writePath.whenCommitted?.([]),
    }).write(revisions);
  }

  #insertValidated(
    revisions: readonly ReplicatedRevision[],
    options: DatabaseWriteOptions,
    review?: WriteReview<ReplicatedRevision>,
  ): Promise<EditOutcome[]> {
    return this.validator.write(revisions, {
      review,
      buildInput: validationInputForReplicatedWrite,
      write: (validated) =>
        this.#withinQuota(validated, options, (fitting) => this.#writePath.insert(fitting, options)),
      whenCommitted: (ids) => this.#writePath.whenCommitted?.(ids),
    });
  }

  writeLocal(local: LocalDocumentUpdate, options: DatabaseWriteOptions): Promise<string> {
    const write = () => this.#writePath.writeLocal(local, options);
    const change = { id: local.id, body: local.body, author: options.author, isOfReader: options.isOfReader === true };
    return this.#quotaFor(options.author)?.writeLocalIfFits(change, write) ?? write();
  }

  async refusalOf(edit: DocumentEdit): Promise<TercetError | undefined> {
    const states = new CrdtStatePreparer(this.#context.name);
    for (;;) {
      const { refusal } = await this.validator.validateAll<DocumentEdit>(
        [{ ...edit, states }],
        this.#buildValidationInput,
      );
      if (!states.areWanted) return refusal?.error ?? states.refusal;
      await states.prepare([edit.id]);
    }
  }

  readonly #buildValidationInput = (batch: WriteBatch, edit: DocumentEdit) =>
    validationInputForEdit(batch, edit, this.#database.applySettings());

  /** Reserves quota for the attachment contents of a user's request. Undefined: there is no size, or another node decides on writes. */
  openQuotaReservation(): StorageQuotaReservation | undefined {
    return this.#writePath.decidesHere?.() === false ? undefined : this.#quotaIfLimited()?.openReservation();
  }

  /** See StorageQuota.indexBytesMax. Undefined: indexes may have any size. */
  indexBytesMax(options: { readonly isAnew: boolean }): Promise<number> | undefined {
    return this.#quotaIfLimited()?.indexBytesMax(options);
  }

  /** See StorageQuota.usage. Undefined: the database may have any size. */
  quotaUsage(): Promise<QuotaUsage> | undefined {
    return this.#quotaIfLimited()?.usage();
  }

  /** The writes of one call have one author. */
  #withinQuota<Write extends DocumentEdit | ReplicatedRevision>(
    writes: readonly Write[],
    { quota }: DatabaseWriteOptions,
    write: (fitting: readonly Write[]) => Promise<EditOutcome[]>,
  ): Promise<EditOutcome[]> {
    quota?.unreserve();
    return this.#quotaFor(writes[0]?.author)?.writeThoseThatFit(writes, write) ?? write(writes);
  }

  #quotaFor(author: WriteUserContext | undefined): StorageQuota | undefined {
    return author === undefined || author.isAdmin ? undefined : this.#quotaIfLimited();
  }

  /** See RecentDeletions.beginDay. */
  beginQuotaDay(): StoreOperation | undefined {
    return this.#quotaIfLimited()?.deletions.beginDay();
  }

  /** A quota that was removed may come back, so its count goes on. */
  recordStoredBytes(bytes: () => number): void {
    if (!this.#database.isRetired) (this.#quota ?? this.#quotaIfLimited())?.recordStored(bytes());
  }

  async idle(): Promise<void> {
    await this.#quota?.idle();
  }

  #quotaIfLimited(): StorageQuota | undefined {
    if (this.#database.bytesMax === undefined) return undefined;
    this.#quota ??= new StorageQuota(this.#context, {
      database: this.#database,
      whenCommitted: (ids) => this.#writePath.whenCommitted?.(ids),
    });
    return this.#quota;
  }
}
