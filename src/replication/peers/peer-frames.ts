/**
 * Encodes and parses the frames on a connection between two nodes, for PeerStream.
 *
 *   u32 length of the body │ u8 kind │ u32 id │ body
 *
 *   00 00 00 05  10  00 00 00 00  h e l l o     kind 16, no id: a message without a response
 *   00 00 00 02  11  00 00 00 07  h i           kind 17, id 7: a request
 *   00 00 00 02  f0  00 00 00 07  o k           kind 240: the response to 7
 *
 * Long frames are sent in pieces, so that short ones can overtake them. The bodies of all frames of kind 244 form a second
 * stream of frames:
 *
 *   │244: header of a long frame│244: 128 KiB of its body│a heartbeat│244: the next 128 KiB│ …
 *
 * Kinds up to 239 are those of messages.ts, and higher ones belong to the transport itself. Bodies are bytes, which the
 * transport does not read. Numbers are big-endian. The checksums lie below the frames: see block-checksums.ts.
 */

import { assert } from '../../core/errors/errors.ts';

const frameHeaderBytes = 9;
export const applicationFrameKindMax = 239;

export const responseFrameKind = 240;
/** The request was not begun, so it certainly did not happen; the body says why, in UTF-8. */
export const refusedRequestFrameKind = 241;
/** The request was begun and then failed. */
export const failedRequestFrameKind = 242;
/** A heartbeat, which both ends send regularly. */
export const heartbeatFrameKind = 243;
/** The next bytes of the stream of long frames. */
export const fragmentFrameKind = 244;

const fragmentBytes = 131_072;

/** Longer bodies are sent without a copy. For shorter ones, copying them together is cheaper. */
const copiedBytesMax = 32_768;

export interface PeerFrame {
  /** From 1 to 255. */
  readonly kind: number;
  /** 0 for a frame that is neither a request nor a response. */
  readonly id: number;
  readonly body: Uint8Array;
}

/** Bytes to send: one piece, or several pieces that follow each other. Long pieces are sent without a copy. */
export type PeerMessageBytes = Uint8Array | readonly Uint8Array[];

export interface OutgoingPeerFrame extends Omit<PeerFrame, 'body'> {
  readonly body: PeerMessageBytes;
}

export function messageByteLength(body: PeerMessageBytes): number {
  return messageBuffersOf(body).reduce((sum, { length }) => sum + length, 0);
}

export function concatMessageBuffers(body: PeerMessageBytes): Uint8Array {
  const pieces = messageBuffersOf(body);
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}

export function messageBuffersOf(body: PeerMessageBytes): readonly Uint8Array[] {
  return body instanceof Uint8Array ? [body] : body;
}

/** A peer sent bytes that are not a valid message. Its stream is closed, and nothing else happens. */
export class MalformedMessageError extends Error {
  override readonly name = 'MalformedMessageError';
}

export function fragmentLongFrame(frame: OutgoingPeerFrame): PeerFrame[] {
  const fragmentOf = (body: Uint8Array): PeerFrame => ({ kind: fragmentFrameKind, id: 0, body });
  const fragments = [fragmentOf(headerOf(frame))];
  for (const part of messageBuffersOf(frame.body)) {
    for (let at = 0; at < part.length; at += fragmentBytes)
      fragments.push(fragmentOf(part.subarray(at, at + fragmentBytes)));
  }
  return fragments;
}

/** Packs frames into as few buffers as possible, in order. */
export function packFramesIntoBuffers(frames: readonly PeerFrame[]): Uint8Array[] {
  const pieces: Uint8Array[] = [];
  let run: PeerFrame[] = [];
  for (const frame of frames) {
    run.push(frame);
    if (frame.body.length <= copiedBytesMax) continue;
    pieces.push(joinRun(run), frame.body);
    run = [];
  }
  if (run.length > 0) pieces.push(joinRun(run));
  return pieces;
}

