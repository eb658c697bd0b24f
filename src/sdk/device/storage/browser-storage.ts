/** The default storage of `openDevice`: documents and attachments in IndexedDB, small values in `localStorage`. */

import type { DeviceStoragePage } from '../core/pages.ts';
import { browserGlobals } from '../ports/browser.ts';
import { type DeviceAttachmentBlob, type DeviceStorage, StorageFullError, StorageLostError } from '../ports/storage.ts';
import { createIndexedDbRunner } from './indexed-db-transactions.ts';

/** An array is a higher key than every number and every text. */
const afterAll: readonly never[] = [];

/** A file in a storage that takes no Blobs, as in a private window of WebKit. */
interface FileAsBytes extends Omit<DeviceAttachmentBlob, 'content'> {
  readonly content: ArrayBuffer;
  readonly type: string;
}

export function createBrowserStorage(name: string): DeviceStorage {
  const { IDBKeyRange: ranges } = browserGlobals;
  const localStorage = allowedStorage();
  const prefix = `${name}/`;
  const run = createIndexedDbRunner(name);

  return {
    async pages({ access, from, limit, space }, decide) {
      await run<DeviceStoragePage>({
        store: 'pages',
        access,
        limit,
        range: ranges.bound([space, from], [space, afterAll]),
        write(found, store) {
          const write = decide(found);
          for (const number of write?.removed ?? []) store.delete([space, number]);
          for (const page of write?.added ?? []) store.put(page, [space, page.number]);
        },
      });
    },
    async files(space, hash) {
      const found = await run<DeviceAttachmentBlob | FileAsBytes>({
        store: 'files',
        access: 'read',
        range: ranges.bound([space, hash ?? ''], [space, hash ?? afterAll]),
      });
      return found.map((file) => ('type' in file ? { ...file, content: new Blob([file.content], file) } : file));
    },
    async setFile(space, hash, file) {
      const key = [space, hash];
      const set = (value?: DeviceAttachmentBlob | FileAsBytes) =>
        run({
          store: 'files',
          access: 'durable',
          range: key,
          write: (_, store) => (value ? store.put(value, key) : store.delete(key)),
        });
      await set(file).catch(async (error) => {
        if (!file || error instanceof StorageFullError) throw error;
        await set({ ...file, content: await file.content.arrayBuffer(), type: file.content.type });
      });
    },
    notes: {
      get: (key) => localStorage.getItem(prefix + key) ?? undefined,
      set(key, text) {
        if (text === undefined) return localStorage.removeItem(prefix + key);
        try {
          localStorage.setItem(prefix + key, text);
        } catch (error) {
          throw (error as Error).name === 'QuotaExceededError' ? new StorageFullError() : error;
        }
      },
      keys: () => Object.keys(localStorage).flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])),
    },
  };
}

function allowedStorage() {
  try {
    if (browserGlobals.indexedDB && browserGlobals.localStorage) return browserGlobals.localStorage;
  } catch {
    throw new StorageLostError('the browser blocks cookies and data of this site');
  }
  throw new TypeError('Outside a page, a device needs the option `storage`.');
}
