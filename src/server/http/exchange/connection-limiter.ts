/**
 * Shares the HTTP server's limit of connections fairly among tenants (users, or addresses); the server and the router
 * report to it. Nobody has a fixed share: below the limit, one account may hold nearly all connections, as thousands of
 * devices do. A full node still takes each new connection, because it may be that of a probe, a peer or another user.
 * It closes others for it, in this order:
 *
 *   1. connections that have not sent a request, oldest first, as far as they are more than a twentieth of the limit
 *   2. those of the tenant that holds most: idle ones, then feeds and editors, then other reads and bodies that still arrive
 *
 * A connection belongs to the tenant of its latest request. The node never closes a peer's connection, or one whose write has
 * arrived and has no answer yet. A tenant with more than half of a full node's connections gets a refusal on further ones.
 */

import type { ServerResponse } from 'node:http';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import type { ClientSocket } from '../memory/client-socket.ts';

export interface ConnectionLimiterOptions {
  readonly connectionsMax: number;
  readonly feeds: Pick<ReadonlySet<ServerResponse>, 'has'>;
  /** Has to close the connection at once. @param isSilent the client has not sent a request */
  readonly shed: (socket: ClientSocket, isSilent: boolean) => void;
}

/** The latest request of a connection. */
export interface ConnectionTenantAndKind {
  readonly tenant: Tenant;
  readonly by: 'client' | 'editor' | 'peer' | 'open_calls' | 'idle_socket';
}

/** Lower ranks are closed first. */
const ranks = { idle: 0, lasting: 1, busy: 2, kept: 3 } as const;

export class FairConnectionLimiter {
  readonly #options: ConnectionLimiterOptions;
  /** Oldest first. */
  readonly #sockets = new Set<ClientSocket>();
  readonly #usages = new WeakMap<ClientSocket, ConnectionTenantAndKind>();
  /** Choosing looks at all connections, so the node closes several at once. */
  readonly #shedAtOnce: number;
  readonly #silentKept: number;
  #arrivalsUntilCheck = 0;
  /** The tenant with more than half of the connections when the node last closed some, while the node stays full. */
  #greedy: Tenant | undefined;

  constructor(options: ConnectionLimiterOptions) {
    this.#options = options;
    this.#shedAtOnce = Math.ceil(options.connectionsMax / 200);
    this.#silentKept = Math.max(4, Math.ceil(options.connectionsMax / 20));
  }

  /** Where too few connections can be closed, the node takes new ones up to this number. */
  get ceiling(): number {
    return this.#options.connectionsMax + 2 * this.#silentKept;
  }

  add(socket: ClientSocket): void {
    if (this.#sockets.has(socket)) return;
    this.#sockets.add(socket);
    socket.once('close', () => this.remove(socket));
    this.#arrivalsUntilCheck -= 1;
    if (this.#sockets.size <= this.#options.connectionsMax || this.#arrivalsUntilCheck > 0) return;
    this.#arrivalsUntilCheck = this.#shedAtOnce;
    this.#shedConnections();
  }

  remove(socket: ClientSocket): void {
    this.#sockets.delete(socket);
  }

  /** Whether this request is the first of its connection, and its tenant has to leave the last connections to others. */
  isOneTooMany(socket: ClientSocket, tenant: Tenant): boolean {
    if (this.#greedy !== tenant || this.#usages.has(socket) || !this.#sockets.has(socket)) return false;
    if (this.#sockets.size <= this.#options.connectionsMax - this.#shedAtOnce) this.#greedy = undefined;
    return this.#greedy !== undefined;
  }

  recordUsage(socket: ClientSocket, usage: ConnectionTenantAndKind): void {
    this.#usages.set(socket, usage);
  }

  tenantOf(socket: ClientSocket): Tenant {
    return this.#usages.get(socket)?.tenant ?? `address:${socket.remoteAddress}`;
  }

  #shedConnections(): void {
    const { connectionsMax, shed } = this.#options;
    const silent: ClientSocket[] = [];
    const byTenant = new Map<Tenant, ClientSocket[]>();
    for (const socket of this.#sockets) {
      if (!this.#usages.has(socket) && socket.latest === undefined) silent.push(socket);
      else {
        const tenant = this.tenantOf(socket);
        const held = byTenant.get(tenant);
        if (held === undefined) byTenant.set(tenant, [socket]);
        else held.push(socket);
      }
    }
    this.#greedy = [...byTenant].find(([, held]) => held.length > connectionsMax / 2)?.[0];
    const tooSilent = new Set(silent.slice(0, -this.#silentKept));
    const wanted = this.#sockets.size - connectionsMax - 1 + this.#shedAtOnce;
    const others = tooSilent.size >= wanted ? [] : this.#sheddingOrder([...byTenant.values()]);
    for (const socket of [...tooSilent, ...others].slice(0, wanted)) {
      this.remove(socket);
      shed(socket, tooSilent.has(socket));
    }
  }

  /** The connections that may be closed. Each is taken from the tenant that holds most once those before it are gone. */
  #sheddingOrder(tenants: readonly (readonly ClientSocket[])[]): ClientSocket[] {
    const candidates = tenants.flatMap((held) =>
      held
        .map((socket, age) => ({ socket, age, rank: this.#rankOf(socket) }))
        .filter(({ rank }) => rank !== ranks.kept)
        // The newest feeds go first, so that devices that come back do not push out one connected device after another.
        .sort((a, b) => a.rank - b.rank || (a.rank === ranks.lasting ? b.age - a.age : a.age - b.age))
        .map(({ socket, rank }, gone) => ({ socket, rank, held: held.length - gone })),
    );
    return candidates.sort((a, b) => b.held - a.held || a.rank - b.rank).map(({ socket }) => socket);
  }

  #rankOf(socket: ClientSocket): number {
    const by = this.#usages.get(socket)?.by;
    if (by === 'peer' || by === 'open_calls') return ranks.kept;
    if (by === 'editor') return ranks.lasting;
    if (by === 'idle_socket' || socket.open === undefined) return ranks.idle;
    const { request, response } = socket.open;
    if (this.#options.feeds.has(response)) return ranks.lasting;
    const mayWrite = request.method !== 'GET' && request.method !== 'HEAD';
    return mayWrite && request.complete && !response.writableEnded ? ranks.kept : ranks.busy;
  }
}

export function tooManyConnectionsError(): TercetError {
  const reason = 'This node has too many connections (connectionsMax): ask another node, or try again later.';
  return failure('service_unavailable', reason, { limit: 'connectionsMax', retryAfterSeconds: 5 });
}
