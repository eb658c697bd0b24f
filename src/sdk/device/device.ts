/** The entry `tercet/device`: apps open a browser replica with the client's API, which works offline and syncs. */

import { bytesToHex } from '../client/ids/random-ids.ts';
import { extractUrlCredentials, parseAppOption, refuseMisplacedOptions } from '../client/input/options.ts';
import { encodeUtf8 } from './core/edits.ts';
import { BrowserDevice } from './open-device.ts';
import { createPlaceholderDevice } from './placeholder-device.ts';
import type { Addresses, Device, DeviceOptions } from './ports/device-types.ts';
import { hasBrowserStorage } from './storage/browser-storage.ts';
import { memoryStorage } from './storage/memory-storage.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export {
  ConflictError,
  NoAnswerError,
  RequestError,
  SchemaError,
  TercetError,
} from '../client/client-errors.ts';
export { orderBetween } from '../client/ids/order-keys.ts';
export type { TokenSource } from '../client/requests/tokens.ts';
export type * from '../client/types/client-types.ts';
export type * from '../client/types/sharing-types.ts';
export type * from './ports/device-types.ts';
export type { SqliteDatabase } from './ports/sqlite.ts';
export { type DeviceStorage, StorageFullError, StorageLostError } from './ports/storage.ts';
export { sqliteStorage } from './storage/sqlite-storage.ts';
export { memoryStorage };

/**
 * Opens the replica of this browser. It syncs with the first address, and with the next one when that fails. For tests it
 * takes a node of this process, and then keeps its replica in memory. Without IndexedDB and without `storage`, as on a server that
 * renders the app, the device stays loading, and its reads and writes reject.
 * @example
 * const notes = openDevice(['https://n1.example', 'https://n2.example']).database<{ text: string }>('notes');
 * await notes.put({ _id: 'tea', text: 'green' });
 */
export function openDevice(
  addresses: Addresses | { readonly fetch: typeof fetch },
  options: DeviceOptions = {},
): Device {
  if (typeof addresses === 'object' && 'fetch' in addresses)
    return openDevice('http://localhost', { storage: memoryStorage(), fetch: addresses.fetch, ...options });
  // A program may give one object to `connect` and to a device.
  refuseMisplacedOptions(
    { ...options, signal: undefined, deadlineMs: undefined },
    'name user author storage credentials token headers fetch onFault strictJson',
  );
  const isAsked = typeof addresses === 'function';
  const [urls, signed] = extractUrlCredentials(isAsked ? [] : [addresses].flat(), options);
  if (!urls.every((each) => typeof each === 'string'))
    throw new TypeError('openDevice needs URLs, a function or one node, not a list of nodes.');
  const storage = options.storage?.named?.(options.name) ?? options.storage;
  if (!storage && !hasBrowserStorage()) return createPlaceholderDevice();
  return new BrowserDevice(isAsked ? addresses : urls, {
    ...signed,
    app: parseAppOption(options),
    storage,
  } as DeviceOptions);
}

/**
 * The name of a person's own database, on nodes with `--per-user on`.
 * @example const memos = tercet.database(userDatabase('anna'));
 */
export function userDatabase(user: string): string {
  return `userdb-${bytesToHex(encodeUtf8(user))}`;
}
