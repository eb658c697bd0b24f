/** Runs the validations and changes filters of design documents in the function thread, with one sandbox for each. */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { describeDesignFunction, formatCompilationError } from './function-names.ts';
import type { QuickJsEngine } from './quickjs-engine.ts';
import { JavaScriptSandbox, SandboxFault, type SandboxLimits } from './sandbox.ts';
import { createSelectorValidator, type SelectorWriteValidator } from './selector-validation.ts';
import {
  type ChangesFilterResult,
  type DesignFunctionFailure,
  type DesignFunctionPath,
  type DesignFunctionRequest,
  type SerializedDesignDocument,
  type TimedResult,
  unknownDesignDocResponse,
  validationFunctionPath,
  type WriteValidationResults,
} from './thread-messages.ts';

/** Most open sandboxes. */
const designsMax = 64;
/** After this time the thread returns the results so far, so that other requests can run. */
const timeSliceMs = 50;

/** A refusal goes to the main thread and into a response, once for each write of a request. */
const outputLengthMax = 100_000;

type ReportProgress = (sign: unknown) => void;

interface Design {
  readonly id: string;
  readonly content: unknown;
  readonly bySelector: SelectorWriteValidator | undefined;
  /** Opened by the first call. */
  sandbox: JavaScriptSandbox | undefined;
  /** By path: the function's number in the sandbox, or the reason why it does not compile. */
  readonly functions: Map<string, number | SandboxFault>;
}

export class DesignFunctionRunner {
  readonly #engine: QuickJsEngine;
  readonly #limits: SandboxLimits;
  /** Ordered by last use, the most recent last. */
  readonly #designs = new Map<string, Design>();

  constructor(engine: QuickJsEngine, limits: SandboxLimits) {
    this.#engine = engine;
    this.#limits = limits;
  }

