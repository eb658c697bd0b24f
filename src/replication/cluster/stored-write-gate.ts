/**
 * Keeps the gate of a leaving node closed across a restart. Otherwise the node could take writes between its last answer to the
 * leader and the commit of its removal, and no other node would copy them. node-removal-driver.ts stores each change of the gate.
 */

import { LeavingNodeWriteGate } from '../../core/replication/node-removal.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../../storage/database/storage/records.ts';
import { leavingNodeGateKey } from '../../storage/store/keys.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';

/** `until` is a time of the wall clock, because the monotonic one begins anew with each process. */
type StoredClosings = readonly { readonly attempt?: string; readonly until: number }[];

export function openLeavingNodeWriteGate(store: KeyValueStore, clock: Clock): LeavingNodeWriteGate {
  const gate = new LeavingNodeWriteGate(() => clock.monotonic());
  const record = store.get(leavingNodeGateKey);
  for (const { attempt, until } of record === undefined ? [] : decodeJsonRecord<StoredClosings>(record))
    gate.close(attempt, until - clock.now());
  return gate;
}

export async function storeLeavingNodeWriteGate(
  gate: LeavingNodeWriteGate,
  store: KeyValueStore,
  clock: Clock,
): Promise<void> {
  // A node whose disk is full or has failed takes no writes, and operators must be able to remove it.
  if (store.health().kind === 'read_only') return;
  const closings = gate.closings.map(({ attempt, forMs }) => ({ attempt, until: clock.now() + forMs }));
  await store.commit([putJsonRecordOperation(leavingNodeGateKey, closings)]);
}
