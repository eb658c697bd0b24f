/**
 * Makes and keeps the connections on which this node forwards HTTP requests to one peer. Each begins with the handshake of
 * nodes, and then has checksums. PeerLink has one such agent.
 */

import { Agent, type ClientRequestArgs } from 'node:http';
import type { Duplex } from 'node:stream';
import { failure } from '../../core/errors/errors.ts';
import { ChecksummedSocket } from './checksummed-socket.ts';
import { dialPeerForHttp, type PeerDialOptions } from './peer-dial.ts';

export class PeerHttpAgent extends Agent {
  readonly #dialOptions: () => PeerDialOptions;
  readonly #onDamage: (error: Error) => void;
  /** Each of these functions fails a dial that is under way. */
  readonly #dials = new Set<() => void>();

  constructor(dialOptions: () => PeerDialOptions, onDamage: (error: Error) => void) {
    super({ keepAlive: true, scheduling: 'lifo' });
    this.#dialOptions = dialOptions;
    this.#onDamage = onDamage;
  }

  /** A request fails before it has a socket when the handshake fails, so the peer certainly has not got it. */
  override createConnection(_: ClientRequestArgs, done: (error: Error | null, socket?: Duplex) => void): undefined {
    const cancel = dialPeerForHttp(this.#dialOptions(), (outcome) => {
      this.#dials.delete(abort);
      // Another try would not help, so the client hears the cause at once, as it does on an open connection.
      if (outcome.kind === 'refused' && outcome.isUnproven)
        return done(failure('service_unavailable', `A peer has refused this node with ${outcome.reason}`));
      if (outcome.kind !== 'open') return done(new Error(outcome.reason));
      const { checksums, head, socket } = outcome;
      if (checksums !== undefined)
        return done(null, new ChecksummedSocket({ checksums, head, socket, onDamage: this.#onDamage }));
      socket.destroy();
      done(new Error('the peer took the connection without checksums'));
    });
    const abort = () => {
      cancel();
      done(new Error('the link is closed'));
    };
    this.#dials.add(abort);
    return undefined;
  }

  /** Closes the idle connections. Requests on their way go on, because a peer that leaves or moves may still answer them. */
  retire(): void {
    this.maxFreeSockets = 0;
    for (const abort of this.#dials) abort();
    this.#dials.clear();
    for (const socket of Object.values(this.freeSockets).flat()) socket?.destroy();
  }
}
