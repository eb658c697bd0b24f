/**
 * Hashing a password takes memory and a thread of the pool that the store needs too. So only a few hashes run at
 * once, a bounded number waits, and the rest is refused: a flood of logins makes logins slow, not the node.
 *
 * A flood must not shut out other users either. So there are three lines, which take turns, and a flood fills only one. Within
 * a line the askers take turns, and each has a bounded number of places. When all places of a line are taken, the asker with
 * the most gives one up for an asker with fewer.
 *
 *   familiar       anna     a1         → a1 x1 s1 y1 s2 x2 s3 x3
 *   stranger       10.0.0.1 x1 x2 x3
 *                  10.0.0.2 y1
 *   new_password   10.0.0.1 s1 s2 s3
 *
 * What is left out: a first login from the address of a flood of logins needs luck. Telling this user from the
 * attacker would tell everybody which names exist.
 */

import { failure, type TercetError } from '../errors/errors.ts';

export interface Asker {
  /**
   * `familiar`: this node remembers a login under this name from this address. `stranger`: any other login. `new_password`: a
   * sign-up, or a change of a password.
   */
  readonly kind: 'familiar' | 'stranger' | 'new_password';
  /** The user where one is known, otherwise the address. */
  readonly who: string;
}

export interface SlowWorkLimits {
  readonly runningMax: number;
  /** In each of the lines. */
  readonly waitingMax: number;
  readonly waitingPerAskerMax: number;
  /** The limit that a refusal names. Default `passwordsWaitingMax`. */
  readonly limit?: 'passwordsWaitingMax' | 'tokensWaitingMax';
}

export interface SlowWork {
  /** @throws TercetError `too_many_requests` when too many wait already */
  run<T>(asker: Asker, work: () => Promise<T>): Promise<T>;
}

interface Waiter {
  start(): void;
  refuse(error: TercetError): void;
}

const retryAfterSeconds = 2;

export function boundedSlowWork({ runningMax, ...places }: SlowWorkLimits): SlowWork {
  const lines = { familiar: openLine(places), stranger: openLine(places), new_password: openLine(places) };
  const inTurn = Object.values(lines);
  let running = 0;
  const nextWaiter = (): Waiter | undefined => {
    for (const [at, line] of inTurn.entries()) {
      const waiter = line.next();
      if (waiter === undefined) continue;
      inTurn.push(...inTurn.splice(at, 1));
      return waiter;
    }
    return undefined;
  };
  return {
    async run(asker, work) {
      if (running < runningMax) running += 1;
      // The work that ends hands its place over, so `running` stays as it is.
      else await new Promise<void>((start, refuse) => lines[asker.kind].add(asker.who, { start, refuse }));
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

/** Waiting work, by asker in the order of their turns. */
function openLine({
  limit = 'passwordsWaitingMax',
  waitingMax,
  waitingPerAskerMax,
}: Omit<SlowWorkLimits, 'runningMax'>) {
  const byAsker = new Map<string, Waiter[]>();
  let waiting = 0;
  /** Makes a place by refusing work of the asker that has the most, if it has clearly more than `own`. */
  const makePlace = (own: number): boolean => {
    if (waiting < waitingMax) return true;
    const [longest] = [...byAsker.values()].sort((left, right) => right.length - left.length);
    if (longest === undefined || longest.length <= own + 1) return false;
    longest.pop()?.refuse(tooMany(limit));
    waiting -= 1;
    return true;
  };
  return {
    add(who: string, waiter: Waiter): void {
      const queue = byAsker.get(who) ?? [];
      if (queue.length >= waitingPerAskerMax || !makePlace(queue.length)) {
        waiter.refuse(tooMany(limit));
        return;
      }
      queue.push(waiter);
      byAsker.set(who, queue);
      waiting += 1;
    },
    next(): Waiter | undefined {
      const [turn] = byAsker;
      if (turn === undefined) return undefined;
      const [who, queue] = turn;
      byAsker.delete(who);
      const waiter = queue.shift();
      if (queue.length > 0) byAsker.set(who, queue);
      waiting -= 1;
      return waiter;
    },
  };
}

function tooMany(limit: NonNullable<SlowWorkLimits['limit']>): TercetError {
  const reason = `Too many logins at once (${limit}); wait a moment and try again.`;
  return failure('too_many_requests', reason, { retryAfterSeconds, limit });
}
