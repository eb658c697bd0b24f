/**
 * The write path that commits edits, purges and settings directly to this node's store, without a replicated log.
 * `Database` uses it unless a replication strategy supplies another path.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import {
  idsToMergeAfterReplication,
  mergeReplicatedConflict,
  takeRevisionsUntilWriteBatchFull,
} from '../conflicts/in-batch-resolution.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import type { Database } from '../database.ts';
import { applyLocalDocumentUpdate } from '../local-documents.ts';
import type { BlobReference, DocumentEdit, EditOutcome, PurgeOutcome, ReplicatedRevision } from '../model.ts';
import { type DatabaseSettings, decodeDatabaseSettings, encodeDatabaseSettings } from '../settings.ts';
import type { BlobContent } from '../storage/blobs.ts';
import { trimPurgeRecords } from '../storage/purge-records.ts';
import { applyDocumentEdits, applyReplicatedRevisions, type RevisionWriteSettings } from './apply-writes.ts';
import { applyPurgePlan, type PurgeRequest, planPurge } from './purge.ts';
import type { WriteBatch } from './write-batch.ts';
import { processInWriteBatches, writeCostWeights } from './write-batch-cost.ts';
import {
  type DatabaseWriteOptions,
  type DatabaseWritePath,
  type LocalDocumentUpdate,
  settingsForInsert,
} from './write-path.ts';

export interface WriteBatchStorageContext extends DatabaseStoreAndKeyBuilder {
  readonly settings: () => RevisionWriteSettings & DatabaseSettings;
}

export class LocalStoreWritePath implements DatabaseWritePath {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  edit(edits: readonly DocumentEdit[]): Promise<EditOutcome[]> {
    return this.#writeInBatches(edits, (batch, part) =>
      applyDocumentEdits(batch, part, this.#database.applySettings()),
    );
  }

  insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]> {
    return this.#writeInBatches(revisions, (batch, part) => {
      const settings = settingsForInsert(this.#database.applySettings(), options);
      const outcomes = applyReplicatedRevisions(batch, part, settings);
      for (const id of idsToMergeAfterReplication(batch, outcomes)) mergeReplicatedConflict(batch, id, settings);
      return outcomes;
    });
  }

  purge(request: PurgeRequest, options: DatabaseWriteOptions): Promise<PurgeOutcome> {
    return this.#database.submitPastGate((batch) => {
      const settings = this.#database.applySettings();
      return applyPurgePlan(batch, planPurge(batch, request, { ...options, digest: settings.digest }), settings);
    });
  }

  writeLocal(write: LocalDocumentUpdate): Promise<string> {
    return this.#database.submitPastGate((batch) =>
      applyLocalDocumentUpdate(batch, this.#database.batchContext, write),
    );
  }

  changeSettings(change: Partial<DatabaseSettings>): Promise<void> {
    return changeSettingsLocally(this.#database, change);
  }

  storeBlob(content: BlobContent, bytesMax: number, { quota }: DatabaseWriteOptions): Promise<BlobReference> {
    return this.#database.blobs.store(content, bytesMax, quota);
  }

  flush(): Promise<void> {
    return this.#database.submitPastGate(() => undefined);
  }

  /** When the disk refuses only some batches, their writes fail one by one, because a single error could not report both. */
  async #writeInBatches<Write extends AnyWrite>(
    writes: readonly Write[],
    apply: (batch: WriteBatch, part: Iterable<Write>) => EditOutcome[],
  ): Promise<EditOutcome[]> {
    let refusal: TercetError | undefined;
    let isAnyStored = false;
    const outcomes = await processInWriteBatches(writes, async (rest) => {
      let taken = rest.length;
      try {
        const stored = await this.#database.submitPastGate((batch) => {
          const made = apply(
            batch,
            takeRevisionsUntilWriteBatchFull(batch, chargingForBytes(batch, rest), ({ id }) => id),
          );
          taken = made.length;
          return made;
        });
        isAnyStored = true;
        return stored;
      } catch (error) {
        if (!(error instanceof TercetError)) throw error;
        refusal ??= error;
        return rest.slice(0, taken).map(({ id }): EditOutcome => ({ kind: 'failed', id, error }));
      }
    });
    if (refusal !== undefined && !isAnyStored) throw refusal;
    return outcomes;
  }
}

type AnyWrite = Pick<DocumentEdit, 'body' | 'id'>;

/** No entry of a log and no frame bounds the bytes of these writes, so the batch has to. */
function* chargingForBytes<Write extends AnyWrite>(batch: WriteBatch, writes: readonly Write[]): Generator<Write> {
  for (const write of writes) {
    yield write;
    batch.spend(write.body.length * writeCostWeights.byte);
  }
}

/** Changes only this node's replica, whatever the strategy of the database is. */
export async function changeSettingsLocally(database: Database, change: Partial<DatabaseSettings>): Promise<void> {
  await database.submitPastGate((batch) => applyDatabaseSettingsChange(batch, change, database.batchContext));
}

export function applyDatabaseSettingsChange(
  batch: WriteBatch,
  change: Partial<DatabaseSettings>,
  { keys, store }: WriteBatchStorageContext,
): void {
  const key = keys.single(databaseKeyKinds.settings);
  const pending = batch.added(key);
  const current = pending?.kind === 'put' ? pending.value : store.get(key);
  const before = decodeDatabaseSettings(current);
  const now = { ...before, ...change };
  batch.add({ kind: 'put', key, value: encodeDatabaseSettings(now) });
  trimPurgeRecords(batch, { before: before.purgedInfosLimit, now: now.purgedInfosLimit });
}
