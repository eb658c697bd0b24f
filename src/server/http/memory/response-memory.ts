/**
 * Limits the memory and the time that slow HTTP clients may take with unread responses. Every large or streamed
 * response of the node is written through it.
 *
 * A connection gets an answer in pieces, and the next piece follows when the client has taken the last. Bytes that a slow
 * client has not taken wait in memory. When they exceed the limit, the tenant that holds most pays: the node cuts off its client
 * that has taken nothing for the longest time, so that other users and clients that do read keep their connections. A client that
 * takes nothing for `answerTimeMsMax` is cut off in any case.
 */

import type { ServerResponse } from 'node:http';
import type { Writable } from 'node:stream';
import { MemoryLedger, type MemoryReservation } from '../../../core/runtime/memory-ledger.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import type { ClientSocket } from './client-socket.ts';
import { LargeResponseThrottle } from './response-throttle.ts';

/** Bytes that a connection gets at once, few enough for a slow client to take them in time. */
const pieceBytes = 262_144;
const watchIntervalMs = 1_000;

type Limit = 'answerMemoryBytesMax' | 'answerTimeMsMax';
type Holder = ServerResponse | ClientSocket | symbol;

export interface ResponseMemoryOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  readonly timeMsMax: number;
  readonly tenantOf: (socket: ClientSocket) => Tenant;
  /** Called for each client that is cut off. */
  readonly onRefusal: (limit: Limit) => void;
  /** Called at most about once a second with the number of clients that were cut off since the last call, and one example. */
  readonly onCut: (cut: DroppedSlowClientsReport) => void;
}

export interface DroppedSlowClientsReport {
  readonly connections: number;
  readonly client: string;
}

/** An answer, and the stream that takes its bytes: the answer itself, or a compressor in front of it. */
interface ResponseSink {
  readonly response: ServerResponse;
  readonly target: Writable;
}

interface Waiting extends MemoryReservation {
  readonly holder: Holder;
  readonly socket: ClientSocket;
  readonly sinceMs: number;
}

export class ResponseMemoryLimiter {
  readonly #settings: ResponseMemoryOptions;
  /** Each wait is a new reservation, so the oldest one is that of the client that has taken nothing for the longest time. */
  readonly #ledger = new MemoryLedger<Waiting>();
  readonly #waiting = new Map<Holder, Waiting>();
  /** All holders that have ever waited: each has a listener for its end. */
  readonly #known = new WeakSet<ServerResponse | ClientSocket>();
  readonly #ticker: Ticker;
  readonly #throttle: LargeResponseThrottle;
  #dropped: DroppedSlowClientsReport | undefined;

