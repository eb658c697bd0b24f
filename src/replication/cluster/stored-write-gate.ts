/**
 * Keeps the gate of a leaving node closed across a restart. Otherwise the node could take writes between its last answer to the
 * leader and the commit of its removal, and no other node would copy them. node-removal-driver.ts stores each change of the gate.
 */

import { LeavingNodeWriteGate } from '../../core/replication/node-removal.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../../storage/database/storage/records.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import { leavingNodeGateKey } from '../../storage/store/keys.ts';
import type { KeyValueStore } from '../../storage/store/store.ts';

/** `until` is a time of the wall clock, because the monotonic one begins anew with each process. */
type StoredClosings = readonly { readonly attempt?: string; readonly until: number }[];

/** @param onFault is told when the record cannot be brought up to date, which must not stop the node's start */
export function openLeavingNodeWriteGate(
  store: KeyValueStore,
  clock: Clock,
  onFault: (error: unknown) => void,
): LeavingNodeWriteGate {
  const gate = new LeavingNodeWriteGate(() => clock.monotonic());
  const stored = readUnlessDamaged(() => {
    const record = store.get(leavingNodeGateKey);
    return record === undefined ? [] : decodeJsonRecord<StoredClosings>(record);
  });
  // A damaged record may have had a closing.
  if (stored === undefined) gate.close(undefined);
  for (const { attempt, until } of stored ?? []) gate.close(attempt, until - clock.now());
  // An expired record would close the node again after the clock was set back.
  if (stored?.length !== 0) storeLeavingNodeWriteGate(gate, store, clock).catch(onFault);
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
  const key = leavingNodeGateKey;
  await store.commit([closings.length > 0 ? putJsonRecordOperation(key, closings) : { kind: 'delete', key }]);
}
