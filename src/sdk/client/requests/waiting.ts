/** Abortable sleeps, deadlines and random back-off for the retries of the client library and the browser device. */

import { NoAnswerError } from '../client-errors.ts';
import type { Call } from '../types/client-types.ts';

/** A timer that is set to more than this fires at once, in browsers and in Node. */
export const timerMsMax = 2 ** 31 - 1;

/**
 * Cloudflare's workerd drops the timers and connections of a request when that ends, while a global client lives on. A call there must
 * not wait for the work of another call, which may never end.
 */
export const isInWorkerd = 'WebSocketPair' in globalThis;

/**
 * In Node a tick lasts until the process has read all answers that have arrived. With a shorter one, loops that once got their
 * answers one by one would never share a request again. Pages lack `setImmediate`. The module keeps the original function, because
 * the fake timers of a test replace it. In workerd a tick must end before the request that began it.
 */
export const atEndOfTick =
  (!isInWorkerd && (globalThis as { setImmediate?: typeof queueMicrotask }).setImmediate) || queueMicrotask;

const abortListeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Any number of calls may share a signal, and Node warns of more than ten listeners. The returned function stops listening. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  const listeners = (signal && abortListeners.get(signal)) ?? new Set();
  if (signal && !abortListeners.has(signal)) {
    abortListeners.set(signal, listeners);
    signal.addEventListener('abort', () => {
      for (const each of listeners) each();
    });
  }
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Resolves after the time, or when `listen` calls back. Rejects with the signal's reason. */
export function abortableSleep(ms: number, signal?: AbortSignal, listen?: (wake: () => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const wake = () => {
      clearTimeout(timer);
      stop();
      if (signal?.aborted) reject(signal.reason);
      else resolve();
    };
    const timer = setTimeout(wake, Math.max(0, Math.min(ms, timerMsMax)));
    const stop = onAbort(signal, wake);
    listen?.(wake);
  });
}

/** Resolves after all promises that wait for nothing outside. A hidden page would delay a timer, and a test may have faked it. */
export function nextTask(): Promise<void> {
  // jsdom has no channels, nor has workerd with an older compatibility date.
  if (!globalThis.MessageChannel) return abortableSleep(0);
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    port1.addEventListener('message', () => resolve(port1.close()));
    port1.start();
    port2.postMessage(0);
  });
}

/** The promise's result, if it comes in time. @throws NoAnswerError, the signal's reason */
export function awaitWithDeadline<Result>(
  promise: Promise<Result>,
  { deadlineMs, signal }: CallOptionsWithDeadline,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const stop = () => {
      clearTimeout(timer);
      stopListening?.();
    };
    const fail = (error: unknown) => {
      stop();
      reject(signal?.aborted ? signal.reason : error);
    };
    const giveUp = () => fail(new NoAnswerError(undefined, 'did_not_happen'));
    const timer = setTimeout(giveUp, Math.max(0, Math.min(deadlineMs, timerMsMax)));
    const stopListening = signal && onAbort(signal, giveUp);
    if (signal?.aborted) giveUp();
    Promise.resolve(promise).then((result) => {
      stop();
      resolve(result);
    }, fail);
  });
}

export type CallOptionsWithDeadline = Call & { readonly deadlineMs: number };

/** A growing pause. It is random, so that clients which failed together do not return together. */
export function jitteredBackoffMs(round: number): number {
  return Math.min(1_000, 20 * 2 ** round) * (0.5 + Math.random());
}
