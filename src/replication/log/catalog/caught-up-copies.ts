/**
 * Records on disk that this node's copy of a database equals the base replica of a strategy switch. The cluster may then delete
 * the base, so the copy has to outlive a crash: the record replaces the marker by which the next start would remove the copy.
 * LiveReplicaCopier writes the record, and switch-cutover.ts turns the copy into the new replica.
 */

import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import {
  droppedDatabaseKey,
  strategySwitchCopyKeyRange,
  strategySwitchCopyRecordKey,
} from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';

export interface StrategySwitchCopy {
  readonly name: string;
  /** The log indexes that identify the switch, and the attempt in which the copy was reported. */
  readonly prepared: number;
  readonly closed: number;
  /** The reserved number under which the records are. */
  readonly number: number;
  readonly at: FeedPosition;
}

export function recordStrategySwitchCopy(store: KeyValueStore, copy: StrategySwitchCopy): Promise<void> {
  return store.commit([
    { kind: 'delete', key: droppedDatabaseKey(copy.number) },
    { kind: 'put', key: strategySwitchCopyRecordKey(copy.prepared), value: Buffer.from(JSON.stringify(copy)) },
  ]);
}

/** Makes the number of the copy a reserved one again, unless the new database has taken it. */
export async function discardStrategySwitchCopy(store: KeyValueStore, prepared: number): Promise<void> {
  const copy = readCopy(store, prepared);
  if (copy === undefined) return;
  await store.commit([
    { kind: 'put', key: droppedDatabaseKey(copy.number), value: Buffer.from('reserved') },
    { kind: 'delete', key: strategySwitchCopyRecordKey(prepared) },
  ]);
}

/** The copy that is at this position. The operations belong into the batch that makes a replica of it. */
export function findStrategySwitchCopy(
  store: KeyValueStore,
  prepared: number,
  at: FeedPosition,
): { readonly number: number; readonly operations: readonly StoreOperation[] } | undefined {
  const copy = readCopy(store, prepared);
  if (copy?.at.incarnation !== at.incarnation || copy.at.place !== at.place) return undefined;
  return { number: copy.number, operations: [{ kind: 'delete', key: strategySwitchCopyRecordKey(prepared) }] };
}

export async function listStrategySwitchCopies(store: KeyValueStore): Promise<readonly StrategySwitchCopy[]> {
  const copies: StrategySwitchCopy[] = [];
  for await (const entries of store.scan(strategySwitchCopyKeyRange))
    for (const { value } of entries) copies.push(decode(value));
  return copies;
}

function readCopy(store: KeyValueStore, prepared: number): StrategySwitchCopy | undefined {
  const bytes = store.get(strategySwitchCopyRecordKey(prepared));
  return bytes && decode(bytes);
}

function decode(bytes: Uint8Array): StrategySwitchCopy {
  return JSON.parse(Buffer.from(bytes).toString()) as StrategySwitchCopy;
}
