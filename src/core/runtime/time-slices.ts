/**
 * Cooperative scheduling that shares the main thread fairly among users. Long work in HTTP handlers, queries and
 * replication asks between its steps whether the time slice is over, and then waits in the queue of its tenant:
 *
 *     for (const row of rows) {
 *       handle(row);
 *       const pause = yieldIfTimeSliceOver(tenant);
 *       if (pause !== undefined) await pause;
 *     }
 *
 * The event loop looks for new requests, frames of peers and timers after every slice or two. Tenants get slices in turn, so a
 * thousand requests of one user get as much time as one request of another. A tenant who has not waited lately goes before all busy
 * ones, as a sparse flow does in fq_codel: a single read waits for one slice, however many tenants are busy.
 *
 * A step cannot be interrupted, so each has to be short. Work that waits here may be overtaken by later work, also of its own
 * tenant. The state belongs to the module, because all nodes of a process share one thread.
 */

import { performance } from 'node:perf_hooks';
import { setImmediate } from 'node:timers';
import { FairQueue } from './fair-queue.ts';

/** The payer of work: a user, the address of an anonymous client, or a database for work in the background. */
export type Tenant = `${'user' | 'address' | 'database'}:${string}`;

/** Pays for work on all databases of the node at once. No database has this name. */
export const allDatabasesTenant: Tenant = 'database:*';

const sliceMs = 5;
/** Reading the time costs as much as a short step. */
const stepsPerLook = 64;
/** Results of other threads arrive in empty rounds too, and may use up the time that was meant for new connections. */
const emptyRoundsMin = 24;

/** Undefined: no slice has begun since the event loop last looked for events. */
let sliceEndsAt: number | undefined;
/** The waiting work. A tenant is in one of the two queues at most. */
const sparse = new FairQueue<() => void, Tenant>();
const busy = new FairQueue<() => void, Tenant>();
let isConnectionExpected = false;
let servedUntil = 0;
let emptyRounds = 0;

/**
 * Undefined: the work may go on at once. Otherwise it has to await the result first.
 * @param signal ends the wait early, so that cancelled work frees its memory. That work has no slice, and has to stop.
 */
export function yieldIfTimeSliceOver(tenant: Tenant, signal?: AbortSignal): Promise<void> | undefined {
  if (!isTimeSliceOver()) return undefined;
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const resume = (): void => {
      signal?.removeEventListener('abort', resume);
      resolve();
    };
    signal?.addEventListener('abort', resume);
    queueForNextTimeSlice(tenant, resume);
  });
}

export function isTimeSliceOver(): boolean {
  const now = performance.now();
  return now >= endOfSlice(now);
}

/**
 * Whether events have kept the event loop from its next round for several slices, as thousands of requests do that arrive together.
 * The first call in a round begins its slice.
 */
export function isEventLoopLagging(): boolean {
  const now = performance.now();
  return now > endOfSlice(now) + 4 * sliceMs;
}

/**
 * Queues short work, which must not throw. This is for an event that concerns thousands, such as a commit that wakes feeds: it
 * costs far less than to wake each of them only to let it wait for its slice.
 */
export function queueForNextTimeSlice(tenant: Tenant, work: () => void): void {
  endOfSlice(performance.now());
  (busy.has(tenant) ? busy : sparse).add(tenant, work);
}

/** Begins a slice if there is none. */
function endOfSlice(now: number): number {
  if (sliceEndsAt === undefined) {
    sliceEndsAt = now + sliceMs;
    setImmediate(beginRound);
  }
  return sliceEndsAt;
}

/** Runs pure code to its end. The code is a generator that yields wherever it may be interrupted. */
export async function runInTimeSlices<Result>(tenant: Tenant, steps: Iterator<unknown, Result>): Promise<Result> {
  for (;;) {
    const pause = yieldIfTimeSliceOver(tenant);
    if (pause !== undefined) await pause;
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Like `Array.from` with a function, for a long list of short steps. A short list never waits. */
export async function mapInTimeSlices<Item, Result>(
  tenant: Tenant,
  items: Iterable<Item>,
  step: (item: Item) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) {
    const pause = results.push(step(item)) % stepsPerLook === 0 ? yieldIfTimeSliceOver(tenant) : undefined;
    if (pause !== undefined) await pause;
  }
  return results;
}

/**
 * To be called for each new connection. The event loop accepts only one in each round, so the last of 200 would wait for 200
 * rounds of slices. While connections keep coming, they get a slice of their own, which is filled with empty rounds.
 */
export function prioritizeNewConnections(): void {
  isConnectionExpected = true;
}

function beginRound(): void {
  const isAccepting =
    isConnectionExpected && (emptyRounds < emptyRoundsMin || performance.now() < servedUntil + sliceMs);
  emptyRounds = isAccepting ? emptyRounds + 1 : 0;
  isConnectionExpected = false;
  if (!sparse.hasTenants && !busy.hasTenants) {
    sliceEndsAt = undefined;
    return;
  }
  setImmediate(beginRound);
  if (!isAccepting) void serveRound();
}

async function serveRound(): Promise<void> {
  await serve(sparse);
  await serve(busy);
  servedUntil = performance.now();
}

/** Gives the tenants of a queue their slices, until they have used the time of one slice together. */
async function serve(queue: FairQueue<() => void, Tenant>): Promise<void> {
  const endsAt = performance.now() + sliceMs;
  for (const tenant of queue.tenants()) {
    const now = performance.now();
    if (now >= endsAt) return;
    // A tenant stays busy until its slice finds nothing to do. Otherwise work that pauses briefly would always go first.
    queue.moveTenant(tenant, busy);
    if (!busy.has(tenant)) continue;
    sliceEndsAt = now + sliceMs;
    for (const resume of busy.itemsOf(tenant)) {
      busy.delete(tenant, resume);
      resume();
      await drainMicrotasks();
      if (performance.now() >= sliceEndsAt) break;
    }
  }
}

/** Resolves when the work that was let go has come to its next real wait: a tick asked for by a microtask follows all microtasks. */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
