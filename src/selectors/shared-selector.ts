/**
 * A client's selector on the main thread, which all clients share. Each piece of work has an upper bound that is known before it
 * begins: matching takes at most the steps of the selector times the bytes of the document. Small pieces run here, in the time slices
 * of their tenant. The others go to a thread, where tenants take turns and a time limit holds.
 *
 * The thread belongs to the module, like the time slices. It starts with the first large piece and does not keep a process alive.
 * Partial indexes and validations match in the threads of indexes and functions, under the limits of those.
 */

import { limits } from '../config/config.ts';
import { withPlainNumbers } from '../document/json/exact-number.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { failure, isErrorCode } from '../errors/errors.ts';
import type { Covering } from '../query/mango/covering.ts';
import { type FieldIndex, type IndexScan, isNamed, type Plan } from '../query/mango/planner.ts';
import { measureSelector, type SelectorMeasures } from '../query/selector.ts';
import { Thread, ThreadEnded } from '../runtime/thread.ts';
import { ThreadQueue } from '../runtime/thread-queue.ts';
import { type Tenant, yieldIfDue } from '../runtime/time-slices.ts';
import {
  type Analysis,
  type FieldPaths,
  type Order,
  perform,
  type SelectorAnswer,
  type SelectorQuestion,
  SelectorWork,
  type Task,
} from './selector-work.ts';

/** The most steps of one piece on the main thread. A step takes about 25 ns at worst. */
const stepsHereMax = 1_000_000;
/** A list is sorted when it is first searched, so compiling costs many steps for each value. */
const stepsOfValue = 80;
const stepsOfPattern = 20_000;
/** Planning may go through the whole selector for each condition and each field of an index. */
const stepsOfPlanning = 50;
/** For each byte of a document: reading it, and for each shown field a copy of the objects above that field. */
const stepsOfShowing = { document: 8, field: 2 };
const heapMegabytesMax = 512;

const thread = new Thread<SelectorQuestion>({
  module: new URL('./selector-thread', import.meta.url),
  data: undefined,
  heapMegabytesMax,
});
const queue = new ThreadQueue();
let lastNumber = 0;

/** All methods may throw the refusals of `selectorTimeMsMax`, `selectorSizeMax` and `threadQueueBytesMax`. */
export class SharedSelector {
  readonly #number = ++lastNumber;
  readonly #tenant: Tenant;
  readonly #selector: JsonObject;
  readonly #measures: SelectorMeasures;
  /** Undefined: compiling alone is too much for the main thread. */
  readonly #here: SelectorWork | undefined;

  private constructor(tenant: Tenant, selector: unknown) {
    this.#tenant = tenant;
    this.#measures = measureSelector(selector);
    // Documents are parsed by JavaScript, which rounds long numbers, so the selector's numbers are rounded too.
    this.#selector = withPlainNumbers(selector) as JsonObject;
    const { patterns, size } = this.#measures;
    const isSmall = size * stepsOfValue + patterns * stepsOfPattern <= stepsHereMax;
    this.#here = isSmall ? new SelectorWork(this.#selector) : undefined;
  }

  /** @throws TercetError `bad_request`, `invalid_operator`, `bad_arg` */
  static async compile(tenant: Tenant, selector: unknown): Promise<SharedSelector> {
    await yieldIfDue(tenant);
    const shared = new SharedSelector(tenant, selector);
    const patternSteps = await shared.#do('patternSteps', undefined, { steps: 0 });
    shared.#measures.steps += patternSteps;
    return shared;
  }

  /** @param json the document in the form that clients see */
  matches(json: string | Uint8Array): Promise<boolean> {
    return this.#do('matches', json, { steps: this.#measures.steps * json.length, bytes: json.length });
  }

  /** The text of a document with only the fields that a query asks for beside its selector. */
  shown(json: Uint8Array, paths: FieldPaths): Promise<string> {
    const steps = (stepsOfShowing.document + stepsOfShowing.field * paths.length) * json.length;
    return this.#do('shown', { json, paths }, { steps, bytes: json.length });
  }

  /** @throws TercetError `invalid_selector` */
  normal(): Promise<JsonObject> {
    return this.#do('normal', undefined, { steps: 0 });
  }

