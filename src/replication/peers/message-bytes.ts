/** A big-endian writer and a bounds-checked reader, for the binary codecs of Raft and replication between nodes. */

import { MalformedMessageError } from './peer-frames.ts';

export class ByteWriter {
  readonly #buffer: Buffer;
  readonly #pieces: Uint8Array[] = [];
  /** Start of the next piece. */
  #from = 0;
  #at = 0;

  /** `bytesMax`: the writer copies at most so many bytes. Values that {@link reference} takes do not count. */
  constructor(bytesMax: number) {
    this.#buffer = Buffer.allocUnsafe(bytesMax);
  }

  u8(value: number): this {
    this.#at = this.#buffer.writeUInt8(value, this.#at);
    return this;
  }

  u32(value: number): this {
    this.#at = this.#buffer.writeUInt32BE(value, this.#at);
    return this;
  }

  u48(value: number): this {
    this.#at = this.#buffer.writeUIntBE(value, this.#at, 6);
    return this;
  }

  /** A number that may need more than 48 bits. */
  f64(value: number): this {
    this.#at = this.#buffer.writeDoubleBE(value, this.#at);
    return this;
  }

  /** One byte for each character: ASCII only. */
  text(value: string): this {
    this.#at += this.#buffer.write(value, this.#at, 'latin1');
    return this;
  }

  /** Two hexadecimal digits make a byte. */
  hex(digits: string): this {
    this.#at += this.#buffer.write(digits, this.#at, 'hex');
    return this;
  }

  u16(value: number): this {
    this.#at = this.#buffer.writeUInt16BE(value, this.#at);
    return this;
  }

  /** Any text, after its length in bytes. A UTF-16 unit takes at most three bytes. */
  utf8(value: string): this {
    const at = this.#at + 2;
    const length = this.#buffer.write(value, at, 'utf8');
    this.#buffer.writeUInt16BE(length, this.#at);
    this.#at = at + length;
    return this;
  }

  bytes(value: Uint8Array): this {
    this.#buffer.set(value, this.#at);
    this.#at += value.length;
    return this;
  }

  written(): Uint8Array {
    return this.#buffer.subarray(0, this.#at);
  }

  /** Adds the value as a piece without a copy, so it must not change afterwards. Only {@link pieces} returns it. */
  reference(value: Uint8Array): this {
    this.#pieces.push(this.#buffer.subarray(this.#from, this.#at), value);
    this.#from = this.#at;
    return this;
  }

  /** All written bytes and all references, in order. */
  pieces(): readonly Uint8Array[] {
    return [...this.#pieces, this.#buffer.subarray(this.#from, this.#at)];
  }
}

/** Every method throws MalformedMessageError if there are too few bytes left. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at = 0;

  /** The results are views of `bytes`. */
  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  u8(): number {
    return this.#buffer.readUInt8(this.#take(1));
  }

  u32(): number {
    return this.#buffer.readUInt32BE(this.#take(4));
  }

  f64(): number {
    return asInteger(this.#buffer.readDoubleBE(this.#take(8)));
  }

  u48(): number {
    return asInteger(this.#buffer.readUIntBE(this.#take(6), 6));
  }

  /** In lowercase, two digits for each byte. */
  hex(bytes: number): string {
    const at = this.#take(bytes);
    return this.#buffer.toString('hex', at, at + bytes);
  }

  /** The next bytes, which stay unread. */
  peekHex(bytesMax: number): string {
    return this.#buffer.toString('hex', this.#at, this.#at + bytesMax);
  }

  u16(): number {
    return this.#buffer.readUInt16BE(this.#take(2));
  }

  utf8(): string {
    const length = this.u16();
    const at = this.#take(length);
    return this.#buffer.toString('utf8', at, at + length);
  }

  utf8s(count: number): string[] {
    const texts: string[] = [];
    while (texts.length < count) texts.push(this.utf8());
    return texts;
  }

  text(length: number): string {
    const at = this.#take(length);
    return this.#buffer.toString('latin1', at, at + length);
  }

  bytes(length: number): Uint8Array {
    const at = this.#take(length);
    return this.#buffer.subarray(at, at + length);
  }

  get isAtEnd(): boolean {
    return this.#at === this.#buffer.length;
  }

  rest(): Uint8Array {
    return this.bytes(this.#buffer.length - this.#at);
  }

  /** @throws MalformedMessageError if any bytes are left */
  end(): void {
    if (this.#at !== this.#buffer.length) throw new MalformedMessageError('bytes after the end of a message');
  }

  #take(length: number): number {
    const at = this.#at;
    if (at + length > this.#buffer.length) throw new MalformedMessageError('a message that ends too early');
    this.#at += length;
    return at;
  }
}

/** The same number as an integer. V8 would keep a float a float, and gives objects with floats another hidden class. */
function asInteger(value: number): number {
  const integer = value | 0;
  return integer === value ? integer : value;
}
