/**
 * A node's HTTP server, which http/app.ts creates: it turns connections into requests. It uses only documented
 * interfaces of Node, which test/tidy/node-rules.ts checks:
 *
 *     port (listener.ts) ──► socket ──► ClientConnection ──► `node:http` ──► the handler, or a peer's stream
 *     in-process.ts      ──► stream ──┘                          └── client-errors.ts
 *
 * A peer that forwards requests upgrades its connection to one with checksums, which then begins anew as a stream.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, type Server as Listener, Socket } from 'node:net';
import { httpKeepAliveMsDefault } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import {
  isEventLoopLagging,
  prioritizeNewConnections,
  queueForNextTimeSlice,
} from '../../../core/runtime/time-slices.ts';
import type { PeerConnectionHandler } from '../../../replication/services/node-services.ts';
import {
  ClientConnection,
  type ClientConnectionHooks,
  clientConnectionOf,
  type SocketLikeStream,
  type SocketReleasedFromHttp,
} from '../exchange/client-connection.ts';
import type { HttpExchangeOptions, HttpServerState } from '../exchange/exchange.ts';
import { countHttpRequest, incrementLimitRefusals } from '../exchange/http-counters.ts';
import type { ClientSocket } from '../memory/client-socket.ts';
import { endSocketWithError, invalidHttpError, respondToHttpParseError } from './client-errors.ts';
import { leaderForwardHeaderBytesMax } from './header-size.ts';
import { IdleConnectionTimeouts } from './idle-timeouts.ts';
import { createTcpListener } from './listener.ts';
import { requestedProtocolUpgrade } from './upgrades.ts';

/** How long `close` waits for answers on their way. */
const closeGraceMs = 2_000;

type Handler = (request: IncomingMessage, response: ServerResponse, options: HttpExchangeOptions) => void;

export class HttpServer {
  /** Parses requests. It has no port. */
  readonly parser: Server;
  readonly listener: Listener;
  readonly #shared: HttpServerState;
  readonly #handle: Handler;
  readonly #connectionHooks: ClientConnectionHooks;
  readonly #timeouts: IdleConnectionTimeouts;

