/**
 * The HTTP API of a node: its server, this project's router, and limits on memory and time.
 *
 * The path of a request: app (limits, errors) → gate (who asks) → settling (what the database's strategy needs first, and the
 * terms of the answer) → router (finds the handler and checks its access level) → a handler in `endpoints/`, which speaks to
 * the database → respond or streamed-answer. A plain document read of a multi-leader database takes that path without a single
 * promise.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { getHeapStatistics } from 'node:v8';
import { failure, type TercetError } from '../errors/errors.ts';
import type { Services } from '../services/services.ts';
import { ascendingIds } from './exchange/ascending-ids.ts';
import { createBodyWatch } from './exchange/body.ts';
import { ClientConnection } from './exchange/client-connection.ts';
import { ConnectionShares, tooManyConnections } from './exchange/connection-shares.ts';
import { Connections } from './exchange/connections.ts';
import { countRefusal, createCounters } from './exchange/counters.ts';
import { DatabaseUpdates } from './exchange/database-updates.ts';
import { Exchange, type ExchangeWays, type Shared } from './exchange/exchange.ts';
import { createForwarder } from './exchange/forwarder.ts';
import { Grants } from './exchange/grants.ts';
import { answerError } from './exchange/respond.ts';
import { AnswerMemory } from './memory/answer-memory.ts';
import { BodyMemory } from './memory/body-memory.ts';
import type { ClientSocket } from './memory/client-socket.ts';
import { Compressors } from './memory/compressors.ts';
import { refuseForeignPage } from './request/browser-guard.ts';
import { dispatch } from './request/router.ts';
import { routes } from './routes.ts';
import { cutWith } from './server/client-errors.ts';
import { refuseLongHead } from './server/head-size.ts';
import { HttpServer } from './server/http-server.ts';

/** Share of the memory for answers that pieces may fill. The rest is for freed pieces that V8 has not collected yet. */
const heldShare = 0.75;
/** How long `leave` waits for large requests before it hands over leadership, and again for clients to disconnect. */
const finishMsMax = 8_000;

export interface App {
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

export function createApp(services: Services): App {
  const { clock, random } = services;
  const { limits } = services.http;
  const bodies = createBodyWatch(clock, limits);
  const bodyMemory = new BodyMemory(Math.max(limits.bodyMemoryBytesMax, limits.requestBodyBytesMax));
  // Values live on the heap, and a process whose heap is full ends.
  const parsedBytesMax = Math.min(limits.parsedMemoryBytesMax, getHeapStatistics().heap_size_limit / 2);
  const parsedMemory = new BodyMemory(parsedBytesMax, 'parsedMemoryBytesMax');
  const counters = createCounters();
  const tenantOf = (socket: ClientSocket) => shares.tenantOf(socket);
  const answers = new AnswerMemory({
    clock,
    // The largest document always has room, whatever the limit.
    bytesMax: Math.max(heldShare * limits.answerMemoryBytesMax, 2 * limits.documentBytesMax),
    timeMsMax: limits.answerTimeMsMax,
    tenantOf,
    onRefusal: (limit) => countRefusal(counters, limit),
    onCut: (cut) => services.warn?.(cut, 'cut off clients that do not read their answers'),
  });
  const updates = new DatabaseUpdates(services.databases, random);
  const forwarder = services.cluster && createForwarder(clock, services.tls?.trust);
  const connections = new Connections(clock);
  const feeds: Shared['feeds'] = new Map();
  const shares: ConnectionShares = new ConnectionShares({
    connectionsMax: limits.connectionsMax,
    feeds,
    shed: (socket, isSilent) => {
      countRefusal(counters, 'connectionsMax');
      // Before its handshake a client of TLS could not read an answer.
      if (isSilent && socket instanceof ClientConnection) cutWith(socket, tooManyConnections());
      else socket.destroy();
    },
  });
  const shared: Shared = {
    connections,
    shares,
    services,
    counters,
    updates,
    newId: ascendingIds(random),
    grants: new Grants(services),
    bodies,
    bodyMemory,
    parsedMemory,
    answers,
    forwarder,
    compressors: new Compressors(),
    feeds,
    toldOfPages: new Set(),
    endWithClient: new WeakSet(),
  };
  const server = new HttpServer(shared, (request, response, ways) => handle(shared, request, response, ways));
  return {
    server,
    listen: (host, port) => server.listen(host, port),
    leave: async (handOver) => {
      const handedOver = connections.leave(handOver, finishMsMax);
      for (const end of [...shared.feeds.values()]) end();
      await handedOver;
      const left = await connections.finish(server.listener, finishMsMax);
      if (left > 0) services.warn?.({ connections: left }, 'cut off clients that were not done in time');
    },
    close: async () => {
      bodies.close();
      updates.close();
      shared.grants.close();
      const closed = server.close();
      for (const feed of shared.feeds.keys()) feed.destroy();
      await closed;
      answers.close();
      forwarder?.close();
    },
  };
}

function handle(shared: Shared, request: IncomingMessage, response: ServerResponse, ways: ExchangeWays): void {
  let exchange: Exchange;
  try {
    exchange = new Exchange(shared, request, response, ways);
  } catch (error) {
    answerUnreadable(shared, request, response, error);
    return;
  }
  try {
    if (request.headers.host === undefined && request.httpVersion === '1.1') throw hostMissing();
    refuseLongHead(request, shared.services.http.limits.headerBytesMax);
    refuseForeignPage(exchange);
    const pending = dispatch(routes, exchange);
    if (pending !== undefined) pending.catch((error: unknown) => answerError(exchange, error));
  } catch (error) {
    answerError(exchange, error);
  }
}

/** RFC 9112 §3.2 requires status 400. */
function hostMissing(): TercetError {
  return failure('bad_request', 'A request needs a Host header.');
}

/** The target could not be parsed, so the answer is made for the path `/`, which always can. */
function answerUnreadable(shared: Shared, request: IncomingMessage, response: ServerResponse, error: unknown): void {
  request.url = '/';
  answerError(new Exchange(shared, request, response, { expectsContinue: false }), error);
}
