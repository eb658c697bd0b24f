/**
 * Evaluates a client's Mango selector for `_find`, changes filters and device sync without blocking the main thread.
 * The cost of each piece of work is bounded before it begins: matching takes at most the steps of the selector times
 * the bytes of the document. Small pieces run here, in the time slices of their tenant. The others go to a thread,
 * where tenants take turns and a time limit holds.
 *
 * The thread belongs to the module, like the time slices. It starts with the first large piece and does not keep a process alive.
 * Partial indexes and validations match in the threads of indexes and functions, under the limits of those.
 */

import { limits } from '../config/config.ts';
import { exactNumbersToDoubles } from '../document/json/exact-number.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { failure, isErrorCode } from '../errors/errors.ts';
import type { CoveringIndexFields } from '../query/mango/covering-index.ts';
import { type IndexScan, type MangoIndex, matchesIndexName, type QueryPlan } from '../query/mango/planner.ts';
import { estimateSelectorCost, type SelectorCostEstimate } from '../query/selector.ts';
import { FairThreadQueue } from '../runtime/fair-thread-queue.ts';
import { ThreadEndedError, WorkerThread } from '../runtime/thread.ts';
import { type Tenant, yieldIfTimeSliceOver } from '../runtime/time-slices.ts';
import {
  type ProjectedFieldPaths,
  type QueryExplainAnalysis,
  type QueryPlanOptions,
  runSelectorTask,
  SelectorEvaluator,
  type SelectorEvaluatorMethodName,
  type SelectorThreadRequest,
  type SelectorThreadResponse,
} from './selector-evaluator.ts';

/** The most steps of one piece on the main thread. A step takes about 25 ns at worst. */
const mainThreadStepsMax = 1_000_000;
/** A list is sorted when it is first searched, so compiling costs many steps for each value. */
const stepsOfValue = 80;
/** A condition becomes new objects, and the engine makes a hidden class for each name of a field that it has not seen. */
const stepsOfCondition = 800;
const stepsOfPattern = 20_000;
/** Planning may go through the whole selector for each condition and each field of an index. */
const stepsOfPlanning = 50;
/** For each byte of a document: reading it, and for each projected field a copy of the objects above that field. */
const stepsOfProjection = { document: 8, field: 2 };
const heapMegabytesMax = 512;

const thread = new WorkerThread<SelectorThreadRequest>({
  module: new URL('./selector-thread', import.meta.url),
  data: undefined,
  heapMegabytesMax,
});
const queue = new FairThreadQueue();
let lastNumber = 0;

/** All methods may throw the refusals of `selectorTimeMsMax`, `selectorSizeMax` and `threadQueueBytesMax`. */
export class TimeLimitedSelector {
  readonly #number = ++lastNumber;
  readonly #tenant: Tenant;
  readonly #selector: JsonObject;
  readonly #cost: SelectorCostEstimate;
  /** Undefined: compiling alone is too much for the main thread. */
  readonly #localEvaluator: SelectorEvaluator | undefined;

  private constructor(tenant: Tenant, selector: unknown) {
    this.#tenant = tenant;
    this.#cost = estimateSelectorCost(selector);
    const { conditions, hasExactNumbers, patterns, size } = this.#cost;
    // Documents are parsed by JavaScript, which rounds long numbers, so the selector's numbers are rounded too.
    this.#selector = (hasExactNumbers ? exactNumbersToDoubles(selector) : selector) as JsonObject;
    const steps = size * stepsOfValue + conditions * stepsOfCondition + patterns * stepsOfPattern;
    this.#localEvaluator = steps <= mainThreadStepsMax ? new SelectorEvaluator(this.#selector) : undefined;
  }

  /** @throws TercetError `bad_request`, `invalid_operator`, `bad_arg` */
  static async compile(tenant: Tenant, selector: unknown): Promise<TimeLimitedSelector> {
    await yieldIfTimeSliceOver(tenant);
    const compiled = new TimeLimitedSelector(tenant, selector);
    const patternSteps = await compiled.#run('patternSteps', undefined, { steps: 0 });
    compiled.#cost.steps += patternSteps;
    return compiled;
  }

  /** @param json the document in the form that clients see */
  matches(json: string | Uint8Array): Promise<boolean> {
    return this.#run('matches', json, { steps: this.#cost.steps * json.length, bytes: json.length });
  }

  /** For a caller that keeps to its time slices. Undefined: the work needs the thread, and so {@link matches}. */
  matchesIfCheap(json: Uint8Array): boolean | undefined {
    return this.#cost.steps * json.length > mainThreadStepsMax ? undefined : this.#localEvaluator?.matches(json);
  }

