/**
 * A client's end of one `/_calls` WebSocket: sends the calls of one tick together, and matches the answers to them.
 *
 * 1. A call counts as declined only if it has not left, or if the node says that it has not begun it. Any other end of the connection is
 *    a failure whose outcome is unknown.
 * 2. A socket on which the node answers neither a call nor a ping for half a second gets no further calls. Open calls wait as long as
 *    requests would, because the node may only be paused. Only a call to a leader, of a client with further addresses, gives up at
 *    once: the cluster replaces a frozen leader in about that time.
 * 3. Neither the socket nor its timer keeps the process alive. The deadline of an open call does that.
 * 4. A socket closes after its node was unavailable, once its calls have ended. A balancer can then choose another node.
 */

import type { WebSocket, ClientOptions as WebSocketOptions } from 'ws';
import { callSocketProtocol, type SocketAnswerHead } from '../../core/calls/socket-protocol.ts';
import type { FailoverAttempt } from '../client/requests/failover.ts';
import { atEndOfTick } from '../client/requests/waiting.ts';
import type { NodeResponse } from '../client/requests/wire.ts';

const { callsMax, drainedCode, messageBytesMax, nodeHeader, offerHeader, separator } = callSocketProtocol;
/** Silence is counted in ticks of a timer, because a process that was busy or frozen has not listened meanwhile. */
const watchIntervalMs = 125;
const silentTicksUntil = { ping: 2, suspect: 5, unused: 17, dead: 240 };
/** Shorter than the time after which proxies and nodes drop an idle connection. */
const idleMsMax = 30_000;

export interface SocketRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: string;
  /** See invariant 2. */
  readonly mayLeaveSilentNode: boolean;
}

interface OpenCall extends Pick<SocketRequest, 'mayLeaveSilentNode'> {
  readonly attempt: FailoverAttempt;
  resolve(response: NodeResponse | 'declined'): void;
  reject(error: Error): void;
}

export class CallSocket {
  cluster: string | undefined;
  node: string | undefined;
  hasEnded = false;
  readonly #webSocket: WebSocket;
  readonly #calls = new Map<number, OpenCall>();
  readonly #timer: NodeJS.Timeout;
  readonly #records: string[] = [];
  #recordBytes = 0;
  #lastId = 0;
  #lastSentId = 0;
  #expectedCalls = 0;
  #silentTicks = 0;
  #wasUnavailable = false;
  /** A distant node gets that much more time. */
  #handshakeTicks = 0;
  /** By the wall clock, because the monotonic one may stand still while a machine is suspended. */
  #heardAtMs = Date.now();

