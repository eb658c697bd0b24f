/**
 * Threads, files, zlib, LevelDB and the module loader work outside of the main thread, and finish in any order. `withHeldProcess` installs these replacements,
 * with which the held clock waits for such work, and the results arrive in the order of the calls.
 */

import fs from 'node:fs';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import zlib from 'node:zlib';
import { WorkerThread } from '../../../src/core/runtime/thread.ts';
import type { HeldTime } from './held-time.ts';

type Call = (this: unknown, ...given: unknown[]) => unknown;
type Replacement = readonly [owner: object, members: object];

const levelDbBinding: Record<string, Call> = createRequire(import.meta.url)('classic-level/binding.js');

export function orderedOutsideWork(time: HeldTime): Replacement[] {
  return [
    // See held-imports.ts.
    [globalThis, { importInTurn: (load: () => Promise<unknown>) => time.beginInTurn(() => awaitedBy(time, load())) }],
    ...orderedThreads(time),
    ...orderedFiles(time),
    orderedZlib(time, zlib.Gzip.prototype),
    orderedZlib(time, zlib.Gunzip.prototype),
    orderedLevelDb(time),
  ];
}

/** Passes each call of the named methods through `around`. */
function wrapped<Owner extends object>(
  owner: Owner,
  names: readonly (keyof Owner)[],
  around: (call: () => unknown, given: readonly unknown[]) => unknown,
): Replacement {
  const wrap = (real: Call): Call =>
    function (...given) {
      return around(() => real.apply(this, given), given);
    };
  return [owner, Object.fromEntries(names.map((name) => [name, wrap(owner[name] as Call)]))];
}

/** Makes the clock wait for work that Node does not list among its active resources. */
function awaitedBy<Result>({ hiddenWork }: HeldTime, work: Promise<Result>): Promise<Result> {
  hiddenWork.set(work, () => true);
  return work.finally(() => hiddenWork.delete(work));
}

/** A thread of a node keeps the process alive exactly while it owes an answer, or is ending. */
function orderedThreads(time: HeldTime): Replacement[] {
  const { ref, unref } = Worker.prototype;
  const watched = {
    ref(this: Worker) {
      time.hiddenWork.set(this, () => this.threadId !== -1);
      ref.call(this);
    },
    unref(this: Worker) {
      time.hiddenWork.delete(this);
      unref.call(this);
    },
  };
  return [
    [Worker.prototype, watched],
    wrapped(WorkerThread.prototype, ['request', 'close'], (call) => time.endInTurn(call() as Promise<unknown>)),
  ];
}

/** Two calls may concern the same file, so each one runs alone. */
function orderedFiles(time: HeldTime): Replacement[] {
  const { beginInTurn } = time;
  const { promises } = fs;
  const { open } = promises;
  const openOrdered: typeof open = async (...given) => {
    const file = await beginInTurn(() => open(...given));
    const [, methods] = wrapped(
      file,
      ['appendFile', 'close', 'read', 'stat', 'sync', 'write', 'writeFile'],
      beginInTurn,
    );
    return Object.assign(file, methods);
  };
  // Node does not list a call that reads or writes a whole file. It lists the writes of a stream, whose source may need the clock.
  const wholeFile = (call: () => unknown, [, contents]: readonly unknown[]) =>
    beginInTurn(Symbol.asyncIterator in Object(contents) ? call : () => awaitedBy(time, call() as Promise<unknown>));
  return [
    [promises, { open: openOrdered }],
    wrapped(promises, ['appendFile', 'readFile', 'writeFile'], wholeFile),
    wrapped(promises, ['link', 'rename', 'stat', 'unlink'], beginInTurn),
    wrapped(promises, ['mkdir', 'mkdtemp', 'readdir', 'rm', 'rmdir'], beginInTurn),
    // Streams use these.
    wrapped(fs, ['close', 'fsync', 'open', 'read', 'write', 'writev'], beginInTurn),
  ];
}

/** A stream of zlib works in a thread from the moment that it takes a chunk, unless it waits for its reader. */
function orderedZlib({ beginInTurn, hiddenWork }: HeldTime, prototype: zlib.Gzip): Replacement {
  const transform = prototype._transform;
  function _transform(this: zlib.Gzip, chunk: Buffer, encoding: BufferEncoding, done: (error?: Error | null) => void) {
    void beginInTurn(() => {
      hiddenWork.set(this, () => !this.destroyed && this.readableLength < this.readableHighWaterMark);
      transform.call(this, chunk, encoding, (error) => {
        hiddenWork.delete(this);
        done(error);
      });
    });
  }
  return [prototype, { _transform }];
}

/** LevelDB works in a thread while one of its native functions owes a result. */
function orderedLevelDb(time: HeldTime): Replacement {
  return wrapped(levelDbBinding, Object.keys(levelDbBinding), (call) => {
    const result = call();
    return result instanceof Promise ? time.endInTurn(awaitedBy(time, result)) : result;
  });
}
