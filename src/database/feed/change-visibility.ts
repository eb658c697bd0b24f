/**
 * Asks the store whether readers can already see a change whose commit is still in flight. The changes feed
 * (replica-feed.ts) uses this for the session position of a response, which must cover everything that was read.
 */

import { TercetError } from '../../errors/errors.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { DocumentReadContext } from '../reading/reads.ts';
import { decodeDocumentHeadSummary } from '../storage/records.ts';
import type { DatabaseCounters } from '../writing/write-batch.ts';

export function maySequenceBeVisible({ keys, store }: DocumentReadContext, place: number): boolean {
  return mayHold(store, keys.single(databaseKeyKinds.counters), (record) => {
    return (JSON.parse(Buffer.from(record).toString()) as DatabaseCounters).lastSequence >= place;
  });
}

export function mayDocumentChangeBeVisible({ keys, store }: DocumentReadContext, id: string, after: number): boolean {
  return mayHold(
    store,
    keys.ofText(databaseKeyKinds.head, id),
    (record) => decodeDocumentHeadSummary(record).sequence > after,
  );
}

function mayHold(
  store: DocumentReadContext['store'],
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