  constructor(open: (options: WebSocketOptions) => WebSocket) {
    this.#webSocket = open({ finishRequest: (request) => request.once('socket', (socket) => socket.unref()).end() });
    this.#timer = setInterval(() => this.#watch(), watchIntervalMs).unref();
    this.#webSocket
      .on('upgrade', ({ headers, socket }) => {
        this.cluster = headers[offerHeader] as string | undefined;
        this.node = headers[nodeHeader] as string | undefined;
        // A long message on a slow line is a sign of life before it is complete.
        this.#webSocket.once('open', () => socket.on('data', this.#onHeard));
        this.#handshakeTicks = this.#silentTicks;
        this.#onHeard();
      })
      .on('message', (message: Buffer) => this.#receive(message))
      .on('error', (error) => this.#end(error))
      .on('close', (code) => this.#end(code === drainedCode ? 'drained' : new Error(`the socket closed with ${code}`)));
  }

  get isOpen(): boolean {
    return (
      this.#webSocket.readyState === this.#webSocket.OPEN &&
      !this.#isSuspect &&
      !this.#wasUnavailable &&
      Date.now() - this.#heardAtMs < idleMsMax
    );
  }

  get #isSuspect(): boolean {
    return this.#silentTicks >= silentTicksUntil.suspect + this.#handshakeTicks;
  }

  /** Whether the socket has room for a call that will be sent later in this tick. */
  reserve(): boolean {
    if (this.#expectedCalls++ === 0) atEndOfTick(() => (this.#expectedCalls = 0));
    return this.#calls.size + this.#expectedCalls <= callsMax;
  }

  /** Undefined: the call is too long, or too many are open. */
  send(
    { body, headers, mayLeaveSilentNode, method, url }: SocketRequest,
    attempt: FailoverAttempt,
  ): Promise<NodeResponse | 'declined'> | undefined {
    if (this.#calls.size >= callsMax || body.length > messageBytesMax) return undefined;
    const id = this.#lastId + 1;
    if (!this.#queue(`${JSON.stringify([id, method, url, headers])}${separator}${body}`)) return undefined;
    this.#lastId = id;
    attempt.onAbort = () => {
      if (this.#calls.has(id)) this.#queue(`[${id}]${separator}`);
    };
    return new Promise((resolve, reject) => this.#calls.set(id, { attempt, mayLeaveSilentNode, resolve, reject }));
  }

  #queue(record: string): boolean {
    const bytes = Buffer.byteLength(record) + separator.length;
    if (bytes > messageBytesMax) return false;
    if (this.#recordBytes + bytes > messageBytesMax || this.#records.length === callsMax) this.#flush();
    if (this.hasEnded) return false;
    if (this.#records.push(record) === 1) atEndOfTick(this.#flush);
    this.#recordBytes += bytes;
    return true;
  }

  readonly #flush = (): void => {
    const records = this.#records.splice(0);
    this.#recordBytes = 0;
    if (records.length === 0 || this.#webSocket.readyState !== this.#webSocket.OPEN) return;
    try {
      this.#webSocket.send(Buffer.from(records.join(separator)));
      this.#lastSentId = this.#lastId;
    } catch (error) {
      // A bundler may put an empty module in the place of an optional part of `ws`, which then cannot make a frame.
      this.#end(error as Error);
    }
  };

  #receive(message: Buffer): void {
    const parts = message.toString().split(separator);
    try {
      if (parts.length % 2 !== 0) throw new SyntaxError('a record lacks its body');
      for (let at = 0; at < parts.length; at += 2) {
        const [id, status, headers = []] = JSON.parse(parts[at]!) as SocketAnswerHead;
        this.#calls.get(id)?.resolve(status === undefined ? 'declined' : responseOf(status, headers, parts[at + 1]!));
        this.#calls.delete(id);
        this.#wasUnavailable ||= status !== undefined && status > 500;
      }
    } catch (error) {
      this.#end(error as Error);
    }
  }

  readonly #onHeard = (): void => {
    this.#silentTicks = 0;
    this.#heardAtMs = Date.now();
  };

  #watch(): void {
    const isConnecting = this.#webSocket.readyState === this.#webSocket.CONNECTING;
    if (this.#calls.size === 0 && !isConnecting) {
      if (!this.isOpen) this.#end('drained');
      return;
    }
    if (++this.#silentTicks === silentTicksUntil.ping && !isConnecting) this.#webSocket.ping();
    if (!this.#isSuspect) return;
    const silence = new Error('the node is silent');
    const isAwaited = [...this.#calls.values()].some(({ attempt }) => !attempt.isAborted);
    if (this.#silentTicks >= silentTicksUntil[isAwaited ? 'dead' : 'unused'] + this.#handshakeTicks) this.#end(silence);
    for (const call of this.#calls.values()) if (call.mayLeaveSilentNode) call.reject(asFailedFetch(silence));
  }

  #end(cause: Error | 'drained'): void {
    this.hasEnded = true;
    clearInterval(this.#timer);
    this.#webSocket.terminate();
    for (const [id, call] of this.#calls) {
      // Invariant 1.
      if (cause === 'drained' || id > this.#lastSentId) call.resolve('declined');
      else call.reject(asFailedFetch(cause));
    }
    this.#calls.clear();
  }
}

function asFailedFetch(cause: Error): TypeError {
  return new TypeError('fetch failed', { cause });
}

/** A real `Response` would cost more than all the rest of a call. */
function responseOf(status: number, headers: readonly string[], wholeText: string): NodeResponse {
  const byName = new Map<string, string>();
  for (let at = 0; at < headers.length; at += 2) byName.set(headers[at]!.toLowerCase(), headers[at + 1]!);
  return { ok: status < 300, status, headers: { get: (name) => byName.get(name) ?? null }, wholeText };
}
