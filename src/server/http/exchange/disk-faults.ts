/** Turns the health of a node's disk into a message and an error code, for the endpoints `/readyz` and `/_cluster`. */

import type { DiskErrorCode } from '../../../core/errors/errors.ts';
import { diskStallMsMax, formatStallDuration } from '../../../storage/store/disk-stall-monitor.ts';
import type { StoreHealth } from '../../../storage/store/store.ts';

/** Until the node counts again, other nodes have writes that it lacks. */
export const diskLostWritesErrorText =
  'the disk lost writes that it had confirmed: this node is being taken in anew, as with a new disk';

/** Undefined: no fault. A write to a silent disk waits, and is refused only after a while. */
export function describeDiskFault(health: StoreHealth): string | undefined {
  if (health.kind === 'read_only') return `read-only: ${health.cause}`;
  const { silentMs = 0 } = health;
  return silentMs < diskStallMsMax ? undefined : `the disk has not answered ${formatStallDuration(silentMs)}`;
}

export function diskFaultCodeOf(health: StoreHealth): DiskErrorCode | undefined {
  if (health.kind === 'read_only') return health.cause;
  return describeDiskFault(health) === undefined ? undefined : 'disk_silent';
}