  constructor(settings: ResponseMemoryOptions) {
    this.#settings = settings;
    this.#throttle = new LargeResponseThrottle(settings.tenantOf);
    this.#ticker = new Ticker(settings.clock, Math.min(watchIntervalMs, settings.timeMsMax), () =>
      this.#checkTimeouts(),
    );
  }

  close(): void {
    this.#ticker.close();
    this.#reportDropped();
  }

  /** To be called right before an answer reads large data. See {@link LargeResponseThrottle.next}. */
  throttle(response: ServerResponse, bytes = 0): Promise<void> | undefined {
    return this.#throttle.next(response, bytes);
  }

  /** Counts bytes as soon as they are read for an answer, so that answers that begin at the same moment wait. */
  countRead(bytes: number): void {
    this.#throttle.countBytes(bytes);
  }

  /**
   * Hands bytes on as the client takes them. Resolves when the answer may read more, or early when the client is gone. The
   * bytes count until the next piece takes their place.
   * @param beside bytes that the answer holds in addition
   */
  async write(sink: ResponseSink, pieces: readonly Uint8Array[], beside = 0): Promise<void> {
    const { response } = sink;
    const held = beside + bytesOf(pieces);
    await this.#writeParts(sink, pieces, held);
    const pause = this.#throttle.next(response);
    if (pause !== undefined) await this.#holdUntil(pause, response, held);
    if (response.destroyed) this.#release(response);
    else this.#wait(response, response.req.socket, held);
  }

  /**
   * Hands on a few bytes after which the answer may be silent for long, as a feed is. The bytes are not throttled, and
   * count only while the client is behind. So the node never cuts off a client that has read everything and waits for
   * changes.
   * @param beside bytes that the answer holds in addition while the client is behind
   */
  async writeAndRest({ response, target }: ResponseSink, pieces: readonly Uint8Array[], beside = 0): Promise<void> {
    for (const piece of pieces) {
      target.write(piece);
      this.#throttle.countBytes(piece.length);
    }
    if (target.writableNeedDrain) await this.#holdUntil(drained(target, response), response, beside + bytesOf(pieces));
    this.#release(response);
  }

  /** Hands over the last bytes. The caller need not wait until the client has taken them. */
  async end(sink: ResponseSink, pieces: readonly Uint8Array[], beside = 0): Promise<void> {
    const { response, target } = sink;
    const last = pieces.at(-1);
    const isLarge = last !== undefined && last.length > pieceBytes;
    const before = isLarge ? pieces : pieces.slice(0, -1);
    if (before.length > 0) await this.#writeParts(sink, before, beside + bytesOf(pieces));
    this.#release(response);
    if (response.destroyed) return;
    // The end goes out in the same system call as the last bytes.
    if (isLarge || last === undefined) target.end();
    else target.end(last);
    this.watch(response, target === response ? response.writableLength : pieceBytes);
  }

  async #writeParts({ response, target }: ResponseSink, pieces: readonly Uint8Array[], held: number): Promise<void> {
    for (const part of inParts(pieces)) {
      const pause = this.#throttle.next(response);
      if (pause !== undefined) await this.#holdUntil(pause, response, held);
      if (response.destroyed) return;
      const isTaken = target.write(part);
      this.#throttle.countBytes(part.length);
      if (!isTaken) await this.#holdUntil(drained(target, response), response, held);
    }
  }

  #holdUntil(until: Promise<void>, response: ServerResponse, bytes: number): Promise<void> {
    this.#wait(response, response.req.socket, bytes, this.#settings.clock.monotonic());
    return until;
  }

  /** Counts bytes that went out without waiting: the end of an answer, or a heartbeat. */
  watch(response: ServerResponse, bytes = response.writableLength): void {
    if (bytes === 0 || response.destroyed || this.#waiting.has(response)) return;
    this.#wait(response, response.req.socket, bytes, this.#settings.clock.monotonic());
    if (!response.writableEnded) response.once('drain', () => this.#release(response));
  }

  /**
   * Counts the memory of requests that a client sent ahead, or of the calls and answers of a WebSocket.
   * @param sinceMs when a client that is behind last took an answer
   */
  holdUnread(socket: ClientSocket, bytes: number, sinceMs?: number): void {
    if (bytes === 0) this.#release(socket);
    else this.#wait(socket, socket, bytes, sinceMs);
  }

  /** Counts memory that an open answer needs however well its client reads. The returned function ends that. */
  keep(socket: ClientSocket, bytes: number): () => void {
    const holder = Symbol();
    this.#wait(holder, socket, bytes);
    return () => this.#release(holder);
  }

  /** Restarts the client's time: it has just taken something, or begins to wait. Without `sinceMs`, no time limit applies. */
  #wait(holder: Holder, socket: ClientSocket, bytes: number, sinceMs = Number.POSITIVE_INFINITY): void {
    if (typeof holder !== 'symbol' && !this.#known.has(holder)) {
      this.#known.add(holder);
      holder.once('close', () => this.#release(holder));
    }
    this.#release(holder);
    const waiting = { holder, socket, sinceMs, tenant: this.#settings.tenantOf(socket), bytes: 0 };
    this.#waiting.set(holder, waiting);
    this.#ledger.reserve(waiting, bytes);
    this.#ticker.start();
    while (this.#ledger.totalBytes > this.#settings.bytesMax)
      this.#dropClient(this.#ledger.oldestOfLargestTenant()!, 'answerMemoryBytesMax');
  }

  #release(holder: Holder): void {
    const waiting = this.#waiting.get(holder);
    if (waiting === undefined) return;
    this.#waiting.delete(holder);
    this.#ledger.release(waiting);
  }

  #checkTimeouts(): 'again' | 'done' {
    const before = this.#settings.clock.monotonic() - this.#settings.timeMsMax;
    for (const waiting of this.#waiting.values())
      if (waiting.sinceMs < before) this.#dropClient(waiting, 'answerTimeMsMax');
    this.#reportDropped();
    return this.#waiting.size > 0 ? 'again' : 'done';
  }

  #dropClient({ holder, socket }: Waiting, limit: Limit): void {
    this.#release(holder);
    this.#settings.onRefusal(limit);
    this.#dropped = { connections: (this.#dropped?.connections ?? 0) + 1, client: socket.remoteAddress ?? '' };
    socket.destroy();
  }

  #reportDropped(): void {
    if (this.#dropped !== undefined) this.#settings.onCut(this.#dropped);
    this.#dropped = undefined;
  }
}

function bytesOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

function* inParts(pieces: readonly Uint8Array[]): Generator<Uint8Array> {
  for (const piece of pieces) {
    if (piece.length <= pieceBytes) yield piece;
    else for (let at = 0; at < piece.length; at += pieceBytes) yield piece.subarray(at, at + pieceBytes);
  }
}

/** Resolves when the target takes more, or when the client is gone. */
function drained(target: Writable, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      target.off('drain', done);
      response.off('close', done);
      resolve();
    };
    if (response.destroyed) resolve();
    else {
      target.once('drain', done);
      response.once('close', done);
    }
  });
}
