/** Asks the store which changes readers can see, for the position of an answer. */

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
    // The answer that reports a failing disk needs a position, too. A position may say too much, but never too little.
    if (error instanceof TercetError) return true;
    throw error;
  }
}
