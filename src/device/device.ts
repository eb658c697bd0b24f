/** `tercet/device`: a replica in the browser, with the API of the client. It takes writes offline and sends them later. */

import { hexOf } from '../client/random-names.ts';
import { bytesOf } from './core/edits.ts';
import { OpenDevice } from './open-device.ts';
import type { Addresses, Device, DeviceOptions } from './ports/shapes.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export { ConflictError, NoAnswerError, RequestError, TercetError } from '../client/client-errors.ts';
export type * from '../client/shapes.ts';
export type * from './ports/shapes.ts';
export { type DeviceStorage, StorageFullError } from './ports/storage.ts';
export { memoryStorage } from './storage/memory-storage.ts';

/**
 * Opens the replica of this browser. It syncs with the first address, and with the next one when that fails.
 * @example
 * const notes = openDevice(['https://n1.example', 'https://n2.example']).database<{ text: string }>('notes');
 * await notes.put({ _id: 'tea', text: 'green' });
 */
export function openDevice(addresses: Addresses, options: DeviceOptions = {}): Device {
  if (typeof addresses !== 'function' && ![addresses].flat().every((each) => typeof each === 'string'))
    throw new TypeError('openDevice needs a URL, a list of URLs, or a function that gives them.');
  return new OpenDevice(addresses, options);
}

/**
 * The name of a person's own database, on nodes with `--per-user on`.
 * @example const memos = tercet.database(userDatabase('anna'));
 */
export function userDatabase(user: string): string {
  return `userdb-${hexOf(bytesOf(user))}`;
}
