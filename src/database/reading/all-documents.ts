/** `_all_docs`: documents in the byte order of their ids, from one snapshot, in chunks. */

import type { Revision } from '../../document/graph/revision.ts';
import { changedOnDisk, isLost } from '../../store/changed-on-disk.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { after, keyKinds, textOf } from '../../store/keys.ts';
import type { Entry, KeyRange } from '../../store/store.ts';
import type { AllDocumentsQuery, AllDocumentsRow } from '../model.ts';
import { decodeHeadSummary } from '../storage/records.ts';
import type { ReadContext } from './reads.ts';
import { readWinner, withConflicts } from './reads.ts';

/** Stands for a head that the disk lost. */
const unknownHead = { winner: '' as Revision, deleted: false };

/** The members of a query that select a range of ids. */
type IdRange = Pick<AllDocumentsQuery, 'startKey' | 'endKey' | 'inclusiveEnd' | 'descending'>;

export async function* allDocuments(
  context: ReadContext,
  query: AllDocumentsQuery,
): AsyncIterable<readonly AllDocumentsRow[]> {
  let left = query.limit ?? Number.POSITIVE_INFINITY;
  let skip = query.skip ?? 0;
  if (left <= 0) return;
  const range = idRange(context.keys, keyKinds.head, query);
  const reverse = query.descending === true;
  let lost: Entry[] = [];
  const onLost = (entry: Entry) => lost.push(entry);
  const found = context.store.scan(range, { reverse, ...(query.showsLost === true && { onLost }) });
  const rowsOf = (entries: readonly Entry[]) => {
    const rows: AllDocumentsRow[] = [];
    const listed = lost.length === 0 ? entries : inOrder([...entries, ...lost], reverse);
    for (const entry of listed) {
      const isLost = lost.length > 0 && lost.includes(entry);
      const { deleted, winner } = isLost ? unknownHead : decodeHeadSummary(entry.value);
      if (deleted) continue;
      if (skip > 0) {
        skip -= 1;
        continue;
      }
      const id = textOf(entry.key);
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

function inOrder(entries: Entry[], reverse: boolean): readonly Entry[] {
  const sign = reverse ? -1 : 1;
  return entries.sort((a, b) => sign * Buffer.compare(a.key, b.key));
}

function lostRow({ keys }: ReadContext, id: string): AllDocumentsRow {
  return {
    id,
    revision: unknownHead.winner,
    deleted: false,
    error: changedOnDisk(keys.ofText(keyKinds.head, id)),
  };
}

export function allDocumentsByIds(
  context: ReadContext,
  ids: readonly string[],
  options: Pick<AllDocumentsQuery, 'includeDocuments' | 'conflicts' | 'showsLost'>,
): (AllDocumentsRow | undefined)[] {
  return ids.map((id) => {
    try {
      const record = context.store.get(context.keys.ofText(keyKinds.head, id));
      if (record === undefined) return undefined;
      const { winner, deleted } = decodeHeadSummary(record);
      return deleted ? { id, revision: winner, deleted } : row(context, { id, winner }, record, options);
    } catch (error) {
      if (options.showsLost !== true || !isLost(error)) throw error;
      return lostRow(context, id);
    }
  });
}

/**
 * The keys between two ids, as CouchDB counts: `startKey` is where reading starts, so it is the higher one in a
 * descending query.
 */
export function idRange(keys: DatabaseKeys, kind: 0x68 | 0x6c, query: IdRange): KeyRange {
  const whole = keys.range(kind);
  const descending = query.descending === true;
  const low = descending ? query.endKey : query.startKey;
  const high = descending ? query.startKey : query.endKey;
  const lowIncluded = !descending || query.inclusiveEnd !== false;
  const highIncluded = descending || query.inclusiveEnd !== false;
  const lowKey = low === undefined ? whole.from : keys.ofText(kind, low);
  const highKey = high === undefined ? whole.to : keys.ofText(kind, high);
  return {
    from: low !== undefined && !lowIncluded ? after(lowKey) : lowKey,
    to: high !== undefined && highIncluded ? after(highKey) : highKey,
  };
}

function row(
  context: ReadContext,
  { id, winner: revision }: { readonly id: string; readonly winner: Revision },
  record: Uint8Array,
  options: { readonly includeDocuments?: boolean; readonly conflicts?: boolean },
): AllDocumentsRow {
  if (options.includeDocuments !== true) return { id, revision, deleted: false };
  const document = options.conflicts === true ? withConflicts(context, record, id) : readWinner(record, id);
  return { id, revision, deleted: false, document };
}
