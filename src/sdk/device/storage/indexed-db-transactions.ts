/**
 * Runs each read or write (a step) of the browser replica's storage (browser-storage.ts) as one IndexedDB transaction,
 * with retries and timeouts for the faults of browsers.
 *
 * Invariants:
 * 1. A step that resolves is stored. So nothing calls `commit()`: after it, Firefox completes a transaction whose `put` has failed,
 *    and WebKit does not say why it aborts one.
 * 2. A step is repeated only when it has certainly stored nothing.
 * 3. A page that is frozen for the Back button has no transaction. In WebKit, all other pages of the origin would wait for it.
 * 4. Every step ends.
 */

import { abortableSleep } from '../../client/requests/waiting.ts';
import {
  browserGlobals,
  type IndexedDbConnection,
  type IndexedDbObjectStore,
  type IndexedDbTransaction,
} from '../ports/browser.ts';
import { type DevicePageScanOptions, StorageFullError, StorageLostError } from '../ports/storage.ts';

export interface IndexedDbOperation<Value> {
  readonly store: 'pages' | 'files';
  readonly access: DevicePageScanOptions['access'];
  readonly range: unknown;
  readonly limit?: number;
  readonly read?: 'getAll' | 'getAllKeys';
  readonly write?: (found: Value[], store: IndexedDbObjectStore) => void;
}

const format = 1;
/** Time is counted in ticks, because the clock goes on while a page is frozen. */
const tickMs = 5_000;
const waitingTicksMax = 6;
/** A large file takes its time on a slow disk. */
const writingTicksMax = 60;
const interruptionsMax = 3;

/** Each with the function that gets the cause of its failure. */
const running = new Map<IndexedDbTransaction, (error: Error | null) => void>();
let frozen: Promise<void> | undefined;

function onPageHide({ persisted }: Event & { persisted?: boolean }): void {
  if (!persisted) return;
  frozen = new Promise((resolve) => {
    const thaw = () => {
      frozen = undefined;
      resolve();
    };
    browserGlobals.addEventListener!('pageshow', thaw, { once: true });
  });
  for (const [transaction] of running) abort(transaction);
}

export function createIndexedDbRunner(name: string) {
  let opening: Promise<IndexedDbConnection> | undefined;
  browserGlobals.addEventListener?.('pagehide', onPageHide);

  /** Browsers cut the connection of a page in the background, and when they clear its data. So a failed step gets a new one. */
  return async function run<Value>(operation: IndexedDbOperation<Value>, failures = 0): Promise<Value[]> {
    while (frozen) await frozen;
    opening ??= open(name);
    const used = opening;
    try {
      return (await transact(used, operation)) ?? (await run(operation, failures));
    } catch (cause) {
      if (!(cause instanceof DOMException)) throw cause;
      if (cause.name === 'QuotaExceededError') throw new StorageFullError();
      if (opening === used) opening = undefined;
      // While Chromium clears the data of a site, it aborts the opening of connections too.
      if (failures >= (cause.name === 'AbortError' ? interruptionsMax : 1))
        throw new StorageLostError(
          cause.name === 'VersionError' ? 'a newer version of this app is open' : cause.message,
        );
      if (failures > 0) await abortableSleep(failures * 100);
      return run(operation, failures + 1);
    }
  };
}

function open(name: string): Promise<IndexedDbConnection> {
  return new Promise((resolve, reject) => {
    const request = browserGlobals.indexedDB!.open(name, format);
    // The creation of the stores is a transaction too (invariant 3). Its steps are repeated.
    browserGlobals.addEventListener?.('pagehide', () => request.transaction && abort(request.transaction));
    request.onupgradeneeded = () => {
      for (const store of ['pages', 'files']) request.result.createObjectStore(store);
    };
    request.onerror = () => reject(request.error);
    request.onsuccess = () => {
      const connection = request.result;
      connection.onversionchange = () => connection.close();
      // Chromium never ends a transaction that began while it was cutting the connection.
      connection.onclose = () => {
        for (const [{ db }, fail] of running)
          if (db === connection) fail(new DOMException('it was closed', 'UnknownError'));
      };
      resolve(connection);
    };
  });
}

/** Gives undefined when the page was frozen before the step could store anything. */
function transact<Value>(
  opening: Promise<IndexedDbConnection>,
  { access, limit, range, read = 'getAll', store, write }: IndexedDbOperation<Value>,
): Promise<Value[] | undefined> {
  let transaction: IndexedDbTransaction | undefined;
  let timer: ReturnType<typeof setInterval>;
  let ticksLeft = waitingTicksMax;
  let hasWritten = false;
  return new Promise<Value[] | undefined>((resolve, reject) => {
    const lose = (why: string) => reject(new StorageLostError(why, hasWritten ? 'unknown' : 'did_not_happen'));
    const fail = (error: Error | null) => {
      if (!running.has(transaction!)) resolve(undefined);
      // The browser also says this when it loses its storage between a commit and the answer.
      else if (hasWritten && error?.name === 'UnknownError') lose(error.message);
      else reject(error ?? new DOMException('it aborts without a reason'));
    };
    timer = setInterval(() => --ticksLeft > 0 || lose('it does not answer, or another tab holds it'), tickMs);
    const begin = (connection: IndexedDbConnection) => {
      if (frozen || ticksLeft <= 0) return resolve(undefined);
      const durability = access === 'durable' ? 'strict' : 'relaxed';
      transaction = connection.transaction(store, access === 'read' ? 'readonly' : 'readwrite', { durability });
      running.set(transaction, fail);
      const records = transaction.objectStore(store);
      const request = records[read]<Value>(range, limit);
      request.onsuccess = () => {
        try {
          write?.(request.result, records);
          hasWritten = access !== 'read';
          ticksLeft = writingTicksMax;
        } catch (error) {
          reject(error);
          abort(transaction!);
        }
      };
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => fail(transaction!.error);
    };
    opening.then(begin).catch(reject);
  })
    .catch((error) => {
      if (transaction) abort(transaction);
      throw error;
    })
    .finally(() => {
      clearInterval(timer);
      running.delete(transaction!);
    });
}

function abort(transaction: IndexedDbTransaction): void {
  try {
    transaction.abort();
    running.delete(transaction);
  } catch {
    // The transaction has ended, or is being committed and needs nothing more from this page.
  }
}
