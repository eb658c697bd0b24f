/**
 * Estimates the memory that a JSON request body needs once it is parsed, so that the HTTP server can refuse it before
 * parsing. The length of the text says little about that: the three bytes `{},` become 64.
 *
 * The figures are those of V8 on 64 bits. Objects with the same names in the same order share one description, so a
 * field is cheap if its position in that order was seen a moment ago, as in a batch of similar documents.
 */

import { randomInt } from 'node:crypto';
import { findJsonStringEndBefore } from './incremental-json.ts';

const containerBytes = 64;
/** The slot of a value in its array or object, and a number that does not fit there. */
const valueBytes = 16;
const stringBytes = 16;
const newShapeBytes = 200;
/** A name such as `"30"` is an index, and V8 allocates slots for the indexes below it. */
const indexBytes = 320;
/** An object with more fields is a hash table, which has no shape. */
const shapedFieldsMax = 127;
const tableEntryBytes = 96;
/** A number with an exponent or with many digits may be kept as its text. */
const exactNumberBytes = 56;
const digitsHeld = 15;
const hashedBytesMax = 64;
/** Few enough for a time slice while the code is not optimized yet, as it is at the first long body. */
const stepBytes = 16_384;

const [quote, comma, colon, zero, nine, backslash] = [0x22, 0x2c, 0x3a, 0x30, 0x39, 0x5c];
const [point, letterE] = [0x2e, 0x65];
const [arrayBegins, arrayEnds, objectBegins, objectEnds] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Shapes that were seen lately, by their hashes. The senders do not know the seed, so they cannot make shapes look alike. */
const shapes = new Int32Array(16_384);
const seed = randomInt(1, 2 ** 31);

export interface JsonMemoryEstimate {
  bytes: number;
  /** The number of fields of the object that has most. */
  widestObjectFields: number;
}

/**
 * Yields the estimate so far after each step, and the total last. It stops where the text is nested too deeply, because
 * the parser stops there too.
 */
export function* estimateJsonMemory(text: Uint8Array, depthMax: number): Generator<JsonMemoryEstimate, void, void> {
  const estimator = new MemoryEstimator(text, depthMax);
  while (estimator.step()) yield estimator;
  yield estimator;
}

function isOfNumber(byte: number): boolean {
  return (byte >= zero && byte <= nine) || byte === point;
}

class MemoryEstimator implements JsonMemoryEstimate {
  bytes = 0;
  widestObjectFields = 0;
  readonly #text: Uint8Array;
  readonly #depthMax: number;
  /** For each open array or object its shape so far, and then the number of its fields. */
  readonly #open: number[] = [seed, 0];
  #at = 0;
  #isInString = false;
  #nameFrom = 0;
  #nameUntil = 0;

  constructor(text: Uint8Array, depthMax: number) {
    this.#text = text;
    this.#depthMax = depthMax;
  }

  /** Returns whether more is left. */
  step(): boolean {
    const [text, open] = [this.#text, this.#open];
    const until = Math.min(text.length, this.#at + stepBytes);
    let bytes = 0;
    let at = this.#at;
    for (; at < until; at += 1) {
      const byte = text[at]!;
      if (this.#isInString || byte === quote) {
        if (!this.#isInString) this.#nameFrom = ++at;
        at = findJsonStringEndBefore(text, at, until);
        this.#isInString = at >= until;
        if (this.#isInString) break;
        this.#nameUntil = at;
        bytes += stringBytes;
      } else if (byte >= zero && byte <= nine) {
        const from = at;
        while (at + 1 < until && isOfNumber(text[at + 1]!)) at += 1;
        if (at - from >= digitsHeld || (text[at + 1]! | 0x20) === letterE) bytes += exactNumberBytes;
      } else if (byte === comma) bytes += valueBytes;
      else if (byte === colon) bytes += this.#fieldBytes() - stringBytes;
      else if (byte === objectBegins || byte === arrayBegins) {
        bytes += containerBytes;
        if (open.push(seed, 0) > 2 * (this.#depthMax + 1)) return false;
      } else if ((byte === objectEnds || byte === arrayEnds) && open.length > 2) {
        open.pop();
        open.pop();
      }
    }
    this.bytes += Math.max(0, bytes) + at - this.#at;
    this.#at = at;
    return at < text.length;
  }

  #fieldBytes(): number {
    const [text, open] = [this.#text, this.#open];
    const fields = open[open.length - 1]! + 1;
    open[open.length - 1] = fields;
    if (fields > this.widestObjectFields) this.widestObjectFields = fields;
    if (fields > shapedFieldsMax) return tableEntryBytes * (fields === shapedFieldsMax + 1 ? fields : 1);
    const first = text[this.#nameFrom]!;
    const length = this.#nameUntil - this.#nameFrom;
    if (first === backslash || (first >= zero && first <= nine && length <= 4)) return indexBytes;
    let shape = open[open.length - 2]!;
    if (length > hashedBytesMax) shape += this.#nameFrom;
    else {
      for (let at = this.#nameFrom; at <= this.#nameUntil; at += 1) {
        shape = Math.imul(shape ^ text[at]!, 0x5bd1e995);
        shape ^= shape >>> 15;
      }
    }
    open[open.length - 2] = shape;
    // With one slot for each hash, two shapes of an ordinary document would push each other out on one node in a
    // hundred.
    const slot = shape & (shapes.length - 2);
    const isIndex = first >= zero && first <= nine;
    if ((shapes[slot] === shape || shapes[slot + 1] === shape) && !isIndex) return 0;
    shapes[slot + 1] = shapes[slot]!;
    shapes[slot] = shape;
    return newShapeBytes;
  }
}
