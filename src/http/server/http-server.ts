/**
 * Turns connections into requests. It uses only documented interfaces of Node, and test/tidy/node-rules.ts holds that:
 *
 *     port (listener.ts) ──► socket ──► ClientConnection ──► `node:http` ──► the handler, or a peer's stream
 *     in-process.ts      ──► stream ──┘                          └── client-errors.ts
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, type Server as Listener, Socket } from 'node:net';
import { failure } from '../../errors/errors.ts';
import { expectConnections, inNextSlice, isOverdue } from '../../runtime/time-slices.ts';
import type { AcceptPeer } from '../../services/services.ts';
import {
  ClientConnection,
  connectionOf,
  type Pacing,
  type Released,
  type Transport,
} from '../exchange/client-connection.ts';
import { countRefusal, countRequest } from '../exchange/counters.ts';
import type { ExchangeWays, Shared } from '../exchange/exchange.ts';
import type { ClientSocket } from '../memory/client-socket.ts';
import { answerParserError, endWith, notHttp } from './client-errors.ts';
import { forwardingBytes } from './head-size.ts';
import { IdleTimeouts, keepAliveMs } from './idle-timeouts.ts';
import { createListener } from './listener.ts';
import { upgradeOf } from './upgrades.ts';

/** How long `close` waits for answers on their way. */
const closeGraceMs = 2_000;

type Handler = (request: IncomingMessage, response: ServerResponse, ways: ExchangeWays) => void;

export class HttpServer {
  /** Parses requests. It has no port. */
  readonly parser: Server;
  readonly listener: Listener;
  readonly #shared: Shared;
  readonly #handle: Handler;
  readonly #pacing: Pacing;
  readonly #timeouts: IdleTimeouts;

  constructor(shared: Shared, handle: Handler) {
    const { answers, counters, endWithClient, services, shares } = shared;
    const { headerBytesMax, headerTimeMsMax } = services.http.limits;
    this.#shared = shared;
    this.#handle = handle;
    this.#timeouts = new IdleTimeouts(services.clock, headerTimeMsMax);
    this.#pacing = {
      tenantOf: (socket) => shares.tenantOf(socket),
      onHeld: (socket, bytes) => answers.holdUnread(socket, bytes),
      onUnparsed: (socket) => endWith(services.clock, socket, notHttp()),
      onHalfClosed: ({ open }) => {
        if (open !== undefined && endWithClient.has(open.response)) open.response.destroy();
      },
    };
    this.parser = createServer({
      maxHeaderSize: headerBytesMax + forwardingBytes,
      // idle-timeouts.ts watches heads. body.ts watches bodies, because it can tell a slow sender from a large attachment.
      headersTimeout: 0,
      requestTimeout: 0,
      keepAliveTimeout: keepAliveMs,
      // Node's own answer to a request without a Host header would have no body.
      requireHostHeader: false,
    });
    // Deno takes a server without a port for one that is closing, and ends each connection after one answer.
    Object.defineProperty(this.parser, 'listening', { value: true });
    this.#hearParser();
    this.listener = createListener({
      clock: services.clock,
      tls: services.tls,
      timeoutMs: headerTimeMsMax,
      onArriving: (socket) => this.#count(socket),
      onReady: (socket, arrived) => {
        if (arrived !== undefined) {
          shared.connections.release(arrived);
          shares.remove(arrived);
        }
        this.accept(socket);
      },
    });
    this.listener.maxConnections = shares.ceiling;
    this.listener.on('drop', () => countRefusal(counters, 'connectionsMax'));
  }

  /** Serves HTTP on a socket, or on a stream in memory. */
  accept(socket: Transport): void {
    const connection = new ClientConnection(socket, this.#pacing);
    this.#timeouts.add(connection);
    this.parser.emit('connection', connection);
    // A request from inside the process takes no share of the connections.
    if (socket instanceof Socket) this.#count(connection);
    else this.#shared.connections.add(connection);
  }

  /** Resolves with the port, which the system chose when `port` is 0. Rejects when it is taken. */
  listen(host: string, port: number): Promise<{ readonly port: number }> {
    const { listener } = this;
    return new Promise((resolve, reject) => {
      listener.once('error', reject);
      listener.listen({ host, port, backlog: 1_024 }, () => {
        listener.off('error', reject);
        // Accepting fails while the process has no file descriptors left. The port stays open.
        listener.on('error', (err) => this.#shared.services.warn?.({ err }, 'could not accept a connection'));
        resolve({ port: (listener.address() as AddressInfo).port });
      });
    });
  }

  /** Accepts no more connections, gives answers on their way a moment to finish, then cuts all others. */
  async close(): Promise<void> {
    const { connections, services } = this.#shared;
    this.#timeouts.close();
    connections.cut('idle');
    // A node that closed its port earlier has waited for its clients already.
    if (!this.listener.listening) return connections.cut('all');
    const cancel = services.clock.after(closeGraceMs, () => connections.cut('all'));
    await new Promise((resolve) => this.listener.close(resolve));
    cancel();
  }

  #count(socket: ClientSocket): void {
    this.#shared.connections.add(socket);
    this.#shared.shares.add(socket);
    expectConnections();
  }

  #hearParser(): void {
    const { parser } = this;
    const { clock } = this.#shared.services;
    parser.on('request', (request, response) => this.#onRequest(request, response, false));
    parser.on('checkContinue', (request, response) => this.#onRequest(request, response, true));
    parser.on('checkExpectation', (request, response) => this.#onRequest(request, response, false));
    parser.on('connect', (_request, connection) =>
      endWith(clock, connection.resume(), failure('method_not_allowed', 'This node is no proxy.')),
    );
    parser.on('clientError', (error, connection) =>
      answerParserError(error, connection as ClientConnection, this.#shared),
    );
  }

  #onRequest(request: IncomingMessage, response: ServerResponse, expectsContinue: boolean): void {
    const { counters, services, shares } = this.#shared;
    const connection = connectionOf(request);
    if (!connection.hear({ request, response })) return;
    const upgrade = upgradeOf(request);
    if (upgrade === 'peer' && services.acceptPeer !== undefined) {
      this.#handToPeer(request, services.acceptPeer);
      return;
    }
    countRequest(counters, request.method ?? '');
    const isEditor = upgrade === 'editor' && services.collaboration !== undefined;
    const takeOver = isEditor ? () => this.#handToEditor(connection) : undefined;
    const begin = () => connection.writable && this.#handle(request, response, { expectsContinue, takeOver });
    // Authentication comes before a request's own time slice. In a flood it waits too, as work of the connection's last user.
    const tenant = isOverdue() ? shares.tenantOf(connection) : undefined;
    if (tenant?.startsWith('user:')) inNextSlice(tenant, begin);
    else begin();
  }

  #handToPeer(request: IncomingMessage, acceptPeer: AcceptPeer): void {
    const { connections, shares } = this.#shared;
    const connection = connectionOf(request);
    connections.release(connection);
    const { head, socket } = connection.release();
    acceptPeer(request, socket, head);
    // Anybody can ask for a stream between nodes. Only a caller who is not turned away has proven to be a peer.
    shares.note(connection, { tenant: shares.tenantOf(connection), by: socket.writable ? 'peer' : 'client' });
  }

  /** The caller has to listen to the socket at once. */
  #handToEditor(connection: ClientConnection): Released {
    this.#shared.connections.release(connection);
    const released = connection.release();
    released.socket.resume();
    return released;
  }
}
