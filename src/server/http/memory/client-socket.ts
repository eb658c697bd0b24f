/** The interface of an HTTP client's connection, as the server's limits on connections, time and memory see it. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';

export interface HttpRequestAndResponse {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface ClientSocket extends Duplex {
  readonly remoteAddress?: string | undefined;
  readonly bytesRead: number;
  /** The newest request, answered or not. A plain `net.Socket` has none. */
  readonly latest?: HttpRequestAndResponse | undefined;
  /** The request that does not have its whole answer yet. A connection has one at most. */
  readonly open?: HttpRequestAndResponse | undefined;
  /** Closes the connection once the written bytes have left. */
  destroySoon(): void;
}
