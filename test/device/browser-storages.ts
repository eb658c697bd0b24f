/** The storages of a page and of a worker of one browser, in memory. They share their pages and not their notes, as with IndexedDB. */

import { memoryStorage } from '../../src/sdk/device/device.ts';
import {
  type DeviceStorage,
  type DeviceStoragePageWrite,
  StorageFullError,
} from '../../src/sdk/device/ports/storage.ts';

export const browserContexts = ['page', 'worker'] as const;

export function browserStorages() {
  let shared = memoryStorage();
  let refuses: ((write: DeviceStoragePageWrite) => boolean) | undefined;
  const pages: DeviceStorage['pages'] = (range, decide) =>
    shared.pages(range, (found) => {
      const write = decide(found);
      if (write && refuses?.(write)) throw new StorageFullError();
      return write;
    });
  const page: DeviceStorage = { ...shared, pages, spaces: async () => [] };
  const worker: DeviceStorage = { ...page, notes: { ...memoryStorage().notes, load: async () => {} } };
  /** A full storage still takes notes. */
  async function whileFull(work: () => Promise<unknown>, takesRemovals = true): Promise<void> {
    refuses = ({ added }) => added.length > 0 || !takesRemovals;
    await work();
    refuses = undefined;
  }
  /** The browser deletes the replicas, which makes room. */
  function evict(): void {
    [shared, refuses] = [memoryStorage(), undefined];
  }
  return { evict, page, whileFull, worker };
}
