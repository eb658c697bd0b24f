/**
 * Assembles the HTTP API of a node: its server, its router, and the limits on memory, connections and time. The wiring
 * of a node creates it at the start, and drains it at shutdown.
 *
 * The path of a request: app (limits, errors) → request/router.ts (authenticates, finds the handler, checks rights, and
 * forwards or waits as the database's strategy needs) → a handler in `endpoints/` → respond.ts or streamed-response.ts.
 * A plain document read of a multi-leader database takes that path without a single promise.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { getHeapStatistics } from 'node:v8';
import { failure } from '../../core/errors/errors.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import { AccessRevocationMonitor } from './exchange/access-revocation.ts';
import { createAscendingDocIdGenerator } from './exchange/ascending-ids.ts';
import { ClientConnection } from './exchange/client-connection.ts';
import { ConnectionDrainer } from './exchange/connection-drainer.ts';
import { FairConnectionLimiter, tooManyConnectionsError } from './exchange/connection-limiter.ts';
import { DatabaseUpdatesFeed } from './exchange/database-updates-feed.ts';
import { HttpExchange, type HttpExchangeOptions, type HttpServerState } from './exchange/exchange.ts';
import { createRequestForwarder } from './exchange/forwarder.ts';
import { createHttpCounters, incrementLimitRefusals } from './exchange/http-counters.ts';
import { PausedTemplateWatches } from './exchange/paused-template-watches.ts';
import { createSlowBodyWatchdog } from './exchange/request-body.ts';
import { respondToThrownError } from './exchange/respond.ts';
import { RequestBodyMemoryLimiter } from './memory/body-memory.ts';
import type { ClientSocket } from './memory/client-socket.ts';
import { CompressionLimiter } from './memory/compression-limiter.ts';
import { ResponseMemoryLimiter } from './memory/response-memory.ts';
import { rejectCrossOriginWrite, rejectWebSocketWithoutUpgrade } from './request/browser-guard.ts';
import { dispatchHttpRequest } from './request/router.ts';
import { httpRoutes } from './routes.ts';
import { destroySocketWithError } from './server/client-errors.ts';
import { rejectOversizedHeaders } from './server/header-size.ts';
import { HttpServer } from './server/http-server.ts';

/** Share of the memory for responses that buffers may fill. The rest is for those that V8 has not collected yet. */
const heldMemoryShare = 0.75;
/** How long `leave` waits for large requests before it hands over leadership, and again for clients to disconnect. */
const finishMsMax = 8_000;

export interface HttpApp {
  readonly server: HttpServer;
  /** Resolves with the port, which the system chose when `port` is 0. Rejects when it is taken. */
  listen(host: string, port: number): Promise<{ readonly port: number }>;
  /**
   * Disconnects all clients within a bounded time, and answers their requests until then: `/readyz` fails, feeds end, and
   * answers say that the connection closes. `handOver` makes another node the leader, if this one leads.
   */
  leave(handOver: () => Promise<void>): Promise<void>;
  /** Accepts no more connections, gives answers on their way a moment to finish, then cuts all others (feeds, idle clients). */
  close(): Promise<void>;
}

