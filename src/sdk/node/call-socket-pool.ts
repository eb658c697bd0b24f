/** Keeps at most one `/_calls` WebSocket for each address, and decides when to open it. No call waits for a socket. */

import type { ClientOptions as WebSocketOptions } from 'ws';
import { callSocketProtocol } from '../../core/calls/socket-protocol.ts';
import { CallSocket } from './call-socket.ts';

const pauseMsMin = 500;
const pauseMsMax = 60_000;

interface CallSocketPoolOptions extends Pick<WebSocketOptions, 'agent'> {
  /** So many calls go by HTTP first, so that a short script opens nothing. */
  readonly callsBeforeOpening: number;
}

interface PooledAddress {
  /** The latest one, which may have ended. */
  socket?: CallSocket;
  calls: number;
  /** The attempts to open since a socket was last used. */
  attempts: number;
  nextAttemptAtMs: number;
}

export class CallSocketPool {
  readonly #options: CallSocketPoolOptions;
  readonly #addresses = new Map<string, PooledAddress>();

  constructor(options: CallSocketPoolOptions) {
    this.#options = options;
  }

  /** The socket, if it is open. Otherwise the pool may begin to open one, for later calls. */
  socketAt(url: string): CallSocket | undefined {
    const address = this.#addresses.get(url) ?? { calls: 0, attempts: 0, nextAttemptAtMs: 0 };
    if (address.socket?.isOpen) {
      address.attempts = 0;
      return address.socket;
    }
    this.#addresses.set(url, address);
    const isDue = ++address.calls >= this.#options.callsBeforeOpening && performance.now() >= address.nextAttemptAtMs;
    if (isDue && address.socket?.hasEnded !== false) void this.#open(url, address);
    return undefined;
  }

  /** The node that the latest socket at this address has reached. */
  nodeAt(url: string): string | undefined {
    return this.#addresses.get(url)?.socket?.node;
  }

  async #open(url: string, address: PooledAddress): Promise<void> {
    address.nextAttemptAtMs = Infinity;
    try {
      // Webpack breaks `ws` when it bundles it.
      const { WebSocket } = await import(/* webpackIgnore: true */ 'ws');
      const { name, path } = callSocketProtocol;
      address.socket = new CallSocket(
        (options) =>
          new WebSocket(url + path, name, { ...options, agent: this.#options.agent, perMessageDeflate: false }),
      );
      address.nextAttemptAtMs = performance.now() + Math.min(pauseMsMax, pauseMsMin * 2 ** address.attempts++);
    } catch {
      // A bundle or a test runner may be unable to load `ws`. HTTP then serves all calls, with the same results.
    }
  }
}
