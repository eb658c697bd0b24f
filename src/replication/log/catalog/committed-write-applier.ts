/**
 * Applies a run of committed writes from a Raft log to the databases, for the state machines of the cluster and of a region.
 * Consecutive writes of one database become one write batch, or several if they cost too much for one. Attachments go to the disk
 * together, before the writes that may name them.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { putLocalDocument } from '../../../storage/database/local-documents.ts';
import type { AttachmentEdit, EditOutcome, ReplicatedRevision } from '../../../storage/database/model.ts';
import { applyReplicatedRevision, type RevisionWriteSettings } from '../../../storage/database/writing/apply-writes.ts';
import { applyDatabaseSettingsChange } from '../../../storage/database/writing/local-store-write-path.ts';
import { applyPurgePlan, planPurge } from '../../../storage/database/writing/purge.ts';
import type { WriteBatch } from '../../../storage/database/writing/write-batch.ts';
import { processInWriteBatches, takeUntilBatchFull } from '../../../storage/database/writing/write-batch-cost.ts';
import type { KeyValueStore, StoreCommitOptions } from '../../../storage/store/store.ts';
import type { LogPosition } from '../group/raft/log-entry.ts';
import { UnappliableLogEntryError } from '../group/state-machine.ts';
import type { AppliedLogIndexTracker } from './applied-index-tracker.ts';
import type { DatabaseRaftRef, RaftCommand, RaftLoggedRevision } from './raft-commands.ts';

type BatchCommand = Extract<RaftCommand, { kind: 'write' | 'local' | 'purge' | 'settings' }>;
export type AttachmentLogCommand = Extract<RaftCommand, { kind: 'chunk' | 'blob' }>;
export type DatabaseContentCommand = BatchCommand | AttachmentLogCommand;

interface PendingCommand {
  readonly index: number;
  readonly command: DatabaseContentCommand;
}

/** The most commands, and revisions in them, of one write batch. During a longer one the node would not answer its peers. */
const COMMANDS_PER_BATCH = 256;
const REVISIONS_PER_BATCH = 2_048;
/**
 * How long a batch waits if no client waits for it. It is then written with the next entries of the log: under load one fsync
 * does for both. A crash loses nothing, because the log still has the entries.
 */
const APPLY_DELAY_MS_MAX = 10;

/** The store reads the delay when it makes the batch, because a client may have begun to wait by then. */
class ApplyCommitOptions implements StoreCommitOptions {
  readonly #isAwaited: () => boolean;

  constructor(isAwaited: () => boolean) {
    this.#isAwaited = isAwaited;
  }

  get delayMsMax(): number {
    return this.#isAwaited() ? 0 : APPLY_DELAY_MS_MAX;
  }
}

export interface CommittedWriteApplierContext {
  readonly store: Pick<KeyValueStore, 'commit'>;
  readonly log: AppliedLogIndexTracker;
  /** Undefined for a database that was dropped. */
  readonly database: (reference: DatabaseRaftRef) => Database | undefined;
  /** Whether this log carries the database's content. The database then knows its last entry, and skips repeated ones. */
  readonly tracksAppliedIndex: (reference: DatabaseRaftRef) => boolean;
}

export class CommittedWriteApplier {
  readonly #context: CommittedWriteApplierContext;
  readonly #waiting = new Map<DatabaseRaftRef, PendingCommand[]>();
  readonly #blobWrites: Promise<void>[] = [];

  constructor(context: CommittedWriteApplierContext) {
    this.#context = context;
  }

  /** Undefined when there is nothing to wait for: attachments that follow each other then go to the disk together. */
  take(index: number, command: DatabaseContentCommand): Promise<void> | undefined {
    // The snapshot that bootstraps the replica will include this entry.
    if (command.kind !== 'settings' && this.#context.database(command.database)?.needsBootstrap === true)
      return undefined;
    if (isBlobCommand(command)) {
      const installing = this.#install(command);
      installing.catch(() => undefined); // The error is thrown by `whenBlobsStored`.
      this.#blobWrites.push(installing);
      this.#addPending(index, command);
      return undefined;
    }
    return this.#blobWrites.length === 0
      ? this.#takeWrite(index, command)
      : this.whenBlobsStored().then(() => this.#takeWrite(index, command));
  }

  #addPending(index: number, command: DatabaseContentCommand): readonly PendingCommand[] {
    const pending = this.#waiting.get(command.database) ?? [];
    pending.push({ index, command });
    this.#waiting.set(command.database, pending);
    return pending;
  }

  #takeWrite(index: number, command: BatchCommand): Promise<void> | undefined {
    const pending = this.#addPending(index, command);
    // New settings count from the next batch on. They must count for the same writes on every replica, so they end this batch.
    return isFull(pending) || command.kind === 'settings' ? this.flush(command.database) : undefined;
  }

