/** Stores attachment contents by hash for the browser replica (`DeviceReplica`), and evicts the oldest synced ones. */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { bytesToHex } from '../../client/ids/random-ids.ts';
import { sha256Hex } from '../../client/ids/sha256.ts';
import { type DeviceDocumentEntry, hasUnsentOrRefusedEdits, refusedVersionsOf } from '../core/document-entry.ts';
import { type DeviceStorage, StorageFullError, StorageLostError } from '../ports/storage.ts';

export const attachmentCacheBytesMax = 200_000_000;
/** A new file is stored before the edit that names it. It is dated ahead by this time, and stays at least so long. */
const graceMs = 60_000;

export class DeviceAttachmentStore {
  readonly #storage: DeviceStorage;
  readonly #space: string;
  readonly #entries: () => readonly DeviceDocumentEntry[];
  readonly #onLost: (error: StorageLostError) => void;
  /** Counts up to the next trimming. The first file starts one. */
  #addedBytes = attachmentCacheBytesMax;

  constructor(
    storage: DeviceStorage,
    space: string,
    entries: () => readonly DeviceDocumentEntry[],
    onLost: (error: StorageLostError) => void,
  ) {
    this.#storage = storage;
    this.#space = space;
    this.#entries = entries;
    this.#onLost = onLost;
  }

  async get(hash: string): Promise<Blob | undefined> {
    return (await this.#storage.files(this.#space, hash))[0]?.content;
  }

  /** Stores a content that no node has yet. */
  async add(name: string, given: Blob, type = given.type): Promise<AttachmentStub> {
    // A file that a person has chosen is only a reference, and may change.
    const content = new Blob([await given.arrayBuffer()]);
    const hash = await sha256OfBlob(content);
    await this.keep(hash, content, graceMs);
    const contentType = type || 'application/octet-stream';
    return { name, contentType, length: content.size, digest: `sha256-${hash}`, revpos: 0, blob: hash };
  }

  async keep(hash: string, content: Blob, aheadMs = 0): Promise<void> {
    await this.evictIfFull(() =>
      this.#storage.setFile(this.#space, hash, { hash, content, storedMs: Date.now() + aheadMs }),
    );
    this.#addedBytes += content.size;
    if (this.#addedBytes > attachmentCacheBytesMax / 20) await this.trim(attachmentCacheBytesMax);
  }

  /** Repeats a write that found the storage full, if files could be evicted for it. */
  async evictIfFull(write: () => Promise<void>): Promise<void> {
    try {
      await write();
    } catch (error) {
      if (error instanceof StorageLostError) this.#onLost(error);
      if (!(error instanceof StorageFullError && (await this.trim(0)))) throw error;
      await write();
    }
  }

  /** Gives whether a file was removed. */
  async trim(bytesMax: number, beforeMs = Date.now()): Promise<boolean> {
    this.#addedBytes = 0;
    const files = await this.#storage.files(this.#space);
    const needed = new Set(this.#entries().filter(hasUnsentOrRefusedEdits).flatMap(attachmentHashesOf));
    let bytes = 0;
    for (const file of files.toSorted((a, b) => b.storedMs - a.storedMs)) {
      if (needed.has(file.hash) || file.storedMs > beforeMs) continue;
      bytes += file.size ?? file.content.size;
      if (bytes > bytesMax) await this.#storage.setFile(this.#space, file.hash);
    }
    return bytes > bytesMax;
  }
}

export function attachmentHashesOf(entry: DeviceDocumentEntry): string[] {
  return [...entry.versions, ...refusedVersionsOf(entry)].flatMap(({ attachments = [] }) =>
    attachments.map(({ blob }) => blob),
  );
}

export async function sha256OfBlob(content: Blob): Promise<string> {
  const bytes = new Uint8Array(await content.arrayBuffer());
  // Pages without TLS lack `subtle`.
  return crypto.subtle ? bytesToHex(new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))) : sha256Hex(bytes);
}
