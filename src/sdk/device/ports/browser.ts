/**
 * Types for the browser APIs that the offline replica's storage and sync use: IndexedDB, `localStorage`, locks and page
 * events. The package is compiled for Node, whose types lack them. Pages without TLS lack `locks` and `storage`.
 * Workers lack `localStorage` and `document`.
 */

import { onAbort } from '../../client/requests/waiting.ts';

interface IndexedDbRequest<Result> {
  readonly result: Result;
  readonly error: Error;
  readonly transaction: IndexedDbTransaction | null;
  onsuccess: () => void;
  onerror: () => void;
  onupgradeneeded: () => void;
}

export interface IndexedDbObjectStore {
  getAll<Value>(range: unknown, limit?: number): IndexedDbRequest<Value[]>;
  getAllKeys<Key>(range: unknown, limit?: number): IndexedDbRequest<Key[]>;
  put(value: unknown, key: unknown): void;
  delete(key: unknown): void;
}

export interface IndexedDbTransaction {
  readonly db: IndexedDbConnection;
  readonly error: Error | null;
  objectStore(name: string): IndexedDbObjectStore;
  abort(): void;
  oncomplete: () => void;
  onabort: () => void;
}

export interface IndexedDbConnection {
  createObjectStore(name: string): void;
  transaction(
    store: string,
    mode: 'readonly' | 'readwrite',
    options: { readonly durability: 'strict' | 'relaxed' },
  ): IndexedDbTransaction;
  close(): void;
  onclose: () => void;
  onversionchange: () => void;
}

interface Browser extends Partial<Pick<EventTarget, 'addEventListener' | 'removeEventListener'>> {
  readonly indexedDB?: { open(name: string, version: number): IndexedDbRequest<IndexedDbConnection> };
  readonly IDBKeyRange: { bound(lower: unknown, upper: unknown): unknown };
  readonly localStorage?: {
    getItem(key: string): string | null;
    setItem(key: string, text: string): void;
    removeItem(key: string): void;
  };
  readonly document?: { readonly hidden: boolean };
  readonly navigator?: {
    readonly storage?: { persist?(): Promise<boolean> };
    readonly locks?: {
      request(
        name: string,
        options: { steal: true } | { signal: AbortSignal },
        hold: () => Promise<unknown>,
      ): Promise<void>;
    };
  };
}

export const browserGlobals = globalThis as unknown as Browser;

/** The browser does not get the signal, because jsdom refuses that of Node, which `fetch` needs there. */
export function onWindowEvents(events: readonly string[], signal: AbortSignal, listener: () => void): void {
  if (signal.aborted) return;
  for (const event of events) {
    browserGlobals.addEventListener?.(event, listener);
    onAbort(signal, () => browserGlobals.removeEventListener?.(event, listener));
  }
}
