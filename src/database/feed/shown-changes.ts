/** Asks the store which changes readers can see, for the position of an answer. */

import { TercetError } from '../../errors/errors.ts';
import { keyKinds } from '../../store/keys.ts';
import type { DocumentContext } from '../reading/reads.ts';
import { decodeHeadSummary } from '../storage/records.ts';
import type { Counters } from '../writing/turn.ts';

export function mayShowPlace({ keys, store }: DocumentContext, place: number): boolean {
  return mayHold(store, keys.single(keyKinds.counters), (record) => {
    return (JSON.parse(Buffer.from(record).toString()) as Counters).lastSequence >= place;
  });
}

export function mayShowChange({ keys, store }: DocumentContext, id: string, after: number): boolean {
  return mayHold(store, keys.ofText(keyKinds.head, id), (record) => decodeHeadSummary(record).sequence > after);
}

function mayHold(store: DocumentContext['store'], key: Uint8Array, holds: (record: Uint8Array) => boolean): boolean {
  try {
    const record = store.get(key);
    return record !== undefined && holds(record);
  } catch (error) {
    // The answer that reports a failing disk needs a position, too. A position may say too much, but never too little.
    if (error instanceof TercetError) return true;
    throw error;
  }
}
