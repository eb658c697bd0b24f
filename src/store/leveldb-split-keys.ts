/**
 * Writes a key again when LevelDB has split its versions over two tables of one level. leveldb-store.ts has one renewer
 * for each opening of LevelDB.
 *
 * While a snapshot is open, a compaction keeps several versions of a key, and may end a table between them. LevelDB 1.20, which
 * classic-level bundles, may later compact the first table without the second (newer releases have `AddBoundaryInputs`):
 *
 *     [ a … k₉ ] [ k₅ … z ]     k₉ moves down a level   → point reads find k₅ first
 *                               k₉ is a deletion        → LevelDB drops it in the lowest level, and k₅ is back for ever
 *
 * A newer version with the same value ends that danger: it hides both tables, and meets both on its way down. The MANIFEST names
 * the first and the last key of each new table, so the renewer follows that file.
 *
 * This is no complete cure: LevelDB may compact the first table before the renewal is written.
 */

import { createReadStream, type FSWatcher, watch } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { TercetError } from '../errors/errors.ts';
import { storeKeyToString } from './keys.ts';
import { levelDbLogBlockBytes, parseLevelDbLog } from './leveldb-log.ts';
import { currentLevelDbManifestPath, parseLevelDbEdits } from './leveldb-manifest.ts';
import type { LevelDb, LevelDbReadView } from './leveldb-open.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';

/** The renewal of a larger value would often be split again. So it waits for the end of the snapshot, or it could fill the disk. */
const promptBytesMax = 32_768;

interface RenewerOptions {
  readonly level: LevelDb;
  /** The oldest comes first. */
  readonly openViews: ReadonlySet<LevelDbReadView>;
  /** Makes the store write a batch. */
  readonly commit: () => Promise<void>;
  readonly onFailure: (error: unknown) => void;
}

interface SplitKey {
  readonly key: Uint8Array;
  readonly oldestView: LevelDbReadView | undefined;
  isLarge?: boolean;
}

export class SplitKeyRenewer {
  readonly #options: RenewerOptions;
  readonly #pending = new Map<string, SplitKey>();
  /** The key that is being renewed, until a commit changes it. `read` is set once the value is known. */
  #renewal: { readonly key: Uint8Array; read?: { readonly stored: Uint8Array | undefined } } | undefined;
  #manifestPath: string | undefined;
  #manifestBytesRead = 0;
  #watcher: FSWatcher | undefined;
  #running: Promise<void> = Promise.resolve();
  #isQueued = false;
  #isClosed = false;

  constructor(options: RenewerOptions) {
    this.#options = options;
  }

  /** Never rejects. @param formerKeys were split before this opening, and may have one of their tables in a lower level by now */
  start(formerKeys: readonly Uint8Array[]): Promise<void> {
    const { level, onFailure } = this.#options;
    this.#enqueue(async () => {
      this.#manifestPath = await currentLevelDbManifestPath(level.location);
      this.#watcher = watch(this.#manifestPath, { persistent: false }, () => void this.renew()).on('error', onFailure);
    });
    this.#enqueue(async () => {
      for (const key of formerKeys)
        if (!isSameBytes(await newestValueOf(level, key), level.getSync(key))) this.#add(key);
    });
    return this.renew();
  }

  /** Renews the keys that are split by now. Never rejects: the next call tries again. */
  renew(): Promise<void> {
    if (this.#isQueued) return this.#running;
    this.#isQueued = true;
    this.#enqueue(async () => {
      this.#isQueued = false;
      await this.#readNewEdits();
      for (const [name, split] of this.#pending) if (await this.#renewKey(split)) this.#pending.delete(name);
    });
    return this.#running;
  }

  /** Must come first in the batch, so that the other operations win. */
  addRenewalTo(batch: ReturnType<LevelDb['batch']>): void {
    if (this.#renewal?.read === undefined) return;
    const { key, read } = this.#renewal;
    this.#renewal = undefined;
    if (read.stored === undefined) batch.del(key);
    else batch.put(key, read.stored);
  }

  afterWrite(operations: readonly { readonly key: Uint8Array }[]): void {
    const renewed = this.#renewal?.key;
    if (renewed !== undefined && operations.some(({ key }) => isSameBytes(key, renewed))) this.#renewal = undefined;
  }

  /** Returns the keys that were not renewed. */
  async close(): Promise<readonly Uint8Array[]> {
    this.#isClosed = true;
    await this.#running;
    this.#watcher?.close();
    return [...this.#pending.values()].map(({ key }) => key);
  }

  #enqueue(step: () => Promise<void>): void {
    this.#running = this.#running
      .then(() => (this.#isClosed ? undefined : step()))
      .catch((error) => {
        // The store itself reports why it refuses writes.
        if (!(error instanceof TercetError)) this.#options.onFailure(error);
      });
  }

  async #readNewEdits(): Promise<void> {
    if (this.#manifestPath === undefined) return;
    const start = this.#manifestBytesRead - (this.#manifestBytesRead % levelDbLogBlockBytes);
    const bytes = await buffer(createReadStream(this.#manifestPath, { start }));
    const edits = parseLevelDbLog(bytes).filter(({ end }) => start + end > this.#manifestBytesRead);
    for (const key of parseLevelDbEdits(edits)?.splitKeys ?? []) this.#add(key);
    if (edits.length > 0) this.#manifestBytesRead = start + edits.at(-1)!.end;
  }

  #add(key: Uint8Array): void {
    const [oldestView] = this.#options.openViews;
    this.#pending.set(storeKeyToString(key), { key, oldestView });
  }

  async #renewKey(split: SplitKey): Promise<boolean> {
    const { commit, level, openViews } = this.#options;
    const mustWait = () => split.isLarge && split.oldestView !== undefined && openViews.has(split.oldestView);
    if (this.#isClosed || mustWait()) return false;
    this.#renewal = { key: split.key };
    try {
      const stored = await newestValueOf(level, split.key);
      if (this.#renewal === undefined) return true;
      split.isLarge = (stored?.byteLength ?? 0) > promptBytesMax;
      if (mustWait()) return false;
      this.#renewal.read = { stored };
      await commit();
      return true;
    } finally {
      this.#renewal = undefined;
    }
  }
}

/** An iterator merges all levels by sequence number, so it finds the newest version wherever that lies. */
async function newestValueOf(level: LevelDb, key: Uint8Array): Promise<Uint8Array | undefined> {
  return (await level.values({ gte: key, lte: key, limit: 1 }).all())[0];
}

function isSameBytes(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one === undefined || other === undefined ? one === other : compareStoreKeys(one, other) === 0;
}