  async whenBlobsStored(): Promise<void> {
    if (this.#blobWrites.length > 0) await Promise.all(this.#blobWrites.splice(0));
  }

  async flush(reference: DatabaseRaftRef): Promise<void> {
    const pending = this.#waiting.get(reference);
    this.#waiting.delete(reference);
    const database = this.#context.database(reference);
    if (pending === undefined || database === undefined) return;
    await processInWriteBatches(pending, (rest) =>
      database.submitPastGate((batch) => this.#applyInBatch(batch, rest, database)),
    );
  }

  async flushAll(): Promise<void> {
    for (const reference of [...this.#waiting.keys()]) await this.flush(reference);
  }

  /**
   * Writes the last batches. The very last one also records how far entries are applied. It runs after the others are durable, so
   * the record never says too much.
   */
  async end(through: LogPosition, isAwaited: () => boolean): Promise<void> {
    await this.whenBlobsStored();
    const last = [...this.#waiting.keys()].at(-1);
    const others = [...this.#waiting.keys()].filter((reference) => reference !== last);
    await Promise.all(others.map((reference) => this.flush(reference)));
    const pending = last === undefined ? [] : (this.#waiting.get(last) ?? []);
    const { database: find, log, store } = this.#context;
    const database = last === undefined ? undefined : find(last);
    const commitOptions = new ApplyCommitOptions(isAwaited);
    if (database === undefined) {
      await store.commit([log.operation(through)], commitOptions);
      return;
    }
    let left = pending.length;
    await processInWriteBatches(pending, async (rest) => {
      const applied = await database.submitPastGate((batch) => {
        const some = this.#applyInBatch(batch, rest, database);
        if (some.length === left) batch.add(log.operation(through));
        return some;
      }, commitOptions);
      left -= applied.length;
      return applied;
    });
  }

  /** Returns the commands that fit. An entry is never split, because the database only records whole entries as applied. */
  #applyInBatch(batch: WriteBatch, pending: readonly PendingCommand[], database: Database): PendingCommand[] {
    return Array.from(takeUntilBatchFull(batch, pending), (one) => {
      const { command, index } = one;
      const tracksAppliedIndex = this.#context.tracksAppliedIndex(command.database);
      if (isBlobCommand(command)) batch.recordBlobEntry(index);
      else if (!tracksAppliedIndex || batch.beginEntry(index))
        applyCommand(batch, command, database, this.#context.log);
      return one;
    });
  }

  async #install(command: AttachmentLogCommand): Promise<void> {
    await this.#context.database(command.database)?.blobs.installPart(command);
  }
}

export function isDatabaseContentCommand(command: RaftCommand): command is DatabaseContentCommand {
  return isBlobCommand(command) || isBatchCommand(command);
}

function isBlobCommand(command: RaftCommand): command is AttachmentLogCommand {
  return command.kind === 'chunk' || command.kind === 'blob';
}

function isBatchCommand(command: RaftCommand): command is BatchCommand {
  return (
    command.kind === 'write' || command.kind === 'local' || command.kind === 'purge' || command.kind === 'settings'
  );
}

function isFull(pending: readonly PendingCommand[]): boolean {
  if (pending.length >= COMMANDS_PER_BATCH) return true;
  let revisions = 0;
  for (const { command } of pending) if (command.kind === 'write') revisions += command.revisions.length;
  return revisions >= REVISIONS_PER_BATCH;
}

function unappliableError(
  { database }: BatchCommand,
  { error, id }: Extract<EditOutcome, { kind: 'failed' }>,
): UnappliableLogEntryError {
  const what = `document ${JSON.stringify(id)} of database ${database}`;
  const message = `The log has a write of ${what} that cannot be applied here: ${error.message}`;
  return new UnappliableLogEntryError(message, { cause: error });
}

type EverySetting = Record<Exclude<keyof RevisionWriteSettings, 'isOfClient'>, unknown>;

function toReplicatedRevision(logged: RaftLoggedRevision): ReplicatedRevision {
  const { body, deleted, id, marks: fieldVersions, parents, path, revision, stamp } = logged;
  const attachments = logged.attachments.map(attachmentEditFromRaftStub);
  return { id, revision, path, deleted, body, attachments, parents, stamp, marks: fieldVersions };
}

function applyCommand(
  batch: WriteBatch,
  command: BatchCommand,
  { batchContext }: Database,
  log: AppliedLogIndexTracker,
): void {
  if ('chapter' in command) batch.enterChapter(command.chapter);
  switch (command.kind) {
    case 'write': {
      const usual = batchContext.settings();
      const { forgetsBranches = false, revisionsLimit = usual.revisionsLimit } = command;
      const { digest, mergesText, resolver } = usual;
      const settings = { digest, mergesText, resolver, revisionsLimit, forgetsBranches, isEntry: true };
      for (const revision of command.revisions) {
        const outcome = applyReplicatedRevision(batch, toReplicatedRevision(revision), settings satisfies EverySetting);
        if (outcome.kind !== 'failed') continue;
        if (outcome.error.code !== 'missing_stub') throw unappliableError(command, outcome);
        // This replica has swept the content. The leader had it, and did not know that; see compaction-queue.ts.
        log.lackingContents.add(command.database);
        throw failure('damaged_data', `The content of an attachment of ${JSON.stringify(revision.id)} is not here.`);
      }
      return;
    }
    case 'local':
      putLocalDocument(batch, batchContext, command);
      return;
    case 'purge': {
      const [request, settings] = [new Map(command.request), batchContext.settings()];
      const { purges = [], timeMs: nowMs } = command;
      const plan = nowMs === undefined ? { request, purges } : planPurge(batch, request, { ...settings, nowMs });
      applyPurgePlan(batch, plan, settings);
      return;
    }
    case 'settings':
      applyDatabaseSettingsChange(batch, command.change, batchContext);
      return;
  }
}

export function attachmentEditFromRaftStub(stub: RaftLoggedRevision['attachments'][number]): AttachmentEdit {
  const { blob, contentType, digest, length, name, revpos } = stub;
  return { kind: 'stored', name, contentType, revpos, blob: { blob, digest, length } };
}
