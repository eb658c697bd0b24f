/**
 * Runs the JavaScript of design documents for the index and function threads, in a separate engine (QuickJS as
 * WebAssembly) with limits on time, memory and stack. The engine reaches nothing of the node but sandbox-intl.ts.
 *
 *     const sandbox = new JavaScriptSandbox(engine, { limits: defaultSandboxLimits, library: design });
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
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { exceededSandboxLimitFromMessage } from '../../core/errors/error-messages.ts';
import { runAllowingThreadTermination } from '../../core/runtime/safepoints.ts';
import { sandboxHarnessSource } from './harness.ts';
import { sandboxPolyfillsFor } from './polyfills.ts';
import type { QuickJsEngine } from './quickjs-engine.ts';
import { handleSandboxIntlCall } from './sandbox-intl.ts';

export interface SandboxLimits {
  readonly timeMsMax: number;
  /** Of one value, such as a text or an array. */
  readonly memoryBytesMax: number;
  /** Of all functions of a thread together. */
  readonly engineBytesMax: number;
  readonly stackBytesMax: number;
}

/** Limits of one call, which may process many documents. */
export const defaultSandboxLimits: SandboxLimits = {
  timeMsMax: 5_000,
  memoryBytesMax: 64_000_000,
  engineBytesMax: 400_000_000,
  stackBytesMax: 256 * 1024,
};

/** Functions choose the messages of their errors, which the main thread gets. */
export const designFunctionErrorLengthMax = 2_000;

export type SandboxFaultKind = 'compilation' | 'thrown' | 'time' | 'memory';

/** An error in a user's function. The message is for its author. */
export class SandboxFault extends Error {
  readonly kind: SandboxFaultKind;

  constructor(kind: SandboxFaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

/** The functions of harness.ts. */
export type SandboxEntryPointName = 'map' | 'reduce' | 'validate' | 'filter' | 'filterByMap';

export interface SandboxOptions {
  readonly limits: SandboxLimits;
  /** The design document, in which `require` finds modules. */
  readonly library: unknown;
}

export class JavaScriptSandbox {
  readonly #limits: SandboxLimits;
  readonly #runtime: QuickJSRuntime;
  readonly #context: QuickJSContext;
  readonly #calls: QuickJSHandle;
  readonly #polyfills = new Set<string>();
  #deadline = Number.POSITIVE_INFINITY;

  constructor(engine: QuickJsEngine, { library, limits }: SandboxOptions) {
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
    this.#loadPolyfills(libraryText);
  }

  /** Returns a number for {@link call}. @throws SandboxFault `compilation` */
  compile(source: string): number {
    this.#loadPolyfills(source);
    return Number(this.#call('compile', [source], 'compilation'));
  }

  /** Calls a function of the harness and returns its text. @throws SandboxFault */
  call(name: SandboxEntryPointName, ...values: readonly (string | number | boolean)[]): string {
    return this.#call(name, values, 'thrown');
  }

  close(): void {
    this.#calls.dispose();
    this.#context.dispose();
    this.#runtime.dispose();
  }

  #loadPolyfills(text: string): void {
    for (const code of sandboxPolyfillsFor(text)) {
      if (!this.#polyfills.has(code)) this.#call('supplement', [code], 'compilation');
      this.#polyfills.add(code);
    }
  }

  #call(name: string, values: readonly (string | number | boolean)[], kind: SandboxFaultKind): string {
    const context = this.#context;
    const handles = values.map((value) => handleOf(context, value));
    const callee = context.getProp(this.#calls, name);
    this.#deadline = performance.now() + this.#limits.timeMsMax;
    try {
      // Reading the result or the error may run code of the user, too.
      return runAllowingThreadTermination(() => {
        const result = context.callFunction(callee, context.undefined, ...handles);
        if (result.error !== undefined) throw this.#faultOf(result.error, kind);
        const output = context.getString(result.value);
        result.value.dispose();
        return output;
      });
    } finally {
      this.#deadline = Number.POSITIVE_INFINITY;
      callee.dispose();
      for (const handle of handles) handle.dispose();
    }
  }

  #faultOf(error: QuickJSHandle, kind: SandboxFaultKind): SandboxFault {
    const thrown = this.#context.dump(error) as unknown;
    error.dispose();
    const { lineNumber, message, name } = (typeof thrown === 'object' && thrown !== null ? thrown : {}) as JsonObject;
    const fullText = message === undefined ? String(thrown) : `${String(name)}: ${String(message)}`;
    const text = fullText.slice(0, designFunctionErrorLengthMax);
    const limit = exceededSandboxLimitFromMessage(message);
    if (limit === 'time')
      return new SandboxFault('time', `it takes longer than ${this.#limits.timeMsMax / 1_000} seconds`);
    if (limit === 'memory') {
      const megabytes = this.#limits.memoryBytesMax / 1_000_000;
      return new SandboxFault('memory', `it takes more than ${megabytes} MB of memory`);
    }
    return new SandboxFault(kind, lineNumber === undefined ? text : `${text} (line ${Number(lineNumber)})`);
  }
}

/** Returns the object with the calls of the harness. */
function startHarness(context: QuickJSContext): QuickJSHandle {
  const start = context.unwrapResult(context.evalCode(sandboxHarnessSource, 'harness.js'));
  const hostFunction = context.newFunction('localize', (request) =>
    context.newString(handleSandboxIntlCall(context.getString(request))),
  );
  try {
    return context.unwrapResult(context.callFunction(start, context.undefined, hostFunction));
  } finally {
    start.dispose();
    hostFunction.dispose();
  }
}

function handleOf(context: QuickJSContext, value: string | number | boolean): QuickJSHandle {
  if (typeof value === 'string') return context.newString(value);
  return typeof value === 'number' ? context.newNumber(value) : value ? context.true : context.false;
}
