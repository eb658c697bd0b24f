/**
 * Limits the password hashes and token signatures that authentication computes at once (authentication.ts,
 * jwt-verifier.ts). Each takes a thread of the pool that the store needs too. So a few run, a bounded number waits, and
 * the rest is refused: a flood of logins makes logins slow, not the node.
 *
 * A flood must not shut out other users either. So there are three queues, which take turns, and a flood fills only one. Within
 * a queue the requesters take turns, and each has a bounded number of slots. In a full queue, the requester with
 * the most gives one up for a requester with fewer.
 *
 *   familiar       anna     a1         → a1 x1 s1 y1 s2 x2 s3 x3
 *   stranger       10.0.0.1 x1 x2 x3
 *                  10.0.0.2 y1
 *   new_password   10.0.0.1 s1 s2 s3
 *
 * What is left out: a first login from the address of a flood of logins needs luck. Telling this user from the
 * attacker would tell everybody which names exist.
 */

import { failure, type TercetError } from '../../core/errors/errors.ts';
import { FairQueue } from '../../core/runtime/fair-queue.ts';

export interface AuthWorkRequester {
  /**
   * `familiar`: this node remembers a login under this name from this address. `stranger`: any other login. `new_password`: a
   * sign-up, or a change of a password.
   */
  readonly kind: 'familiar' | 'stranger' | 'new_password';
  /** The user where one is known, otherwise the address. */
  readonly who: string;
}

export interface AuthWorkQueueLimits {
  readonly runningMax: number;
  /** In each of the queues. */
  readonly waitingMax: number;
  readonly waitingPerRequesterMax: number;
  /** The limit that a refusal names. Default `passwordsWaitingMax`. */
  readonly limit?: 'passwordsWaitingMax' | 'tokensWaitingMax';
}

export interface AuthWorkQueue {
  /** @throws TercetError `too_many_requests` when too many wait already */
  run<T>(requester: AuthWorkRequester, work: () => Promise<T>): Promise<T>;
}

interface Waiter {
  start(): void;
  refuse(error: TercetError): void;
}

const retryAfterSeconds = 2;

export function createAuthWorkQueue(limits: AuthWorkQueueLimits): AuthWorkQueue {
  const newQueue = () => new FairQueue<Waiter>();
  const queues = { familiar: newQueue(), stranger: newQueue(), new_password: newQueue() };
  /** The queue that was served last is at the end. */
  const order = new Set(Object.values(queues));
  let running = 0;
  const nextWaiter = (): Waiter | undefined => {
    const queue = [...order].find(({ size }) => size > 0);
    if (queue === undefined) return undefined;
    order.delete(queue);
    order.add(queue);
    return queue.shift();
  };
  return {
    async run({ kind, who }, work) {
      if (running < limits.runningMax) running += 1;
      else if (!makeSlot(queues[kind], who, limits)) throw tooManyLoginsError(limits);
      // The work that ends hands its slot over, so `running` stays as it is.
      else await new Promise<void>((start, refuse) => queues[kind].add(who, { start, refuse }));
      try {
        return await work();
      } finally {
        const next = nextWaiter();
        if (next === undefined) running -= 1;
        else next.start();
      }
    },
  };
}

/** Whether `who` may wait. A full queue refuses the newest work of the one who has the most, if that is clearly more than `who` has. */
function makeSlot(queue: FairQueue<Waiter>, who: string, limits: AuthWorkQueueLimits): boolean {
  const countOf = (each: string) => queue.itemsOf(each).size;
  if (countOf(who) >= limits.waitingPerRequesterMax) return false;
  if (queue.size < limits.waitingMax) return true;
  let longest = who;
  for (const each of queue.tenants()) if (countOf(each) > countOf(longest)) longest = each;
  if (countOf(longest) <= countOf(who) + 1) return false;
  const newest = [...queue.itemsOf(longest)].at(-1)!;
  queue.delete(longest, newest);
  newest.refuse(tooManyLoginsError(limits));
  return true;
}

function tooManyLoginsError({ limit = 'passwordsWaitingMax' }: AuthWorkQueueLimits): TercetError {
  const reason = `Too many logins at once (${limit}); wait a moment and try again.`;
  return failure('too_many_requests', reason, { retryAfterSeconds, limit });
}
