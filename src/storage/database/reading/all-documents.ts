/**
 * Reads the rows of `_all_docs` for `Database`: documents in the byte order of their ids, in chunks from one snapshot.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { damagedValueError, isDamagedDataError } from '../../store/damaged-values.ts';
import { type DatabaseKeyBuilder, databaseKeyKinds, documentIdOfKey, successorKey } from '../../store/keys.ts';
import type { StoreEntry, StoreKeyRange } from '../../store/store.ts';
import type { AllDocumentsQuery, AllDocumentsRow } from '../model.ts';
import { decodeDocumentHeadSummary } from '../storage/records.ts';
import type { LiveDocumentList } from './live-list.ts';
import {
  type DatabaseScanContext,
  decodeWinnerWithConflicts,
  decodeWinningRevision,
  readDocumentHeadRecord,
} from './reads.ts';

/** Stands for a head that the disk lost. */
const unknownHead = { winner: '' as RevisionId, deleted: false };

type IdRange = Pick<AllDocumentsQuery, 'startKey' | 'endKey' | 'inclusiveEnd' | 'descending'>;

export async function* readAllDocuments(
  context: DatabaseScanContext,
  query: AllDocumentsQuery,
  liveList?: LiveDocumentList,
): AsyncIterable<readonly AllDocumentsRow[]> {
  let left = query.limit ?? Number.POSITIVE_INFINITY;
  let skip = query.skip ?? 0;
  if (left <= 0) return;
  const range = documentIdKeyRange(context.keys, databaseKeyKinds.head, query);
  const reverse = query.descending === true;
  let lost: StoreEntry[] = [];
  const onLost = (entry: StoreEntry) => lost.push(entry);
  const options = { reverse, ...(query.showsLost === true && { onLost }) };
  const found = liveList?.scanHeads(range, options) ?? context.store.scan(range, options);
  const rowsOf = (entries: readonly StoreEntry[]) => {
    const rows: AllDocumentsRow[] = [];
    const listed = lost.length === 0 ? entries : inOrder([...entries, ...lost], reverse);
    for (const entry of listed) {
      const isLost = lost.length > 0 && lost.includes(entry);
      const { deleted, winner } = isLost ? unknownHead : decodeDocumentHeadSummary(entry.value);
      if (deleted) continue;
      if (skip > 0) {
        skip -= 1;
        continue;
      }
      const id = documentIdOfKey(entry.key);
      rows.push(isLost ? lostRow(context, id) : row(context, { id, winner }, entry.value, query));
      left -= 1;
      if (left === 0) break;
    }
    lost = [];
    return rows;
  };
  for await (const entries of found) {
    const rows = rowsOf(entries);
    if (rows.length > 0) yield rows;
    if (left === 0) return;
  }
  if (lost.length > 0) yield rowsOf([]);
}

function inOrder(entries: StoreEntry[], reverse: boolean): readonly StoreEntry[] {
  const sign = reverse ? -1 : 1;
  return entries.sort((a, b) => sign * Buffer.compare(a.key, b.key));
}

function lostRow({ keys }: DatabaseScanContext, id: string): AllDocumentsRow {
  const error = damagedValueError(keys.ofText(databaseKeyKinds.head, id));
  return { id, revision: unknownHead.winner, deleted: false, error };
}

export function readAllDocsRowsByIds(
  context: DatabaseScanContext,
  ids: readonly string[],
  options: Pick<AllDocumentsQuery, 'includeDocuments' | 'conflicts' | 'showsLost'>,
): (AllDocumentsRow | undefined)[] {
  return ids.map((id) => {
    try {
      const record = readDocumentHeadRecord(context, id);
      if (record === undefined) return undefined;
      const { winner, deleted } = decodeDocumentHeadSummary(record);
      return deleted ? { id, revision: winner, deleted } : row(context, { id, winner }, record, options);
    } catch (error) {
      if (options.showsLost !== true || !isDamagedDataError(error)) throw error;
      return lostRow(context, id);
    }
  });
}

/** As in CouchDB, `startKey` is where reading starts, so it is the higher id in a descending query. */
export function documentIdKeyRange(keys: DatabaseKeyBuilder, kind: 0x68 | 0x6c, query: IdRange): StoreKeyRange {
  const all = keys.range(kind);
  const descending = query.descending === true;
  const low = descending ? query.endKey : query.startKey;
  const high = descending ? query.startKey : query.endKey;
  const lowIncluded = !descending || query.inclusiveEnd !== false;
  const highIncluded = descending || query.inclusiveEnd !== false;
  const lowKey = low === undefined ? all.from : keys.ofText(kind, low);
  const highKey = high === undefined ? all.to : keys.ofText(kind, high);
  return {
    from: low !== undefined && !lowIncluded ? successorKey(lowKey) : lowKey,
    to: high !== undefined && highIncluded ? successorKey(highKey) : highKey,
  };
}

function row(
  context: DatabaseScanContext,
  { id, winner: revision }: { readonly id: string; readonly winner: RevisionId },
  record: Uint8Array,
  options: { readonly includeDocuments?: boolean; readonly conflicts?: boolean },
): AllDocumentsRow {
  if (options.includeDocuments !== true) return { id, revision, deleted: false };
  const document =
    options.conflicts === true ? decodeWinnerWithConflicts(context, record, id) : decodeWinningRevision(record, id);
  return { id, revision, deleted: false, document };
}
