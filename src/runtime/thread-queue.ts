/**
 * Shares one thread among tenants. A thread answers in order and cannot be interrupted, so this queue decides when a question is sent.
 *
 * 1. A tenant has one question in the thread, or a few that are known to be short. Its other questions wait here, in order.
 * 2. A tenant whose question took long counts as slow for a while. All slow tenants together have one long question in the thread,
 *    and take turns.
 * 3. After a long question the other tenants may use the thread for the same time. A request asks several questions in a row, so the
 *    slow tenants go on earlier only if the thread has been idle for a moment.
 * 4. A user may ask in the turns of many tenants. All of them together have one long question in the thread for him, and are slow
 *    for him when one is.
 */

import { performance } from 'node:perf_hooks';
import { limits } from '../config/config.ts';
import { failure } from '../errors/errors.ts';
import { FairQueue } from './fair-queue.ts';
import { MemoryLedger } from './memory-ledger.ts';

const longMs = 100;
/** A tenant is slow for so many times the duration of its question. */
const slowFactor = 10;
const idleMs = 50;
const shortOnesMax = 16;
/** Each waiting question counts as this much at least. */
const questionBytes = 4_000;

interface Wish {
  /** The question runs no code and no selector of a user. */
  readonly isShort?: boolean;
  /** The memory that the question holds while it waits. */
  readonly bytes?: number;
  /** The user who has caused the question, if the tenant is not a user. */
  readonly asker?: string | undefined;
}

interface Question {
  readonly tenant: string;
  readonly isShort: boolean;
  readonly asker: string | undefined;
  readonly start: (isSlow: boolean) => void;
}

export class ThreadQueue {
  readonly #atOnceMax: number;
  readonly #memory = new MemoryLedger();
  /** By tenant: the number of its questions in the thread. */
  readonly #running = new Map<string, number>();
  /** The askers who have a question in the thread. */
  readonly #asking = new Set<string | undefined>();
  /** By tenant or asker: the time until which it is slow. */
  readonly #slowUntil = new Map<string, number>();
  /** Tenants that wait for their own questions in the thread. A waiting tenant is here or in one of the two lines. */
  readonly #held = new FairQueue<Question>();
  /** Tenants that wait because the thread is full or their asker is in it. */
  readonly #line = new FairQueue<Question>();
  /** Slow tenants that are ready for their turn. */
  readonly #slowLine = new FairQueue<Question>();
  #isSlowRunning = false;
  #othersRunning = 0;
  #othersAnsweredAt = Number.NEGATIVE_INFINITY;
  /** The end of the time that invariant 3 gives the others. */
  #othersUntil = 0;
  #answeredAt = 0;
  #timer: NodeJS.Timeout | undefined;

  /** @param atOnceMax the questions of all tenants that may be in the thread together */
  constructor(atOnceMax = Number.POSITIVE_INFINITY) {
    this.#atOnceMax = atOnceMax;
  }

  get isIdle(): boolean {
    return this.#memory.totalBytes === 0;
  }

