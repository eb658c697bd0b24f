/** The port by which the client's entry for Node adds its WebSocket (node/socket-router.ts). Pages do not load that code. */

import type { ClientLibraryRequest } from './client-call-executor.ts';
import type { FailoverAttempt } from './failover.ts';
import type { JsonHttpClient, PreparedRequest } from './json-http-client.ts';
import type { NodeResponse } from './wire.ts';

export interface CallTransport {
  /** Whether a socket will take this call, which then need not share an HTTP request. */
  reserve(addresses: readonly JsonHttpClient[], database: string, operation: 'read' | 'write'): boolean;
  /** The address to ask before all others. */
  preferredAddress(addresses: readonly JsonHttpClient[], request: ClientLibraryRequest): JsonHttpClient | undefined;
  /** Makes one attempt, over a socket or by HTTP. */
  send(
    addresses: readonly JsonHttpClient[],
    address: JsonHttpClient,
    request: ClientLibraryRequest,
    prepared: PreparedRequest,
    attempt: FailoverAttempt,
  ): Promise<NodeResponse>;
  onFault(request: ClientLibraryRequest): void;
}
