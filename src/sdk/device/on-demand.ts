/** The lazy chunk of the browser replica: open-device.ts imports it when a call needs it or a node has answered. */

import { PushDeltaEncoder } from './core/push-deltas.ts';
import { withdrawRefusedMerges } from './core/refused-merges.ts';
import { createDeviceAccountCalls } from './database/account-calls.ts';
import { followDeviceChanges } from './database/changes.ts';
import { followDeviceConflicts, resolvingWriteOf } from './database/conflicts.ts';
import { createPendingDatabaseOnServer } from './database/database-creation.ts';
import { runOnDemandDatabaseCall } from './database/on-demand-calls.ts';
import type { LazyLoadedDeviceFunctions } from './database/open-device-database.ts';
import { DeviceQuerySearch, searchDeviceIdRange } from './database/query-search.ts';
import { createDeviceIndex } from './database/query-table.ts';
import { DeviceSharingManager } from './database/sharing.ts';
import { createAttachmentPrefetcher, downloadAttachmentContent } from './sync/attachment-downloads.ts';
import { createBatchReceiver } from './sync/batch-receiver.ts';
import { recoverFromLostAttachments } from './sync/lost-attachments.ts';
import { createMissingDatabase } from './sync/missing-database.ts';

// Without this line esbuild cuts the first download into the files that this one uses and the rest. The halves compress 1.5 KB worse.
// biome-ignore lint/performance/noBarrelFile: see above.
export { openDevice } from './device.ts';

export const lazyDeviceFunctions: LazyLoadedDeviceFunctions = {
  accounts: createDeviceAccountCalls,
  call: runOnDemandDatabaseCall,
  changes: followDeviceChanges,
  conflicts: followDeviceConflicts,
  create: createPendingDatabaseOnServer,
  index: createDeviceIndex,
  list: searchDeviceIdRange,
  Search: DeviceQuerySearch,
  settle: resolvingWriteOf,
  Sharing: DeviceSharingManager,
  batches: createBatchReceiver,
  PushDeltaEncoder,
  download: downloadAttachmentContent,
  prefetcher: createAttachmentPrefetcher,
  not_found: createMissingDatabase,
  forbidden: withdrawRefusedMerges,
  missing_stub: recoverFromLostAttachments,
};
