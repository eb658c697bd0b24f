/** The interface by which the browser replica (`DeviceReplica`) stores data in IndexedDB, SQLite or memory, and its errors. */

import type { FailedWriteOutcome } from '../../../core/errors/errors.ts';
import { TercetError } from '../../client/client-errors.ts';
import type { DeviceStoragePage } from '../core/pages.ts';

export interface DeviceStoragePageWrite {
  readonly added: readonly DeviceStoragePage[];
  readonly removed: readonly number[];
}

export interface DevicePageScanOptions {
  /** Names one database of one person. */
  readonly space: string;
  readonly from: number;
  readonly limit: number;
  /** A `durable` write is on the disk when it ends. A `relaxed` one may be lost with the power, as a whole. */
  readonly access: 'read' | 'relaxed' | 'durable';
}

export interface DeviceAttachmentBlob {
  /** The SHA-256 of the content. */
  readonly hash: string;
  readonly content: Blob;
  /** A list that reads `content` only on demand gives its size here. */
  readonly size?: number;
  readonly storedMs: number;
}

/** Small texts that are written at once, even while a tab closes. */
export interface SynchronousKeyValueStore {
  /** Undefined for a key that was never set, or was removed. */
  get(key: string): string | undefined;
  /** Undefined removes the key. */
  set(key: string, text: string | undefined): void;
  /** All keys that have a text, in any order. */
  keys(): Iterable<string>;
  /** Only a worker's notes have this. They are empty until it resolves, and are written a moment after `set`. */
  load?(): Promise<void>;
}

/** Writes reject with {@link StorageFullError} when the storage is full. A step that cannot end rejects with {@link StorageLostError}. */
export interface DeviceStorage {
  /** Reads pages in their order, and writes what `decide` makes of them. No other write comes between the two. */
  pages(
    range: DevicePageScanOptions,
    decide: (pages: readonly DeviceStoragePage[]) => DeviceStoragePageWrite | undefined,
  ): Promise<void>;
  /** All files of the space, or the one with this hash. */
  files(space: string, hash?: string): Promise<readonly DeviceAttachmentBlob[]>;
  /** Without a file, it removes the one with this hash. */
  setFile(space: string, hash: string, file?: DeviceAttachmentBlob): Promise<void>;
  /** All spaces that have pages. A storage needs this call if its users do not all see the same notes. */
  spaces?(): Promise<readonly string[]>;
  readonly notes: SynchronousKeyValueStore;
  /** Gives the part that belongs to the device with this `name`. Without this call, devices of all names share the storage. */
  named?(name: string | undefined): DeviceStorage;
}

/** The device has no space for a write. Edits that it has stored are still sent. */
export class StorageFullError extends TercetError {
  override readonly name = 'StorageFullError';
  override readonly message = 'This device has no room left.';
  readonly writeOutcome = 'did_not_happen';
}

/** The browser has taken the storage away from this page, or the storage is closed or does not answer. The app should offer a reload. */
export class StorageLostError extends TercetError {
  override readonly name = 'StorageLostError';
  readonly writeOutcome: FailedWriteOutcome;

  constructor(why: string, writeOutcome: FailedWriteOutcome = 'did_not_happen') {
    super(`This page cannot use its storage (${why}). Reload the page.`);
    this.writeOutcome = writeOutcome;
  }
}
