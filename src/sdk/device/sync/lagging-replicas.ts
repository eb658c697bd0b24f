/**
 * Keeps a browser replica right when a load balancer takes its pulls to replicas that lag, for batch-receiver.ts.
 * The node at which the device waits announces a cursor with each batch and name. No line tells when another replica has come as far.
 *
 * Invariants:
 * 1. The device pulls again, with growing pauses, until it has reached the announced cursor. After the last pause, the first line of
 *    its next connection begins that again.
 * 2. A cursor stays reached until an answer may have taken documents back.
 * 3. An answer from before a purge or an instance that the device has seen is not stored, unless no other answer comes.
 */

import type { StreamCursor } from '../../../core/sync/change-batches.ts';
import type { SyncResponseFirstLine } from '../../../core/sync/synced-document.ts';
import { abortableSleep, onAbort } from '../../client/requests/waiting.ts';
import type { DeviceSyncContext } from './sync-link.ts';

/** Together about 200 seconds. A connection lasts 300. */
const recheckMs = { first: 100, last: 102_400 };
/** Together about 13 seconds. A database may have been set back for good, and replicas may count purges differently. */
const rejectionMs = { first: 25, last: 800 };
const rejectionsMax = 20;

export class LaggingReplicaGuard {
  readonly #link: DeviceSyncContext;
  readonly #requestPull: () => void;
  /** By stream. An idle device that has met each node once needs no second pull for the first line of a connection. */
  readonly #reached = new Map<string, number>();
  readonly #formerInstances = new Set<string | undefined>();
  #announced: StreamCursor | undefined;
  #pauseMs = recheckMs.first;
  #rejections = 0;
  #recheck: ReturnType<typeof setTimeout> | undefined;

  constructor(link: DeviceSyncContext, requestPull: () => void) {
    this.#link = link;
    this.#requestPull = requestPull;
    onAbort(link.signal, () => this.cancelRecheck());
  }

  announce({ stream, to }: StreamCursor): void {
    this.#announced = { stream, to };
    this.#pauseMs = recheckMs.first;
  }

  /** @param cursor the replica has stored all changes up to it */
  reach(cursor: StreamCursor | undefined): void {
    if (cursor) this.#reached.set(cursor.stream, Math.max(cursor.to, this.#reached.get(cursor.stream) ?? 0));
    if (!this.#isAwaiting()) this.#pauseMs = recheckMs.first;
  }

  scheduleRecheck(): void {
    if (!this.#isAwaiting() || this.#pauseMs > recheckMs.last || this.#link.signal.aborted) return;
    this.#recheck = setTimeout(this.#requestPull, withJitter(this.#pauseMs));
    this.#pauseMs *= 2;
  }

  cancelRecheck(): void {
    clearTimeout(this.#recheck);
  }

  /**
   * Resolves with true, after a pause, if the pull has to drop this answer and ask again.
   * @param isResumed a request has failed or another address has answered, so the nodes that the device has seen may be gone
   */
  async rejects(line: SyncResponseFirstLine, isResumed: boolean): Promise<boolean> {
    const { instance, purges = 0 } = this.#link.replica.pages.facts;
    const isAnother = line.instance !== instance;
    // A node without `deltas` is of a release that may not tell its purges.
    const lacksPurge = line.deltas === true && (line.purges ?? 0) < purges;
    const isOlder = isAnother ? this.#formerInstances.has(line.instance) : lacksPurge;
    if (isOlder && !isResumed && this.#rejections < rejectionsMax) {
      const pauseMs = Math.min(rejectionMs.first * 2 ** this.#rejections++, rejectionMs.last);
      await abortableSleep(withJitter(pauseMs), this.#link.signal);
      return true;
    }
    this.#rejections = 0;
    if (isAnother) this.#formerInstances.add(instance);
    if (isResumed && !this.#isAwaiting()) this.#announced = undefined;
    if (isOlder || isAnother || line.anew || line.rewound) this.#reached.clear();
    return false;
  }

  #isAwaiting(): boolean {
    const announced = this.#announced;
    return announced !== undefined && (this.#reached.get(announced.stream) ?? -1) < announced.to;
  }
}

/** Devices that pull in step would meet the same replica of a round robin each time. */
function withJitter(ms: number): number {
  return ms * (0.75 + Math.random() / 2);
}
