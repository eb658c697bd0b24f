/**
 * Compacts one database in the background, for the node's queue (compaction-queue.ts), a request, or the storage quota.
 * It deletes the bodies of revisions that are no longer leaves, and then asks the store to free the space. It runs beside
 * reads and writes, a few documents at a time.
 *
 * Other leftovers take a pass over the whole database to find: ancestors beyond `_revs_limit`, field versions that nothing
 * needs, and ids of deleted documents in the Merkle tree. That pass is made on request, or when the old bodies pay for it.
 *
 * Ancestors decide whether a revision that arrives again is a conflict. Replicas that apply one log must decide alike,
 * but each compacts at its own time. So in a single-leader database only writes forget ancestors.
 *
 * A request changes the database's settings. So it reaches all replicas, and on each it comes after all earlier writes:
 *
 *     settings   compactions 3        three requests so far
 *     z          compactions 2        this replica was away, or was killed during the third: it compacts when it is opened
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { failure } from '../../../core/errors/errors.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKindOf, databaseKeyKinds, documentIdOfKey, parseRevisionKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import { compactionKeepsFieldVersions } from '../conflicts/batch-field-versions.ts';
import { compactMerkleBucketDocIdRecords, scanMerkleBucketDocIdRecords } from '../leaderless/bucket-ids.ts';
import { decodeQuarantinedRevival } from '../leaderless/quarantine.ts';
import { type DatabaseScanContext, readDocumentHeadRecord } from '../reading/reads.ts';
import type { DatabaseSettings } from '../settings.ts';
import { compactDocument, type RevisionWriteSettings } from '../writing/apply-writes.ts';
import type { DatabaseCounters, WriteBatch } from '../writing/write-batch.ts';
import { processInWriteBatches, takeUntilBatchFull } from '../writing/write-batch-cost.ts';
import { revisionRecordBytes } from './batch-garbage.ts';
import { findAttachmentsOfBlob } from './content-references.ts';
import { type ContentSweepContext, surveyDatabase, sweepDueContents, sweepUnwantedContents } from './content-sweep.ts';
import { rewriteBytesMin } from './range-reclaimer.ts';
import {
  decodeJsonRecord,
  decodeRevisionBody,
  decodeRevisionCount,
  decodeWinnerBody,
  putJsonRecordOperation,
  type RevisionBodyRecord,
} from './records.ts';
import { sweepStemmedRevisions } from './stemmed-sweep.ts';

const DOCUMENTS_PER_BATCH = 200;
/** A pass over the database is worth its cost when the leftovers are this part of the live data. */
const PASS_PART_MIN = 1 / 4;

type CompactedRecord = Pick<DatabaseSettings, 'compactions'>;

export function isRequestedCompactionPending(
  { keys, store }: DatabaseScanContext,
  { compactions }: CompactedRecord,
): boolean {
  const record = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.compacted)));
  const done = record && decodeJsonRecord<CompactedRecord>(record);
  return compactions !== done?.compactions;
}

interface CompactionContext extends ContentSweepContext {
  readonly settings: () => RevisionWriteSettings & DatabaseSettings;
  readonly counters: () => DatabaseCounters;
}

/** Runs the compactions and sweeps of one replica: one at a time, and none while somebody holds its records (compaction-holds.ts). */
export class DatabaseCompactor {
  running: Promise<void> | undefined;
  readonly #context: CompactionContext;
  #isRequested = false;

  constructor(context: CompactionContext) {
    this.#context = context;
  }

  /** If a compaction is running, another one follows it. @returns {@link running} */
  request(): Promise<void> | undefined {
    if (!this.#isRequested) {
      this.#isRequested = true;
      this.#runWhenFree();
    }
    return this.running;
  }

  /** Like {@link request}, for a caller that has to know whether it was done. */
  compactFully(): Promise<boolean> {
    return this.#attempt(compactOnRequest);
  }

  compactBodies(): Promise<boolean> {
    return this.#attempt(compactAutomatically);
  }

  survey(): Promise<boolean> {
    return this.#attempt(surveyDatabase);
  }

