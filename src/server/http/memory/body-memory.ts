/**
 * Limits the memory that the bodies of all HTTP requests hold together; the readers in exchange/request-body.ts reserve
 * it.
 *
 * Each body has its own limit, but a few dozen unfinished bodies could still fill the memory. When the limit is
 * reached, the body whose sender has been silent for longest is refused. So clients that open many requests and send
 * nothing lose before those that send. Small bodies are left out; connectionsMax bounds them.
 *
 * One tenant gets only a part of the memory that the others leave, so some stays free for the next one. A node has two
 * such limiters: one for the bytes as they arrive, and one for the values that the parser makes of them.
 */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { MemoryLedger, type MemoryReservation } from '../../../core/runtime/memory-ledger.ts';
import type { Tenant } from '../../../core/runtime/time-slices.ts';

/** Smaller bodies are not counted: most requests are so small, and the buffers of their sockets hold as much anyway. */
const smallBytesMax = 16_384;
const retryAfterSeconds = 1;
const tenantPart = 0.75;

export interface BodyMemoryReservation {
  /** Reports the present number of bytes. Calls `giveUp` of the bodies that are evicted, which may be this one. */
  resize(bytes: number): void;
  /** A complete body cannot be evicted any more. */
  complete(): void;
  release(): void;
}

interface ArrivingBody extends MemoryReservation {
  readonly giveUp: (error: TercetError) => void;
}

export class RequestBodyMemoryLimiter {
  readonly #bytesMax: number;
  readonly #limit: string;
  readonly #ledger = new MemoryLedger();
  /** Incomplete bodies; those whose senders have been silent for longest come first. */
  readonly #arriving = new Set<ArrivingBody>();

  /** @param limit the name of `bytesMax` in the table of limits */
  constructor(bytesMax: number, limit = 'bodyMemoryBytesMax') {
    this.#bytesMax = bytesMax;
    this.#limit = limit;
  }

  /** The most that the bodies of one tenant get together. */
  get tenantBytesMax(): number {
    return Math.floor(this.#bytesMax * tenantPart);
  }

  /**
   * @param giveUp ends the reading of this body, whose share is then released
   * @param tenant undefined for an admin or a peer, who may use all the memory
   */
  reserve(giveUp: (error: TercetError) => void, tenant?: Tenant): BodyMemoryReservation {
    const body: ArrivingBody = { bytes: 0, tenant, giveUp };
    return {
      resize: (bytes) => {
        if (bytes <= smallBytesMax) return;
        this.#arriving.delete(body);
        this.#arriving.add(body);
        this.#ledger.reserve(body, bytes);
        this.#evictUntilFits(body);
      },
      complete: () => this.#arriving.delete(body),
      release: () => this.#release(body),
    };
  }

  /** Counts bytes that are needed at once. @throws TercetError `service_unavailable` */
  reserveAtOnce(bytes: number, tenant?: Tenant): BodyMemoryReservation {
    let refused: TercetError | undefined;
    const reservation = this.reserve((error) => {
      refused = error;
    }, tenant);
    reservation.resize(bytes);
    reservation.complete();
    if (refused !== undefined) throw refused;
    return reservation;
  }

  #evictUntilFits(body: ArrivingBody): void {
    const { tenant } = body;
    for (const silent of this.#arriving) {
      const { totalBytes } = this.#ledger;
      // A body that is alone in the memory may fill it, so that the largest body fits.
      const own = tenant === undefined || body.bytes === totalBytes ? 0 : this.#ledger.bytesOf(tenant);
      if (own <= (this.#bytesMax - (totalBytes - own)) * tenantPart) return;
      // The refusal of another tenant's body would not help a tenant who has too much.
      if (own > this.tenantBytesMax && silent.tenant !== tenant) continue;
      this.#release(silent);
      silent.giveUp(this.#memoryFullError());
    }
  }

  #release(body: ArrivingBody): void {
    this.#arriving.delete(body);
    this.#ledger.release(body);
  }

  #memoryFullError(): TercetError {
    const reason = `The node is busy with other large requests (${this.#limit}). Nothing was written; try again.`;
    return failure('service_unavailable', reason, { retryAfterSeconds, limit: this.#limit });
  }
}
