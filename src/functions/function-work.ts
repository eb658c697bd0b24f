/** Runs validations and filters of design documents inside of their thread. Each design document has its own sandbox. */

import type { JsonObject } from '../document/json/json-values.ts';
import type { Engine } from './engine.ts';
import { functionName, notCompiled } from './function-names.ts';
import {
  type FunctionPath,
  type FunctionQuestion,
  type LearnedDesign,
  type Passed,
  type Timed,
  type ToldFailure,
  unknownDesign,
  type Verdicts,
} from './questions.ts';
import { FunctionFault, type FunctionLimits, Sandbox } from './sandbox.ts';
import { type SelectorValidation, selectorValidation } from './selector-validation.ts';

/** Most open sandboxes. */
const designsMax = 64;
/** After this time other questions have their turn. */
const turnMs = 50;

/** A refusal goes to the main thread and into an answer, once for each write of a request. */
const answerLengthMax = 100_000;

type GiveSign = (sign: unknown) => void;

interface Design extends LearnedDesign {
  readonly content: unknown;
  readonly bySelector: SelectorValidation | undefined;
  /** Opened by the first call. */
  sandbox: Sandbox | undefined;
  /** By path: the function's number in the sandbox, or the reason why it does not compile. */
  readonly functions: Map<string, number | FunctionFault>;
}

export class FunctionWork {
  readonly #engine: Engine;
  readonly #limits: FunctionLimits;
  /** Ordered by last use, the most recent last. */
  readonly #designs = new Map<string, Design>();

  constructor(engine: Engine, limits: FunctionLimits) {
    this.#engine = engine;
    this.#limits = limits;
  }

  answer(question: FunctionQuestion, giveSign: GiveSign): unknown {
    switch (question.kind) {
      case 'learn':
        return this.#learn(question.designs);
      case 'compile':
        return timed(() => this.#compile(question.text, question.paths));
      case 'judge': {
        const designs = question.digests.map((digest) => this.#known(digest));
        if (designs.includes(undefined)) return unknownDesign;
        return timed(() => this.#judge(designs as readonly Design[], question.texts, giveSign));
      }
      case 'filter': {
        const design = this.#known(question.digest);
        return design === undefined ? unknownDesign : timed(() => this.#filter(design, question));
      }
    }
  }

  #learn(designs: readonly LearnedDesign[]): void {
    for (const { digest, id, text } of designs) {
      if (this.#designs.has(digest)) continue;
      const content = JSON.parse(text) as JsonObject;
      const bySelector = selectorValidation(id, content);
      this.#designs.set(digest, {
        digest,
        id,
        text,
        content,
        bySelector,
        sandbox: undefined,
        functions: new Map(),
      });
    }
    const needed = new Set(designs.map(({ digest }) => digest));
    for (const [digest, design] of this.#designs) {
      if (this.#designs.size <= designsMax) break;
      if (needed.has(digest)) continue;
      close(design);
      this.#designs.delete(digest);
    }
  }

  #known(digest: string): Design | undefined {
    const design = this.#designs.get(digest);
    if (design === undefined) return undefined;
    this.#designs.delete(digest);
    this.#designs.set(digest, design);
    return design;
  }

  #compile(text: string, paths: readonly FunctionPath[]): ToldFailure | undefined {
    const content: unknown = JSON.parse(text);
    const sandbox = new Sandbox(this.#engine, { limits: this.#limits, library: content });
    try {
      for (const path of paths) {
        const fault = faultOf(() => sandbox.compile(sourceAt(content, path)));
        if (fault instanceof FunctionFault)
          return { code: 'compilation_error', reason: notCompiled(path, fault.message) };
      }
      return undefined;
    } finally {
      sandbox.close();
    }
  }

  #judge(designs: readonly Design[], texts: readonly string[], giveSign: GiveSign): Verdicts {
    const startedAt = performance.now();
    const verdicts: (ToldFailure | undefined)[] = [];
    for (const text of texts) {
      if (verdicts.length > 0 && performance.now() - startedAt > turnMs) break;
      verdicts.push(this.#verdict(designs, text, texts.length === 1 ? giveSign : undefined));
    }
    return verdicts;
  }

  /** The first function that refuses the write decides, in the order of the design documents. */
  #verdict(designs: readonly Design[], text: string, giveSign: GiveSign | undefined): ToldFailure | undefined {
    const endsAt = performance.now() + this.#limits.timeMsMax;
    for (const design of designs) {
      if (performance.now() > endsAt) {
        const reason = `The validate_doc_update functions were stopped: together they take longer than ${this.#limits.timeMsMax / 1_000} seconds`;
        return { code: 'function_failed', reason, isExhausted: true };
      }
      giveSign?.(design.id);
      const refusal = design.bySelector === undefined ? this.#byFunction(design, text) : design.bySelector(text);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #byFunction(design: Design, text: string): ToldFailure | undefined {
    const answer = this.#call(design, validationPath, (sandbox, number) => sandbox.call('validate', number, text));
    if (typeof answer !== 'string') return answer;
    return answer === '' ? undefined : refusalOf(design, answer);
  }

  #filter(
    design: Design,
    { documents, path, request }: Extract<FunctionQuestion, { readonly kind: 'filter' }>,
  ): Passed {
    const answer = this.#call(design, path, (sandbox, number) =>
      path.at(-1) === 'map'
        ? sandbox.call('filterByMap', number, documents)
        : sandbox.call('filter', number, documents, request),
    );
    if (typeof answer !== 'string') return { kind: 'failed', at: undefined, failure: answer };
    const told = JSON.parse(answer) as readonly (0 | 1)[] | { readonly at: number; readonly error: string };
    if ('at' in told && 'error' in told) {
      const reason = `The ${functionName(path)} of ${design.id} failed: ${told.error}`;
      return { kind: 'failed', at: told.at, failure: { code: 'function_failed', reason } };
    }
    return { kind: 'told', passed: told as readonly (0 | 1)[] };
  }

