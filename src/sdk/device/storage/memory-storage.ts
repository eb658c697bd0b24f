/** Keeps a device's offline replica in memory and not in IndexedDB. Tests and Node programs give it to `openDevice`. */

import type { DeviceStoragePage } from '../core/pages.ts';
import type { DeviceAttachmentBlob, DeviceStorage } from '../ports/storage.ts';

/**
 * A storage that lasts as long as the program, for tests and for programs outside a browser.
 * @example const tercet = openDevice(urls, { storage: memoryStorage() });
 */
export function memoryStorage(): DeviceStorage {
  const pages = new Map<string, readonly DeviceStoragePage[]>();
  const files = new Map<string, readonly DeviceAttachmentBlob[]>();
  const notes = new Map<string, string>();
  return {
    async pages({ from, limit, space }, decide) {
      const all = pages.get(space) ?? [];
      const write = decide(all.filter(({ number }) => number >= from).slice(0, limit));
      if (write) pages.set(space, [...all.filter(({ number }) => !write.removed.includes(number)), ...write.added]);
    },
    files: async (space, hash) => (files.get(space) ?? []).filter((file) => !hash || file.hash === hash),
    async setFile(space, hash, file) {
      files.set(space, (files.get(space) ?? []).filter((each) => each.hash !== hash).concat(file ?? []));
    },
    notes: {
      get: (key) => notes.get(key),
      set: (key, text) => (text === undefined ? notes.delete(key) : notes.set(key, text)),
      keys: () => notes.keys(),
    },
  };
}
