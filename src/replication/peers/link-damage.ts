/** Counts and logs the damaged bytes that reach this node from other nodes, on any path. `/metrics` shows the counts. */

import type { Logger } from '../../core/runtime/logger.ts';

export class LinkDamageRecorder {
  readonly #log: Logger;
  readonly #counts = new Map<string, number>();

  constructor(log: Logger) {
    this.#log = log;
  }

  /** The number of connections that were given up, by peer. */
  get counts(): ReadonlyMap<string, number> {
    return this.#counts;
  }

  /** @param peer its name, or its URL if the node knows no name */
  readonly record = (peer: string, { message: reason }: Error): void => {
    this.#counts.set(peer, (this.#counts.get(peer) ?? 0) + 1);
    this.#log.warn({ peer, reason }, 'bytes from a peer changed on their way and were dropped: check the network');
  };
}
