/**
 * A node's end of one `/_calls` WebSocket: begins the calls of each message, and sends the answers of one tick together.
 *
 * 1. Each call gets one record back, unless the connection breaks.
 * 2. Open calls and unread answers are bounded, and count as memory of the connection's tenant, who is the user of its latest call.
 * 3. The node closes with `drainedCode` only when it has answered all calls that it has begun, and begins none afterwards.
 */

import type { WebSocket } from 'ws';
import type { SocketAnswerHead, SocketCallHead } from '../../../core/calls/socket-protocol.ts';
import { callSocketProtocol } from '../../../core/calls/socket-protocol.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { clientConnectionOf } from '../exchange/client-connection.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import type { SocketCallTransport } from '../exchange/socket-call.ts';
import { SocketCall } from '../exchange/socket-call.ts';
import type { ClientSocket } from '../memory/client-socket.ts';
import { dispatchSocketCall } from './call-dispatch.ts';
import { joinSocketAnswerPieces, parseSocketCallRecords } from './call-records.ts';

const { callsMax, drainedCode, separator } = callSocketProtocol;
const heldBytesMax = 4_194_304;
/** The memory of an open call beside its text. */
const callOverheadBytes = 4_096;
/** The node reads no further calls while the client is so far behind. The ledger also learns of growth in such steps. */
const unreadBytesMax = 262_144;
/** A frozen client never confirms the close frame. */
const closeMsMax = 500;
const idleMsMax = 75_000;
const invalidMessageCode = 1_008;

export class CallConnection implements SocketCallTransport {
  readonly upgrade: HttpExchange;
  readonly #webSocket: WebSocket;
  readonly #socket: ClientSocket;
  readonly #calls = new Map<number, SocketCall>();
  #answers: (string | Uint8Array)[] = [];
  #tenant: Tenant;
  /** Of open calls, and of answers that wait for the end of the tick. */
  #heldBytes = 0;
  #answeredBytes = 0;
  #reportedBytes = 0;
  #progressAtMs: number;
  #isDraining = false;
  #waitsForSlice = false;
  #cancelTimer: () => void;

