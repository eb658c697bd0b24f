/**
 * Asks the store whether readers can already see a change whose commit is still in flight. The changes feed
 * (replica-feed.ts) uses this for the session position of a response, which must cover everything that was read.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import { decodeDocumentHeadSummary, decodeJsonRecord } from '../storage/records.ts';
import type { DatabaseCounters } from '../writing/write-batch.ts';

export function mayReadersSeeSequence({ keys, store }: DatabaseStoreAndKeyBuilder, place: number): boolean {
  const isCounted = (record: Uint8Array) => decodeJsonRecord<DatabaseCounters>(record).lastSequence >= place;
  return mayHold(store, keys.single(databaseKeyKinds.counters), isCounted);
}

export function mayReadersSeeDocumentChange(
  { keys, store }: DatabaseStoreAndKeyBuilder,
  id: string,
  after: number,
): boolean {
  const isChanged = (record: Uint8Array) => decodeDocumentHeadSummary(record).sequence > after;
  return mayHold(store, keys.ofText(databaseKeyKinds.head, id), isChanged);
}

function mayHold(
  store: DatabaseStoreAndKeyBuilder['store'],
  key: Uint8Array,
  holds: (record: Uint8Array) => boolean,
): boolean {
  try {
    const record = store.get(key);
    return record !== undefined && holds(record);
  } catch (error) {
    // The response that reports a failing disk needs a position, too. A position may be too high, but never too low.
    if (error instanceof TercetError) return true;
    throw error;
  }
}
