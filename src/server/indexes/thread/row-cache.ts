/**
 * An LRU cache of the index rows that queries have read lately, one entry for each span (run of neighbouring rows).
 * row-store.ts uses one for all indexes of a node. A read from LevelDB goes to another thread and back, which costs
 * more than the rest of a short query.
 *
 * The key is the span itself. A change of its rows replaces that object (row-store.ts), so an entry is never out of
 * date.
 */

import { binarySearchPartitionPoint } from './row-spans.ts';

/** About the memory of a row beside the characters of its key and text. */
const rowOverheadBytes = 64;

/** The rows of one span, in order. */
export class CachedIndexRows {
  /** Each key has one character for each byte, so it sorts as its bytes do, in a fraction of a Buffer's memory. */
  readonly #keys: string[] = [];
  readonly #texts: string[] = [];
  bytes = rowOverheadBytes;

  add(key: Buffer, text: string): void {
    this.#keys.push(key.toString('latin1'));
    this.#texts.push(text);
    this.bytes += key.length + 2 * text.length + rowOverheadBytes;
  }

  /** The texts of the rows from one key up to, but without, another. */
  between(from: Buffer, to: Buffer): string[] {
    return this.#texts.slice(this.#rowsBefore(from), this.#rowsBefore(to));
  }

  #rowsBefore(bound: Buffer): number {
    const wanted = bound.toString('latin1');
    return binarySearchPartitionPoint(this.#keys, (key) => key < wanted);
  }
}

export class IndexRowCache {
  readonly #bytesMax: number;
  /** The least recently used span comes first. */
  readonly #kept = new Map<object, CachedIndexRows>();
  #bytes = 0;

  constructor(bytesMax = 32_000_000) {
    this.#bytesMax = bytesMax;
  }

  get(span: object): CachedIndexRows | undefined {
    const rows = this.#kept.get(span);
    if (rows !== undefined) this.keep(span, rows);
    return rows;
  }

  keep(span: object, rows: CachedIndexRows): void {
    this.forget(span);
    this.#kept.set(span, rows);
    this.#bytes += rows.bytes;
    while (this.#bytes > this.#bytesMax) this.forget(this.#kept.keys().next().value!);
  }

  forget(span: object): void {
    this.#bytes -= this.#kept.get(span)?.bytes ?? 0;
    this.#kept.delete(span);
  }
}