  /** @param nowMs the monotonic time by which contents have to be due */
  sweep(nowMs: number): Promise<boolean> {
    return this.#attempt((context) => sweepDueContents(context, nowMs));
  }

  /** It updates the index that sweeps use, so it does not run beside one. @throws TercetError */
  async findAttachments(blob: string): ReturnType<typeof findAttachmentsOfBlob> {
    while (this.running !== undefined) await this.running;
    const finding = this.#context.stopped() ? Promise.resolve([]) : findAttachmentsOfBlob(this.#context, blob);
    this.running = Promise.allSettled([finding]).then(() => this.#runRequested());
    const found = await finding;
    if (this.#context.stopped())
      throw failure('service_unavailable', `${this.#context.name} is being replaced or deleted.`);
    return found;
  }

  /** Resolves with false when the work has failed, or the records are held. The queue then tries again later. */
  async #attempt(work: (context: CompactionContext) => Promise<void>): Promise<boolean> {
    while (this.running !== undefined) await this.running;
    if (!this.#mayRun()) return false;
    const attempt = this.#reportFailure(work);
    this.running = attempt.then(() => this.#runRequested());
    return attempt;
  }

  #mayRun(): boolean {
    return !this.#context.holds.isHeld(this.#context.keys.number) && !this.#context.stopped();
  }

  async #reportFailure(work: (context: CompactionContext) => Promise<void>): Promise<boolean> {
    try {
      await work(this.#context);
      return !this.#context.stopped();
    } catch (cause) {
      this.#context.onBackgroundFailure('compaction', cause);
      return false;
    }
  }

  #runWhenFree(): void {
    this.#context.holds.whenFree(this.#context.keys.number, () => {
      if (this.#isRequested && !this.#context.stopped()) this.running ??= this.#runRequested();
    });
  }

  async #runRequested(): Promise<void> {
    while (this.#isRequested && this.#mayRun()) {
      this.#isRequested = false;
      await this.#reportFailure(compactOnRequest);
    }
    // This must happen before anything else runs, so that the next request starts a new compaction.
    this.running = undefined;
    if (this.#isRequested) this.#runWhenFree();
  }
}

async function compactAutomatically(context: CompactionContext): Promise<void> {
  const { counters, keys, reclaimer } = context;
  const { bodyBytes, documents, leaderless, supersededBytes, tombstones } = counters();
  if (supersededBytes === 0) return;
  const liveBytes = bodyBytes + (documents + tombstones) * revisionRecordBytes;
  await compactRevisions(context, { passesOverAll: supersededBytes >= liveBytes * PASS_PART_MIN });
  if ((leaderless?.strays ?? 0) >= (documents + tombstones) * PASS_PART_MIN) await forgetStrayIds(context);
  await sweepStemmedRevisions(context, { isErasing: false });
  await reclaimer.reclaimLater([keys.range(databaseKeyKinds.body)]);
}

async function compactOnRequest(context: CompactionContext): Promise<void> {
  const { keys, reclaimer, settings, stopped, store } = context;
  const { compactions } = settings();
  await compactRevisions(context, { passesOverAll: true });
  await forgetStrayIds(context);
  await sweepStemmedRevisions(context, { isErasing: true });
  if (stopped()) return;
  await surveyDatabase(context);
  if (context.isLogged !== true) await sweepUnwantedContents(context);
  // The caller may look at the disk as soon as the compaction has ended. A script may also ask for all small databases in a row.
  const isLarge = (await store.approximateBytes(context.range)) >= rewriteBytesMin;
  const ranges = [databaseKeyKinds.body, databaseKeyKinds.fieldVersions].map((kind) => keys.range(kind));
  if (isLarge) for (const range of [...ranges, keys.range(databaseKeyKinds.chunk)]) await store.reclaim(range);
  if (stopped()) return;
  const record = putJsonRecordOperation(keys.single(databaseKeyKinds.compacted), { compactions });
  await reclaimer.reclaimLater(
    isLarge ? [] : [context.range],
    isRequestedCompactionPending(context, { compactions }) ? [record] : [],
  );
}