  handle(request: DesignFunctionRequest, reportProgress: ReportProgress): unknown {
    switch (request.kind) {
      case 'load':
        return this.#load(request.designs);
      case 'compile':
        return timed(() => this.#compile(request.text, request.paths));
      case 'validate': {
        const designs = request.digests.map((digest) => this.#findDesign(digest));
        if (designs.includes(undefined)) return unknownDesignDocResponse;
        return timed(() => this.#validateAll(designs as readonly Design[], request.texts, reportProgress));
      }
      case 'filter': {
        const design = this.#findDesign(request.digest);
        return design === undefined ? unknownDesignDocResponse : timed(() => this.#filter(design, request));
      }
    }
  }

  #load(designs: readonly SerializedDesignDocument[]): void {
    for (const { digest, id, text } of designs) {
      if (this.#designs.has(digest)) continue;
      const content = JSON.parse(text) as JsonObject;
      const bySelector = createSelectorValidator(id, content);
      this.#designs.set(digest, { id, content, bySelector, sandbox: undefined, functions: new Map() });
    }
    const needed = new Set(designs.map(({ digest }) => digest));
    for (const [digest, design] of this.#designs) {
      if (this.#designs.size <= designsMax) break;
      if (needed.has(digest)) continue;
      close(design);
      this.#designs.delete(digest);
    }
  }

  #findDesign(digest: string): Design | undefined {
    const design = this.#designs.get(digest);
    if (design === undefined) return undefined;
    this.#designs.delete(digest);
    this.#designs.set(digest, design);
    return design;
  }

  #compile(text: string, paths: readonly DesignFunctionPath[]): DesignFunctionFailure | undefined {
    const content: unknown = JSON.parse(text);
    const sandbox = new JavaScriptSandbox(this.#engine, { limits: this.#limits, library: content });
    try {
      for (const path of paths) {
        const fault = faultOf(() => sandbox.compile(sourceAt(content, path)));
        if (fault instanceof SandboxFault)
          return { code: 'compilation_error', reason: formatCompilationError(path, fault.message) };
      }
      return undefined;
    } finally {
      sandbox.close();
    }
  }

  #validateAll(
    designs: readonly Design[],
    texts: readonly string[],
    reportProgress: ReportProgress,
  ): WriteValidationResults {
    const startedAt = performance.now();
    const results: (DesignFunctionFailure | undefined)[] = [];
    for (const text of texts) {
      if (results.length > 0 && performance.now() - startedAt > timeSliceMs) break;
      results.push(this.#validate(designs, text, texts.length === 1 ? reportProgress : undefined));
    }
    return results;
  }

  /** The first function that refuses the write decides, in the order of the design documents. */
  #validate(
    designs: readonly Design[],
    text: string,
    reportProgress: ReportProgress | undefined,
  ): DesignFunctionFailure | undefined {
    const endsAt = performance.now() + this.#limits.timeMsMax;
    for (const design of designs) {
      if (performance.now() > endsAt) {
        const reason = `The validate_doc_update functions were stopped: together they take longer than ${this.#limits.timeMsMax / 1_000} seconds`;
        return { code: 'function_failed', reason, isExhausted: true };
      }
      reportProgress?.(design.id);
      const refusal =
        design.bySelector === undefined ? this.#validateByFunction(design, text) : design.bySelector(text);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #validateByFunction(design: Design, text: string): DesignFunctionFailure | undefined {
    const output = this.#call(design, validationFunctionPath, (sandbox, number) =>
      sandbox.call('validate', number, text),
    );
    if (typeof output !== 'string') return output;
    return output === '' ? undefined : refusalOf(design, output);
  }

  #filter(
    design: Design,
    { documents, path, request }: Extract<DesignFunctionRequest, { readonly kind: 'filter' }>,
  ): ChangesFilterResult {
    const output = this.#call(design, path, (sandbox, number) =>
      path.at(-1) === 'map'
        ? sandbox.call('filterByMap', number, documents)
        : sandbox.call('filter', number, documents, request),
    );
    if (typeof output !== 'string') return { kind: 'failed', at: undefined, failure: output };
    const parsed = JSON.parse(output) as readonly (0 | 1)[] | { readonly at: number; readonly error: string };
    if ('at' in parsed && 'error' in parsed) {
      const reason = `The ${describeDesignFunction(path)} of ${design.id} failed: ${parsed.error}`;
      return { kind: 'failed', at: parsed.at, failure: { code: 'function_failed', reason } };
    }
    return { kind: 'filtered', passed: parsed as readonly (0 | 1)[] };
  }

  #call(
    design: Design,
    path: DesignFunctionPath,
    use: (sandbox: JavaScriptSandbox, number: number) => string,
  ): string | DesignFunctionFailure {
    design.sandbox ??= new JavaScriptSandbox(this.#engine, { limits: this.#limits, library: design.content });
    const { sandbox } = design;
    const name = JSON.stringify(path);
    const number = design.functions.get(name) ?? faultOf(() => sandbox.compile(sourceAt(design.content, path)));
    design.functions.set(name, number);
    if (number instanceof SandboxFault)
      return { code: 'compilation_error', reason: `${formatCompilationError(path, number.message)} (${design.id})` };
    const output = faultOf(() => use(sandbox, number));
    if (!(output instanceof SandboxFault)) {
      if (output.length <= outputLengthMax) return output;
      const reason = `The ${describeDesignFunction(path)} of ${design.id} failed: it gives more than ${outputLengthMax} characters`;
      return { code: 'function_failed', reason };
    }
    // The failed function may have left the sandbox in any state, so it is closed.
    close(design);
    const isExhausted = output.kind === 'time' || output.kind === 'memory' ? true : undefined;
    const end = isExhausted ? 'was stopped' : 'failed';
    const reason = `The ${describeDesignFunction(path)} of ${design.id} ${end}: ${output.message}`;
    return { code: 'function_failed', reason, isExhausted };
  }
}

function timed<Result>(work: () => Result): TimedResult<Result> {
  const startedAt = performance.now();
  return { result: work(), tookMs: performance.now() - startedAt };
}

function close(design: Design): void {
  design.sandbox?.close();
  design.sandbox = undefined;
  design.functions.clear();
}

function faultOf<Result>(work: () => Result): Result | SandboxFault {
  try {
    return work();
  } catch (error) {
    if (error instanceof SandboxFault) return error;
    throw error;
  }
}

/** A replicated design document may have any value at the path, which then fails to compile. */
function sourceAt(content: unknown, path: DesignFunctionPath): string {
  let value = content;
  for (const name of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return 'undefined';
    value = (value as Readonly<Record<string, unknown>>)[name];
  }
  return typeof value === 'string' ? value : JSON.stringify(value);
}

/** Treats a thrown value as CouchDB does: only its two kinds of refusal are refusals, and all others are failures. */
function refusalOf({ id }: Design, output: string): DesignFunctionFailure {
  const thrown = JSON.parse(output) as readonly [string] | Readonly<Record<string, unknown>>;
  if (Array.isArray(thrown)) {
    const reason = `The validate_doc_update function of ${id} failed: ${String(thrown[0])}`;
    return { code: 'unknown_error', reason };
  }
  const [key, detail] = Object.entries(thrown)[0] ?? ['', ''];
  const reason = typeof detail === 'string' ? detail : JSON.stringify(detail);
  return { code: key === 'forbidden' || key === 'unauthorized' ? key : 'unknown_error', reason };
}
