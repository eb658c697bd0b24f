/**
 * Spreads large HTTP responses over ticks of the event loop, for response-memory.ts. Reading a document of some
 * megabytes and handing it to its connection blocks the event loop for some milliseconds, so a thousand such requests
 * at once would delay all other clients for seconds.
 *
 *   event loop polls for new requests → answers read and give out `bytesPerTickMax` → further ones wait, one goes on in each tick
 *                                     → writes and new small requests are served at once
 *
 * Time slices cannot do this job: an attachment is read in another thread, and takes memory long before it takes time. Tenants
 * are served in rotation, so a thousand answers of one user do not stand before one answer of another.
 */

import type { ServerResponse } from 'node:http';
import { FairQueue } from '../../../core/runtime/fair-queue.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';
import type { ClientSocket } from './client-socket.ts';

/** Most bytes that answers read and send before the event loop looks for new requests. One more piece may exceed this. */
const bytesPerTickMax = 2_097_152;

export class LargeResponseThrottle {
  /** Bytes that were read and sent since the last tick. */
  #bytes = 0;
  #isTickScheduled = false;
  readonly #waiting = new FairQueue<() => void>();
  readonly #tenantOf: (socket: ClientSocket) => Tenant;

  constructor(tenantOf: (socket: ClientSocket) => Tenant) {
    this.#tenantOf = tenantOf;
  }

  /** Counts bytes that were read for an answer, or went to its connection. */
  countBytes(bytes: number): void {
    this.#bytes += bytes;
    this.#scheduleTick();
  }

  /**
   * Undefined: the answer may go on at once, and has to do so in the same tick, since other answers get the same reply
   * until bytes are counted. Otherwise resolves when the answer may go on, or when its client has gone.
   * @param bytes that the answer is going to read, if known
   */
  next(response: ServerResponse, bytes = 0): Promise<void> | undefined {
    if (this.#bytes < bytesPerTickMax || response.destroyed) {
      if (bytes > 0) this.countBytes(bytes);
      return undefined;
    }
    const tenant = this.#tenantOf(response.req.socket);
    return new Promise((resolve) => {
      const goOn = (): void => {
        this.#waiting.delete(tenant, goOn);
        response.off('close', goOn);
        resolve();
      };
      this.#waiting.add(tenant, goOn);
      response.once('close', goOn);
    });
  }

  #scheduleTick(): void {
    if (this.#isTickScheduled) return;
    this.#isTickScheduled = true;
    setImmediate(() => this.#waiting.shift()?.());
    // This runs after the answer that went on has sent its piece, so that the piece does not count against the next ones.
    setImmediate(() => {
      this.#bytes = 0;
      this.#isTickScheduled = false;
      if (this.#waiting.size > 0) this.#scheduleTick();
    });
  }
}
