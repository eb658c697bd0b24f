/**
 * Batches single-document edits that reach the leader together into one Raft log entry, so that the log, the other nodes and
 * their disks work only once. RaftDatabaseWritePath sends every small edit through it.
 *
 *     PUT a ─┐
 *     PUT b ─┼─► check each ─► log [a b] as one entry ─► acknowledged: each is told its own
 *     PUT c ─┘        └─ c is no leaf: told so, and nothing of it is logged
 *
 * 1. The edits of an entry are of different documents, and no other write of these is on its way. An edit that would have to wait
 *    for another write of its document goes alone, so that no other edit waits with it.
 * 2. The edits of an entry ask for the same acknowledgement, so they share the outcome of the entry.
 * 3. Nothing else happens between the check and the lock, so no id has to be locked for the check.
 */

import type { RevisionPath } from '../../../core/document/document.ts';
import { Batcher } from '../../../core/runtime/batcher.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { DocumentEdit, EditOutcome } from '../../../storage/database/model.ts';
import type { DatabaseWriteOptions, SingleLeaderAckReceipt } from '../../../storage/database/writing/write-path.ts';
import type { RaftLoggedRevision } from '../catalog/raft-commands.ts';
import type { DocumentIdLocks } from './document-id-locks.ts';

/** A log entry carries at most this many revisions and roughly this many bytes. */
const revisionsPerEntry = 256;
const entryBytes = 1_000_000;
/** A replicated revision brings the ids of its ancestors, which may be far larger than its body. */
const ancestorBytes = 32;

export interface ValidatedDocumentWrite {
  readonly outcome: EditOutcome;
  /** Empty if the write failed, or was known already. */
  readonly logged: readonly RaftLoggedRevision[];
}

/**
 * Refuses a write that may not wait but would have to. It would wait for another write of its document, or until it is certain
 * that this node still leads and may refuse it. The write was not begun.
 */
export class DocumentBusy extends Error {
  override readonly name = 'DocumentBusy';
}

interface PendingEdit {
  readonly edit: DocumentEdit;
  readonly options: DatabaseWriteOptions;
  readonly resolve: (outcome: EditOutcome) => void;
  readonly reject: (cause: unknown) => void;
}

interface CheckedEdit extends PendingEdit, ValidatedDocumentWrite {}

export interface LeaderEditBatcherContext {
  readonly locks: DocumentIdLocks;
  readonly tenant: () => Tenant;
  /**
   * Checks each edit by itself against applied state, as many of the first ones as fit into a write batch. The error of an edit
   * replaces its result. @throws TercetError `not_leader`
   */
  readonly check: (edits: readonly DocumentEdit[]) => readonly (ValidatedDocumentWrite | Error)[];
  /** Logs one entry and waits for its acknowledgement. Calls `unlock` once the entry is applied, or never will be. */
  readonly log: (
    revisions: readonly RaftLoggedRevision[],
    options: Pick<DatabaseWriteOptions, 'ack' | 'onReceipt'>,
    unlock: () => void,
  ) => Promise<void>;
  /** Resolves once this node has confirmed that it leads. */
  readonly barrier: () => Promise<void>;
  /** Makes an edit that has to wait for another one of its document. */
  readonly editUnbatched: (edit: DocumentEdit, options: DatabaseWriteOptions) => Promise<EditOutcome>;
}

