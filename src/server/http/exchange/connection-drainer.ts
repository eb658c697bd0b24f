/**
 * Tracks the HTTP server's client connections, and drains them without losing a request when the node shuts down:
 *
 *     long writes end ──► leadership is handed over ──► the port closes ──► answers say "Connection: close"
 *                                                     none is left ◄── the silent ones are closed ◄──┘
 *
 * While a leader hands over, it refuses short writes, which then go to the next leader. The body of a long write can be read
 * only once: a long write that has begun is finished first, and a later one waits, unread, until there is another leader.
 *
 * A client may send its next request at the very moment at which its connection is closed, and would not know whether that
 * request was handled. So a connection stays open until its client was told that it closes, or has sent nothing for a moment.
 * While requests still arrive on some connections, the silent ones probably belong to busy clients, too. They get more time.
 *
 * Closing the port resets connections that are just arriving. So clients keep their connections until the port is closed, and do
 * not come back with a new one for each request.
 */

import type { IncomingMessage } from 'node:http';
import type { Server as SocketServer } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import type { Clock } from '../../../core/runtime/ports.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import { awaitWithTimeout } from '../../../core/runtime/timeouts.ts';
import type { ClientSocket } from '../memory/client-socket.ts';
import { clientConnectionOf } from './client-connection.ts';
import { hasLargeRequestBody } from './request-body.ts';

const pollIntervalMs = 50;
/** A connection counts as silent after this many polls in a row found no request. */
const idlePollsMin = 4;
/** The longest pause between two requests of a busy client that the node waits for. */
const pauseMsMax = 2_000;

interface Shutdown {
  readonly atMs: number;
  readonly handedOver: Promise<void>;
}

interface IdleState {
  bytesRead: number;
  idlePolls: number;
}

export class ConnectionDrainer {
  readonly #clock: Clock;
  readonly #sockets = new Map<ClientSocket, IdleState>();
  #leaving: Shutdown | undefined;
  /** Number of connections so far. */
  #seen = 0;
  /** When a client was last told that its connection closes. */
  #closeAnnouncedAtMs = 0;
  #isPortClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isLeaving(): boolean {
    return this.#leaving !== undefined;
  }

  /** Resolves when a long write that began at this time may go on, here or on another node. */
  async mayWriteLong(beganAtMs: number): Promise<void> {
    if (this.#leaving !== undefined && beganAtMs > this.#leaving.atMs) await this.#leaving.handedOver;
  }

  add(socket: ClientSocket): void {
    if (this.#sockets.has(socket)) return;
    this.#seen += 1;
    this.#sockets.set(socket, { bytesRead: 0, idlePolls: 0 });
    socket.once('close', () => this.#sockets.delete(socket));
  }

  /** Forgets a connection that does not carry HTTP any further. */
  release(socket: ClientSocket): void {
    this.#sockets.delete(socket);
  }

  destroy(which: 'idle' | 'all'): void {
    for (const socket of this.#sockets.keys()) if (which === 'all' || socket.open === undefined) socket.destroy();
  }

  /** Begins to stop. Resolves with the result of `handOver`. */
  leave(handOver: () => Promise<void>, timeMsMax: number): Promise<void> {
    const handedOver = this.#longWritesEnd(timeMsMax).then(handOver);
    this.#leaving = { atMs: this.#clock.monotonic(), handedOver: handedOver.catch(() => undefined) };
    return handedOver;
  }

  /**
   * Whether the connection closes with the answer to this request. It does not while later requests on it wait for answers.
   * @param isTurnedAway whether the client has to ask another node anyway
   */
  closesAfter(request: IncomingMessage, isTurnedAway: boolean): boolean {
    if (!(isTurnedAway ? this.isLeaving : this.#isPortClosed)) return false;
    this.#closeAnnouncedAtMs = this.#clock.monotonic();
    return !clientConnectionOf(request).hasSentAhead;
  }

  /** Accepts no more connections. Resolves once all clients are gone, or with the number that is left after `timeMsMax`. */
  async finish(server: SocketServer, timeMsMax: number): Promise<number> {
    const deadline = this.#clock.monotonic() + timeMsMax;
    await this.#allSeen(deadline);
    if (server.listening) server.close();
    this.#isPortClosed = true;
    const closedAtMs = this.#clock.monotonic();
    while (this.#sockets.size > 0 && this.#clock.monotonic() < deadline) {
      // A request that came late shows how long clients pause, and others may pause some times as long.
      const pauseMs = Math.min(4 * (this.#closeAnnouncedAtMs - closedAtMs), pauseMsMax);
      const areClientsDone =
        this.#clock.monotonic() >= Math.min(this.#closeAnnouncedAtMs + pauseMs, deadline - pauseMsMax);
      for (const [socket, idleState] of this.#sockets) {
        if (this.#countIdlePolls(socket, idleState) >= idlePollsMin && areClientsDone) socket.destroySoon();
      }
      await sleepOnClock(this.#clock, pollIntervalMs);
    }
    return this.#sockets.size;
  }

  /**
   * Waits until the node has seen all connections that the operating system has accepted for it: closing the port would cut the
   * others. The event loop takes one connection in each tick.
   */
  async #allSeen(deadline: number): Promise<void> {
    let before: number;
    do {
      before = this.#seen;
      await nextTick();
      await nextTick();
    } while (this.#seen > before && this.#clock.monotonic() < deadline);
  }

  async #longWritesEnd(timeMsMax: number): Promise<void> {
    const long = [...this.#sockets.keys()]
      .flatMap((socket) => socket.open ?? [])
      .filter(({ request }) => hasLargeRequestBody(request));
    if (long.length === 0) return;
    const ended = long.map(({ response }) => new Promise((resolve) => response.once('close', resolve)));
    await awaitWithTimeout(this.#clock, timeMsMax, Promise.all(ended));
  }

  #countIdlePolls(socket: ClientSocket, idleState: IdleState): number {
    const isSilent = socket.bytesRead === idleState.bytesRead && socket.open === undefined;
    idleState.idlePolls = isSilent ? idleState.idlePolls + 1 : 0;
    idleState.bytesRead = socket.bytesRead;
    return idleState.idlePolls;
  }
}
