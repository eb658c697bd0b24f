/**
 * The layout of the LevelDB keys under which one view or Mango index is stored, and the key ranges for queries.
 * row-store.ts reads and writes the entries.
 *
 *     index 7 │ h                 header: the place in the changes feed that the index has reached
 *             │ d id              keys of the rows that a document has
 *             │ r key id* place   one row, as it is sent: {"id":…,"key":…,"value":…}
 *             │ s key             a span of rows from that key on: their number and their reductions
 */

import { type SortKeyEncoder, sortKeyGroupPrefixEndOffset } from '../../../core/query/sort-key.ts';
import type { IndexRowBound, IndexRowQuery } from '../../../replication/services/indexes.ts';

const kindAt = 4;
const kinds = { header: 0x68, ofDocument: 0x64, row: 0x72, span: 0x73 } as const;

/** Stored keys from one up to but not including another. */
export interface IndexRowKeyRange {
  readonly from: Buffer;
  readonly to: Buffer;
}

export class IndexKeyLayout {
  readonly header: Buffer;
  readonly rows: IndexRowKeyRange;
  readonly spans: IndexRowKeyRange;
  readonly #documents: Buffer;
  readonly #sortKeys: SortKeyEncoder;

  constructor(index: number, sortKeys: SortKeyEncoder) {
    const prefix = (kind: number) => Buffer.concat([encodeUint32(index), Buffer.of(kind)]);
    this.header = prefix(kinds.header);
    this.rows = { from: prefix(kinds.row), to: prefix(kinds.row + 1) };
    this.spans = { from: prefix(kinds.span), to: prefix(kinds.span + 1) };
    this.#documents = prefix(kinds.ofDocument);
    this.#sortKeys = sortKeys;
  }

  ofDocument(id: string): Buffer {
    return Buffer.concat([this.#documents, Buffer.from(id)]);
  }

  ofRows(id: string, rows: readonly { readonly key: unknown }[]): Buffer[] {
    const idPart = escapedId(id);
    return rows.map(({ key }, at) =>
      Buffer.concat([this.rows.from, this.#sortKeys.encode(key), idPart, Buffer.of(at >>> 8, at & 255)]),
    );
  }

  /** Joins the keys of a document's rows, each without its prefix and after its length. */
  packKeys(keys: readonly Buffer[]): Buffer {
    const prefixBytes = this.rows.from.length;
    const bytes = Buffer.allocUnsafe(keys.reduce((sum, key) => sum + 4 + key.length - prefixBytes, 0));
    let at = 0;
    for (const key of keys) {
      at = bytes.writeUInt32BE(key.length - prefixBytes, at);
      at += key.copy(bytes, at, prefixBytes);
    }
    return bytes;
  }

  *unpackKeys(bytes: Buffer | undefined): Iterable<Buffer> {
    for (let at = 0; bytes !== undefined && at < bytes.length; at += 4 + bytes.readUInt32BE(at))
      yield Buffer.concat([this.rows.from, bytes.subarray(at + 4, at + 4 + bytes.readUInt32BE(at))]);
  }

  /** The start of a key's rows or, with `behind`, of the rows after them. With an id, only that document's rows count. */
  boundOf({ id, isPrefix, key }: IndexRowBound, { behind }: { readonly behind: boolean }): Buffer {
    const whole = this.#sortKeys.encode(key);
    // Without its terminator an array is a prefix of all arrays with the same beginning.
    const sortKey = isPrefix ? whole.subarray(0, -1) : whole;
    const tail = id === undefined ? Buffer.alloc(0) : escapedId(id);
    return Buffer.concat([this.rows.from, sortKey, tail, behind ? Buffer.of(0xff) : Buffer.alloc(0)]);
  }

  rangeOf({ after, descending, end, inclusiveEnd, start }: IndexRowQuery): IndexRowKeyRange {
    const [low, high] = descending ? [end, start] : [start, end];
    const from = low ? this.boundOf(low, { behind: descending && !inclusiveEnd }) : this.rows.from;
    const to = high ? this.boundOf(high, { behind: descending || inclusiveEnd }) : this.rows.to;
    if (after === undefined) return { from, to };
    const last = this.boundOf(after, { behind: !descending });
    return intersectKeyRanges({ from, to }, descending ? { from, to: last } : { from: last, to });
  }

  /** The rows that are in one group with this row. */
  groupRange(rowKey: Buffer, level: number | undefined): IndexRowKeyRange {
    if (level === 0) return this.rows;
    const from = rowKey.subarray(0, sortKeyGroupPrefixEndOffset(rowKey, kindAt + 1, level));
    return { from, to: Buffer.concat([from, Buffer.of(0xff)]) };
  }
}

/** The keys of all entries of an index. */
export function keyRangeOfWholeIndex(index: number): IndexRowKeyRange {
  return { from: encodeUint32(index), to: encodeUint32(index + 1) };
}

export function intersectKeyRanges(one: IndexRowKeyRange, other: IndexRowKeyRange): IndexRowKeyRange {
  return {
    from: Buffer.compare(one.from, other.from) < 0 ? other.from : one.from,
    to: Buffer.compare(one.to, other.to) > 0 ? other.to : one.to,
  };
}

export function keyRangeEnclosesRange(outer: IndexRowKeyRange, inner: IndexRowKeyRange): boolean {
  return Buffer.compare(inner.from, outer.from) >= 0 && Buffer.compare(inner.to, outer.to) <= 0;
}

/** A span is stored under the key of its first row, with another kind. */
export function replaceIndexKeyKind(key: Buffer, kind: 'row' | 'span'): Buffer {
  const other = Buffer.from(key);
  other[kindAt] = kinds[kind];
  return other;
}

/** An id ends with two zeros, so that no id is a prefix of another. A zero inside of an id is followed by 0xff. */
function escapedId(id: string): Buffer {
  const bytes = Buffer.from(id);
  if (!bytes.includes(0)) return Buffer.concat([bytes, Buffer.of(0, 0)]);
  return Buffer.from([...bytes].flatMap((byte) => (byte === 0 ? [0, 0xff] : [byte])).concat(0, 0));
}

export function encodeUint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
