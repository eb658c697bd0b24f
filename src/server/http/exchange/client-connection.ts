/**
 * A duplex stream between a client's socket and the parser of `node:http`, which serves pipelined requests one at a
 * time. The HTTP server (server/http-server.ts) wraps every connection in it.
 *
 * Given the socket itself, Node's parser passes by the socket's stream. It turns one read into up to three thousand requests, and
 * it drops the answers of a client that has closed its half. This stream decides what the parser gets, and when:
 *
 * 1. The parser gets nothing that follows a request until that request is answered, not even the end of the client's bytes. So a
 *    client that asks much and reads little has one answer in memory, and the socket's backpressure holds the rest.
 * 2. Each request that was sent ahead gets a tick of the event loop of its own.
 * 3. A socket's failure is no error of this stream, only its end.
 */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { assert } from '../../../core/errors/errors.ts';
import { isEventLoopLagging, queueForNextTimeSlice, type Tenant } from '../../../core/runtime/time-slices.ts';
import type { ClientSocket, HttpRequestAndResponse } from '../memory/client-socket.ts';
import {
  endsWithBlankLine,
  findEndOfHttpHead,
  findPossibleEndOfChunkedBody,
  isLineBreakByte,
} from './request-boundaries.ts';

const noBytes: Buffer = Buffer.alloc(0);
/** The socket is read until so many bytes wait, so that the node hears when the client leaves. */
const readAheadBytes = 16_384;
/** More bytes may take the parser many milliseconds, if they are a body in chunks of single bytes. */
const quickBytesMax = 2_048;
/** Not the client's own tenant, who could keep the node's connections taken by filling their queue with other work. */
const closingTenant: Tenant = 'address:gone';

/** A socket of TCP or TLS, or a stream in memory. */
export type SocketLikeStream = Duplex &
  Pick<Socket, 'bytesRead'> &
  Partial<Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>>;

export interface ClientConnectionHooks {
  readonly tenantOf: (socket: ClientSocket) => Tenant;
  /** Called with the bytes that wait behind an open request, when they are many; with 0 when that ends. */
  readonly onHeld: (socket: ClientSocket, bytes: number) => void;
  /** Called for a complete head that gave no request and no error: Node hides the error after a request to upgrade. */
  readonly onUnparsed: (socket: ClientSocket) => void;
  readonly onHalfClosed: (socket: ClientSocket) => void;
}

/** A socket that HTTP has stopped reading, with the bytes that were read from it and not parsed. */
export interface SocketReleasedFromHttp {
  readonly socket: SocketLikeStream;
  readonly head: Buffer;
}

export class ClientConnection extends Duplex implements ClientSocket {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  readonly encrypted: boolean;
  latest: HttpRequestAndResponse | undefined;
  /** Whether the parser has the beginning of a head. */
  isInHead = false;
  #hasCompleteHead = false;
  readonly #socket: SocketLikeStream;
  readonly #hooks: ClientConnectionHooks;
  #unread = noBytes;
  /** Of the latest request. Not positive for a body in chunks. */
  #bodyBytesLeft = 0;
  #isAnswering = false;
  #isHeld = false;
  #isWanted = false;
  #waitsForSlice = false;

