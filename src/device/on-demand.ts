/** The code of a device that a page loads when a call needs it, or else once a node has answered. No write waits for it. */

import { retryRefusedVersion } from './core/refusals.ts';
import { importForeignRevisions } from './database/adopting.ts';
import { followDeviceChanges } from './database/changes.ts';
import { followDeviceConflicts } from './database/conflicts.ts';
import { compileDeviceQuery } from './database/matching.ts';
import type { LazyDeviceCode } from './database/open-database.ts';
import { DeviceDatabaseSharing } from './database/sharing.ts';
import { recoverFromLostAttachments } from './sync/lost-contents.ts';

// Without this line esbuild cuts the first download into the files that this one uses and the rest. The halves compress 1.5 KB worse.
// biome-ignore lint/performance/noBarrelFile: see above.
export { openDevice } from './device.ts';

export const lazyDeviceCode: LazyDeviceCode = {
  importForeignRevisions,
  followDeviceChanges,
  followDeviceConflicts,
  compileDeviceQuery,
  retryRefusedVersion,
  DeviceDatabaseSharing,
  recoverFromLostAttachments,
};