  /** Undefined: no index has the requested order. @throws TercetError `invalid_selector` */
  async plan(order: Order, indexes: readonly FieldIndex[]): Promise<Plan | undefined> {
    const cost = this.#planning(order.sort, indexes);
    const plan = await this.#do('plan', { order, indexes: indexes.map(outlineOf) }, cost);
    const whole = <Scan extends IndexScan>(scan: Scan): Scan => ({
      ...scan,
      index: indexes.find((index) => isNamed(index, scan.index)),
    });
    if (plan?.kind === 'union') return { ...plan, scans: plan.scans.map(whole) };
    return plan?.kind === 'index' ? whole(plan) : plan;
  }

  analysis(order: Order, indexes: readonly FieldIndex[]): Promise<Analysis> {
    return this.#do('analysis', { order, indexes: indexes.map(outlineOf) }, this.#planning(order.sort, indexes));
  }

  missingIndexes(sort: readonly string[]): Promise<readonly (readonly string[])[]> {
    return this.#do('missingIndexes', sort, this.#planning(sort, []));
  }

  covering(fields: readonly string[]): Promise<Covering | undefined> {
    return this.#do('covering', fields, this.#planning(fields, []));
  }

  #planning(fields: readonly string[], indexes: readonly FieldIndex[]): Cost {
    const { conditions, size } = this.#measures;
    const count = indexes.reduce((sum, index) => sum + index.fields.length, 1 + fields.length);
    return { steps: stepsOfPlanning * size * conditions * count };
  }

  async #do<Name extends Task>(
    task: Name,
    input: Parameters<SelectorWork[Name]>[0],
    { bytes = 0, steps }: Cost,
  ): Promise<ReturnType<SelectorWork[Name]>> {
    type Result = ReturnType<SelectorWork[Name]>;
    if (this.#here === undefined || steps > stepsHereMax)
      return (await queue.run(this.#tenant, () => this.#ask(task, input), { bytes })) as Result;
    const pause = yieldIfDue(this.#tenant);
    if (pause !== undefined) await pause;
    return perform(this.#here, task, input) as Result;
  }

  async #ask(task: Task, input: unknown): Promise<unknown> {
    const number = this.#number;
    for (let isKnown = true; ; isKnown = false) {
      // Loading the thread may take long on a slow machine, so a question without work waits for that.
      const timeMsMax = isKnown && !thread.isRunning ? undefined : limits.selectorTimeMsMax;
      if (!isKnown) await yieldIfDue(this.#tenant);
      const question = { number, task, input, ...(!isKnown && { selector: this.#selector }) };
      const answer = await thread.ask<SelectorAnswer>(question, timeMsMax).catch(answerOfError);
      if (answer.kind === 'done') return answer.result;
      if (answer.kind === 'too_large') {
        const reason = `Selector error: its plan is larger than ${limits.selectorSizeMax} values (selectorSizeMax)`;
        throw failure('bad_request', reason, { limit: 'selectorSizeMax' });
      }
    }
  }
}

/** A filter may be large, and the planner only asks whether there is one. */
function outlineOf({ design, fields, filter, name }: FieldIndex): FieldIndex {
  return { design, name, fields, filter: filter && {} };
}

interface Cost {
  readonly steps: number;
  /** The memory that the input holds. */
  readonly bytes?: number;
}

function answerOfError(error: unknown): SelectorAnswer {
  if (!(error instanceof ThreadEnded)) {
    const { code, reason } = error as { readonly code?: string; readonly reason?: string };
    throw code !== undefined && isErrorCode(code) ? failure(code, reason) : error;
  }
  // Another question ended the thread.
  if (!error.isTooSlow && error.cause === undefined) return { kind: 'unknown_selector' };
  const isFull = (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ERR_WORKER_OUT_OF_MEMORY';
  if (!error.isTooSlow && !isFull) throw error;
  const reason = `Selector error: one step takes more than ${limits.selectorTimeMsMax} ms (selectorTimeMsMax) or ${heapMegabytesMax} MB. Use fewer or simpler conditions.`;
  throw failure('bad_request', reason, { limit: 'selectorTimeMsMax' });
}
