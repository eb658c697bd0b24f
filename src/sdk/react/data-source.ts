/** Tells the hooks whose data a client, a device or one of their databases gives at this moment. */

import type { JsonStrictness } from '../client/input/json-checks.ts';
import type { DeviceSyncContext } from '../device/sync/sync-link.ts';

/** A device and its databases stay the same objects when another person signs in. Only they have `user` and `subscribe`. */
export interface DataSource {
  readonly key: string;
  readonly user?: string | undefined;
  subscribe?(listener: () => void): () => void;
  /** Only a device's database has these two. */
  link?(): DeviceSyncContext;
  readonly strictness?: JsonStrictness;
}

/** A hook never shows a result that it got under another scope. */
export const scopeOf = (source: DataSource): string => JSON.stringify([source.key, source.user]);