export class LeaderEditBatcher {
  readonly #context: LeaderEditBatcherContext;
  readonly #batcher = new Batcher<undefined, PendingEdit>({
    itemsMax: revisionsPerEntry,
    bytesMax: entryBytes,
    send: (_, batch) => this.#take(batch),
  });

  constructor(context: LeaderEditBatcherContext) {
    this.#context = context;
  }

  edit(edit: DocumentEdit, options: DatabaseWriteOptions): Promise<EditOutcome> {
    const ackKey = options.ack === undefined ? '' : JSON.stringify(options.ack);
    return new Promise((resolve, reject) => {
      this.#batcher.add(ackKey, undefined, { edit, options, resolve, reject }, edit.body.length);
    });
  }

  #take(batch: readonly PendingEdit[]): void {
    const { editUnbatched, locks } = this.#context;
    const taken = new Set<string>();
    const free: PendingEdit[] = [];
    const waiting: PendingEdit[] = [];
    for (const pending of batch) {
      const { id } = pending.edit;
      const isFree = !taken.has(id) && locks.isFree(id);
      (isFree ? free : waiting).push(pending);
      taken.add(id);
    }
    if (free.length > 0) this.#begin(free);
    // The free edits hold their ids by now, so these queue behind those of the same documents.
    for (const { edit, options, reject, resolve } of waiting) {
      if (options.mayNotWait) reject(new DocumentBusy());
      else editUnbatched(edit, options).then(resolve, reject);
    }
  }

  #begin(batch: readonly PendingEdit[]): void {
    let checked: readonly (ValidatedDocumentWrite | Error)[];
    try {
      checked = this.#context.check(batch.map(({ edit }) => edit));
    } catch (cause) {
      for (const { reject } of batch) reject(cause);
      return;
    }
    const toLog: CheckedEdit[] = [];
    const refused: CheckedEdit[] = [];
    for (const [index, pending] of batch.slice(0, checked.length).entries()) {
      const one = checked[index]!;
      if (one instanceof Error) pending.reject(one);
      else if (one.logged.length > 0) toLog.push(checkedEdit(pending, one));
      else if (one.outcome.kind === 'written') pending.resolve(one.outcome);
      else if (pending.options.mayNotWait) pending.reject(new DocumentBusy());
      else refused.push(checkedEdit(pending, one));
    }
    for (const entry of splitWritesIntoLogEntries(toLog)) void this.#log(entry);
    if (refused.length > 0) void this.#refuse(refused);
    if (checked.length < batch.length) void this.#takeLater(batch.slice(checked.length));
  }

  async #takeLater(batch: readonly PendingEdit[]): Promise<void> {
    const pause = yieldIfTimeSliceOver(this.#context.tenant());
    if (pause !== undefined) await pause;
    this.#take(batch);
  }

  /** Confirms first that this node leads: a leader that was replaced without knowing would refuse edits by old data. */
  async #refuse(refused: readonly CheckedEdit[]): Promise<void> {
    try {
      await this.#context.barrier();
      for (const { outcome, resolve } of refused) resolve(outcome);
    } catch (cause) {
      for (const { reject } of refused) reject(cause);
    }
  }

  async #log(entry: readonly CheckedEdit[]): Promise<void> {
    const { ack } = entry[0]!.options;
    const onReceipt = (receipt: SingleLeaderAckReceipt) => {
      for (const { options } of entry) options.onReceipt?.(receipt);
    };
    try {
      const unlock = this.#context.locks.hold(entry.map(({ edit }) => edit.id));
      await this.#context.log(raftLoggedRevisionsOfWrites(entry), { ack, onReceipt }, unlock);
    } catch (cause) {
      for (const { reject } of entry) reject(cause);
      return;
    }
    for (const { outcome, resolve } of entry) resolve(outcome);
  }
}

function checkedEdit(
  { edit, options, reject, resolve }: PendingEdit,
  { logged, outcome }: ValidatedDocumentWrite,
): CheckedEdit {
  return { edit, options, resolve, reject, outcome, logged };
}

export function raftLoggedRevisionsOfWrites(
  entry: readonly Pick<ValidatedDocumentWrite, 'logged'>[],
): RaftLoggedRevision[] {
  const revisions: RaftLoggedRevision[] = [];
  for (const { logged } of entry) for (const revision of logged) revisions.push(revision);
  return revisions;
}

/** Splits writes into entries. All revisions of one write stay in one entry. */
export function splitWritesIntoLogEntries<Write extends Pick<ValidatedDocumentWrite, 'logged'>>(
  toLog: readonly Write[],
): Write[][] {
  return [...splitByLogEntrySize(toLog, ({ logged }) => logged)];
}

/** Splits items into parts that each fill about one entry. The caller gets a part as soon as it is complete. */
export function* splitByLogEntrySize<Item>(
  items: Iterable<Item>,
  revisionsOfItem: (
    item: Item,
  ) => readonly (Pick<RaftLoggedRevision, 'body' | 'marks'> & { readonly path?: RevisionPath })[],
): Generator<Item[]> {
  let part: Item[] = [];
  let bytes = 0;
  let count = 0;
  for (const item of items) {
    if (bytes > entryBytes || count >= revisionsPerEntry) {
      yield part;
      part = [];
      bytes = 0;
      count = 0;
    }
    part.push(item);
    const revisions = revisionsOfItem(item);
    count += revisions.length;
    for (const { body, marks: fieldVersions, path } of revisions)
      bytes += body.length + (fieldVersions?.length ?? 0) + ancestorBytes * (path?.ids.length ?? 0);
  }
  if (part.length > 0) yield part;
}
