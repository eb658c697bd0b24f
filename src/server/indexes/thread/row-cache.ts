/**
 * Caches the index rows that queries have read lately, for row-store.ts. A read from LevelDB goes to another thread and back, which
 * costs more than the rest of a short query. A *block* is a range of keys with its rows.
 *
 * 1. A block has all present rows of its range. A write changes the block too, so the next query still reads from memory.
 * 2. The blocks of an index do not overlap.
 */

import type { IndexRowKeyRange } from './row-keys.ts';
import { binarySearchPartitionPoint, type IndexRowStream, indexSpanBytesMax } from './row-spans.ts';

/** About the memory of a row and of a block beside their characters. */
const rowOverheadBytes = 64;
const blockOverheadBytes = 512;
/** The rows of a new block, which one read of LevelDB gives. */
const blockRows = 100;

/** Its keys have one character for each byte, so they sort as their bytes do, in a fraction of a Buffer's memory. */
interface Block {
  readonly from: string;
  /** Excluded. */
  readonly to: string;
  readonly keys: string[];
  readonly texts: string[];
  bytes: number;
}

/** Limits the memory of the blocks of all indexes of a node. */
export class IndexRowCache {
  readonly #bytesMax: number;
  /** Each block with the list of its index. The least recently used block comes first. */
  readonly #kept = new Map<Block, Block[]>();
  #bytes = 0;

  constructor(bytesMax = 32_000_000) {
    this.#bytesMax = bytesMax;
  }

  /** Marks a block as used. */
  keep(block: Block, list: Block[], addedBytes = 0): void {
    if (this.#kept.delete(block)) this.#bytes -= block.bytes;
    else list.splice(blocksBefore(list, block.from), 0, block);
    this.#kept.set(block, list);
    block.bytes += addedBytes;
    this.#bytes += block.bytes;
    while (this.#bytes > this.#bytesMax) this.forget(this.#kept.keys().next().value!);
  }

  forget(block: Block): void {
    const list = this.#kept.get(block)!;
    list.splice(blocksBefore(list, block.from), 1);
    this.#kept.delete(block);
    this.#bytes -= block.bytes;
  }
}

type ScanRows = (range: IndexRowKeyRange, descending: boolean) => IndexRowStream;

/** The blocks of one index. */
export class CachedIndexRows {
  readonly #cache: IndexRowCache;
  readonly #all: IndexRowKeyRange;
  readonly #scan: ScanRows;
  /** In the order of their keys. */
  readonly #blocks: Block[] = [];

  /** @param all the keys that the rows of the index may have */
  constructor(cache: IndexRowCache, all: IndexRowKeyRange, scan: ScanRows) {
    this.#cache = cache;
    this.#all = all;
    this.#scan = scan;
  }

  /** The texts of the first rows of a range. Undefined: their blocks have more than `bytesMax`. */
  async read(
    range: IndexRowKeyRange,
    { descending = false, limit = Number.POSITIVE_INFINITY, bytesMax = Number.POSITIVE_INFINITY } = {},
  ): Promise<string[] | undefined> {
    let [from, to] = [textOf(range.from), textOf(range.to)];
    const page: string[] = [];
    for (let bytes = 0; from < to && page.length < limit;) {
      if (bytes > bytesMax) return undefined;
      const start = descending ? to : from;
      const block = this.#blockAt(start, descending) ?? (await this.#load(start, descending));
      this.#cache.keep(block, this.#blocks);
      const texts = block.texts.slice(rowsBefore(block, from), rowsBefore(block, to));
      page.push(...(descending ? texts.reverse() : texts));
      bytes += block.bytes;
      if (descending) to = block.from;
      else from = block.to;
    }
    return page.slice(0, limit);
  }

  /** Follows a write of LevelDB. @param text undefined: the row is removed */
  write(rowKey: Buffer, text: string | undefined): void {
    if (this.#blocks.length === 0) return;
    const key = textOf(rowKey);
    const block = this.#blockAt(key, false);
    if (block === undefined) return;
    const at = rowsBefore(block, key);
    const replaced = block.keys[at] === key ? 1 : 0;
    block.keys.splice(at, replaced, ...(text === undefined ? [] : [key]));
    const [former] = block.texts.splice(at, replaced, ...(text === undefined ? [] : [text]));
    // The next query reads the rows of a grown block as several blocks.
    if (block.keys.length > 2 * blockRows || block.bytes > 2 * indexSpanBytesMax) this.#cache.forget(block);
    else this.#cache.keep(block, this.#blocks, bytesOfRow(key, text) - bytesOfRow(key, former));
  }

  clear(): void {
    for (const block of this.#blocks.toReversed()) this.#cache.forget(block);
  }

  /** The block in which a read from this key begins. A descending read excludes the key. */
  #blockAt(start: string, descending: boolean): Block | undefined {
    const before = blocksBefore(this.#blocks, start);
    const [previous, next] = [this.#blocks[before - 1], this.#blocks[before]];
    if (!descending && next?.from === start) return next;
    return previous !== undefined && (descending ? start <= previous.to : start < previous.to) ? previous : undefined;
  }

  /** Reads a new block, which ends at its neighbour at the latest (invariant 2). */
  async #load(start: string, descending: boolean): Promise<Block> {
    const before = blocksBefore(this.#blocks, start);
    let from = descending ? (this.#blocks[before - 1]?.to ?? textOf(this.#all.from)) : start;
    let to = descending ? start : (this.#blocks[before]?.from ?? textOf(this.#all.to));
    const range = { from: Buffer.from(from, 'latin1'), to: Buffer.from(to, 'latin1') };
    const [keys, texts]: [string[], string[]] = [[], []];
    let bytes = blockOverheadBytes;
    for await (const [rowKey, text] of this.#scan(range, descending)) {
      const key = textOf(rowKey);
      keys.push(key);
      texts.push(text);
      bytes += bytesOfRow(key, text);
      if (keys.length < blockRows && bytes <= indexSpanBytesMax) continue;
      if (descending) from = key;
      else to = `${key}\0`;
      break;
    }
    if (descending) for (const list of [keys, texts]) list.reverse();
    return { from, to, keys, texts, bytes: bytes + from.length + to.length };
  }
}

function textOf(key: Buffer): string {
  return key.toString('latin1');
}

function bytesOfRow(key: string, text: string | undefined): number {
  return text === undefined ? 0 : key.length + 2 * text.length + rowOverheadBytes;
}

function blocksBefore(blocks: readonly Block[], bound: string): number {
  return binarySearchPartitionPoint(blocks, ({ from }) => from < bound);
}

function rowsBefore({ keys }: Block, bound: string): number {
  return binarySearchPartitionPoint(keys, (key) => key < bound);
}
