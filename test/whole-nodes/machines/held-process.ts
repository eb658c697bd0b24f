/**
 * Nodes get their clock and their chance as arguments. Clients, commands and libraries take them from the process, so a run replaces
 * those of the process, too.
 */

import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promisedTimers from 'node:timers/promises';
import type { SeededRandom } from '../../../simulation/random.ts';
import { FieldWriteIdAllocator } from '../../../src/core/document/merge/edit-field-versions.ts';
import { sleepOnClock } from '../../../src/core/runtime/sleep.ts';
import type { HeldTime } from './held-time.ts';
import { orderedOutsideWork } from './outside-work.ts';
import { asPresentRun } from './present-run.ts';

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

/** Holds the process during the work. @throws if `stopPresentRun` has ended the work */
export function withHeldProcess<Result>(
  time: HeldTime,
  random: SeededRandom,
  work: () => Promise<Result>,
): Promise<Result> {
  return asPresentRun(time, () => {
    const release = holdProcess(time, random);
    return work().finally(() => {
      release();
      // Modules remember that they have asked for an immediate, and would wait for it in later tests.
      time.releaseImmediates();
    });
  });
}

/** @returns a function that gives the process its own time and chance back */
function holdProcess(time: HeldTime, random: SeededRandom): () => void {
  const bytes = (count: number) => Buffer.from(random.hex(count), 'hex');
  const getRandomValues = (view: ArrayBufferView) => {
    new Uint8Array(view.buffer, view.byteOffset, view.byteLength).set(bytes(view.byteLength));
    return view;
  };
  const randomUUID = () => [4, 2, 2, 2, 6].map((count) => random.hex(count)).join('-');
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
    [globalThis, { ...timersOf(time), Date: dateOf(time), WeakRef: StrongRef }],
    [performance, { now: time.monotonic }],
    [timers, { setImmediate: time.immediate }],
    [
      promisedTimers,
      {
        setTimeout: (ms: number) => sleepOnClock(time, ms),
        setImmediate: () => new Promise((resolve) => time.immediate(resolve)),
      },
    ],
    [AbortSignal, { timeout: (ms: number) => timeoutSignal(time, ms) }],
    [Math, { random: () => random.next() }],
    [crypto, { randomBytes: bytes, randomUUID, pbkdf2 }],
    [crypto.webcrypto, { getRandomValues }],
    [subtle, { digest, verify }],
    [FieldWriteIdAllocator.prototype, freshWriteIds(randomUUID())],
    ...orderedOutsideWork(time),
  );
}

/** The garbage collector would decide whether a cache still has its value. */
class StrongRef<Target> {
  readonly deref: () => Target;

  constructor(target: Target) {
    this.deref = () => target;
  }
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

function timersOf({ after, immediate }: HeldTime) {
  const clearReal = clearTimeout;
  const clear = (timer?: NodeJS.Timeout) => (timer instanceof HeldTimer ? timer.close() : clearReal(timer));
  return {
    setTimeout: (work: (...given: unknown[]) => void, ms = 0, ...given: unknown[]) =>
      new HeldTimer(() => after(ms, () => work(...given))),
    setInterval: (work: () => void, ms = 0) => {
      const timer: HeldTimer = new HeldTimer(() => after(ms, () => timer.refresh() && work()));
      return timer;
    },
    setImmediate: immediate,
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

/** All nodes of a process share one allocator, which has a random name and remembers earlier runs. Its calls go to a new one. */
function freshWriteIds(writer: string) {
  const fresh = new FieldWriteIdAllocator(writer);
  return { next: fresh.next.bind(fresh), continuationFor: fresh.continuationFor.bind(fresh) };
}
