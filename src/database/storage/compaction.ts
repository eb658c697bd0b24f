/**
 * Compacts one database in the background, when `Database` or its storage quota asks for it. It deletes the bodies of
 * revisions that are no longer leaves, ancestors beyond `_revs_limit`, attachments that no revision names, field
 * versions that nothing needs, and ids of deleted documents in the Merkle tree. Then it asks the store to free the
 * space. It runs beside reads and writes, a few documents at a time.
 *
 * Ancestors decide whether a revision that arrives again is a conflict. Replicas that apply one log must decide alike,
 * but each compacts at its own time. So in a single-leader database only writes forget ancestors.
 *
 * A compaction starts when superseded bodies take more space than the current ones, and on request. A request changes
 * the database's settings. So it reaches all replicas, and on each it comes after all earlier writes:
 *
 *     settings   compactions 3        three requests so far
 *     z          compactions 2        this replica was away, or was killed during the third: it compacts when it is opened
 */

import type { RevisionId } from '../../document/graph/revision.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKindOf, databaseKeyKinds, documentIdOfKey, parseRevisionKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import { compactionKeepsFieldVersions } from '../conflicts/batch-field-versions.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { compactMerkleBucketDocIdRecords, scanMerkleBucketDocIdRecords } from '../leaderless/bucket-ids.ts';
import { decodeQuarantinedRevival } from '../leaderless/quarantine.ts';
import { type DatabaseScanContext, readDocumentHeadRecord } from '../reading/reads.ts';
import type { DatabaseSettings } from '../settings.ts';
import { compactDocument, type RevisionWriteSettings } from '../writing/apply-writes.ts';
import type { DatabaseBatchWriter } from '../writing/batch-writer.ts';
import type { DatabaseCounters, WriteBatch } from '../writing/write-batch.ts';
import { processInWriteBatches, takeUntilBatchFull } from '../writing/write-batch-cost.ts';
import type { AttachmentBlobStore } from './blobs.ts';
import {
  decodeJsonRecord,
  decodeRevisionBody,
  decodeRevisionCount,
  decodeWinnerBody,
  putJsonRecordOperation,
  type RevisionBodyRecord,
} from './records.ts';

const DOCUMENTS_PER_BATCH = 200;
/** With fewer superseded bytes, a compaction would cost more than it frees. */
const SUPERSEDED_BYTES_MIN = 33_554_432;

export function isCompactionDue(counters: DatabaseCounters): boolean {
  return counters.supersededBytes >= Math.max(SUPERSEDED_BYTES_MIN, counters.bodyBytes);
}

type CompactedRecord = Pick<DatabaseSettings, 'compactions'>;

export function isRequestedCompactionPending(
  { keys, store }: DatabaseScanContext,
  { compactions }: CompactedRecord,
): boolean {
  const record = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.compacted)));
  const done = record && decodeJsonRecord<CompactedRecord>(record);
  return compactions !== done?.compactions;
}

interface CompactionContext extends ServerDatabaseContext {
  readonly settings: () => RevisionWriteSettings & DatabaseSettings;
  readonly writer: DatabaseBatchWriter;
  readonly blobs: AttachmentBlobStore;
  /** Returns true after the database was deleted or closed. Compaction then stops where it is. */
  readonly stopped: () => boolean;
}

/** Runs the compactions of one replica: one at a time, and none while somebody holds its records (compaction-holds.ts). */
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

  #runWhenFree(): void {
    this.#context.holds.whenFree(this.#context.keys.number, () => {
      if (this.#isRequested && !this.#context.stopped()) this.running ??= this.#run();
    });
  }

  async #run(): Promise<void> {
    const { holds, keys, onBackgroundFailure, stopped } = this.#context;
    while (this.#isRequested && !holds.isHeld(keys.number) && !stopped()) {
      this.#isRequested = false;
      await compactDatabase(this.#context).catch((cause) => onBackgroundFailure('compaction', cause));
    }
    // This must happen before anything else runs, so that the next request starts a new compaction.
    this.running = undefined;
    this.#runWhenFree();
  }
}

async function compactDatabase(context: CompactionContext): Promise<void> {
  const { compactions } = context.settings();
  await context.writer.submit((batch) => batch.resetSupersededBytes());
  await forgetOldBodies(context);
  if (context.isLogged !== true) await shortenHistories(context);
  await forgetStrayFieldVersions(context);
  if (context.stopped()) return;
  await context.blobs.sweep(() => namedBlobs(context));
  await forgetStrayIds(context);
  const { keys, store } = context;
  for (const kind of [databaseKeyKinds.body, databaseKeyKinds.chunk]) await store.reclaim(keys.range(kind));
  if (context.stopped() || !isRequestedCompactionPending(context, { compactions })) return;
  await store.commit([putJsonRecordOperation(keys.single(databaseKeyKinds.compacted), { compactions })]);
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

/**
 * Every blob that a stored revision names, including those in quarantine. One snapshot covers bodies and heads, because
 * a displaced winner moves from one to the other, and two snapshots could miss it in both. The keys of these kinds are
 * next to each other.
 */
async function namedBlobs({ keys, store }: CompactionContext): Promise<ReadonlySet<string>> {
  const named = new Set<string>();
  const heads = keys.range(databaseKeyKinds.head);
  const both = { from: keys.range(databaseKeyKinds.body).from, to: heads.to };
  for await (const entries of store.scan(both)) {
    for (const entry of entries) for (const { blob } of attachmentStubsOfKeyValuePair(entry)) named.add(blob);
  }
  return named;
}

export function attachmentStubsOfKeyValuePair({ key, value }: StoreEntry): RevisionBodyRecord['attachments'] {
  const kind = databaseKeyKindOf(key);
  if (kind === databaseKeyKinds.body) return decodeRevisionBody(value).attachments;
  if (kind === databaseKeyKinds.head) return decodeWinnerBody(value).attachments;
  return kind === databaseKeyKinds.quarantine ? decodeQuarantinedRevival(key, value).attachments : [];
}