  constructor(shared: HttpServerState, handle: Handler) {
    const { responseMemory, counters, endWithClient, services, connectionLimiter } = shared;
    const { headerBytesMax, headerTimeMsMax } = services.http.limits;
    const { keepAliveMs = httpKeepAliveMsDefault } = services.http;
    this.#shared = shared;
    this.#handle = handle;
    this.#timeouts = new IdleConnectionTimeouts(services.clock, { headerTimeMsMax, keepAliveMs });
    this.#connectionHooks = {
      tenantOf: (socket) => connectionLimiter.tenantOf(socket),
      onHeld: (socket, bytes) => responseMemory.holdUnread(socket, bytes),
      onUnparsed: (socket) => endSocketWithError(services.clock, socket, invalidHttpError()),
      onHalfClosed: ({ open }) => {
        if (open !== undefined && endWithClient.has(open.response)) open.response.destroy();
      },
    };
    this.parser = createServer({
      maxHeaderSize: headerBytesMax + leaderForwardHeaderBytesMax,
      // idle-timeouts.ts watches heads. request-body.ts watches bodies, because it can tell a slow sender from a large attachment.
      headersTimeout: 0,
      requestTimeout: 0,
      // This only announces the time, in the header `Keep-Alive`.
      keepAliveTimeout: keepAliveMs,
      // Node's own answer to a request without a Host header would have no body.
      requireHostHeader: false,
    });
    // Deno takes a server without a port for one that is closing, and ends each connection after one answer.
    Object.defineProperty(this.parser, 'listening', { value: true });
    this.#listenToParser();
    this.listener = createTcpListener({
      clock: services.clock,
      tls: services.tls,
      timeoutMs: headerTimeMsMax,
      onArriving: (socket) => this.#count(socket),
      onReady: (socket, arrived) => {
        if (arrived !== undefined) {
          shared.connections.release(arrived);
          connectionLimiter.remove(arrived);
        }
        this.accept(socket);
      },
    });
    this.listener.maxConnections = connectionLimiter.ceiling;
    this.listener.on('drop', () => incrementLimitRefusals(counters, 'connectionsMax'));
  }

  /** Serves HTTP on a socket, or on a stream in memory. */
  accept(socket: SocketLikeStream, isFromPort = socket instanceof Socket): void {
    const connection = new ClientConnection(socket, this.#connectionHooks);
    this.#timeouts.add(connection);
    this.parser.emit('connection', connection);
    // A request from inside the process takes no share of the connections.
    if (isFromPort) this.#count(connection);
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
    connections.destroy('idle');
    // A node that closed its port earlier has waited for its clients already.
    if (!this.listener.listening) return connections.destroy('all');
    const cancel = services.clock.after(closeGraceMs, () => connections.destroy('all'));
    await new Promise((resolve) => this.listener.close(resolve));
    cancel();
  }

  #count(socket: ClientSocket): void {
    this.#shared.connections.add(socket);
    this.#shared.connectionLimiter.add(socket);
    prioritizeNewConnections();
  }

  #listenToParser(): void {
    const { parser } = this;
    const { clock } = this.#shared.services;
    parser.on('request', (request, response) => this.#onRequest(request, response, false));
    parser.on('checkContinue', (request, response) => this.#onRequest(request, response, true));
    parser.on('checkExpectation', (request, response) => this.#onRequest(request, response, false));
    parser.on('connect', (_request, connection) =>
      endSocketWithError(clock, connection.resume(), failure('method_not_allowed', 'This node is no proxy.')),
    );
    parser.on('clientError', (error, connection) =>
      respondToHttpParseError(error, connection as ClientConnection, this.#shared),
    );
  }

  #onRequest(request: IncomingMessage, response: ServerResponse, expectsContinue: boolean): void {
    const { counters, services, connectionLimiter } = this.#shared;
    const connection = clientConnectionOf(request);
    if (!connection.beginRequest({ request, response })) return;
    const upgrade = requestedProtocolUpgrade(request);
    if (upgrade === 'peer' && services.acceptPeer !== undefined) {
      this.#handToPeer(request, services.acceptPeer);
      return;
    }
    countHttpRequest(counters, request.method ?? '');
    const isWebSocket = upgrade === 'calls' || (upgrade === 'editor' && services.collaboration !== undefined);
    const takeOver = isWebSocket ? () => this.#handToWebSocket(connection) : undefined;
    const begin = () => connection.writable && this.#handle(request, response, { expectsContinue, takeOver });
    // Authentication comes before a request's own time slice. In a flood it waits too, as work of the connection's last user.
    const tenant = isEventLoopLagging() ? connectionLimiter.tenantOf(connection) : undefined;
    if (tenant?.startsWith('user:')) queueForNextTimeSlice(tenant, begin);
    else begin();
  }

  #handToPeer(request: IncomingMessage, acceptPeer: PeerConnectionHandler): void {
    const { connections, connectionLimiter } = this.#shared;
    const connection = clientConnectionOf(request);
    connections.release(connection);
    const { head, socket } = connection.release();
    const forwarding = acceptPeer(request, socket, head);
    if (forwarding !== undefined) {
      // The connection counts for the clients whose requests it carries.
      connectionLimiter.remove(connection);
      this.accept(forwarding, socket instanceof Socket);
      return;
    }
    // Anybody can ask for a stream between nodes. Only a caller who is not turned away has proven to be a peer.
    connectionLimiter.recordUsage(connection, {
      tenant: connectionLimiter.tenantOf(connection),
      by: socket.writable ? 'peer' : 'client',
    });
  }

  /** The caller has to listen to the socket at once. */
  #handToWebSocket(connection: ClientConnection): SocketReleasedFromHttp {
    this.#shared.connections.release(connection);
    const released = connection.release();
    released.socket.resume();
    return released;
  }
}