/** Joins headers and bodies. A body that is too long to copy can only be the last, and the caller sends it. */
function joinRun(run: readonly PeerFrame[]): Buffer {
  const copied = (frame: PeerFrame) => (frame.body.length <= copiedBytesMax ? frame.body.length : 0);
  const piece = Buffer.allocUnsafe(run.reduce((sum, frame) => sum + frameHeaderBytes + copied(frame), 0));
  let at = 0;
  for (const frame of run) {
    at = writeHeader(piece, at, frame);
    if (copied(frame) === 0) continue;
    piece.set(frame.body, at);
    at += frame.body.length;
  }
  return piece;
}

function headerOf(frame: OutgoingPeerFrame): Buffer {
  const header = Buffer.allocUnsafe(frameHeaderBytes);
  writeHeader(header, 0, frame);
  return header;
}

/** Returns the end of the header. */
function writeHeader(target: Buffer, at: number, { body, id, kind }: OutgoingPeerFrame): number {
  assert(kind > 0 && kind <= 255, 'a kind is one byte, and not 0');
  target.writeUInt32BE(messageByteLength(body), at);
  target.writeUInt8(kind, at + 4);
  return target.writeUInt32BE(id, at + 5);
}

/** A longer body gets its own buffer, into which each chunk is copied when it arrives. */
const concatenatedBytesMax = 262_144;

/** A long frame of which a part has arrived. */
interface PartialFrame extends PeerFrame {
  readonly body: Buffer;
  filled: number;
}

/**
 * Splits a stream's chunks into frames. The reader holds at most one unfinished frame. The buffer of a long frame has its whole
 * length from the start, but the system gives it memory page by page, when bytes arrive. So no tick of the event loop copies a
 * whole long frame.
 */
export class PeerFrameReader {
  readonly #bodyBytesMax: number;
  #pieces: Uint8Array[] = [];
  #held = 0;
  #partial: PartialFrame | undefined;
  /** Number of bytes that have to arrive before the next frame can be read. */
  #wanted = frameHeaderBytes;

  constructor(bodyBytesMax: number) {
    this.#bodyBytesMax = bodyBytesMax;
  }

  /**
   * The frames that are complete now. Their bodies are views of the received bytes, so a caller that keeps a small one for long
   * should copy it.
   * @throws MalformedMessageError when the rest of the stream cannot be read
   */
  *push(arrived: Uint8Array): Generator<PeerFrame, void, void> {
    let chunk = arrived;
    if (this.#partial !== undefined) {
      chunk = this.#fill(this.#partial, arrived);
      const { body, filled, id, kind } = this.#partial;
      if (filled < body.length) return;
      this.#partial = undefined;
      yield { kind, id, body };
    }
    this.#pieces.push(chunk);
    this.#held += chunk.length;
    if (this.#held < this.#wanted) return;
    const bytes = asBuffer(this.#pieces.length === 1 ? chunk : Buffer.concat(this.#pieces, this.#held));
    let at = 0;
    for (;;) {
      this.#wanted = frameHeaderBytes;
      if (bytes.length - at < this.#wanted) break;
      const length = bytes.readUInt32BE(at);
      if (length > this.#bodyBytesMax)
        throw new MalformedMessageError(`a frame of ${length} bytes, where ${this.#bodyBytesMax} are allowed`);
      this.#wanted += length;
      const kind = bytes.readUInt8(at + 4);
      const id = bytes.readUInt32BE(at + 5);
      const start = at + frameHeaderBytes;
      if (bytes.length - at < this.#wanted) {
        if (length <= concatenatedBytesMax) break;
        this.#partial = { kind, id, body: Buffer.allocUnsafeSlow(length), filled: 0 };
        this.#fill(this.#partial, bytes.subarray(start));
        this.#wanted = frameHeaderBytes;
        at = bytes.length;
        break;
      }
      at += this.#wanted;
      yield { kind, id, body: bytes.subarray(start, at) };
    }
    this.#pieces = at < bytes.length ? [bytes.subarray(at)] : [];
    this.#held = bytes.length - at;
  }

  /** Returns the bytes after the end of the frame. */
  #fill(partial: PartialFrame, chunk: Uint8Array): Uint8Array {
    const own = chunk.subarray(0, partial.body.length - partial.filled);
    partial.body.set(own, partial.filled);
    partial.filled += own.length;
    return chunk.subarray(own.length);
  }
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
