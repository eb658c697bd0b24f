/**
 * Records on disk that this node's copy of a database equals the base replica of a strategy switch. The cluster may then delete
 * the base, so the copy has to outlive a crash: the record replaces the marker by which the next start would remove the copy.
 * LiveReplicaCopier writes the record, and switch-cutover.ts turns the copy into the new replica.
 */

import type { FeedPosition } from '../../replication/feed-position.ts';
import { droppedDatabaseKey, strategySwitchCopyKey, strategySwitchCopyKeyRange } from '../../store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../store/store.ts';

export interface CaughtUpReplicaCopy {
  readonly name: string;
  /** The log indexes that identify the switch, and the attempt in which the copy was reported. */
  readonly prepared: number;
  readonly closed: number;
  /** The reserved number under which the records are. */
  readonly number: number;
  readonly at: FeedPosition;
}

export function recordCaughtUpReplicaCopy(store: KeyValueStore, copy: CaughtUpReplicaCopy): Promise<void> {
  return store.commit([
    { kind: 'delete', key: droppedDatabaseKey(copy.number) },
    { kind: 'put', key: strategySwitchCopyKey(copy.prepared), value: Buffer.from(JSON.stringify(copy)) },
  ]);
}

/** Makes the number of the copy a reserved one again, unless the new database has taken it. */
export async function releaseCaughtUpReplicaCopy(store: KeyValueStore, prepared: number): Promise<void> {
  const copy = readCopy(store, prepared);
  if (copy === undefined) return;
  await store.commit([
    { kind: 'put', key: droppedDatabaseKey(copy.number), value: Buffer.from('reserved') },
    { kind: 'delete', key: strategySwitchCopyKey(prepared) },
  ]);
}

/** The copy that is at this position. The operations belong into the batch that makes a replica of it. */
export function findCaughtUpReplicaCopy(
  store: KeyValueStore,
  prepared: number,
  at: FeedPosition,
): { readonly number: number; readonly operations: readonly StoreOperation[] } | undefined {
  const copy = readCopy(store, prepared);
  if (copy?.at.incarnation !== at.incarnation || copy.at.place !== at.place) return undefined;
  return { number: copy.number, operations: [{ kind: 'delete', key: strategySwitchCopyKey(prepared) }] };
}

export async function listCaughtUpReplicaCopies(store: KeyValueStore): Promise<readonly CaughtUpReplicaCopy[]> {
  const copies: CaughtUpReplicaCopy[] = [];
  for await (const entries of store.scan(strategySwitchCopyKeyRange))
    for (const { value } of entries) copies.push(decode(value));
  return copies;
}

function readCopy(store: KeyValueStore, prepared: number): CaughtUpReplicaCopy | undefined {
  const bytes = store.get(strategySwitchCopyKey(prepared));
  return bytes && decode(bytes);
}

function decode(bytes: Uint8Array): CaughtUpReplicaCopy {
  return JSON.parse(Buffer.from(bytes).toString()) as CaughtUpReplicaCopy;
}
