/**
 * Checksums for all bytes on a connection between two nodes, below the frames of PeerStream and the HTTP of ChecksummedSocket.
 * TCP's checksum has 16 bits, and each proxy or address translator computes it anew, also over bytes that it has damaged.
 *
 *   u16 length │ u16 complement of the length │ u32 CRC-32 of all payloads so far │ payload
 *
 * 1. The reader passes on no byte of a block before it has checked the whole block.
 * 2. Each checksum continues the one before it, so a block that is repeated, dropped or out of order fails like a changed one.
 * 3. The first checksum continues a seed of the connection and its direction, so a block of another connection fails too.
 * 4. A changed length fails at once. The reader would otherwise wait for bytes that never come.
 *
 * Left out: protection against an attacker, who can compute checksums. That needs TLS.
 */

import { crc32 } from 'node:zlib';

const headerBytes = 8;
/** As in TLS. A link that brings less than one block while a peer may be silent counts as dead. */
const payloadBytesMax = 16_384;
/** A shorter block is copied into one buffer, which a socket writes faster than several. */
const copiedBytesMax = 4_000;

/** The bytes that arrived are not those that the peer sent. The rest of the connection cannot be read. */
export class DamagedBytesError extends Error {
  override readonly name = 'DamagedBytesError';
}

/** The state of one end of a connection. */
export interface BlockChecksums {
  readonly writer: BlockWriter;
  readonly reader: BlockReader;
}

/** @param connection a text that both ends know, and that no other connection has */
export function createBlockChecksums(connection: string, end: 'dialling' | 'accepting'): BlockChecksums {
  const [forth, back] = [crc32(`forth ${connection}`), crc32(`back ${connection}`)];
  const [sent, received] = end === 'dialling' ? [forth, back] : [back, forth];
  return { writer: new BlockWriter(sent), reader: new BlockReader(received) };
}

class BlockWriter {
  #checksum: number;

  constructor(seed: number) {
    this.#checksum = seed;
  }

  /** Gives the buffers to send, and computes each block only when the caller asks for it. Long pieces are not copied. */
  *encode(pieces: Iterable<Uint8Array>): Generator<Uint8Array, void, void> {
    let payload: Uint8Array[] = [];
    let length = 0;
    for (const piece of pieces) {
      for (let at = 0; at < piece.length;) {
        const part = piece.subarray(at, at + payloadBytesMax - length);
        payload.push(part);
        at += part.length;
        length += part.length;
        if (length < payloadBytesMax) break;
        yield* this.#block(payload, length);
        [payload, length] = [[], 0];
      }
    }
    if (length > 0) yield* this.#block(payload, length);
  }

  #block(payload: readonly Uint8Array[], length: number): readonly Uint8Array[] {
    for (const part of payload) this.#checksum = crc32(part, this.#checksum);
    const header = Buffer.allocUnsafe(headerBytes);
    header.writeUInt16BE(length);
    header.writeUInt16BE(length ^ 0xffff, 2);
    header.writeUInt32BE(this.#checksum, 4);
    return length <= copiedBytesMax ? [Buffer.concat([header, ...payload])] : [header, ...payload];
  }
}

class BlockReader {
  readonly #header = Buffer.alloc(headerBytes);
  #checksum: number;
  #headerFilled = 0;
  readonly #payload: Uint8Array[] = [];
  #payloadLeft = 0;

  constructor(seed: number) {
    this.#checksum = seed;
  }

  /** The payloads of the blocks that are complete now, as views of the received bytes. @throws DamagedBytesError */
  *push(chunk: Uint8Array): Generator<Uint8Array, void, void> {
    for (let at = 0; at < chunk.length;) {
      if (this.#headerFilled < headerBytes) {
        this.#header[this.#headerFilled++] = chunk[at++]!;
        if (this.#headerFilled === headerBytes) this.#payloadLeft = this.#checkedLength();
        continue;
      }
      const part = chunk.subarray(at, at + this.#payloadLeft);
      at += part.length;
      this.#payload.push(part);
      this.#payloadLeft -= part.length;
      this.#checksum = crc32(part, this.#checksum);
      if (this.#payloadLeft > 0) return;
      if (this.#checksum !== this.#header.readUInt32BE(4)) throw new DamagedBytesError('a block fails its checksum');
      this.#headerFilled = 0;
      yield* this.#payload.splice(0);
    }
  }

  #checkedLength(): number {
    const length = this.#header.readUInt16BE(0);
    if ((length ^ this.#header.readUInt16BE(2)) !== 0xffff || length === 0 || length > payloadBytesMax)
      throw new DamagedBytesError('the length of a block is damaged');
    return length;
  }
}