  #call(design: Design, path: FunctionPath, use: (sandbox: Sandbox, number: number) => string): string | ToldFailure {
    design.sandbox ??= new Sandbox(this.#engine, { limits: this.#limits, library: design.content });
    const { sandbox } = design;
    const name = JSON.stringify(path);
    const number = design.functions.get(name) ?? faultOf(() => sandbox.compile(sourceAt(design.content, path)));
    design.functions.set(name, number);
    if (number instanceof FunctionFault)
      return { code: 'compilation_error', reason: `${notCompiled(path, number.message)} (${design.id})` };
    const answer = faultOf(() => use(sandbox, number));
    if (!(answer instanceof FunctionFault)) {
      if (answer.length <= answerLengthMax) return answer;
      const reason = `The ${functionName(path)} of ${design.id} failed: it gives more than ${answerLengthMax} characters`;
      return { code: 'function_failed', reason };
    }
    // The failed function may have left the sandbox in any state, so it is closed.
    close(design);
    const isExhausted = answer.kind === 'time' || answer.kind === 'memory' ? true : undefined;
    const end = isExhausted ? 'was stopped' : 'failed';
    const reason = `The ${functionName(path)} of ${design.id} ${end}: ${answer.message}`;
    return { code: 'function_failed', reason, isExhausted };
  }
}

const validationPath = ['validate_doc_update'];

function timed<Answer>(work: () => Answer): Timed<Answer> {
  const startedAt = performance.now();
  return { told: work(), tookMs: performance.now() - startedAt };
}

function close(design: Design): void {
  design.sandbox?.close();
  design.sandbox = undefined;
  design.functions.clear();
}

function faultOf<Result>(work: () => Result): Result | FunctionFault {
  try {
    return work();
  } catch (error) {
    if (error instanceof FunctionFault) return error;
    throw error;
  }
}

/**
 * The source of a function. A replicated design document may have any value there, which is then reported as a compilation
 * error.
 */
function sourceAt(content: unknown, path: FunctionPath): string {
  let place = content;
  for (const name of path) {
    if (typeof place !== 'object' || place === null || !Object.hasOwn(place, name)) return 'undefined';
    place = (place as Readonly<Record<string, unknown>>)[name];
  }
  return typeof place === 'string' ? place : JSON.stringify(place);
}

/** Treats a thrown value as CouchDB does: only its two kinds of refusal are refusals, and all others are failures. */
function refusalOf({ id }: Design, answer: string): ToldFailure {
  const thrown = JSON.parse(answer) as readonly [string] | Readonly<Record<string, unknown>>;
  if (Array.isArray(thrown)) {
    const reason = `The validate_doc_update function of ${id} failed: ${String(thrown[0])}`;
    return { code: 'unknown_error', reason };
  }
  const [word, said] = Object.entries(thrown)[0] ?? ['', ''];
  const reason = typeof said === 'string' ? said : JSON.stringify(said);
  return { code: word === 'forbidden' || word === 'unauthorized' ? word : 'unknown_error', reason };
}
