/**
 * Estimates the cost of a client's Mango selector, enforces the node's limits on it, and compiles it. Queries, changes
 * filters, partial indexes and validations get their matchers here. conditions.ts says what a selector means.
 */

import { limits } from '../config/config.ts';
import { ExactNumber, exactNumbersToDoubles } from '../document/json/exact-number.ts';
import { isJsonObject, isJsonPrimitive, keysInSourceOrder } from '../document/json/json-values.ts';
import { failure } from '../errors/errors.ts';
import { compileSelectorCondition, type DocumentMatcher } from './conditions.ts';
import { compileRegex } from './regex.ts';
import { regexPatternLengthMax } from './regex-parser.ts';

const selectorDepthMax = 64;
/** So many characters cost about as much as one value. */
const charactersOfValue = 32;
/** The steps of one comparison for each byte of a document. A search in a list makes several comparisons. */
const stepsOfCondition = 4;
const stepsOfLookup = 16;

/** Upper bounds of the work that a selector causes. */
export interface SelectorCostEstimate {
  /** The comparisons that a document may need. Plain values of `$in` and `$nin` do not count, because a set finds them. */
  conditions: number;
  /** In values. A long text counts as several. */
  size: number;
  /** Patterns, and Unicode properties in them, which take as long to compile. */
  patterns: number;
  /** The steps of matching for each byte of a document, without those of patterns. */
  steps: number;
  /** Such a selector has to be copied before it is compiled. */
  hasExactNumbers: boolean;
}

/**
 * Stops at the first limit, so a huge selector costs no more than one within the limits.
 * @throws TercetError `bad_request` when the selector is not an object, or beyond a limit
 */
export function estimateSelectorCost(selector: unknown): SelectorCostEstimate {
  if (!isJsonObject(selector)) throw failure('bad_request', 'Selector error: expected a JSON object');
  const cost = { conditions: 0, size: 0, patterns: 0, steps: 0, hasExactNumbers: false };
  measure(cost, selector, { name: '', depth: 0, pathLength: 0 });
  return cost;
}

interface ValueContext {
  /** The field that has the value. */
  readonly name: string;
  readonly depth: number;
  /** Each condition gets a copy of all names above it. */
  readonly pathLength: number;
}

function measure(cost: SelectorCostEstimate, value: unknown, { depth, name, pathLength }: ValueContext): void {
  const size = sizeOf(value) + pathLength / charactersOfValue;
  cost.conditions += 1;
  cost.steps += stepsOfCondition + size - 1;
  grow(cost, value, size);
  if (cost.conditions > limits.selectorConditionsMax) {
    const reason = `Selector error: more than ${limits.selectorConditionsMax} conditions`;
    throw failure('bad_request', reason, { limit: 'selectorConditionsMax' });
  }
  if (name === '$regex' && typeof value === 'string')
    cost.patterns += value.slice(0, regexPatternLengthMax).split(/\\p/i).length;
  if (isLeaf(value)) return;
  if (depth === selectorDepthMax)
    throw failure('bad_request', `Selector error: nested deeper than ${selectorDepthMax}`);
  if (isJsonObject(value)) {
    for (const inner of keysInSourceOrder(value))
      measure(cost, value[inner], { name: inner, depth: depth + 1, pathLength: pathLength + inner.length });
    return;
  }
  const isLookup = name === '$in' || name === '$nin';
  let largest = 0;
  for (const item of value as readonly unknown[]) {
    if (isLookup && isLeaf(item)) {
      largest = Math.max(largest, sizeOf(item));
      grow(cost, item, sizeOf(item));
    } else measure(cost, item, { name: '', depth: depth + 1, pathLength });
  }
  cost.steps += largest * stepsOfLookup;
}

function isLeaf(value: unknown): boolean {
  return isJsonPrimitive(value) || value instanceof ExactNumber;
}

function sizeOf(value: unknown): number {
  return typeof value === 'string' ? 1 + value.length / charactersOfValue : 1;
}

function grow(cost: SelectorCostEstimate, value: unknown, size: number): void {
  cost.hasExactNumbers ||= value instanceof ExactNumber;
  cost.size += size;
  if (cost.size <= limits.selectorSizeMax) return;
  const reason = `Selector error: larger than ${limits.selectorSizeMax} values (selectorSizeMax)`;
  throw failure('bad_request', reason, { limit: 'selectorSizeMax' });
}

/** Whether any JSON value is within a size, counted as that of a selector. @param nameWeight the values that a name counts as */
export function isJsonWithinSize(json: unknown, sizeMax: number, nameWeight = 0): boolean {
  let left = sizeMax;
  const fits = (value: unknown, weight = 1): boolean => {
    left -= weight * sizeOf(value instanceof ExactNumber ? value.text : value);
    if (left < 0) return false;
    if (Array.isArray(value)) return value.every((item) => fits(item));
    return (
      !isJsonObject(value) || keysInSourceOrder(value).every((name) => fits(name, nameWeight) && fits(value[name]))
    );
  };
  return fits(json);
}

export interface CompiledSelector {
  readonly matches: DocumentMatcher;
  /** The most steps of its patterns for each character of a document. */
  readonly patternSteps: number;
}

/**
 * Takes as long as the selector demands. The main thread uses selectors/time-limited-selector.ts.
 * @throws TercetError as {@link estimateSelectorCost}; `invalid_operator`, `bad_arg`
 */
export function compileSelector(selector: unknown): DocumentMatcher {
  estimateSelectorCost(selector);
  // Documents are parsed by JavaScript, which rounds long numbers, so the selector's numbers are rounded too.
  return compileCostCheckedSelector(exactNumbersToDoubles(selector)).matches;
}

/** @param selector one that {@link estimateSelectorCost} accepts, with plain numbers */
export function compileCostCheckedSelector(selector: unknown): CompiledSelector {
  const work = { steps: 0 };
  const matches = compileSelectorCondition(selector, {
    path: [],
    negated: false,
    compileRegex: (pattern) => compileRegex(pattern, work),
  });
  return { matches, patternSteps: work.steps };
}
