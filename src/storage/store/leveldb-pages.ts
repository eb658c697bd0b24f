/**
 * Reads the present entries of LevelDB page by page, with iterators that obey leveldb-iterator-gate.ts. One iterator serves
 * several pages only while nobody writes, so two pages may show different moments.
 */

import type { LevelDbIteratorGate } from './leveldb-iterator-gate.ts';
import type { LevelDb, LevelDbIterator } from './leveldb-open.ts';
import type { StoreKeyRange } from './store.ts';

/** Copies of fewer bytes may stay until V8 collects them with their iterator. */
const heldBytesMin = 16_384;
/** Copies of at least this many bytes are freed at once: they cost more than a new iterator. */
const heavyBytesMin = 262_144;

/** The forms in which a reader can get values. LevelDB returns texts much faster than bytes. */
export interface LevelDbValueForms {
  readonly bytes: Uint8Array;
  readonly text: string;
  readonly none: undefined;
}
export type LevelDbValueForm = keyof LevelDbValueForms;
export type LevelDbEntry<Form extends LevelDbValueForm> = readonly [key: Buffer, value: LevelDbValueForms[Form]];

export interface LevelDbReadOptions<Form extends LevelDbValueForm> {
  readonly reverse: boolean;
  readonly values: Form;
}

export interface LevelDbPageLimits {
  readonly entriesMax: number;
  /** A page ends with the entry that exceeds this. */
  readonly bytesMax: number;
}

export interface LevelDbPage<Form extends LevelDbValueForm> {
  readonly entries: readonly LevelDbEntry<Form>[];
  /** False: the page has at least one entry, and the range may have more. */
  readonly isLast: boolean;
}

export function bytesOfLevelDbEntry([key, value]: LevelDbEntry<LevelDbValueForm>): number {
  return key.length + (value?.length ?? 0);
}

export class LevelDbPageReader<Form extends LevelDbValueForm> {
  readonly #level: LevelDb;
  readonly #gate: LevelDbIteratorGate;
  readonly #options: LevelDbReadOptions<Form>;
  #open: OpenIterator<Form> | undefined;

  constructor(level: LevelDb, gate: LevelDbIteratorGate, options: LevelDbReadOptions<Form>) {
    this.#level = level;
    this.#gate = gate;
    this.#options = options;
  }

  /** Unless `release` was called in between, `range` must be what the last page has left, and `bytesMax` must be the same. */
  async read(range: StoreKeyRange, limits: LevelDbPageLimits): Promise<LevelDbPage<Form>> {
    if (this.#open?.isReleased !== false) {
      while (this.#gate.blockingWrite !== undefined) await this.#gate.blockingWrite;
      const { reverse, values } = this.#options;
      const iterator = this.#level.iterator<Uint8Array, LevelDbValueForms[Form]>({
        gte: range.from,
        lt: range.to,
        reverse,
        keyEncoding: 'buffer',
        values: values !== 'none',
        valueEncoding: values === 'text' ? 'utf8' : 'buffer',
        highWaterMarkBytes: limits.bytesMax,
      });
      this.#open = new OpenIterator<Form>(iterator, range.to, this.#gate);
    }
    return this.#open.read(limits);
  }

  /** Closes the iterator after the page that it is reading. The next page gets a new one. Never rejects. */
  async release(): Promise<void> {
    await this.#open?.release();
  }
}

class OpenIterator<Form extends LevelDbValueForm> {
  readonly #iterator: LevelDbIterator<LevelDbValueForms[Form]>;
  readonly #rangeEnd: Uint8Array;
  readonly #unregister: () => void;
  #reading: Promise<unknown> | undefined;
  /** The bytes of the entries that the iterator holds copies of, and can free by another read. */
  #heldBytes = 0;
  #closing: Promise<void> | undefined;

  constructor(iterator: LevelDbIterator<LevelDbValueForms[Form]>, rangeEnd: Uint8Array, gate: LevelDbIteratorGate) {
    this.#iterator = iterator;
    this.#rangeEnd = rangeEnd;
    this.#unregister = gate.register(() => void this.release());
  }

  get isReleased(): boolean {
    return this.#closing !== undefined;
  }

  read(limits: LevelDbPageLimits): Promise<LevelDbPage<Form>> {
    const reading = this.#read(limits);
    // The caller gets the error. Promises of the page itself would keep its entries in memory.
    this.#reading = reading.then(noop, noop);
    return reading;
  }

  release(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #read({ bytesMax, entriesMax }: LevelDbPageLimits): Promise<LevelDbPage<Form>> {
    const entries = await this.#next(entriesMax);
    let bytes = 0;
    for (const entry of entries) bytes += bytesOfLevelDbEntry(entry);
    // Only an empty answer tells the end. At the end, classic-level gives it without a call of LevelDB.
    const isFull = entries.length === entriesMax || bytes > bytesMax;
    const more = isFull ? undefined : await this.#next(1);
    const isLast = more?.length === 0;
    this.#heldBytes = isLast ? 0 : bytes;
    if (isLast || bytes >= heavyBytesMin) void this.release();
    return { entries: more === undefined ? entries : entries.concat(more), isLast };
  }

  #next(count: number): Promise<LevelDbEntry<Form>[]> {
    return this.#iterator.nextv(count) as Promise<[Buffer, LevelDbValueForms[Form]][]>;
  }

  /**
   * An iterator frees the copies of its last read at its next read, or when V8 collects the iterator, which can take
   * long. So this reads once more, at a position without entries.
   */
  async #close(): Promise<void> {
    await this.#reading;
    try {
      if (this.#heldBytes >= heldBytesMin) {
        this.#iterator.seek(this.#rangeEnd);
        await this.#iterator.nextv(1);
      }
    } catch {
      // A database that is being closed has closed the iterator. The next read of values reports a failing disk.
    }
    await this.#iterator.close();
    this.#unregister();
  }
}

function noop(): void {}
