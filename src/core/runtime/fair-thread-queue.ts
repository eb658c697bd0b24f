/**
 * Shares one worker thread fairly among tenants (users or databases), for indexing, design functions, merges and
 * selectors. A thread works in order and cannot be interrupted, so this queue decides when a request is sent.
 *
 * 1. A tenant has one request in the thread, or a few that are known to be short. Its other requests wait here, in order.
 * 2. A tenant whose request took long counts as slow for a while. All slow tenants together have one long request in the thread,
 *    and take turns.
 * 3. After a long request the other tenants may use the thread for the same time. A query makes several requests in a row, so the
 *    slow tenants go on earlier only if the thread has been idle for a moment.
 * 4. A user may cause requests of many tenants. All of them together have one long request in the thread for him, and are slow
 *    for him when one is.
 */

import { performance } from 'node:perf_hooks';
import { limits } from '../config/config.ts';
import { failure } from '../errors/errors.ts';
import { FairQueue } from './fair-queue.ts';
import { MemoryLedger } from './memory-ledger.ts';

const longMs = 100;
/** A tenant is slow for so many times the duration of its request. */
const slowFactor = 10;
const idleMs = 50;
const shortOnesMax = 16;
/** Each waiting request counts as this much at least. */
const requestBytes = 4_000;

interface ThreadRequestOptions {
  /** The request runs no code and no selector of a user. */
  readonly isShort?: boolean;
  /** The memory that the request holds while it waits. */
  readonly bytes?: number;
  /** The user who has caused the request, if the tenant is not a user. */
  readonly requester?: string | undefined;
}

interface QueuedRequest {
  readonly tenant: string;
  readonly isShort: boolean;
  readonly requester: string | undefined;
  readonly start: (isSlow: boolean) => void;
}

export class FairThreadQueue {
  readonly #atOnceMax: number;
  readonly #memory = new MemoryLedger();
  /** By tenant: the number of its requests in the thread. */
  readonly #running = new Map<string, number>();
  readonly #activeRequesters = new Set<string | undefined>();
  /** By tenant or requester: the time until which it is slow. */
  readonly #slowUntil = new Map<string, number>();
  /** Tenants that wait for their own requests in the thread. A waiting tenant is here or in one of the two ready queues. */
  readonly #held = new FairQueue<QueuedRequest>();
  /** Tenants that wait because the thread is full or their requester is in it. */
  readonly #ready = new FairQueue<QueuedRequest>();
  /** Slow tenants that are ready for their turn. */
  readonly #slowReady = new FairQueue<QueuedRequest>();
  #isSlowRunning = false;
  #othersRunning = 0;
  #othersRespondedAt = Number.NEGATIVE_INFINITY;
  /** The end of the time that invariant 3 gives the others. */
  #othersUntil = 0;
  #respondedAt = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param atOnceMax the requests of all tenants that may be in the thread together */
  constructor(atOnceMax = Number.POSITIVE_INFINITY) {
    this.#atOnceMax = atOnceMax;
  }

  get isIdle(): boolean {
    return this.#memory.totalBytes === 0;
  }