  constructor(socket: SocketLikeStream, hooks: ClientConnectionHooks) {
    // Without a buffer of its own, the stream asks for a piece only when the parser has taken the one before it.
    super({ decodeStrings: false, readableHighWaterMark: 0 });
    this.remoteAddress = socket.remoteAddress;
    this.remotePort = socket.remotePort;
    this.localAddress = socket.localAddress;
    this.localPort = socket.localPort;
    this.encrypted = 'encrypted' in socket;
    this.#socket = socket;
    this.#hooks = hooks;
    socket.on('data', this.#onData).on('end', this.#onEnd);
    socket.on('error', this.#onError).on('close', this.#onClose);
    this.on('error', this.#onError);
  }

  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  get open(): HttpRequestAndResponse | undefined {
    const response = this.latest?.response;
    return response?.writableFinished || response?.destroyed ? undefined : this.latest;
  }

  /** Whether the client has closed its half. It may still wait for answers. */
  get isHalfClosed(): boolean {
    return this.#socket.readableEnded;
  }

  /** Whether the client has sent a further request behind the latest one. */
  get hasSentAhead(): boolean {
    const rest = this.#isInBody ? this.#unread.subarray(Math.max(this.#bodyBytesLeft, 0)) : this.#unread;
    return (!this.#isInBody || this.#bodyBytesLeft > 0) && !rest.every(isLineBreakByte);
  }

  /**
   * To be called when the parser has read a head. False: the request must be ignored, and the connection is closed. A lenient
   * parser has then found the end of a head where there is no blank line, and rule 1 cannot be kept.
   */
  beginRequest(parsed: HttpRequestAndResponse): boolean {
    if (this.#isAnswering) {
      this.destroy();
      return false;
    }
    this.latest = parsed;
    this.isInHead = false;
    this.#hasCompleteHead = false;
    this.#bodyBytesLeft = Number(parsed.request.headers['content-length'] ?? 0);
    this.#isAnswering = true;
    parsed.response.once('close', this.#onAnswered);
    return true;
  }

  /** Stops reading, and leaves the socket paused. Both still close together. */
  release(): SocketReleasedFromHttp {
    this.#socket.pause().off('data', this.#onData);
    const head = this.#unread;
    this.#unread = noBytes;
    this.#isWanted = false;
    this.#reportHeldBytes();
    return { socket: this.#socket, head };
  }

  /** Deno's server asks every connection for this. server/idle-timeouts.ts does the job. */
  setTimeout(): this {
    return this;
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _read(): void {
    this.#isWanted = true;
    this.#feed();
  }

  override _writev(
    chunks: readonly { readonly chunk: string | Buffer; readonly encoding: BufferEncoding }[],
    done: () => void,
  ): void {
    const socket = this.#socket;
    let isPending = false;
    const onWritten = (error?: Error | null): void => {
      // Rule 3: `close` follows an error, and ends the writes that wait.
      if (isPending && !error) done();
    };
    socket.cork();
    for (const [at, { chunk, encoding }] of chunks.entries())
      socket.write(chunk, encoding, at === chunks.length - 1 ? onWritten : undefined);
    socket.uncork();
    // The kernel takes most writes at once. They must not count as waiting for the client until the callback comes.
    isPending = socket.writableLength > 0 || !socket.writable;
    if (!isPending) done();
  }

  override _final(done: () => void): void {
    this.#socket.end(() => done());
    // The node reads on after its last word, because unread bytes would reset the connection and lose that answer.
    this.#unread = noBytes;
    this.#socket.resume();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    this.#unread = noBytes;
    done(error);
  }

  get #isInBody(): boolean {
    return this.latest?.request.complete === false;
  }

  /** Rule 1. */
  get #waitsForAnswer(): boolean {
    return this.#isAnswering && !this.#isInBody;
  }

  readonly #onData = (bytes: Buffer): void => {
    if (this.writableEnded) return;
    this.#unread = this.#unread.length === 0 ? bytes : Buffer.concat([this.#unread, bytes]);
    this.#feed();
    if (this.#unread.length >= readAheadBytes) this.#socket.pause();
  };

  /** A proxy that restarts drops thousands of connections at once, and ending each runs all that listens for it. */
  readonly #onEnd = (): void => {
    const goOn = (): void => {
      this.#hooks.onHalfClosed(this);
      this.#feed();
    };
    if (isEventLoopLagging()) queueForNextTimeSlice(closingTenant, goOn);
    else goOn();
  };

  readonly #onError = (): void => void this.#socket.destroy();

  readonly #onClose = (): void => {
    if (!this.destroyed) queueForNextTimeSlice(closingTenant, () => this.destroy());
  };

  readonly #onAnswered = (): void => {
    const goOn = (): void => {
      this.#isAnswering = false;
      this.#feed();
    };
    // Rule 2: answers that need no disk would follow each other ahead of all other connections.
    if (this.#unread.length > 0) setImmediate(goOn);
    else goOn();
  };

  /** Gives the parser its next piece, if it may have one. */
  #feed(): void {
    if (this.#socket.destroyed) return;
    this.#reportHeldBytes();
    if (!this.#isWanted || this.#waitsForSlice || this.#waitsForAnswer) return;
    if (this.#hasCompleteHead && this.writable) this.#hooks.onUnparsed(this);
    else if (this.#unread.length > quickBytesMax && isEventLoopLagging()) this.#feedInNextSlice();
    else if (this.#unread.length > 0) this.#give(this.#nextPiece());
    else if (this.isHalfClosed) this.#give(null);
  }

  #feedInNextSlice(): void {
    this.#waitsForSlice = true;
    queueForNextTimeSlice(this.#hooks.tenantOf(this), () => {
      this.#waitsForSlice = false;
      this.#feed();
    });
  }

  #nextPiece(): Buffer {
    const bytes = this.#unread;
    const isInBody = this.#isInBody;
    const end = !isInBody
      ? findEndOfHttpHead(bytes)
      : this.#bodyBytesLeft > 0
        ? this.#bodyBytesLeft
        : findPossibleEndOfChunkedBody(bytes);
    const piece = end < bytes.length ? bytes.subarray(0, end) : bytes;
    this.#unread = end < bytes.length ? bytes.subarray(end) : noBytes;
    if (this.#unread.length === 0) this.#socket.resume();
    if (isInBody) this.#bodyBytesLeft -= piece.length;
    else {
      // Some clients send a line break after a body.
      this.isInHead ||= !piece.every(isLineBreakByte);
      this.#hasCompleteHead = this.isInHead && endsWithBlankLine(piece);
    }
    return piece;
  }

  #give(piece: Buffer | null): void {
    this.#isWanted = false;
    this.push(piece);
  }

  #reportHeldBytes(): void {
    const isHeld = this.#unread.length >= readAheadBytes && this.#waitsForAnswer;
    if (isHeld !== this.#isHeld) this.#hooks.onHeld(this, isHeld ? this.#unread.length : 0);
    this.#isHeld = isHeld;
  }
}

export function clientConnectionOf({ socket }: IncomingMessage): ClientConnection {
  const connection: Duplex = socket;
  assert(connection instanceof ClientConnection, 'the server gets only connections of this class');
  return connection;
}
