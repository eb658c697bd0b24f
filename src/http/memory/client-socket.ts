/** The members of a client's connection that limits rely on. A `net.Socket` has them, and so has exchange/client-connection.ts. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';

export interface RequestResponsePair {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface ClientSocket extends Duplex {
  readonly remoteAddress?: string | undefined;
  readonly bytesRead: number;
  /** The newest request, answered or not. */
  readonly latest?: RequestResponsePair | undefined;
  /** The request that does not have its whole answer yet. A connection has one at most. */
  readonly open?: RequestResponsePair | undefined;
  /** Closes the connection once the written bytes have left. */
  destroySoon(): void;
}