  /** The text of a document with only the fields that a query asks for beside its selector. */
  project(json: Uint8Array, paths: ProjectedFieldPaths): Promise<string> {
    const steps = (stepsOfProjection.document + stepsOfProjection.field * paths.length) * json.length;
    return this.#run('project', { json, paths }, { steps, bytes: json.length });
  }

  /** @throws TercetError `invalid_selector` */
  normal(): Promise<JsonObject> {
    return this.#run('normal', undefined, { steps: 0 });
  }

  /** Undefined: no index has the requested order. @throws TercetError `invalid_selector` */
  async plan(order: QueryPlanOptions, indexes: readonly MangoIndex[]): Promise<QueryPlan | undefined> {
    const cost = this.#planningCost(order.sort, indexes);
    const plan = await this.#run('plan', { order, indexes: indexes.map(outlineOf) }, cost);
    const withFullIndex = <Scan extends IndexScan>(scan: Scan): Scan => ({
      ...scan,
      index: indexes.find((index) => matchesIndexName(index, scan.index)),
    });
    if (plan?.kind === 'union') return { ...plan, scans: plan.scans.map(withFullIndex) };
    return plan?.kind === 'index' ? withFullIndex(plan) : plan;
  }

  analysis(order: QueryPlanOptions, indexes: readonly MangoIndex[]): Promise<QueryExplainAnalysis> {
    return this.#run('analysis', { order, indexes: indexes.map(outlineOf) }, this.#planningCost(order.sort, indexes));
  }

  missingIndexes(sort: readonly string[]): Promise<readonly (readonly string[])[]> {
    return this.#run('missingIndexes', sort, this.#planningCost(sort, []));
  }

  covering(fields: readonly string[]): Promise<CoveringIndexFields | undefined> {
    return this.#run('covering', fields, this.#planningCost(fields, []));
  }

  #planningCost(fields: readonly string[], indexes: readonly MangoIndex[]): Cost {
    const { conditions, size } = this.#cost;
    const count = indexes.reduce((sum, index) => sum + index.fields.length, 1 + fields.length);
    return { steps: stepsOfPlanning * size * conditions * count };
  }

  async #run<Name extends SelectorEvaluatorMethodName>(
    task: Name,
    input: Parameters<SelectorEvaluator[Name]>[0],
    { bytes = 0, steps }: Cost,
  ): Promise<ReturnType<SelectorEvaluator[Name]>> {
    type Result = ReturnType<SelectorEvaluator[Name]>;
    if (this.#localEvaluator === undefined || steps > mainThreadStepsMax)
      return (await queue.run(this.#tenant, () => this.#runInThread(task, input), { bytes })) as Result;
    const pause = yieldIfTimeSliceOver(this.#tenant);
    if (pause !== undefined) await pause;
    return runSelectorTask(this.#localEvaluator, task, input) as Result;
  }

  async #runInThread(task: SelectorEvaluatorMethodName, input: unknown): Promise<unknown> {
    const number = this.#number;
    for (let isKnown = true; ; isKnown = false) {
      // Loading the thread may take long on a slow machine, so a request without work waits for that.
      const timeMsMax = isKnown && !thread.isRunning ? undefined : limits.selectorTimeMsMax;
      if (!isKnown) await yieldIfTimeSliceOver(this.#tenant);
      const request = { number, task, input, ...(!isKnown && { selector: this.#selector }) };
      const response = await thread.request<SelectorThreadResponse>(request, timeMsMax).catch(responseOfError);
      if (response.kind === 'done') return response.result;
      if (response.kind === 'too_large') {
        const reason = `Selector error: its plan is larger than ${limits.selectorSizeMax} values (selectorSizeMax)`;
        throw failure('bad_request', reason, { limit: 'selectorSizeMax' });
      }
    }
  }
}

/** A filter may be large, and the planner only asks whether there is one. */
function outlineOf({ collatesIds = false, design, fields, filter, name }: MangoIndex): MangoIndex {
  return { collatesIds, design, name, fields, filter: filter && {} };
}

interface Cost {
  readonly steps: number;
  /** The memory that the input holds. */
  readonly bytes?: number;
}

function responseOfError(error: unknown): SelectorThreadResponse {
  if (!(error instanceof ThreadEndedError)) {
    const { code, reason } = error as { readonly code?: string; readonly reason?: string };
    throw code !== undefined && isErrorCode(code) ? failure(code, reason) : error;
  }
  // Another request ended the thread.
  if (!error.isTooSlow && error.cause === undefined) return { kind: 'unknown_selector' };
  const isFull = (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ERR_WORKER_OUT_OF_MEMORY';
  if (!error.isTooSlow && !isFull) throw error;
  const reason = `Selector error: one step takes more than ${limits.selectorTimeMsMax} ms (selectorTimeMsMax) or ${heapMegabytesMax} MB. Use fewer or simpler conditions.`;
  throw failure('bad_request', reason, { limit: 'selectorTimeMsMax' });
}