async function compactRevisions(context: CompactionContext, { passesOverAll }: { readonly passesOverAll: boolean }) {
  const { counters, stopped, writer } = context;
  await writer.submit(() => {});
  const { supersededBytes } = counters();
  await forgetOldBodies(context);
  if (passesOverAll && context.isLogged !== true) await shortenHistories(context);
  if (passesOverAll) await forgetStrayFieldVersions(context);
  // The count goes down only now, so that a compaction that a crash has interrupted is due again.
  if (!stopped()) await writer.submit((batch) => batch.addSupersededBytes(-supersededBytes));
}

async function forgetOldBodies(context: CompactionContext): Promise<void> {
  const { keys, store } = context;
  let ids = new Set<string>();
  for await (const entries of store.scan(keys.range(databaseKeyKinds.body), { keysOnly: true })) {
    for (const { key } of entries) {
      ids.add(parseRevisionKey(key).id);
      if (ids.size < DOCUMENTS_PER_BATCH) continue;
      await compactDocuments(context, ids);
      ids = new Set();
    }
    if (context.stopped()) return;
  }
  await compactDocuments(context, ids);
}

async function shortenHistories(context: CompactionContext): Promise<void> {
  const { keys, settings, store } = context;
  for await (const entries of store.scan(keys.range(databaseKeyKinds.head))) {
    const { revisionsLimit } = settings();
    const long = entries.filter(({ value }) => decodeRevisionCount(value) > revisionsLimit);
    await compactDocuments(context, new Set(long.map(({ key }) => documentIdOfKey(key))));
    if (context.stopped()) return;
  }
}

async function compactDocuments(context: CompactionContext, ids: ReadonlySet<string>): Promise<void> {
  if (ids.size === 0 || context.stopped()) return;
  await processInWriteBatches([...ids], (rest) =>
    context.writer.submit((batch) => {
      const own = context.settings();
      const settings = context.isLogged === true ? { ...own, revisionsLimit: Number.POSITIVE_INFINITY } : own;
      return Array.from(takeUntilBatchFull(batch, rest), (id) => compactDocument(batch, id, settings));
    }),
  );
}

/** Deletes the field versions of old and removed revisions, and all of them under a rule that needs none. */
async function forgetStrayFieldVersions({ keys, stopped, store, writer }: CompactionContext): Promise<void> {
  const forget = (batch: WriteBatch, { key }: StoreEntry) => {
    const { id, revision } = parseRevisionKey(key) as { readonly id: string; readonly revision: RevisionId };
    const head = batch.keepsFieldVersions ? batch.head(id) : undefined;
    if (head === undefined || !compactionKeepsFieldVersions(head.graph, revision))
      batch.setFieldVersions(id, revision, undefined);
  };
  for await (const entries of store.scan(keys.range(databaseKeyKinds.fieldVersions), { keysOnly: true })) {
    if (stopped()) return;
    await processInWriteBatches(entries, (rest) =>
      writer.submit((batch) => Array.from(takeUntilBatchFull(batch, rest), (entry) => forget(batch, entry))),
    );
  }
}

/** Removes the ids that no committed document has from the Merkle tree. A batch that adds a document brings its id. */
async function forgetStrayIds(context: CompactionContext): Promise<void> {
  const { keys, writer } = context;
  const strays = await writer.submit((batch) => batch.leaderless?.resetStrayCount() ?? 0);
  if (strays === 0) return;
  const exists = (id: string) => readDocumentHeadRecord(context, id) !== undefined;
  for await (const span of scanMerkleBucketDocIdRecords(context)) {
    if (context.stopped()) return;
    await writer.submit((batch) => {
      for (const operation of compactMerkleBucketDocIdRecords(span, keys, exists)) batch.add(operation);
    });
  }
}

export function attachmentStubsOfKeyValuePair({ key, value }: StoreEntry): RevisionBodyRecord['attachments'] {
  const kind = databaseKeyKindOf(key);
  if (kind === databaseKeyKinds.body) return decodeRevisionBody(value).attachments;
  if (kind === databaseKeyKinds.head) return decodeWinnerBody(value).attachments;
  return kind === databaseKeyKinds.quarantine ? decodeQuarantinedRevival(key, value).attachments : [];
}
