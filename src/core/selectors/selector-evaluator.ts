/**
 * Matches, projects and plans with a client's Mango selector. Inputs and results are plain data, so
 * time-limited-selector.ts can run the work on the main thread or in the selector thread.
 */

import { projectDocumentFields } from '../document/json/field-paths.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../document/json/lossless-json.ts';
import { type CoveringIndexFields, findCoveringIndexFields } from '../query/mango/covering-index.ts';
import { fieldsReadBySelector, normalizeSelector } from '../query/mango/normal-selector.ts';
import {
  type IndexUnusableReason,
  indexableSelectorFields,
  indexUnusableReasonOf,
  type MangoIndex,
  planQuery,
  type QueryPlan,
  type QueryPlannerInput,
  rankCandidateIndexes,
  suggestIndexFieldsForQuery,
} from '../query/mango/planner.ts';
import { type CompiledSelector, compileCostCheckedSelector } from '../query/selector.ts';

/** The parts of a query beside its selector that decide on the plan. */
export type QueryPlanOptions = Omit<QueryPlannerInput, 'selector'>;

export type ProjectedFieldPaths = readonly (readonly string[])[];

interface PlanningInput {
  readonly order: QueryPlanOptions;
  readonly indexes: readonly MangoIndex[];
}

/** The facts for `_explain`. An index is named by its position in the list. */
export interface QueryExplainAnalysis {
  readonly indexable: readonly string[];
  readonly unindexable: readonly string[];
  readonly unfit: readonly (IndexUnusableReason | undefined)[];
  /** The indexes that fit, the best first. */
  readonly ranked: readonly { readonly place: number; readonly used: number; readonly bounded: number }[];
}

const decoder = new TextDecoder();

export class SelectorEvaluator {
  readonly #selector: JsonObject;
  readonly #compiled: CompiledSelector;
  #normal: JsonObject | undefined;

  /** @param selector one that estimateSelectorCost accepts, with plain numbers */
  constructor(selector: JsonObject) {
    this.#selector = selector;
    this.#compiled = compileCostCheckedSelector(selector);
  }

  patternSteps(): number {
    return this.#compiled.patternSteps;
  }

  matches(json: string | Uint8Array): boolean {
    return this.#compiled.matches(JSON.parse(typeof json === 'string' ? json : decoder.decode(json)));
  }

  project({ json, paths }: { readonly json: Uint8Array; readonly paths: ProjectedFieldPaths }): string {
    return stringifyLosslessJson(projectDocumentFields(parseLosslessJson(json) as JsonObject, paths));
  }

  normal(): JsonObject {
    this.#normal ??= normalizeSelector(this.#selector);
    return this.#normal;
  }

  plan({ indexes, order }: PlanningInput): QueryPlan | undefined {
    return planQuery({ ...order, selector: this.normal() }, indexes);
  }

  missingIndexes(sort: readonly string[]): readonly (readonly string[])[] {
    return suggestIndexFieldsForQuery({ selector: this.normal(), sort });
  }

  covering(fields: readonly string[]): CoveringIndexFields | undefined {
    return findCoveringIndexFields(fields, this.normal());
  }

  analysis({ indexes, order }: PlanningInput): QueryExplainAnalysis {
    const selector = this.normal();
    const indexable = new Set(indexableSelectorFields(selector));
    const unfit = indexes.map((index) => indexUnusableReasonOf({ ...order, selector }, index));
    const fit = indexes.filter((_, place) => unfit[place] === undefined);
    const places = new Map(indexes.map((index, place) => [index, place]));
    return {
      indexable: [...indexable].sort(),
      unindexable: fieldsReadBySelector(selector)
        .filter((field) => !indexable.has(field))
        .sort(),
      unfit,
      ranked: rankCandidateIndexes(selector, fit).map(({ bounded, index, used }) => ({
        place: places.get(index)!,
        used,
        bounded,
      })),
    };
  }
}

export type SelectorEvaluatorMethodName = keyof SelectorEvaluator;

export interface SelectorThreadRequest {
  /** Names the selector. */
  readonly number: number;
  /** Only sent when the thread does not have it. */
  readonly selector?: JsonObject;
  readonly task: SelectorEvaluatorMethodName;
  readonly input: unknown;
}

export type SelectorThreadResponse =
  | { readonly kind: 'done'; readonly result: unknown }
  | { readonly kind: 'unknown_selector' }
  /** The main thread would take too long to receive the result. */
  | { readonly kind: 'too_large' };

export function runSelectorTask(
  evaluator: SelectorEvaluator,
  task: SelectorEvaluatorMethodName,
  input: unknown,
): unknown {
  return evaluator[task](input as never);
}
