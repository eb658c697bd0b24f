/**
 * Nodes get their clock and their chance as arguments. Clients, commands and libraries take them from the process, so a run replaces
 * those of the process, too.
 */

import crypto from 'node:crypto';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import threads, { type Worker } from 'node:worker_threads';
import zlib from 'node:zlib';
import type { SeededRandom } from '../../../simulation/random.ts';
import { sleepOnClock } from '../../../src/runtime/sleep.ts';
import type { HeldTime } from './held-time.ts';

const levelDbBinding: Record<string, (...given: unknown[]) => unknown> = createRequire(import.meta.url)(
  'classic-level/binding.js',
);

/** Gives each owner the members that follow it. @returns a function that takes that back */
export function replaceProperties(...changes: readonly (readonly [owner: object, members: object])[]): () => void {
  const before = changes.flatMap(([owner, properties]) =>
    Object.entries(properties).map(([name, value]) => {
      const descriptor = Object.getOwnPropertyDescriptor(owner, name);
      Object.defineProperty(owner, name, { value, configurable: true, writable: true });
      return { owner, name, descriptor };
    }),
  );
  syncBuiltinESMExports();
  return () => {
    for (const { descriptor, name, owner } of before) {
      if (descriptor === undefined) Reflect.deleteProperty(owner, name);
      else Object.defineProperty(owner, name, descriptor);
    }
    syncBuiltinESMExports();
  };
}

/** @returns a function that gives the process its own time and chance back */
export function holdProcess(time: HeldTime, random: SeededRandom): () => void {
  const bytes = (count: number) => Buffer.from(random.hex(count), 'hex');
  const getRandomValues = (view: ArrayBufferView) => {
    new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(bytes(view.byteLength));
    return view;
  };
  const { subtle } = crypto.webcrypto;
  const digest = async (name: string, data: Uint8Array) =>
    new Uint8Array(crypto.createHash(name).update(data).digest()).buffer;
  const verify = async (
    _algorithm: 'Ed25519',
    key: crypto.webcrypto.CryptoKey,
    signature: Uint8Array,
    data: Uint8Array,
  ) => crypto.verify(null, data, crypto.KeyObject.from(key), signature);
  const pbkdf2 = (...given: [...Parameters<typeof crypto.pbkdf2Sync>, (error: null, key: Buffer) => void]) =>
    setImmediate(given[5], null, crypto.pbkdf2Sync(given[0], given[1], given[2], given[3], given[4]));
  return replaceProperties(
    [globalThis, { ...timersOf(time), Date: dateOf(time) }],
    [performance, { now: time.monotonic }],
    [timers, { setTimeout: (ms: number) => sleepOnClock(time, ms) }],
    [AbortSignal, { timeout: (ms: number) => timeoutSignal(time, ms) }],
    [Math, { random: () => random.next() }],
    [crypto, { randomBytes: bytes, pbkdf2 }],
    [crypto.webcrypto, { getRandomValues }],
    [subtle, { digest, verify }],
    [threads.Worker.prototype, watchedThreads(time, threads.Worker.prototype)],
    [zlib.Gzip.prototype, watchedZlib(time, zlib.Gzip.prototype)],
    [zlib.Gunzip.prototype, watchedZlib(time, zlib.Gunzip.prototype)],
    [levelDbBinding, watchedLevelDb(time)],
  );
}

class HeldTimer {
  readonly #start: () => () => void;
  #cancel: () => void;

  constructor(start: () => () => void) {
    this.#start = start;
    this.#cancel = start();
  }

  readonly ref = () => this;
  readonly unref = () => this;
  readonly close = () => this.#cancel();

  refresh(): this {
    this.#cancel();
    this.#cancel = this.#start();
    return this;
  }
}

function timersOf({ after }: HeldTime) {
  const clearReal = clearTimeout;
  const clear = (timer?: NodeJS.Timeout) => (timer instanceof HeldTimer ? timer.close() : clearReal(timer));
  return {
    setTimeout: (work: (...given: unknown[]) => void, ms = 0, ...given: unknown[]) =>
      new HeldTimer(() => after(ms, () => work(...given))),
    setInterval: (work: () => void, ms = 0) => {
      const timer: HeldTimer = new HeldTimer(() => after(ms, () => timer.refresh() && work()));
      return timer;
    },
    clearTimeout: clear,
    clearInterval: clear,
  };
}

function dateOf({ now }: HeldTime): DateConstructor {
  return new Proxy(Date, {
    construct: (real, given) => Reflect.construct(real, given.length === 0 ? [now()] : given),
    get: (real, name) => (name === 'now' ? now : Reflect.get(real, name)),
  });
}

function timeoutSignal({ after }: HeldTime, ms: number): AbortSignal {
  const controller = new AbortController();
  after(ms, () => controller.abort(new DOMException('The time is over.', 'TimeoutError')));
  return controller.signal;
}

/** A thread of a node keeps the process alive exactly while it owes an answer, or is ending. */
function watchedThreads({ hiddenWork }: HeldTime, { ref, unref }: Worker) {
  return {
    ref(this: Worker) {
      hiddenWork.set(this, () => this.threadId !== -1);
      ref.call(this);
    },
    unref(this: Worker) {
      hiddenWork.delete(this);
      unref.call(this);
    },
  };
}

/** A stream of zlib works in a thread from the moment that it takes a chunk, unless it waits for its reader. */
function watchedZlib({ hiddenWork }: HeldTime, { _transform: transform }: zlib.Gzip) {
  return {
    _transform(this: zlib.Gzip, chunk: Buffer, encoding: BufferEncoding, done: (error?: Error | null) => void) {
      hiddenWork.set(this, () => !this.destroyed && this.readableLength < this.readableHighWaterMark);
      transform.call(this, chunk, encoding, (error) => {
        hiddenWork.delete(this);
        done(error);
      });
    },
  };
}

/** LevelDB works in a thread while one of its native functions owes a result. */
function watchedLevelDb({ hiddenWork }: HeldTime) {
  const watch = (result: unknown) => {
    if (!(result instanceof Promise)) return result;
    hiddenWork.set(result, () => true);
    return result.finally(() => hiddenWork.delete(result));
  };
  const watched = Object.entries(levelDbBinding).map(([name, call]) => [
    name,
    (...given: unknown[]) => watch(call(...given)),
  ]);
  return Object.fromEntries(watched);
}
