/** Reads what has changed in one database from a snapshot of the store, in the order of a backup, for `POST /_backup/changes`. */

import { createHash } from 'node:crypto';
import type { TercetError } from '../../../core/errors/errors.ts';
import { damagedValueError, isDamagedDataError } from '../../store/damaged-values.ts';
import { databaseKeyKinds, documentIdOfKey } from '../../store/keys.ts';
import type { StoreEntry } from '../../store/store.ts';
import { type LocalDocument, readLocalDocument, scanLocalDocuments } from '../local-documents.ts';
import type { DocumentRevision } from '../model.ts';
import { readDocumentHead } from '../reading/reads.ts';
import { headKeyRangesInBackupOrder, leavesForBackup, type SnapshotReadContext } from '../reading/snapshot.ts';
import { decodeChangesFeedRecord, decodeDocumentHeadSummary } from '../storage/records.ts';
import { isLocalDocumentBackedUp } from './backed-up-locals.ts';
import { backupOrderKeyOf } from './backup-order.ts';

/** More ids are not sorted in memory. A pass over all heads finds them in their order. */
const sortedIdsMax = 100_000;

/** A document, or a local one, that a backup has no more. */
export interface RemovedFromBackup {
  readonly removed: string;
}

interface ChangedDocumentsQuery {
  /** A place in the changes feed. */
  readonly after: number;
  /** Documents that have changed without a row in the feed. */
  readonly unlistedIds: readonly string[];
  /** Called for each document that the disk has damaged, which is then left out. */
  readonly onLost: (error: TercetError) => void;
}

/** All leaves of each changed document. */
export async function* readChangedDocuments(
  context: SnapshotReadContext,
  query: ChangedDocumentsQuery,
): AsyncGenerator<DocumentRevision | RemovedFromBackup> {
  const listed = await idsInFeedAfter(context, query.after);
  for await (const id of listed ? inBackupOrder([...listed, ...query.unlistedIds]) : idsInHeads(context, query)) {
    try {
      const head = readDocumentHead(context, id);
      if (head === undefined) yield { removed: id };
      else yield* leavesForBackup(context, head);
    } catch (error) {
      if (!isDamagedDataError(error)) throw error;
      query.onLost(error as TercetError);
    }
  }
}

/** Undefined when they are too many, or the disk has damaged a row. */
async function idsInFeedAfter({ keys, store }: SnapshotReadContext, place: number): Promise<string[] | undefined> {
  const range = keys.range(databaseKeyKinds.sequence, keys.ofNumber(databaseKeyKinds.sequence, place + 1));
  const ids: string[] = [];
  let isDamaged = false;
  for await (const entries of store.scan(range, { limit: sortedIdsMax, onLost: () => (isDamaged = true) }))
    for (const { value } of entries) ids.push(decodeChangesFeedRecord(value).id);
  return isDamaged || ids.length === sortedIdsMax ? undefined : ids;
}

async function* idsInHeads({ keys, store }: SnapshotReadContext, query: ChangedDocumentsQuery): AsyncGenerator<string> {
  const unlisted = inBackupOrder(query.unlistedIds).reverse();
  const onLost = ({ key }: StoreEntry) => query.onLost(damagedValueError(key));
  for (const range of headKeyRangesInBackupOrder(keys)) {
    for await (const entries of store.scan(range, { onLost })) {
      for (const { key, value } of entries) {
        if (decodeDocumentHeadSummary(value).sequence <= query.after) continue;
        const id = documentIdOfKey(key);
        while (unlisted.length > 0 && backupOrderKeyOf(unlisted.at(-1)!) < backupOrderKeyOf(id)) yield unlisted.pop()!;
        if (unlisted.at(-1) === id) unlisted.pop();
        yield id;
      }
    }
  }
  yield* unlisted.reverse();
}

function inBackupOrder(ids: readonly string[]): string[] {
  const byKey = new Map(ids.map((id) => [backupOrderKeyOf(id), id]));
  return [...byKey.keys()].sort().map((key) => byKey.get(key)!);
}

/** A local document that has become a checkpoint counts as removed. */
export function* readChangedLocalDocuments(
  context: SnapshotReadContext,
  database: string,
  ids: readonly string[],
): Generator<LocalDocument | RemovedFromBackup> {
  for (const id of inBackupOrder(ids)) {
    const document = readLocalDocument(context, id);
    yield document && isLocalDocumentBackedUp(database, document) ? document : { removed: id };
  }
}

/** It covers the local documents of a backup, without their revisions, so it is the same for equal replicas. */
export async function digestLocalDocuments(context: SnapshotReadContext, database: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const documents of scanLocalDocuments(context, {})) {
    for (const { body, id } of documents.filter((each) => isLocalDocumentBackedUp(database, each))) {
      hash.update(JSON.stringify(id)).update(body);
    }
  }
  return hash.digest('base64url').slice(0, 16);
}
