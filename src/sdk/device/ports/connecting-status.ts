/** The status of a database's sync on a server that renders an app, for the hooks and for the device that such a server gets. */

import type { SyncStatus } from './device-types.ts';

export const connectingStatus: SyncStatus<never> = {
  state: 'connecting',
  reason: undefined,
  node: undefined,
  isOutdated: false,
  isFilled: false,
  isLoading: true,
  unsent: 0,
  delayed: [],
  refused: [],
};
