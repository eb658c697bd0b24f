/**
 * Chooses for each call of one client the address and the transport.
 *
 * 1. A database uses a socket only after an HTTP answer for it has named the socket's cluster. A proxy may send each database to another
 *    cluster, and an old node or a mock names none.
 * 2. A call goes to the leader of its database, if one of the client's addresses has a socket to it. A read that any node can
 *    answer stays at the first address, which may be the nearest.
 * 3. A call that the socket cannot take, or that the node declines, goes by HTTP in the same attempt.
 */

import type { SocketOperationName } from '../../core/calls/socket-protocol.ts';
import { callSocketProtocol, socketOperationOf } from '../../core/calls/socket-protocol.ts';
import type { CallTransport } from '../client/requests/call-transport.ts';
import type { ClientLibraryRequest } from '../client/requests/client-call-executor.ts';
import type { FailoverAttempt } from '../client/requests/failover.ts';
import type { JsonHttpClient, PreparedRequest } from '../client/requests/json-http-client.ts';
import type { NodeResponse } from '../client/requests/wire.ts';
import type { CallSocket } from './call-socket.ts';
import type { CallSocketPool } from './call-socket-pool.ts';

const { leaderHeader, offerHeader } = callSocketProtocol;
const databasesMax = 10_000;
/** A node reads a long result before it declines the call, so similar calls go straight to HTTP for a while. */
const declinedMs = 1_000;

interface DatabaseRoute {
  readonly cluster: string;
  leader?: string | null;
  readonly declinedUntilMs: Partial<Record<SocketOperationName, number>>;
}

export class SocketRouter implements CallTransport {
  readonly #pool: CallSocketPool;
  readonly #routes = new Map<string | undefined, DatabaseRoute>();

  constructor(pool: CallSocketPool) {
    this.#pool = pool;
  }

  reserve(addresses: readonly JsonHttpClient[], database: string, operation: SocketOperationName): boolean {
    const route = this.#routes.get(database);
    return (
      route !== undefined &&
      this.#socketFor(this.#leaderOf(addresses, route) ?? addresses[0]!, route, operation)?.reserve() === true
    );
  }

  preferredAddress(addresses: readonly JsonHttpClient[], request: ClientLibraryRequest): JsonHttpClient | undefined {
    const route = this.#routes.get(request.database);
    const needsLeader = (request.query?.consistency ?? 'linearizable') === 'linearizable';
    return route && needsLeader && operationOf(request) ? this.#leaderOf(addresses, route) : undefined;
  }

  onFault({ database }: ClientLibraryRequest): void {
    const route = this.#routes.get(database);
    if (route !== undefined) route.leader = null;
  }

  async send(
    addresses: readonly JsonHttpClient[],
    address: JsonHttpClient,
    request: ClientLibraryRequest,
    prepared: PreparedRequest,
    attempt: FailoverAttempt,
  ): Promise<NodeResponse> {
    const { body = '', headers, method, url } = prepared;
    const route = this.#routes.get(request.database);
    const operation = operationOf(request);
    if (route && operation && typeof body === 'string' && !attempt.isAborted && !body.includes('"_attachments"')) {
      const { authorization, 'idempotency-key': key, 'tercet-after': after } = headers;
      const isLeader = Boolean(route.leader) && this.#pool.nodeAt(address.baseUrl) === route.leader;
      const call = {
        method,
        url,
        body,
        mayLeaveSilentNode: address !== addresses[0] || (isLeader && addresses.length > 1),
        headers: { authorization, 'idempotency-key': key, 'tercet-after': after },
      };
      const response = await this.#socketFor(address, route, operation)?.send(call, attempt);
      if (typeof response === 'object') {
        if (response.ok) route.leader = response.headers.get(leaderHeader);
        return response;
      }
      if (response === 'declined' && !attempt.isAborted)
        route.declinedUntilMs[operation] = performance.now() + declinedMs;
    }
    const asking = { ...headers, [offerHeader]: headers.authorization === undefined ? 'anonymous' : 'signed' };
    const response = await address.fetch({ ...prepared, headers: asking }, attempt.signal);
    if (response.ok || response.headers.has(offerHeader))
      this.#noteOffer(request.database, response.headers.get(offerHeader));
    return response;
  }

  #noteOffer(database: string | undefined, cluster: string | null): void {
    const routes = this.#routes;
    if (cluster === null) routes.delete(database);
    else if (cluster !== routes.get(database)?.cluster) routes.set(database, { cluster, declinedUntilMs: {} });
    if (routes.size > databasesMax) routes.delete(routes.keys().next().value);
  }

  #socketFor(
    { baseUrl }: JsonHttpClient,
    route: DatabaseRoute,
    operation: SocketOperationName,
  ): CallSocket | undefined {
    const untilMs = route.declinedUntilMs[operation];
    const socket = untilMs !== undefined && performance.now() < untilMs ? undefined : this.#pool.socketAt(baseUrl);
    return socket?.cluster === route.cluster ? socket : undefined;
  }

  /** Only a socket tells which node is at an address. The sockets that this opens to other nodes close when they stay idle. */
  #leaderOf(addresses: readonly JsonHttpClient[], { cluster, leader }: DatabaseRoute): JsonHttpClient | undefined {
    if (!leader) return undefined;
    const known = addresses.find(({ baseUrl }) => this.#pool.nodeAt(baseUrl) === leader);
    if (known !== undefined) return this.#pool.socketAt(known.baseUrl)?.cluster === cluster ? known : undefined;
    for (const { baseUrl } of addresses) if (this.#pool.nodeAt(baseUrl) === undefined) this.#pool.socketAt(baseUrl);
    return undefined;
  }
}

function operationOf({
  body,
  database = '',
  headers,
  method = body ? 'POST' : 'GET',
  path,
  query,
}: ClientLibraryRequest) {
  return headers === undefined && !query?.live
    ? socketOperationOf(method, path ? [database, ...path.slice(1).split('/')] : [database])
    : undefined;
}
