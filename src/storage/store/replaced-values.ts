/**
 * Keeps the values that writes have replaced or deleted, for as long as a snapshot needs them (leveldb-snapshots.ts). Most readers
 * end within moments, so the values begin in memory. Those of a long reader move to files, which bounds the memory:
 *
 *     files (at most two)  ←  a buffer that is being written  ←  a full buffer  ←  the buffer that is being filled
 *
 * Each part has later writes than the part before it, and goes as a whole once no snapshot is older than its last write. A file takes
 * no more buffers when some of its values are needless, so it goes even if there always is a long reader.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { storeKeyToString } from './keys.ts';
import {
  type ReplacedKey,
  type ReplacedKeysQuery,
  type ReplacedValue,
  ReplacedValuesFile,
} from './replaced-values-file.ts';
import { compareStoreKeys, SortedKeyValueMap } from './sorted-key-value-map.ts';
import type { StoreKeyRange } from './store.ts';

const bufferBytesDefault = 2_097_152;
/** About what V8 takes for a kept value besides its bytes. */
const overheadBytes = 400;
const buffersMax = 3;
const noBytes = new Uint8Array(0);

export interface ReplacedValuesOptions {
  /** The directory of the LevelDB whose values are kept. Undefined: it is in memory, and so are the kept values. */
  readonly directory: string | undefined;
  /** Tests use less, so that few values reach the files. */
  readonly bufferBytes?: number | undefined;
  /** Called when the disk has refused or kept a file. Kept values may be missing then. */
  readonly onFailure: (error: unknown) => void;
}

/** Removes the files that a killed process has left. The caller must hold the lock of the LevelDB in this directory. */
export function removeReplacedValues(directory: string): Promise<void> {
  return rm(folderIn(directory), { recursive: true, force: true });
}

export class ReplacedValues {
  readonly #options: ReplacedValuesOptions;
  readonly #readableWrites: () => Iterable<number>;
  #files: ReplacedValuesFile[] = [];
  #buffers: ReplacedValuesBuffer[] = [];
  #filesMade = 0;
  #diskWork: Promise<void> = Promise.resolve();

  /** @param readableWrites the numbers of the writes after which a snapshot shows the data, or may soon; the oldest comes first */
  constructor(options: ReplacedValuesOptions, readableWrites: () => Iterable<number>) {
    this.#options = options;
    this.#readableWrites = readableWrites;
  }

  /** Whether the caller should await {@link idle} before it keeps more. */
  get isFull(): boolean {
    return this.#options.directory !== undefined && this.#buffers.length > buffersMax;
  }

  /** Resolves when the present work on files is done. Never rejects. */
  idle(): Promise<void> {
    return this.#diskWork;
  }

  /** @param value undefined when the key had none @param write replaces the value, and is no earlier than in the last call */
  keep(key: Uint8Array, value: Uint8Array | undefined, write: number): void {
    const { bufferBytes = bufferBytesDefault, directory } = this.#options;
    if ((this.#buffers.at(-1)?.bytes ?? bufferBytes) >= bufferBytes) {
      // A full buffer waits until the next one is full too, by when short readers have ended.
      const older = this.#buffers.at(-2);
      if (older !== undefined && directory !== undefined) this.#enqueue(() => this.#moveToFile(older, directory));
      this.#buffers.push(new ReplacedValuesBuffer(write));
    }
    this.#buffers.at(-1)!.keep(key, value, write);
  }

  /** The value that a key had after a write; undefined when no later write has replaced it. */
  find(key: Uint8Array, after: number): ReplacedValue | undefined {
    if (this.#buffers.length + this.#files.length === 0) return undefined;
    const name = storeKeyToString(key);
    for (const part of this.#partsAfter(after)) {
      const found = part instanceof ReplacedValuesFile ? part.find(key, after) : part.find(name, after);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** The first keys of a range that may have been replaced after a write, in the order of reading. */
  async keysIn(range: StoreKeyRange, query: ReplacedKeysQuery & { readonly after: number }): Promise<Buffer[]> {
    const lists = await Promise.all(this.#partsAfter(query.after).map((part) => part.keysIn(range, query)));
    const keys = lists.flat().sort((one, other) => compareStoreKeys(one, other) * (query.reverse ? -1 : 1));
    return keys.filter((key, at) => at === 0 || !key.equals(keys[at - 1]!)).slice(0, query.limit);
  }

  /** Drops the parts that no snapshot needs. */
  dropNeedless(): void {
    if (this.#buffers.length + this.#files.length === 0) return;
    const [write = 0] = this.#readableWrites();
    this.#buffers = this.#buffers.filter(({ lastWrite }) => lastWrite > write);
    for (const file of this.#files) if (file.lastWrite <= write) this.#enqueue(() => file.remove());
    this.#files = this.#files.filter(({ lastWrite }) => lastWrite > write);
  }

  #partsAfter(write: number): readonly (ReplacedValuesFile | ReplacedValuesBuffer)[] {
    return [...this.#files, ...this.#buffers].filter(({ lastWrite }) => lastWrite > write);
  }

  #enqueue(work: () => Promise<void>): void {
    this.#diskWork = this.#diskWork.then(work).catch(this.#options.onFailure);
  }

  async #moveToFile(buffer: ReplacedValuesBuffer, directory: string): Promise<void> {
    if (!this.#buffers.includes(buffer)) return;
    const readable = [...new Set(this.#readableWrites())];
    const oldest = readable[0]!;
    let file = this.#files.at(-1);
    if (file === undefined || file.firstWrite <= oldest) {
      this.#filesMade += 1;
      const path = join(folderIn(directory), String(this.#filesMade));
      file = new ReplacedValuesFile(path, Math.max(buffer.firstWrite, oldest + 1));
      this.#files.push(file);
    }
    await file.append(buffer, readable);
    this.#buffers = this.#buffers.filter((other) => other !== buffer);
  }
}

class ReplacedValuesBuffer {
  readonly firstWrite: number;
  bytes = 0;
  lastWrite = 0;
  readonly #keys = new SortedKeyValueMap();
  readonly #byName = new Map<string, { readonly key: Buffer; readonly versions: ReplacedValue[] }>();

  constructor(firstWrite: number) {
    this.firstWrite = firstWrite;
  }

  get entries(): readonly ReplacedKey[] {
    return [...this.#byName.values()];
  }

  keep(key: Uint8Array, value: Uint8Array | undefined, write: number): void {
    const name = storeKeyToString(key);
    let kept = this.#byName.get(name);
    if (kept === undefined) {
      // The writer's key may be a part of a large buffer, which it may change after the write.
      kept = { key: Buffer.from(key), versions: [] };
      this.#byName.set(name, kept);
      this.#keys.put({ key: kept.key, value: noBytes });
    }
    kept.versions.push({ replacedBy: write, read: () => value });
    this.bytes += overheadBytes + 2 * key.length + (value?.length ?? 0);
    this.lastWrite = write;
  }

  find(name: string, after: number): ReplacedValue | undefined {
    return this.#byName.get(name)?.versions.find(({ replacedBy }) => replacedBy > after);
  }

  keysIn({ from, to }: StoreKeyRange, { limit, reverse }: ReplacedKeysQuery): readonly Buffer[] {
    const keys: Buffer[] = [];
    for (const { key } of this.#keys.range(from, to, reverse)) if (keys.push(key as Buffer) === limit) break;
    return keys;
  }
}

/** LevelDB ignores names that are not its own. */
function folderIn(directory: string): string {
  return join(directory, 'replaced');
}
