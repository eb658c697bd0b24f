/** One call over a WebSocket, as routing and the operations see it. socket/call-connection.ts creates it, and sends its answer. */

import type { SocketCallHead } from '../../../core/calls/socket-protocol.ts';
import { ClientExchange, type HttpExchange } from './exchange.ts';
import { refuseAnonymousIfLoginRequired } from './stored-http-settings.ts';

/** A longer result would hold up the other calls of its connection. */
const resultBytesMax = 262_144;

/** Ends a call that has written nothing, and makes its client use HTTP. */
export const callDeclinedError = new Error('The call needs HTTP.');

export interface SocketCallTransport {
  /** The request that opened the connection. */
  readonly upgrade: HttpExchange;
  hasCapacityFor(bytes: number): boolean;
  /** Counts memory until the answer is sent. */
  hold(bytes: number): void;
}

export interface SocketAnswer {
  readonly status: number;
  readonly headers: readonly string[];
}

export class SocketCall extends ClientExchange {
  readonly transport: SocketCallTransport;
  /** The body of the answer. */
  result: (string | Uint8Array)[] = [];
  answer: SocketAnswer | undefined;
  heldBytes = 0;
  readonly #mayDecline: boolean;
  #isOver = false;
  #listeners: Set<() => void> | undefined;

  /** @throws TercetError `bad_request` for a URL that cannot be understood */
  constructor(transport: SocketCallTransport, [, method, url, headers]: SocketCallHead, body: Buffer) {
    super(transport.upgrade.shared, { method, url, headers });
    this.transport = transport;
    this.bufferedBody = body;
    this.#mayDecline = method === 'GET' || this.segments[1] === '_find';
  }

  get remoteAddress(): string | undefined {
    return this.transport.upgrade.remoteAddress;
  }

  get isClientGone(): boolean {
    return this.#isOver;
  }

  get hasBegunAnswer(): boolean {
    return this.answer !== undefined;
  }

  whenOver(then: () => void): () => void {
    this.#listeners ??= new Set();
    if (this.#isOver) then();
    else this.#listeners.add(then);
    return () => this.#listeners?.delete(then);
  }

  mustHaveLogin(): void {
    this.principal = this.services.access.refreshPrincipal(this.principal);
    refuseAnonymousIfLoginRequired(this.services, this.principal);
  }

  /** The result of a write is always sent. It is only a few times as long as its call. @throws callDeclinedError */
  mustHaveCapacityFor(bytes: number): void {
    const fits = this.heldBytes + bytes <= resultBytesMax && this.transport.hasCapacityFor(bytes);
    if (!fits && this.#mayDecline) throw callDeclinedError;
  }

  /** @throws callDeclinedError */
  addToResult(piece: string | Uint8Array): void {
    this.mustHaveCapacityFor(piece.length);
    this.heldBytes += piece.length;
    this.transport.hold(piece.length);
    this.result.push(piece);
  }

  /** The call has its answer, or the client has cancelled it. */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const listener of this.#listeners ?? []) listener();
  }
}