  constructor(upgrade: HttpExchange, webSocket: WebSocket) {
    const { clock } = upgrade.services;
    this.upgrade = upgrade;
    this.#webSocket = webSocket;
    this.#socket = clientConnectionOf(upgrade.request);
    this.#tenant = upgrade.tenant;
    this.#progressAtMs = clock.monotonic();
    this.#cancelTimer = clock.after(idleMsMax, () => this.#closeIfIdle());
    webSocket.on('message', (message: Buffer) => this.#receive(message));
    webSocket.on('ping', (data) => {
      webSocket.pong(data, false, this.#onSent);
      this.#pace();
    });
    // `ws` has sent a close frame that names the fault.
    webSocket.on('error', () => this.#close(invalidMessageCode));
    webSocket.on('close', () => {
      this.#cancelTimer();
      for (const call of this.#calls.values()) call.end();
    });
    this.#report();
  }

  hasCapacityFor(bytes: number): boolean {
    return this.#heldBytes + this.#webSocket.bufferedAmount + bytes <= heldBytesMax;
  }

  hold(bytes: number): void {
    this.#heldBytes += bytes;
    if (this.#heldBytes > this.#reportedBytes + unreadBytesMax) this.#report();
  }

  /** Declines further calls, and closes once the open ones have their answers. */
  drain(): void {
    this.#isDraining = true;
    if (!this.#isAnswering) this.#close(drainedCode);
  }

  get #isAnswering(): boolean {
    return this.#calls.size > 0 || this.#answers.length > 0;
  }

  #receive(message: Buffer): void {
    // Invariant 3.
    if (this.#webSocket.readyState !== this.#webSocket.OPEN) return;
    try {
      for (const { body, bytes, head } of parseSocketCallRecords(message)) {
        const open = this.#calls.get(head[0]);
        if (head.length === 1) open?.end();
        else if (open !== undefined) throw new SyntaxError('Two open calls have the same id.');
        else this.#serve(head, body, bytes + callOverheadBytes).catch(this.#onDefect);
      }
    } catch (error) {
      if (error instanceof SyntaxError) this.#close(invalidMessageCode, error.message);
      else this.#onDefect(error);
    }
    this.#pace();
  }

  async #serve(head: SocketCallHead, body: Buffer, bytes: number): Promise<void> {
    const [id] = head;
    const call = this.hasCapacityFor(bytes) ? this.#begin(head, body) : undefined;
    if (call) this.hold(bytes);
    const answer = call && (await dispatchSocketCall(call));
    if (this.#answers.length === 0) setImmediate(this.#flush);
    const answerHead: SocketAnswerHead = answer ? [id, answer.status, answer.headers] : [id];
    this.#answers.push(`${this.#answers.length > 0 ? separator : ''}${JSON.stringify(answerHead)}${separator}`);
    if (call === undefined) return;
    if (answer) for (const piece of call.result) this.#answers.push(piece);
    this.#answeredBytes += bytes + call.heldBytes;
    this.#tenant = call.tenant;
    this.#calls.delete(id);
    call.end();
  }

  /** Undefined: the call is declined. */
  #begin(head: SocketCallHead, body: Buffer): SocketCall | undefined {
    if (this.#isDraining || this.#calls.size >= callsMax) return undefined;
    try {
      const call = new SocketCall(this, head, body);
      this.#calls.set(head[0], call);
      return call;
    } catch (error) {
      // HTTP tells the client what is wrong with the URL.
      if (error instanceof TercetError) return undefined;
      throw error;
    }
  }

  readonly #flush = (): void => {
    if (this.#webSocket.bufferedAmount === 0) this.#progressAtMs = this.upgrade.services.clock.monotonic();
    this.#webSocket.send(joinSocketAnswerPieces(this.#answers), this.#onSent);
    this.#answers = [];
    this.#heldBytes -= this.#answeredBytes;
    this.#answeredBytes = 0;
    this.#report();
    if (this.#isDraining) this.drain();
  };

  readonly #onSent = (): void => {
    this.#progressAtMs = this.upgrade.services.clock.monotonic();
    if (this.#reportedBytes > this.#heldBytes || this.#webSocket.isPaused) this.#pace();
  };

  /** Reads on only while the client takes its answers, and while its tenant has time. */
  #pace(): void {
    this.#report();
    const pause = this.#waitsForSlice ? undefined : yieldIfTimeSliceOver(this.#tenant);
    this.#waitsForSlice ||= pause !== undefined;
    void pause?.then(() => {
      this.#waitsForSlice = false;
      this.#pace();
    });
    if (this.#waitsForSlice || this.#webSocket.bufferedAmount > unreadBytesMax) this.#webSocket.pause();
    else if (this.#webSocket.isPaused) this.#webSocket.resume();
  }

  /** Invariant 2. */
  #report(): void {
    if (this.#socket.destroyed) return;
    const { connectionLimiter, responseMemory } = this.upgrade.shared;
    const unreadBytes = this.#webSocket.bufferedAmount;
    this.#reportedBytes = this.#heldBytes + unreadBytes;
    connectionLimiter.recordUsage(this.#socket, {
      tenant: this.#tenant,
      by: this.#isAnswering ? 'open_calls' : 'idle_socket',
    });
    responseMemory.holdUnread(this.#socket, this.#reportedBytes, unreadBytes > 0 ? this.#progressAtMs : undefined);
  }

  #closeIfIdle(): void {
    const { clock } = this.upgrade.services;
    const idleMs = this.#isAnswering ? 0 : clock.monotonic() - this.#progressAtMs;
    if (idleMs >= idleMsMax) this.drain();
    else this.#cancelTimer = clock.after(idleMsMax - idleMs, () => this.#closeIfIdle());
  }

  #close(code: number, reason?: string): void {
    if (this.#webSocket.readyState === this.#webSocket.CLOSED) return;
    this.#webSocket.close(code, reason);
    this.#cancelTimer();
    this.#cancelTimer = this.upgrade.services.clock.after(closeMsMax, () => this.#webSocket.terminate());
  }

  /** The call may have written, so the client must not take it for declined. */
  readonly #onDefect = (error: unknown): void => {
    this.upgrade.services.reportDefect?.(error, 'a call over a WebSocket');
    this.#webSocket.terminate();
  };
}
