/**
 * Encodes the keys of view and Mango index rows for the index thread, as bytes that sort as CouchDB sorts the JSON
 * values: null, false, true, numbers, texts, arrays, objects.
 *
 *     null 02   false 03   true 04   number 05 and 8 bytes   text 06 …   array 07 … 00   object 08 name value … 00
 *
 * The first elements of an array are a prefix of its bytes, so rows whose keys begin alike are neighbours, and a group of them
 * is a range. Fields of an object count in the order in which they were written.
 *
 * A view with `"collation": "raw"` has Erlang's order: numbers, false, null, true, objects, arrays, and texts by their bytes.
 * In the key of a Mango index, the field `_id` sorts by UTF-16 code units, as selectors compare it.
 */

import { collationKeyBytesMax, type TextCollationEncoder } from './text-collation.ts';

const end = 0;
const kinds = { null: 2, false: 3, true: 4, number: 5, text: 6, array: 7, object: 8 } as const;
/** No byte has two meanings, so a key can be taken apart without knowing its order. */
const rawKinds = { number: kinds.number, false: 9, null: 10, true: 11, object: 12, array: 13, text: 14 } as const;

const rawTexts: Pick<TextCollationEncoder, 'write'> = {
  write(out, at, text) {
    // UTF-8 never has the byte 255, so adding 1 keeps the order and frees 0 for the end.
    const bytes = Buffer.from(text).map((byte) => byte + 1);
    out.set(bytes, at);
    out[at + bytes.length] = end;
    return at + bytes.length + 1;
  },
};

const numberView = new DataView(new ArrayBuffer(8));

export class SortKeyEncoder {
  readonly #texts: Pick<TextCollationEncoder, 'write'>;
  readonly #kinds: typeof kinds | typeof rawKinds;
  readonly #idPlace: number | undefined;
  #out: Buffer = Buffer.allocUnsafe(4_096);
  #at = 0;

  /** @param idPlace the position of a document's id in keys that are arrays */
  constructor(order: TextCollationEncoder | 'raw', idPlace?: number) {
    this.#idPlace = idPlace;
    this.#texts = order === 'raw' ? rawTexts : order;
    this.#kinds = order === 'raw' ? rawKinds : kinds;
  }

  /** Returns a new buffer. The value must come from JSON.parse. */
  encode(value: unknown): Buffer {
    this.#at = 0;
    this.#write(value, this.#idPlace);
    return Buffer.from(this.#out.subarray(0, this.#at));
  }

  #write(value: unknown, idPlace?: number): void {
    switch (typeof value) {
      case 'boolean':
        this.#byte(value ? this.#kinds.true : this.#kinds.false);
        return;
      case 'number':
        this.#number(value);
        return;
      case 'string':
        this.#byte(this.#kinds.text);
        this.#text(value);
        return;
    }
    if (value === null || value === undefined) this.#byte(this.#kinds.null);
    else if (Array.isArray(value)) {
      this.#byte(this.#kinds.array);
      for (let place = 0; place < value.length; place++) {
        const item: unknown = value[place];
        if (place === idPlace && typeof item === 'string') this.#id(item);
        else this.#write(item);
      }
      this.#byte(end);
    } else {
      this.#byte(this.#kinds.object);
      for (const [name, fieldValue] of Object.entries(value)) {
        // A name ends with a 0 of its own, so that an object that ends here sorts before one with more fields.
        this.#byte(this.#kinds.text);
        this.#text(name);
        this.#write(fieldValue);
      }
      this.#byte(end);
    }
  }

  /** A positive number sorts correctly with its sign bit flipped. Negative ones sort in reverse, so all bits flip. */
  #number(value: number): void {
    this.#reserve(9);
    numberView.setFloat64(0, value === 0 ? 0 : value);
    const high = numberView.getUint32(0);
    const low = numberView.getUint32(4);
    this.#out[this.#at] = kinds.number;
    this.#out.writeUInt32BE((value < 0 ? ~high : high | 0x8000_0000) >>> 0, this.#at + 1);
    this.#out.writeUInt32BE((value < 0 ? ~low : low) >>> 0, this.#at + 5);
    this.#at += 9;
  }

  #text(text: string): void {
    this.#reserve(collationKeyBytesMax(text));
    this.#at = this.#texts.write(this.#out, this.#at, text);
  }

  /** A low code unit takes one byte, and any other takes three higher ones. None of them is 0, which ends the text. */
  #id(id: string): void {
    this.#byte(this.#kinds.text);
    for (let at = 0; at < id.length; at++) {
      const unit = id.charCodeAt(at);
      if (unit < 0x7f) this.#byte(unit + 1);
      else for (const shift of [12, 6, 0]) this.#byte(0x80 | ((unit >> shift) & 0x3f));
    }
    this.#byte(end);
  }

  #byte(byte: number): void {
    this.#reserve(1);
    this.#out[this.#at++] = byte;
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#out.length) return;
    const larger = Buffer.allocUnsafe(Math.max(this.#at + bytes, this.#out.length * 2));
    this.#out.copy(larger, 0, 0, this.#at);
    this.#out = larger;
  }
}

/** The end of the value that begins at `at`. */
export function sortKeyValueEndOffset(key: Uint8Array, at: number): number {
  switch (key[at]) {
    case kinds.null:
    case kinds.false:
    case kinds.true:
    case rawKinds.null:
    case rawKinds.false:
    case rawKinds.true:
      return at + 1;
    case kinds.number:
      return at + 9;
    case kinds.text:
    case rawKinds.text:
      return key.indexOf(end, at) + 1;
    default: {
      let inside = at + 1;
      while (key[inside] !== end) inside = sortKeyValueEndOffset(key, inside);
      return inside + 1;
    }
  }
}

/**
 * The end of the part of a key that all rows of its group share.
 * @param level number of array elements that count; undefined: the whole key
 */
export function sortKeyGroupPrefixEndOffset(key: Uint8Array, at: number, level: number | undefined): number {
  const isArray = key[at] === kinds.array || key[at] === rawKinds.array;
  if (!isArray || level === undefined) return sortKeyValueEndOffset(key, at);
  let inside = at + 1;
  for (let left = level; left > 0; left--) {
    // A shorter array forms a group of its own.
    if (key[inside] === end) return inside + 1;
    inside = sortKeyValueEndOffset(key, inside);
  }
  return inside;
}
