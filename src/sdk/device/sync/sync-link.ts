/** The context that a browser device's pull and push code gets: one local replica, its HTTP client and its path. */

import type { DatabaseOptions } from '../ports/device-types.ts';
import type { DeviceReplica } from '../storage/device-replica.ts';
import type { DeviceHttpClient } from './device-http-client.ts';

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
}
