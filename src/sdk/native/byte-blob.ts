/** A Blob in the memory of JavaScript, for attachments and pushes. React Native's own Blob cannot be made from bytes. */

import { Utf8Decoder } from './utf8-decoder.ts';

/** Also a blob of React Native, or a file of expo-file-system. */
type AnyBlob = Pick<ByteBlob, 'arrayBuffer' | 'size'>;
type Piece = Uint8Array | AnyBlob;

export function hasBlobsOfBytes(): boolean {
  try {
    return new globalThis.Blob([new Uint8Array(1)]).size === 1;
  } catch {
    return false;
  }
}

export function joinBytes(pieces: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

export function isAnyBlob(value: unknown): value is AnyBlob {
  const { arrayBuffer, size } = Object(value);
  return typeof arrayBuffer === 'function' && typeof size === 'number';
}

export class ByteBlob {
  readonly size: number;
  readonly type: string;
  readonly #pieces: readonly Piece[];

  /** Tercet asks `instanceof Blob` about the app's blobs too. Babel's constructors ask before there is a size. */
  static [Symbol.hasInstance](value: unknown): boolean {
    return isAnyBlob(value) || Object.getPrototypeOf(Object(value)) === ByteBlob.prototype;
  }

  constructor(parts: readonly (string | ArrayBuffer | ArrayBufferView | AnyBlob)[] = [], { type = '' } = {}) {
    this.#pieces = parts.map((part) => {
      if (isAnyBlob(part)) return part;
      if (typeof part === 'string') return new TextEncoder().encode(part);
      // The caller may change its bytes afterwards.
      if (ArrayBuffer.isView(part)) return new Uint8Array(part.buffer, part.byteOffset, part.byteLength).slice();
      return new Uint8Array(part.slice(0));
    });
    this.size = this.#pieces.reduce((sum, piece) => sum + sizeOf(piece), 0);
    this.type = type.toLowerCase();
  }

  slice(start = 0, end = this.size, type = ''): ByteBlob {
    const [from, to] = [start, end].map((at) => (at < 0 ? this.size + at : at)) as [number, number];
    let offset = 0;
    const parts = this.#pieces.flatMap((piece): Piece[] => {
      const [first, last] = [Math.max(0, from - offset), Math.min(sizeOf(piece), to - offset)];
      offset += sizeOf(piece);
      if (first >= last) return [];
      if (!isAnyBlob(piece)) return [piece.subarray(first, last)];
      return [{ size: last - first, arrayBuffer: async () => (await piece.arrayBuffer()).slice(first, last) }];
    });
    return new ByteBlob(parts, { type });
  }

  async bytes(): Promise<Uint8Array<ArrayBuffer>> {
    const read = async (piece: Piece) => (isAnyBlob(piece) ? new Uint8Array(await piece.arrayBuffer()) : piece);
    return joinBytes(await Promise.all(this.#pieces.map(read)));
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return (await this.bytes()).buffer;
  }

  async text(): Promise<string> {
    return new Utf8Decoder().decode(await this.bytes());
  }
}

function sizeOf(piece: Piece): number {
  return isAnyBlob(piece) ? piece.size : piece.length;
}
