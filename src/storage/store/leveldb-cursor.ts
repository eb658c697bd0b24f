/**
 * Reads a range of a snapshot (leveldb-snapshots.ts) page by page. It merges a page of LevelDB's present entries with the values
 * that later writes have replaced among the same keys:
 *
 *     present     a₂  b₁      d₂
 *     replaced    a₁      c₁  d: none
 *     snapshot    a₁  b₁  c₁
 */

import { failure } from '../../core/errors/errors.ts';
import { successorKey } from './keys.ts';
import {
  bytesOfLevelDbEntry,
  type LevelDbEntry,
  type LevelDbPageLimits,
  type LevelDbPageReader,
  type LevelDbReadOptions,
  type LevelDbValueForm,
  type LevelDbValueForms,
} from './leveldb-pages.ts';
import type { ReplacedValues } from './replaced-values.ts';
import { compareStoreKeys } from './sorted-key-value-map.ts';
import type { StoreKeyRange } from './store.ts';

/**
 * The largest page among entries that are all newer than the snapshot. A writer appends less during the few ticks
 * that a page takes, so the cursor overtakes it.
 */
const skipLimits: LevelDbPageLimits = { entriesMax: 2_048, bytesMax: 8_388_608 };
const replacedKeysMin = 1_000;

export interface LevelDbSnapshot {
  /** The number of the last write that the snapshot shows. */
  readonly write: number;
  /** The keys that may still be read; undefined for all. It may only shrink, which saves the writers work. */
  range: StoreKeyRange | undefined;
  closedBecause?: string;
}

export function requireOpenSnapshot({ closedBecause }: LevelDbSnapshot): void {
  if (closedBecause !== undefined) throw failure('service_unavailable', closedBecause);
}

export interface LevelDbCursorOptions<Form extends LevelDbValueForm> extends LevelDbReadOptions<Form> {
  readonly snapshot: LevelDbSnapshot;
  readonly range: StoreKeyRange;
  readonly pages: LevelDbPageReader<Form>;
  readonly replaced: ReplacedValues;
}

export class LevelDbCursor<Form extends LevelDbValueForm> {
  readonly #options: LevelDbCursorOptions<Form>;
  #rest: StoreKeyRange;

  constructor(options: LevelDbCursorOptions<Form>) {
    this.#options = options;
    this.#rest = options.range;
  }

  /** The keys that the cursor has not passed yet. */
  get rest(): StoreKeyRange {
    return this.#rest;
  }

  /** The next entries; none at the end. Every call must give the same `bytesMax`. */
  async next(limits: LevelDbPageLimits): Promise<readonly LevelDbEntry<Form>[]> {
    for (let size = limits; compareStoreKeys(this.#rest.from, this.#rest.to) < 0; size = doubled(size)) {
      const entries = await this.#readPage(size, limits);
      if (entries.length > 0) return entries;
    }
    return [];
  }

  /** Frees LevelDB's iterator until the next page. The caller must call it at the end. Never rejects. */
  release(): Promise<void> {
    return this.#options.pages.release();
  }

  /** Reads a page of LevelDB of this size, and returns as much of it as the limits allow. */
  async #readPage(size: LevelDbPageLimits, limits: LevelDbPageLimits): Promise<readonly LevelDbEntry<Form>[]> {
    const { pages, replaced, reverse, snapshot } = this.#options;
    requireOpenSnapshot(snapshot);
    const { entries: present, isLast } = await pages.read(this.#rest, size);
    const [covered, behind] = this.#splitBehind(isLast ? undefined : present.at(-1)![0]);
    const keysMax = Math.max(size.entriesMax, replacedKeysMin);
    const keys = await replaced.keysIn(covered, { after: snapshot.write, limit: keysMax, reverse });
    requireOpenSnapshot(snapshot);
    if (keys.length === 0 && size === limits) {
      this.#rest = behind;
      return present;
    }
    // The next page may begin elsewhere than the iterator stands, or have another size.
    void pages.release();
    const entries: LevelDbEntry<Form>[] = [];
    let bytes = 0;
    for (const [key, entry] of this.#merge(present, keys)) {
      if (entry !== undefined) {
        entries.push(entry);
        bytes += bytesOfLevelDbEntry(entry);
      }
      const mayLackKeys = keys.length === keysMax && key === keys.at(-1);
      if (mayLackKeys || entries.length === limits.entriesMax || bytes > limits.bytesMax) {
        [, this.#rest] = this.#splitBehind(key);
        return entries;
      }
    }
    this.#rest = behind;
    return entries;
  }

  /** Each key of both lists in the order of reading, with its entry in the snapshot if it has one. */
  *#merge(
    present: readonly LevelDbEntry<Form>[],
    replacedKeys: readonly Buffer[],
  ): Generator<readonly [Buffer, LevelDbEntry<Form> | undefined]> {
    const { replaced, reverse, snapshot, values } = this.#options;
    let at = 0;
    const compareNextWith = (key: Buffer) =>
      at < present.length ? compareStoreKeys(present[at]![0], key) * (reverse ? -1 : 1) : 1;
    for (const key of replacedKeys) {
      for (; compareNextWith(key) < 0; at += 1) yield [present[at]![0], present[at]];
      const now = compareNextWith(key) === 0 ? present[at++] : undefined;
      // The key may have been kept only for older snapshots.
      const former = replaced.find(key, snapshot.write);
      const value = former?.read();
      yield [key, former === undefined ? now : value && [key, inForm(value, values)]];
    }
    for (const entry of present.slice(at)) yield [entry[0], entry];
  }

  /** The rest of the range through a key, and behind it, in the order of reading. Without a key, nothing is behind. */
  #splitBehind(key: Uint8Array | undefined): readonly [through: StoreKeyRange, behind: StoreKeyRange] {
    const { from, to } = this.#rest;
    if (key === undefined) return [this.#rest, { from: to, to }];
    const middle = this.#options.reverse ? key : successorKey(key);
    const [low, high] = [
      { from, to: middle },
      { from: middle, to },
    ];
    return this.#options.reverse ? [high, low] : [low, high];
  }
}

function doubled({ bytesMax, entriesMax }: LevelDbPageLimits): LevelDbPageLimits {
  return {
    entriesMax: Math.min(entriesMax * 2, skipLimits.entriesMax),
    bytesMax: Math.min(bytesMax * 2, skipLimits.bytesMax),
  };
}

function inForm<Form extends LevelDbValueForm>(value: Uint8Array, form: Form): LevelDbValueForms[Form] {
  const text = form === 'text' ? Buffer.from(value.buffer, value.byteOffset, value.length).toString() : '';
  const forms: LevelDbValueForms = { bytes: value, text, none: undefined };
  return forms[form];
}