  get #isFull(): boolean {
    return this.#othersRunning + Number(this.#isSlowRunning) >= this.#atOnceMax;
  }

  /** Calls `ask` in the tenant's turn. @throws TercetError `too_many_requests` */
  async run<Answer>(tenant: string, ask: () => Promise<Answer>, wish: Wish = {}): Promise<Answer> {
    const { isShort = false } = wish;
    const asker = isShort ? undefined : wish.asker;
    if (this.#memory.bytesOf(tenant) >= limits.threadQueueBytesMax) {
      const reason = `More than ${limits.threadQueueBytesMax} bytes of work wait for a thread (threadQueueBytesMax).`;
      throw failure('too_many_requests', reason, { limit: 'threadQueueBytesMax' });
    }
    const reservation = { tenant, bytes: 0 };
    this.#memory.reserve(reservation, Math.max(wish.bytes ?? 0, questionBytes));
    const isSlow = await new Promise<boolean>((start) => {
      const queue = this.#queueOf(tenant);
      queue.add(tenant, { tenant, isShort, asker, start });
      if (queue !== this.#slowLine) this.#advance(tenant, queue);
      this.#advanceSlowLine();
    });
    const sentAt = performance.now();
    try {
      return await ask();
    } finally {
      this.#memory.release(reservation);
      this.#answered({ tenant, asker, isShort }, isSlow, sentAt);
    }
  }

  #queueOf(tenant: string): FairQueue<Question> {
    if (this.#line.has(tenant)) return this.#line;
    return this.#slowLine.has(tenant) ? this.#slowLine : this.#held;
  }

  #answered({ tenant, asker, isShort }: Omit<Question, 'start'>, isSlow: boolean, sentAt: number): void {
    const now = performance.now();
    // The thread began this question when it had answered the previous one.
    const tookMs = now - Math.max(sentAt, this.#answeredAt);
    this.#answeredAt = now;
    this.#countRunning(tenant, -1);
    if (isSlow) this.#isSlowRunning = false;
    else {
      this.#othersRunning -= 1;
      this.#asking.delete(asker);
    }
    if (!isShort && tookMs > longMs) {
      for (const [name, until] of this.#slowUntil) if (until < now) this.#slowUntil.delete(name);
      for (const name of [tenant, asker ?? tenant]) this.#slowUntil.set(name, now + tookMs * slowFactor);
      this.#othersUntil = now + tookMs;
    } else if (!isSlow) this.#othersAnsweredAt = now;
    this.#queueOf(tenant).moveTenant(tenant, this.#line);
    // The slow tenants must get their turn also while others keep the thread full.
    this.#advanceSlowLine();
    for (const next of this.#line.tenants()) {
      if (this.#isFull) break;
      this.#advance(next, this.#line);
    }
    this.#advanceSlowLine();
  }

  /** Starts the questions of a tenant that may start, and moves the tenant to the queue in which the next one waits. */
  #advance(tenant: string, queue: FairQueue<Question>): void {
    let waitsIn = this.#held;
    for (const question of queue.itemsOf(tenant)) {
      const { asker, isShort } = question;
      if ((this.#running.get(tenant) ?? 0) >= (isShort ? shortOnesMax : 1)) break;
      if (!isShort && (this.#isSlow(tenant) || this.#isSlow(asker))) waitsIn = this.#slowLine;
      else if (this.#isFull || this.#asking.has(asker)) waitsIn = this.#line;
      if (waitsIn !== this.#held) break;
      if (asker !== undefined) this.#asking.add(asker);
      this.#othersRunning += 1;
      this.#countRunning(tenant, 1);
      queue.delete(tenant, question);
      question.start(false);
    }
    // A tenant that goes on waiting in the line keeps its position there.
    if (queue !== this.#line || waitsIn !== this.#line) queue.moveTenant(tenant, waitsIn);
  }

  #countRunning(tenant: string, more: 1 | -1): void {
    const running = (this.#running.get(tenant) ?? 0) + more;
    if (running > 0) this.#running.set(tenant, running);
    else this.#running.delete(tenant);
  }

  #isSlow(name: string | undefined): boolean {
    return name !== undefined && (this.#slowUntil.get(name) ?? 0) > performance.now();
  }

  #advanceSlowLine(): void {
    clearTimeout(this.#timer);
    if (this.#slowLine.size === 0 || this.#isSlowRunning || this.#isFull) return;
    const areOthersBusy = this.#othersRunning + this.#line.size > 0;
    const idleAt = areOthersBusy ? Number.POSITIVE_INFINITY : this.#othersAnsweredAt + idleMs;
    const waitMs = Math.min(idleAt, this.#othersUntil) - performance.now();
    if (waitMs > 0) {
      this.#timer = setTimeout(() => this.#advanceSlowLine(), waitMs);
      return;
    }
    const question = this.#slowLine.shift(this.#held)!;
    this.#isSlowRunning = true;
    this.#countRunning(question.tenant, 1);
    question.start(true);
  }
}
