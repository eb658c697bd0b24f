/**
 * A socket between two nodes whose bytes travel in blocks with checksums (block-checksums.ts). Forwarded HTTP requests and their
 * answers use it: the agent of PeerLink at one end, and the HTTP server at the other. So heads and streamed bodies are checked
 * before the parser sees them, and damage looks to HTTP like a broken connection.
 */

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type BlockChecksums, DamagedBytesError } from './block-checksums.ts';

/** The socket gets so many bytes at once, so that no tick of the event loop computes the checksums of a whole large body. */
const writtenBytesMax = 262_144;

export interface ChecksummedSocketOptions {
  readonly socket: Socket;
  /** Bytes that arrived together with the end of the handshake. */
  readonly head: Uint8Array;
  readonly checksums: BlockChecksums;
  readonly onDamage: (error: DamagedBytesError) => void;
}

export class ChecksummedSocket extends Duplex {
  readonly #options: ChecksummedSocketOptions;
  readonly #socket: Socket;

  constructor(options: ChecksummedSocketOptions) {
    const { head, socket } = options;
    super({ allowHalfOpen: socket.allowHalfOpen });
    this.#options = options;
    this.#socket = socket;
    const { localAddress, localPort, remoteAddress, remotePort } = socket;
    Object.assign(this, { localAddress, localPort, remoteAddress, remotePort });
    if ('encrypted' in socket) Object.assign(this, { encrypted: true });
    socket.setNoDelay(true).pause();
    if (head.length > 0) socket.unshift(head);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk)).on('end', () => this.push(null));
    socket.on('timeout', () => this.emit('timeout')).on('error', (error) => this.destroy(error));
    // After an orderly end, the reader still gets the bytes that wait here.
    socket.on('close', () =>
      socket.readableEnded && !this.readableEnded ? this.once('end', () => this.destroy()) : this.destroy(),
    );
  }

  get bytesRead(): number {
    return this.#socket.bytesRead;
  }

  // An agent calls the next four methods on a connection that it keeps alive.

  setKeepAlive(enable: boolean, initialDelayMs: number): void {
    this.#socket.setKeepAlive(enable, initialDelayMs);
  }

  setTimeout(idleMs: number): void {
    this.#socket.setTimeout(idleMs);
  }

  ref(): void {
    this.#socket.ref();
  }

  unref(): void {
    this.#socket.unref();
  }

  override _read(): void {
    this.#socket.resume();
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: (error?: Error | null) => void): void {
    this.#send(this.#options.checksums.writer.encode(chunks.map(({ chunk }) => chunk)), done);
  }

  override _final(done: () => void): void {
    this.#socket.end(() => done());
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    done(error);
  }

  #receive(chunk: Uint8Array): void {
    if (this.destroyed) return;
    try {
      for (const bytes of this.#options.checksums.reader.push(chunk)) if (!this.push(bytes)) this.#socket.pause();
    } catch (error) {
      if (!(error instanceof DamagedBytesError)) throw error;
      this.#options.onDamage(error);
      this.destroy(error);
    }
  }

  #send(buffers: Iterator<Uint8Array, void>, done: (error?: Error | null) => void): void {
    const socket = this.#socket;
    const some: Uint8Array[] = [];
    let bytes = 0;
    while (bytes < writtenBytesMax) {
      const next = buffers.next();
      if (next.done === true) break;
      some.push(next.value);
      bytes += next.value.length;
    }
    const isLast = bytes < writtenBytesMax;
    let isPending = false;
    const onWritten = (error?: Error | null): void => {
      if (isPending) error || isLast ? done(error) : this.#send(buffers, done);
    };
    socket.cork();
    for (const [at, buffer] of some.entries()) socket.write(buffer, at === some.length - 1 ? onWritten : undefined);
    socket.uncork();
    // The kernel takes most writes at once. The limits on answers must not count those as waiting for a slow reader.
    isPending = bytes > 0 && (!isLast || socket.writableLength > 0 || !socket.writable);
    if (!isPending) done();
  }
}