export function createHttpApp(services: NodeServices): HttpApp {
  const { clock, random } = services;
  const { limits } = services.http;
  const bodyWatchdog = createSlowBodyWatchdog(clock, limits);
  const bodyMemory = new RequestBodyMemoryLimiter(Math.max(limits.bodyMemoryBytesMax, limits.requestBodyBytesMax));
  // Values live on the heap, and a process whose heap is full ends.
  const parsedBytesMax = Math.min(limits.parsedMemoryBytesMax, getHeapStatistics().heap_size_limit / 2);
  const parsedMemory = new RequestBodyMemoryLimiter(parsedBytesMax, 'parsedMemoryBytesMax');
  const counters = createHttpCounters();
  const tenantOf = (socket: ClientSocket) => connectionLimiter.tenantOf(socket);
  const responseMemory = new ResponseMemoryLimiter({
    clock,
    // The largest document always fits, whatever the limit.
    bytesMax: Math.max(heldMemoryShare * limits.answerMemoryBytesMax, 2 * limits.documentBytesMax),
    timeMsMax: limits.answerTimeMsMax,
    tenantOf,
    onRefusal: (limit) => incrementLimitRefusals(counters, limit),
    onCut: (cut) => services.warn?.(cut, 'cut off clients that do not read their answers'),
  });
  const updates = new DatabaseUpdatesFeed(services.databases, random);
  const forwarder = services.cluster && createRequestForwarder(clock, services.tls?.tlsOptions);
  const connections = new ConnectionDrainer(clock);
  const feeds: HttpServerState['feeds'] = new Map();
  const connectionLimiter: FairConnectionLimiter = new FairConnectionLimiter({
    connectionsMax: limits.connectionsMax,
    feeds,
    shed: (socket, isSilent) => {
      incrementLimitRefusals(counters, 'connectionsMax');
      // Before its handshake a client of TLS could not read an answer.
      if (isSilent && socket instanceof ClientConnection) destroySocketWithError(socket, tooManyConnectionsError());
      else socket.destroy();
    },
  });
  const shared: HttpServerState = {
    connections,
    callConnections: new Set(),
    templateWatches: new PausedTemplateWatches(services),
    connectionLimiter,
    services,
    counters,
    updates,
    newId: createAscendingDocIdGenerator(random),
    grants: new AccessRevocationMonitor(services),
    bodyWatchdog,
    bodyMemory,
    parsedMemory,
    responseMemory,
    forwarder,
    compressors: new CompressionLimiter(),
    feeds,
    loggedOriginWarnings: new Set(),
    endWithClient: new WeakSet(),
  };
  const server = new HttpServer(shared, (request, response, options) =>
    handleRequest(shared, request, response, options),
  );
  return {
    server,
    listen: (host, port) => server.listen(host, port),
    leave: async (handOver) => {
      const handedOver = connections.leave(handOver, finishMsMax);
      for (const end of [...shared.feeds.values()]) end();
      for (const connection of shared.callConnections) connection.drain();
      await handedOver;
      const left = await connections.finish(server.listener, finishMsMax);
      if (left > 0) services.warn?.({ connections: left }, 'cut off clients that were not done in time');
    },
    close: async () => {
      bodyWatchdog.close();
      updates.close();
      shared.grants.close();
      shared.templateWatches.close();
      for (const connection of shared.callConnections) connection.drain();
      const closed = server.close();
      for (const feed of shared.feeds.keys()) feed.destroy();
      await closed;
      responseMemory.close();
      forwarder?.close();
    },
  };
}

function handleRequest(
  shared: HttpServerState,
  request: IncomingMessage,
  response: ServerResponse,
  options: HttpExchangeOptions,
): void {
  let exchange: HttpExchange;
  try {
    exchange = new HttpExchange(shared, request, response, options);
  } catch (error) {
    // The target could not be parsed, so the answer is made for the path `/`, which always can.
    request.url = '/';
    respondToThrownError(new HttpExchange(shared, request, response, { expectsContinue: false }), error);
    return;
  }
  try {
    // RFC 9112 §3.2 requires status 400.
    if (request.headers.host === undefined && request.httpVersion === '1.1')
      throw failure('bad_request', 'A request needs a Host header.');
    rejectOversizedHeaders(request, shared.services.http.limits.headerBytesMax);
    rejectCrossOriginWrite(exchange);
    rejectWebSocketWithoutUpgrade(exchange);
    const pending = dispatchHttpRequest(httpRoutes, exchange);
    if (pending !== undefined) pending.catch((error: unknown) => respondToThrownError(exchange, error));
  } catch (error) {
    respondToThrownError(exchange, error);
  }
}
