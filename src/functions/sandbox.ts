/**
 * Runs users' functions in a separate engine (QuickJS as WebAssembly), with limits on time, memory and stack. The engine
 * reaches nothing of the node but locales.ts.
 *
 *     const sandbox = new Sandbox(engine, { limits: functionLimits, library: design });
 *     const map = sandbox.compile('function (doc) { emit(doc.year, 1); }');
 *     sandbox.call('map', map, '[{"_id":"a","year":2001}]', 10_000);            // '[[[2001,1]]]'
 *
 * The engine checks its time limit between steps of a program. A few built-in functions (such as `sort` of an array with a
 * length of four billion) never let it check, so a sandbox runs in a thread that can be ended from outside.
 */

import {
  DefaultIntrinsics,
  type QuickJSContext,
  type QuickJSHandle,
  type QuickJSRuntime,
} from 'quickjs-emscripten-core';
import { sandboxLimitInWords } from '../errors/error-messages.ts';
import { interruptible } from '../runtime/safepoints.ts';
import type { Engine } from './engine.ts';
import { harness } from './harness.ts';
import { localize } from './locales.ts';
import { supplementsFor } from './supplements.ts';

export interface FunctionLimits {
  readonly timeMsMax: number;
  /** Of one value, such as a text or an array. */
  readonly memoryBytesMax: number;
  /** Of all functions of a thread together. */
  readonly engineBytesMax: number;
  readonly stackBytesMax: number;
}

/** Limits of one call, which may process many documents. */
export const functionLimits: FunctionLimits = {
  timeMsMax: 5_000,
  memoryBytesMax: 64_000_000,
  engineBytesMax: 400_000_000,
  stackBytesMax: 256 * 1024,
};

/** Functions choose the words of their errors, which the main thread gets. */
export const reasonLengthMax = 2_000;

export type FaultKind = 'compilation' | 'thrown' | 'time' | 'memory';

/** An error in a user's function. The message is for its author. */
export class FunctionFault extends Error {
  readonly kind: FaultKind;

  constructor(kind: FaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** The functions of harness.ts. */
export type SandboxCall = 'map' | 'reduce' | 'validate' | 'filter' | 'filterByMap';

export interface SandboxOptions {
  readonly limits: FunctionLimits;
  /** The design document, in which `require` finds modules. */
  readonly library: unknown;
}

export class Sandbox {
  readonly #limits: FunctionLimits;
  readonly #runtime: QuickJSRuntime;
  readonly #context: QuickJSContext;
  readonly #calls: QuickJSHandle;
  readonly #supplements = new Set<string>();
  #deadline = Number.POSITIVE_INFINITY;

  constructor(engine: Engine, { library, limits }: SandboxOptions) {
    this.#limits = limits;
    this.#runtime = engine.newRuntime();
    this.#runtime.setMemoryLimit(limits.memoryBytesMax);
    this.#runtime.setMaxStackSize(limits.stackBytesMax);
    this.#runtime.setInterruptHandler(() => performance.now() > this.#deadline);
    // The engine does not count typed arrays towards its memory limit, so they are switched off; functions of documents do not
    // need them.
    this.#context = this.#runtime.newContext({ intrinsics: { ...DefaultIntrinsics, TypedArrays: false } });
    this.#calls = startHarness(this.#context);
    const libraryText = JSON.stringify(library);
    this.#call('use', [libraryText], 'thrown');
    this.#supplement(libraryText);
  }

  /** Returns a number for {@link call}. @throws FunctionFault `compilation` */
  compile(source: string): number {
    this.#supplement(source);
    return Number(this.#call('compile', [source], 'compilation'));
  }

  /** Calls a function of the harness and returns its text. @throws FunctionFault */
  call(name: SandboxCall, ...values: readonly (string | number | boolean)[]): string {
    return this.#call(name, values, 'thrown');
  }

  close(): void {
    this.#calls.dispose();
    this.#context.dispose();
    this.#runtime.dispose();
  }

  #supplement(text: string): void {
    for (const code of supplementsFor(text)) {
      if (!this.#supplements.has(code)) this.#call('supplement', [code], 'compilation');
      this.#supplements.add(code);
    }
  }

  #call(name: string, values: readonly (string | number | boolean)[], kind: FaultKind): string {
    const context = this.#context;
    const handles = values.map((value) => handleOf(context, value));
    const callee = context.getProp(this.#calls, name);
    this.#deadline = performance.now() + this.#limits.timeMsMax;
    try {
      // Reading the result or the error may run code of the user, too.
      return interruptible(() => {
        const result = context.callFunction(callee, context.undefined, ...handles);
        if (result.error !== undefined) throw this.#faultOf(result.error, kind);
        const answer = context.getString(result.value);
        result.value.dispose();
        return answer;
      });
    } finally {
      this.#deadline = Number.POSITIVE_INFINITY;
      callee.dispose();
      for (const handle of handles) handle.dispose();
    }
  }

  #faultOf(error: QuickJSHandle, kind: FaultKind): FunctionFault {
    const told = this.#context.dump(error) as unknown;
    error.dispose();
    const { lineNumber, message, name } = (typeof told === 'object' && told !== null ? told : {}) as {
      readonly [member: string]: unknown;
    };
    const whole = message === undefined ? String(told) : `${String(name)}: ${String(message)}`;
    const text = whole.slice(0, reasonLengthMax);
    const limit = sandboxLimitInWords(message);
    if (limit === 'time')
      return new FunctionFault('time', `it takes longer than ${this.#limits.timeMsMax / 1_000} seconds`);
    if (limit === 'memory') {
      const megabytes = this.#limits.memoryBytesMax / 1_000_000;
      return new FunctionFault('memory', `it takes more than ${megabytes} MB of memory`);
    }
    return new FunctionFault(kind, lineNumber === undefined ? text : `${text} (line ${Number(lineNumber)})`);
  }
}

/** Returns the object with the calls of the harness. */
function startHarness(context: QuickJSContext): QuickJSHandle {
  const start = context.unwrapResult(context.evalCode(harness, 'harness.js'));
  const ask = context.newFunction('localize', (question) => context.newString(localize(context.getString(question))));
  try {
    return context.unwrapResult(context.callFunction(start, context.undefined, ask));
  } finally {
    start.dispose();
    ask.dispose();
  }
}

function handleOf(context: QuickJSContext, value: string | number | boolean): QuickJSHandle {
  if (typeof value === 'string') return context.newString(value);
  return typeof value === 'number' ? context.newNumber(value) : value ? context.true : context.false;
}
