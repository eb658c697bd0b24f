/** The context that a browser device's pull and push code gets: one local replica, its HTTP client and its path. */

import type { PushDeltaEncoder } from '../core/push-deltas.ts';
import type { withdrawRefusedMerges } from '../core/refused-merges.ts';
import type { DatabaseOptions } from '../ports/device-types.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import type { createAttachmentPrefetcher, downloadAttachmentContent } from './attachment-downloads.ts';
import type { createBatchReceiver } from './batch-receiver.ts';
import type { DeviceHttpClient } from './device-http-client.ts';
import type { recoverFromLostAttachments } from './lost-attachments.ts';
import type { createMissingDatabase } from './missing-database.ts';

export interface DeviceSyncContext extends Pick<DatabaseOptions<unknown>, 'attachments' | 'create' | 'selector'> {
  /** The JSON of the selectors of which `selector` is the union. */
  readonly selectors: readonly string[];
  /** The option. Queries only ask whether it has changed. */
  readonly upgrade?: unknown;
  readonly replica: DeviceReplica;
  readonly nodes: DeviceHttpClient;
  /** The database's part of a URL. */
  readonly path: string;
  readonly signal: AbortSignal;
  /** Only of a shared database. Gives whether it has created it. */
  readonly createIfNew: (() => Promise<boolean>) | undefined;
  readonly onDemand: () => Promise<LazyLoadedSyncFunctions>;
}

/** A key such as `not_found` is the error of a node that calls for the code. */
export interface LazyLoadedSyncFunctions {
  readonly batches: typeof createBatchReceiver;
  readonly PushDeltaEncoder: typeof PushDeltaEncoder;
  readonly download: typeof downloadAttachmentContent;
  readonly prefetcher: typeof createAttachmentPrefetcher;
  readonly not_found: typeof createMissingDatabase;
  readonly forbidden: typeof withdrawRefusedMerges;
  readonly missing_stub: typeof recoverFromLostAttachments;
}

/** Begins the key in `storage.notes` of a replica that was too full to record an offer. It never makes edits again under new rules. */
export const unfrozenOfferKeyPrefix = 'offered ';
