/**
 * Records who made the edits of a collaborative text, for its version history and its merges. Yjs knows the author of a
 * character by a number, and not who deleted one. So a device's editor adds a record to the list that also has the
 * versions. Nodes do not verify it.
 *
 *     {"by": "Ben", "client": 7, "clock": 40, "deleted": [[3, 5, 6]]}       7 is Ben. He deleted six characters of author 3
 */

import { createID, type Doc, getItemCleanStart, getState, type ID, type Transaction } from 'yjs';
import { isJsonObject } from '../json/json-values.ts';

export const yjsTextHistoryKey = 'history';

/** Characters of one author that follow each other. */
export type YjsClockRange = readonly [client: number, clock: number, length: number];

export interface TextAuthorshipRecord {
  readonly by: string;
  /** The editor's number, and the count of its edits before the record. */
  readonly client: number;
  readonly clock: number;
  readonly timeMs: number;
  readonly deleted: readonly YjsClockRange[];
  /** The time of the version that the edit brought back. */
  readonly restoresMs?: number;
}

export function recordTextAuthorship(doc: Doc, record: Omit<TextAuthorshipRecord, 'client' | 'clock'>): void {
  const client = doc.clientID;
  doc
    .getArray<TextAuthorshipRecord>(yjsTextHistoryKey)
    .push([{ ...record, client, clock: getState(doc.store, client) }]);
}

export function textAuthorshipRecordsOf(doc: Doc): readonly TextAuthorshipRecord[] {
  return doc.getArray(yjsTextHistoryKey).toArray().filter(isAuthorshipRecord);
}

/** Gives a function that names the person who deleted an item of Yjs. It holds until the transaction ends. */
export function createTextDeleterLookup(transaction: Transaction): (id: ID) => string | undefined {
  const { doc } = transaction;
  const spans = new Map<number, { from: number; to: number; by: string }[]>();
  for (const { by, deleted } of textAuthorshipRecordsOf(doc)) {
    for (const [client, from, length] of deleted) {
      if (!spans.has(client)) spans.set(client, []);
      spans.get(client)!.push({ from, to: from + length, by });
      // Yjs joins deleted neighbours into one item, also when two people deleted them.
      for (const clock of [from, from + length])
        if (clock < getState(doc.store, client)) getItemCleanStart(transaction, createID(client, clock));
    }
  }
  return ({ client, clock }) => spans.get(client)?.find(({ from, to }) => from <= clock && clock < to)?.by;
}

function isAuthorshipRecord(value: unknown): value is TextAuthorshipRecord {
  if (!isJsonObject(value)) return false;
  const { by, client, clock, deleted, restoresMs = 0, timeMs } = value;
  return (
    typeof by === 'string' &&
    [client, clock, restoresMs, timeMs].every(isCount) &&
    Array.isArray(deleted) &&
    deleted.every((span) => Array.isArray(span) && span.length === 3 && span.every(isCount))
  );
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