  get #isFull(): boolean {
    return this.#othersRunning + Number(this.#isSlowRunning) >= this.#atOnceMax;
  }

  /** Calls `send` in the tenant's turn. @throws TercetError `too_many_requests` */
  async run<Result>(tenant: string, send: () => Promise<Result>, options: ThreadRequestOptions = {}): Promise<Result> {
    const { isShort = false } = options;
    const requester = isShort ? undefined : options.requester;
    if (this.#memory.bytesOf(tenant) >= limits.threadQueueBytesMax) {
      const reason = `More than ${limits.threadQueueBytesMax} bytes of work wait for a thread (threadQueueBytesMax).`;
      throw failure('too_many_requests', reason, { limit: 'threadQueueBytesMax' });
    }
    const reservation = { tenant, bytes: 0 };
    this.#memory.reserve(reservation, Math.max(options.bytes ?? 0, requestBytes));
    const isSlow = await new Promise<boolean>((start) => {
      const queue = this.#queueOf(tenant);
      queue.add(tenant, { tenant, isShort, requester, start });
      if (queue !== this.#slowReady) this.#advance(tenant, queue);
      this.#advanceSlowTenants();
    });
    const sentAt = performance.now();
    try {
      return await send();
    } finally {
      this.#memory.release(reservation);
      this.#onResponse({ tenant, requester, isShort }, isSlow, sentAt);
    }
  }

  #queueOf(tenant: string): FairQueue<QueuedRequest> {
    if (this.#ready.has(tenant)) return this.#ready;
    return this.#slowReady.has(tenant) ? this.#slowReady : this.#held;
  }

  #onResponse({ tenant, requester, isShort }: Omit<QueuedRequest, 'start'>, isSlow: boolean, sentAt: number): void {
    const now = performance.now();
    // The thread began this request when it had answered the previous one.
    const tookMs = now - Math.max(sentAt, this.#respondedAt);
    this.#respondedAt = now;
    this.#countRunning(tenant, -1);
    if (isSlow) this.#isSlowRunning = false;
    else {
      this.#othersRunning -= 1;
      this.#activeRequesters.delete(requester);
    }
    if (!isShort && tookMs > longMs) {
      for (const [name, until] of this.#slowUntil) if (until < now) this.#slowUntil.delete(name);
      for (const name of [tenant, requester ?? tenant]) this.#slowUntil.set(name, now + tookMs * slowFactor);
      this.#othersUntil = now + tookMs;
    } else if (!isSlow) this.#othersRespondedAt = now;
    this.#queueOf(tenant).moveTenant(tenant, this.#ready);
    // The slow tenants must get their turn also while others keep the thread full.
    this.#advanceSlowTenants();
    for (const next of this.#ready.tenants()) {
      if (this.#isFull) break;
      this.#advance(next, this.#ready);
    }
    this.#advanceSlowTenants();
  }

  /** Starts the requests of a tenant that may start, and moves the tenant to the queue in which the next one waits. */
  #advance(tenant: string, queue: FairQueue<QueuedRequest>): void {
    let waitsIn = this.#held;
    for (const request of queue.itemsOf(tenant)) {
      const { requester, isShort } = request;
      if ((this.#running.get(tenant) ?? 0) >= (isShort ? shortOnesMax : 1)) break;
      if (!isShort && (this.#isSlow(tenant) || this.#isSlow(requester))) waitsIn = this.#slowReady;
      else if (this.#isFull || this.#activeRequesters.has(requester)) waitsIn = this.#ready;
      if (waitsIn !== this.#held) break;
      if (requester !== undefined) this.#activeRequesters.add(requester);
      this.#othersRunning += 1;
      this.#countRunning(tenant, 1);
      queue.delete(tenant, request);
      request.start(false);
    }
    // A tenant that goes on waiting in the ready queue keeps its position there.
    if (queue !== this.#ready || waitsIn !== this.#ready) queue.moveTenant(tenant, waitsIn);
  }

  #countRunning(tenant: string, more: 1 | -1): void {
    const running = (this.#running.get(tenant) ?? 0) + more;
    if (running > 0) this.#running.set(tenant, running);
    else this.#running.delete(tenant);
  }

  #isSlow(name: string | undefined): boolean {
    return name !== undefined && (this.#slowUntil.get(name) ?? 0) > performance.now();
  }

  #advanceSlowTenants(): void {
    clearTimeout(this.#timer);
    if (this.#slowReady.size === 0 || this.#isSlowRunning || this.#isFull) return;
    const areOthersBusy = this.#othersRunning + this.#ready.size > 0;
    const idleAt = areOthersBusy ? Number.POSITIVE_INFINITY : this.#othersRespondedAt + idleMs;
    const waitMs = Math.min(idleAt, this.#othersUntil) - performance.now();
    if (waitMs > 0) {
      this.#timer = setTimeout(() => this.#advanceSlowTenants(), waitMs);
      return;
    }
    const request = this.#slowReady.shift(this.#held)!;
    this.#isSlowRunning = true;
    this.#countRunning(request.tenant, 1);
    request.start(true);
  }
}
