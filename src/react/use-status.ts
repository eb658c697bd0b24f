/** The hooks for the state of a device: who is signed in, and how far the sync is. */

import type { Device, DeviceDatabase, SyncStatus } from '../device/ports/device-types.ts';
import { useWatched } from './external-store.ts';

const connecting: SyncStatus<never> = {
  state: 'connecting',
  reason: undefined,
  node: undefined,
  isFilled: false,
  unsent: 0,
  delayed: [],
  refused: [],
};

/**
 * The person who is signed in on the device. It is undefined on a server, and while React hydrates.
 * @example const user = useUser(tercet);
 */
export function useUser(device: Pick<Device, 'key' | 'subscribe' | 'user'>): string | undefined {
  return useWatched(device, () => device.user, undefined);
}

/**
 * The status of a database's sync. It is `connecting` on a server, and while React hydrates.
 * @example const { state, unsent } = useSync(tasks);
 */
export function useSync<Body extends object>(
  database: Pick<DeviceDatabase<Body>, 'key' | 'subscribe' | 'sync'>,
): SyncStatus<Body> {
  return useWatched<SyncStatus<Body>>(database, () => database.sync, connecting);
}
