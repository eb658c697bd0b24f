/** Records of the last purges: which revisions of which documents they removed. */

import type { Revision } from '../../document/graph/revision.ts';
import type { DatabaseKeys } from '../../store/keys.ts';
import { keyKinds } from '../../store/keys.ts';
import type { ReadContext } from '../reading/reads.ts';
import type { Turn } from '../writing/turn.ts';

export interface PurgeRecord {
  readonly id: string;
  readonly revisions: readonly Revision[];
}

/** @param limit the number of records that are kept */
export function recordPurge(turn: Turn, keys: DatabaseKeys, record: PurgeRecord, limit: number): void {
  const sequence = turn.nextPurgeSequence();
  const value = Buffer.from(JSON.stringify(record));
  turn.add({ kind: 'put', key: keys.ofNumber(keyKinds.purge, sequence), value });
  const forgotten = sequence - limit;
  if (forgotten > 0) turn.add({ kind: 'delete', key: keys.ofNumber(keyKinds.purge, forgotten) });
}

/** Deletes records when the limit has become lower. */
export function forgetPurges(
  turn: Turn,
  keys: DatabaseKeys,
  { before, now }: { readonly before: number; readonly now: number },
): void {
  const newest = turn.purgeSequence;
  for (let sequence = Math.max(1, newest - before + 1); sequence <= newest - now; sequence += 1) {
    turn.add({ kind: 'delete', key: keys.ofNumber(keyKinds.purge, sequence) });
  }
}

/** The records, oldest first. */
export async function* purgeRecords({ keys, store }: ReadContext): AsyncIterable<readonly PurgeRecord[]> {
  for await (const entries of store.scan(keys.range(keyKinds.purge))) {
    yield entries.map(({ value }) => JSON.parse(Buffer.from(value).toString('utf8')) as PurgeRecord);
  }
}
