/** The default storage of `openDevice`: documents and attachments in IndexedDB, and a page's notes in `localStorage`. */

import type { DeviceStoragePage } from '../core/pages.ts';
import { browserGlobals } from '../ports/browser.ts';
import {
  type DeviceAttachmentBlob,
  type DeviceStorage,
  StorageFullError,
  StorageLostError,
  type SynchronousKeyValueStore,
} from '../ports/storage.ts';
import { createIndexedDbRunner } from './indexed-db-transactions.ts';
import { createWorkerNotes } from './worker-notes.ts';

/** An array is a higher key than every number and every text. */
const afterAll: readonly never[] = [];

/** A file in a storage that takes no Blobs, as in a private window of WebKit. */
interface FileAsBytes extends Omit<DeviceAttachmentBlob, 'content'> {
  readonly content: ArrayBuffer;
  readonly type: string;
}

export function createBrowserStorage(name: string, onFault: (error: unknown) => void): DeviceStorage {
  const { IDBKeyRange: ranges } = browserGlobals;
  const run = createIndexedDbRunner(name);

  const storage: DeviceStorage = {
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
    async spaces() {
      const keys = await run<[string]>({ store: 'pages', access: 'read', range: undefined, read: 'getAllKeys' });
      return [...new Set(keys.map(([space]) => space))];
    },
    notes: createPageNotes(`${name}/`) ?? createWorkerNotes((...step) => storage.pages(...step), onFault),
  };
  return storage;
}

/** Undefined in a worker. */
function createPageNotes(prefix: string): SynchronousKeyValueStore | undefined {
  const localStorage = allowedGlobal('localStorage');
  if (!localStorage) return undefined;
  return {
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
  };
}

export function hasBrowserStorage(): boolean {
  return Boolean(allowedGlobal('indexedDB'));
}

function allowedGlobal<Name extends 'indexedDB' | 'localStorage'>(name: Name): (typeof browserGlobals)[Name] {
  try {
    return browserGlobals[name];
  } catch {
    throw new StorageLostError('the browser blocks cookies and data of this site');
  }
}
