/** Everything that a node does with a client's selector. Inputs and results are plain data, so any thread can do the work. */

import { withFields } from '../document/json/field-paths.ts';
import { readJsonText, writeJsonText } from '../document/json/json-text.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { type Covering, coveringOf } from '../query/mango/covering.ts';
import { fieldsOf, normalSelector } from '../query/mango/normal-selector.ts';
import {
  type FieldIndex,
  indexableFields,
  inOrderOfChoice,
  missingIndexes,
  type Plan,
  planQuery,
  type Unfit,
  unfitness,
  type Wanted,
} from '../query/mango/planner.ts';
import { type CompiledSelector, compileMeasured } from '../query/selector.ts';

/** The parts of a query beside its selector that decide on the plan. */
export type Order = Omit<Wanted, 'selector'>;

export type FieldPaths = readonly (readonly string[])[];

interface Planning {
  readonly order: Order;
  readonly indexes: readonly FieldIndex[];
}

/** The facts for `_explain`. An index is named by its place in the list. */
export interface Analysis {
  readonly indexable: readonly string[];
  readonly unindexable: readonly string[];
  readonly unfit: readonly (Unfit | undefined)[];
  /** The indexes that fit, the best first. */
  readonly ranked: readonly { readonly place: number; readonly used: number; readonly bounded: number }[];
}

const decoder = new TextDecoder();

export class SelectorWork {
  readonly #selector: JsonObject;
  readonly #compiled: CompiledSelector;
  #normal: JsonObject | undefined;

  /** @param selector one that measureSelector accepts, with plain numbers */
  constructor(selector: JsonObject) {
    this.#selector = selector;
    this.#compiled = compileMeasured(selector);
  }

  patternSteps(): number {
    return this.#compiled.patternSteps;
  }

  matches(json: string | Uint8Array): boolean {
    return this.#compiled.matches(JSON.parse(typeof json === 'string' ? json : decoder.decode(json)));
  }

  shown({ json, paths }: { readonly json: Uint8Array; readonly paths: FieldPaths }): string {
    return writeJsonText(withFields(readJsonText(json) as JsonObject, paths));
  }

  normal(): JsonObject {
    this.#normal ??= normalSelector(this.#selector);
    return this.#normal;
  }

  plan({ indexes, order }: Planning): Plan | undefined {
    return planQuery({ ...order, selector: this.normal() }, indexes);
  }

  missingIndexes(sort: readonly string[]): readonly (readonly string[])[] {
    return missingIndexes({ selector: this.normal(), sort });
  }

  covering(fields: readonly string[]): Covering | undefined {
    return coveringOf(fields, this.normal());
  }

  analysis({ indexes, order }: Planning): Analysis {
    const selector = this.normal();
    const indexable = new Set(indexableFields(selector));
    const unfit = indexes.map((index) => unfitness({ ...order, selector }, index));
    const fit = indexes.filter((_, place) => unfit[place] === undefined);
    const places = new Map(indexes.map((index, place) => [index, place]));
    return {
      indexable: [...indexable].sort(),
      unindexable: fieldsOf(selector)
        .filter((field) => !indexable.has(field))
        .sort(),
      unfit,
      ranked: inOrderOfChoice(selector, fit).map(({ bounded, index, used }) => ({
        place: places.get(index)!,
        used,
        bounded,
      })),
    };
  }
}

export type Task = keyof SelectorWork;

export interface SelectorQuestion {
  /** Names the selector. */
  readonly number: number;
  /** Only sent when the thread does not have it. */
  readonly selector?: JsonObject;
  readonly task: Task;
  readonly input: unknown;
}

export type SelectorAnswer =
  | { readonly kind: 'done'; readonly result: unknown }
  | { readonly kind: 'unknown_selector' }
  /** The main thread would take too long to receive the result. */
  | { readonly kind: 'too_large' };

export function perform(work: SelectorWork, task: Task, input: unknown): unknown {
  return work[task](input as never);
}
