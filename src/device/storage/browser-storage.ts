/** Pages and files in IndexedDB, notes in `localStorage`. */

import type { Page } from '../core/pages.ts';
import { browser, type Connection, type ObjectStore } from '../ports/browser.ts';
import { type DeviceStorage, type PageRange, StorageFullError, type StoredFile } from '../ports/storage.ts';

const format = 1;
/** An array is a higher key than every number and every text. */
const afterAll: readonly never[] = [];

interface Step<Value> {
  readonly store: 'pages' | 'files';
  readonly access: PageRange['access'];
  readonly range: unknown;
  readonly limit?: number;
  readonly write?: (found: Value[], store: ObjectStore) => void;
}

export function browserStorage(name: string): DeviceStorage {
  const { indexedDB, IDBKeyRange: ranges, localStorage } = browser;
  if (!indexedDB || !localStorage)
    throw new TypeError('Outside a page, a device needs the option `storage`.');
  const prefix = `${name}/`;
  let opening: Promise<Connection> | undefined;

  /** Browsers cut the connection of a page in the background, and when they clear its data. So a failed step gets a new one. */
  async function run<Value>(step: Step<Value>, isRepeat = false): Promise<Value[]> {
    try {
      opening ??= open(name);
      return await transact(await opening, step);
    } catch (cause) {
      if (!(cause instanceof DOMException)) throw cause;
      if (cause.name === 'QuotaExceededError') throw new StorageFullError();
      if (cause.name === 'VersionError')
        throw new Error('A newer version of this app is open: reload the page.');
      opening = undefined;
      if (isRepeat) throw cause;
      return run(step, true);
    }
  }

  return {
    async pages({ access, from, limit, space }, decide) {
      const write = (found: Page[], store: ObjectStore) => {
        const { added = [], removed = [] } = decide(found) ?? {};
        for (const number of removed) store.delete([space, number]);
        for (const page of added) store.put(page, [space, page.number]);
      };
      await run({
        store: 'pages',
        access,
        limit,
        range: ranges.bound([space, from], [space, afterAll]),
        write,
      });
    },
    files: (space, hash) =>
      run<StoredFile>({
        store: 'files',
        access: 'read',
        range: ranges.bound([space, hash ?? ''], [space, hash ?? afterAll]),
      }),
    async setFile(space, hash, file) {
      const key = [space, hash];
      await run({
        store: 'files',
        access: 'durable',
        range: key,
        write: (_, store) => (file ? store.put(file, key) : store.delete(key)),
      });
    },
    notes: {
      get: (key) => localStorage.getItem(prefix + key) ?? undefined,
      set: (key, text) =>
        text === undefined ? localStorage.removeItem(prefix + key) : localStorage.setItem(prefix + key, text),
      keys: () =>
        Object.keys(localStorage).flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])),
    },
  };
}

function open(name: string): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const request = browser.indexedDB!.open(name, format);
    request.onupgradeneeded = () => {
      for (const store of ['pages', 'files']) request.result.createObjectStore(store);
    };
    request.onerror = () => reject(request.error);
    request.onsuccess = () => {
      request.result.onversionchange = () => request.result.close();
      resolve(request.result);
    };
  });
}

function transact<Value>(
  connection: Connection,
  { access, limit, range, store, write }: Step<Value>,
): Promise<Value[]> {
  return new Promise((resolve, reject) => {
    const durability = access === 'durable' ? 'strict' : 'relaxed';
    const transaction = connection.transaction(store, access === 'read' ? 'readonly' : 'readwrite', {
      durability,
    });
    const records = transaction.objectStore(store);
    const request = records.getAll<Value>(range, limit);
    request.onsuccess = () => {
      try {
        write?.(request.result, records);
        transaction.commit();
      } catch (error) {
        reject(error);
        transaction.abort();
      }
    };
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  });
}
