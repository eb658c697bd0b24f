/** The byte reader and writer with which graph-codec.ts stores a revision graph: varints, texts and hex digests. */

import { assert } from '../../errors/errors.ts';
import { parseRevision, type RevisionId } from './revision.ts';

/** The stored bytes do not decode as a graph, so the disk has changed them. */
export class DamagedRevisionGraphError extends Error {
  constructor(detail: string) {
    super(`damaged revision graph: ${detail}`);
    this.name = 'DamagedRevisionGraphError';
  }
}

const hexDigits = '0123456789abcdef';
const dash = 45;
const notHex = 255;
/** Value of a lowercase hex digit by its character code. */
const hexValues = Uint8Array.from({ length: 128 }, (_, code) => {
  const value = hexDigits.indexOf(String.fromCharCode(code));
  return value < 0 ? notHex : value;
});
const hexCodes = Uint8Array.from(hexDigits, (digit) => digit.charCodeAt(0));
const latin1 = new TextDecoder('latin1');

/** A shared buffer for small graphs, which are most. It can be shared because `toBytes` copies the result. */
const scratch = new Uint8Array(4_096);

export class RevisionGraphByteWriter {
  readonly #bytes: Uint8Array;
  #length = 0;

  /** Use one writer at a time: the next one may overwrite its bytes. */
  constructor(bytesMax: number) {
    this.#bytes = bytesMax <= scratch.length ? scratch : new Uint8Array(bytesMax);
  }

  get offset(): number {
    return this.#length;
  }

  byte(value: number): void {
    this.#bytes[this.#length++] = value;
  }

  addBits(offset: number, bits: number): void {
    this.#bytes[offset]! |= bits;
  }

  /** Writes an integer from 0 to 2^53 in groups of seven bits, the lowest first. */
  number(value: number): void {
    let rest = value;
    while (rest > 127) {
      this.byte((rest % 128) + 128);
      rest = Math.floor(rest / 128);
    }
    this.byte(rest);
  }

  /** Writes ASCII text with its length in front. */
  text(value: string): void {
    this.number(value.length);
    for (let i = 0; i < value.length; i++) this.byte(value.charCodeAt(i));
  }

  /** Packs the 32 lowercase hex digits that end `text` into 16 bytes. For any other end it writes nothing. */
  tryHex(text: string, from: number): boolean {
    if (text.length !== from + 32) return false;
    const bytes = this.#bytes;
    let offset = this.#length;
    for (let i = from; i < text.length; i += 2) {
      const high = hexValues[text.charCodeAt(i)]!;
      const low = hexValues[text.charCodeAt(i + 1)]!;
      if (high === notHex || low === notHex) return false;
      bytes[offset++] = (high << 4) | low;
    }
    this.#length = offset;
    return true;
  }

  toBytes(): Uint8Array {
    assert(this.#length <= this.#bytes.length, 'a graph takes no more bytes than reckoned');
    return this.#bytes.slice(0, this.#length);
  }
}

export class RevisionGraphByteReader {
  readonly #bytes: Uint8Array;
  #offset: number;

  constructor(bytes: Uint8Array, offset: number) {
    this.#bytes = bytes;
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  atEnd(): boolean {
    return this.#offset === this.#bytes.length;
  }

  byte(): number {
    const value = this.#bytes[this.#offset++];
    if (value === undefined) throw new DamagedRevisionGraphError('bytes end too early');
    return value;
  }

  number(): number {
    let value = 0;
    let factor = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.byte();
      value += (byte & 127) * factor;
      if (byte < 128) return value;
      factor *= 128;
    }
    throw new DamagedRevisionGraphError('a number too long');
  }

  /** Reads a revision that was written as text. */
  revision(): RevisionId {
    const text = latin1.decode(this.take(this.number()));
    const revision = parseRevision(text);
    if (revision === undefined) throw new DamagedRevisionGraphError('a revision that is none');
    return revision;
  }

  skip(bytes: number): void {
    this.#offset += bytes;
    if (this.#offset > this.#bytes.length) throw new DamagedRevisionGraphError('bytes end too early');
  }

  take(bytes: number): Uint8Array {
    this.skip(bytes);
    return this.#bytes.subarray(this.#offset - bytes, this.#offset);
  }

  /** Adds the next 16 bytes to `texts`, as hex digits. */
  hexInto(texts: RevisionIdStringBuilder): void {
    this.skip(16);
    texts.hex(this.#bytes, this.#offset - 16);
  }
}

/**
 * Collects the texts of many revisions as character codes and makes all strings at once. Decoding once and cutting is
 * several times faster than building many small strings.
 */
export class RevisionIdStringBuilder {
  readonly #codes: Uint8Array;
  readonly #starts: number[] = [];
  #length = 0;

  constructor(codesMax: number) {
    this.#codes = new Uint8Array(codesMax);
  }

  /** Begins a revision; its digest comes next. */
  begin(generation: number): void {
    this.#starts.push(this.#length);
    const digits = String(generation);
    for (let i = 0; i < digits.length; i++) this.#codes[this.#length++] = digits.charCodeAt(i);
    this.#codes[this.#length++] = dash;
  }

  text(codes: Uint8Array): void {
    this.#codes.set(codes, this.#length);
    this.#length += codes.length;
  }

  hex(bytes: Uint8Array, offset: number): void {
    const codes = this.#codes;
    let at = this.#length;
    for (let i = offset; i < offset + 16; i++) {
      const value = bytes[i]!;
      codes[at++] = hexCodes[value >> 4]!;
      codes[at++] = hexCodes[value & 15]!;
    }
    this.#length = at;
  }

  strings(): string[] {
    const codes = this.#codes.subarray(0, this.#length);
    // Below about two hundred characters, starting the decoder costs more than it saves. A spread would iterate.
    const all: string =
      this.#length < 200 ? Reflect.apply(String.fromCharCode, undefined, codes) : latin1.decode(codes);
    return this.#starts.map((start, i) => all.slice(start, this.#starts[i + 1] ?? this.#length));
  }
}
