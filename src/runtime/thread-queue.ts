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
  readonly isShort: boolean;
  readonly asker: string | undefined;
  readonly start: (isSlow: boolean) => void;
}

interface Account {
  readonly tenant: string;
  readonly waiting: Set<Question>;
  bytes: number;
  running: number;
}

export class ThreadQueue {
  readonly #atOnceMax: number;
  readonly #accounts = new Map<string, Account>();
  /** The askers who have a question in the thread. */
  readonly #asking = new Set<string | undefined>();
  /** By tenant or asker: the time until which it is slow. */
  readonly #slowUntil = new Map<string, number>();
  /** Tenants that wait because the thread is full or their asker is in it, in order. */
  readonly #line = new Set<Account>();
  /** Slow tenants that are ready for their turn, in order. */
  readonly #slowLine = new Set<Account>();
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
    return this.#accounts.size === 0;
  }

  get #isFull(): boolean {
    return this.#othersRunning + Number(this.#isSlowRunning) >= this.#atOnceMax;
  }

  /** Calls `ask` in the tenant's turn. @throws TercetError `too_many_requests` */
  async run<Answer>(tenant: string, ask: () => Promise<Answer>, wish: Wish = {}): Promise<Answer> {
    const { isShort = false } = wish;
    const asker = isShort ? undefined : wish.asker;
    const bytes = Math.max(wish.bytes ?? 0, questionBytes);
    const account = this.#accounts.get(tenant) ?? { tenant, waiting: new Set(), bytes: 0, running: 0 };
    if (account.bytes >= limits.threadQueueBytesMax) {
      const reason = `More than ${limits.threadQueueBytesMax} bytes of work wait for a thread (threadQueueBytesMax).`;
      throw failure('too_many_requests', reason, { limit: 'threadQueueBytesMax' });
    }
    this.#accounts.set(tenant, account);
    account.bytes += bytes;
    const isSlow = await new Promise<boolean>((start) => {
      account.waiting.add({ isShort, asker, start });
      this.#advance(account);
      this.#advanceSlowLine();
    });
    const sentAt = performance.now();
    try {
      return await ask();
    } finally {
      account.bytes -= bytes;
      this.#answered(account, { asker, isShort }, isSlow, sentAt);
    }
  }

  #answered(
    account: Account,
    { asker, isShort }: Omit<Question, 'start'>,
    isSlow: boolean,
    sentAt: number,
  ): void {
    const now = performance.now();
    // The thread began this question when it had answered the previous one.
    const tookMs = now - Math.max(sentAt, this.#answeredAt);
    this.#answeredAt = now;
    account.running -= 1;
    if (isSlow) this.#isSlowRunning = false;
    else {
      this.#othersRunning -= 1;
      this.#asking.delete(asker);
    }
    if (!isShort && tookMs > longMs) {
      for (const [tenant, until] of this.#slowUntil) if (until < now) this.#slowUntil.delete(tenant);
      for (const name of [account.tenant, asker ?? account.tenant])
        this.#slowUntil.set(name, now + tookMs * slowFactor);
      this.#othersUntil = now + tookMs;
    } else if (!isSlow) this.#othersAnsweredAt = now;
    if (account.bytes === 0) this.#accounts.delete(account.tenant);
    this.#line.delete(account);
    if (account.waiting.size > 0) this.#line.add(account);
    // The slow tenants must get their turn also while others keep the thread full.
    this.#advanceSlowLine();
    for (const next of this.#line) {
      if (this.#isFull) break;
      this.#advance(next);
    }
    this.#advanceSlowLine();
  }

  #advance(account: Account): void {
    for (const { asker, isShort } of account.waiting) {
      if (account.running >= (isShort ? shortOnesMax : 1)) break;
      const isSlow = !isShort && (this.#isSlow(account.tenant) || this.#isSlow(asker));
      if (isSlow || this.#slowLine.has(account)) {
        this.#slowLine.add(account);
        break;
      }
      if (this.#isFull || this.#asking.has(asker)) {
        this.#line.add(account);
        return;
      }
      if (asker !== undefined) this.#asking.add(asker);
      this.#othersRunning += 1;
      startNext(account, false);
    }
    this.#line.delete(account);
  }

  #isSlow(name: string | undefined): boolean {
    return name !== undefined && (this.#slowUntil.get(name) ?? 0) > performance.now();
  }

  #advanceSlowLine(): void {
    clearTimeout(this.#timer);
    const [account] = this.#slowLine;
    if (account === undefined || this.#isSlowRunning || this.#isFull) return;
    const areOthersBusy = this.#othersRunning + this.#line.size > 0;
    const idleAt = areOthersBusy ? Number.POSITIVE_INFINITY : this.#othersAnsweredAt + idleMs;
    const waitMs = Math.min(idleAt, this.#othersUntil) - performance.now();
    if (waitMs > 0) {
      this.#timer = setTimeout(() => this.#advanceSlowLine(), waitMs);
      return;
    }
    this.#slowLine.delete(account);
    this.#isSlowRunning = true;
    startNext(account, true);
  }
}

function startNext(account: Account, isSlow: boolean): void {
  const [next] = account.waiting;
  account.waiting.delete(next!);
  account.running += 1;
  next!.start(isSlow);
}
