/**
 * Computes for the Mango query planner which values of one field a selector accepts, as intervals in index order:
 *
 *     {"year":{"$gt":2000,"$lte":2010}}     2000 … 2010
 *     {"tag":{"$in":["sea","lake"]}}        "lake", "sea" and all arrays, since any may contain one of them
 *     {"$or":[{"year":1},{"year":3}]}       1, 3
 *
 * Both ends belong to an interval. Intervals may include too many values but never too few, because each document is compared
 * with the selector again. Operators may order values inside arrays and objects differently from an index, so for those types
 * an interval has a single value or all of them.
 */

import { canonicalJson } from '../../document/json/canonical-json.ts';
import { isJsonObject, isJsonPrimitive, type JsonObject } from '../../document/json/json-values.ts';
import { compareCodeUnits } from '../code-units.ts';
import { type CollationMode, compareCollated, compareCollatedWithTieBreak } from '../collation.ts';
import { type SelectorCondition, selectorRootConditionOf } from './normal-selector.ts';

/** Both ends are JSON values. Without `high` the interval has no upper end. */
export interface FieldValueInterval {
  readonly low: unknown;
  readonly high: unknown;
}

/** In order, without overlaps. Empty: no value fits. */
export type FieldValueIntervals = readonly FieldValueInterval[];

const firstArray: readonly unknown[] = [];
const firstObject: JsonObject = {};
const everything: FieldValueIntervals = [{ low: null, high: undefined }];
const arrays: FieldValueInterval = { low: firstArray, high: firstObject };
const objects: FieldValueInterval = { low: firstObject, high: undefined };
const texts: FieldValueInterval = { low: '', high: firstArray };
const numbers: FieldValueInterval = { low: true, high: '' };
const ofTypes: Readonly<Record<string, FieldValueInterval>> = {
  null: { low: null, high: null },
  boolean: { low: false, high: true },
  number: numbers,
  string: texts,
  array: arrays,
  object: objects,
};
/** Most values of one `$in`: sorting more would block the node. */
const pointsMax = 10_000;
const asciiStart = /^[ -~]*/;

export function selectorIntervalsForField(
  selector: JsonObject,
  field: string,
  order: CollationMode,
): FieldValueIntervals {
  const condition = selectorRootConditionOf(selector);
  switch (condition.kind) {
    case 'anything':
      return everything;
    case 'field':
      return condition.field === field ? operatorIntervals(condition, order) : everything;
    case 'all':
      return condition.of
        .map((part) => selectorIntervalsForField(part, field, order))
        .reduce((a, b) => intersectIntervals(a, b, order), everything);
    case 'any':
      if (condition.of.length === 0) return everything;
      return mergeIntervals(
        condition.of.flatMap((part) => selectorIntervalsForField(part, field, order)),
        order,
      );
  }
}

export function areIntervalsUnbounded([first, ...others]: FieldValueIntervals): boolean {
  return others.length === 0 && first?.low === null && first.high === undefined;
}

export function isPointInterval({ high, low }: FieldValueInterval): boolean {
  return low === high && low !== firstArray && low !== firstObject;
}

function operatorIntervals(
  { argument, field, operator }: Extract<SelectorCondition, { kind: 'field' }>,
  order: CollationMode,
): FieldValueIntervals {
  switch (operator) {
    case '$eq': {
      const value = asStored(argument);
      return [{ low: value, high: value }];
    }
    case '$in':
      return includedIn(argument as readonly unknown[], order);
    case '$gt':
    case '$gte':
    case '$lt':
    case '$lte':
      // Operators compare ids by code units, so the matching ids are no range of an index that collates them.
      if (field === '_id' && order === 'collated') return everything;
      // In this comparison any other type comes before all ids.
      if (order === 'code_units' && typeof argument !== 'string') return operator.startsWith('$g') ? everything : [];
      return [comparison(operator, argument)];
    case '$beginsWith':
      return [order === 'code_units' ? idPrefixInterval(argument as string) : prefixInterval(argument as string)];
    case '$type':
      return Object.hasOwn(ofTypes, argument as string) ? [ofTypes[argument as string]!] : [];
    case '$regex':
      return [texts];
    case '$mod':
      return [numbers];
    case '$all':
    case '$size':
    case '$elemMatch':
    case '$allMatch':
      return [arrays];
    case '$keyMapMatch':
      return [objects];
    default:
      return everything;
  }
}

function comparison(operator: string, argument: unknown): FieldValueInterval {
  const isAbove = operator.startsWith('$g');
  if (isJsonPrimitive(argument)) {
    return isAbove ? { low: argument, high: undefined } : { low: null, high: argument };
  }
  if (isJsonObject(argument)) return isAbove ? objects : { low: null, high: undefined };
  return isAbove ? { low: firstArray, high: undefined } : { low: null, high: firstObject };
}

function idPrefixInterval(prefix: string): FieldValueInterval {
  let last = prefix.length - 1;
  while (prefix[last] === '\uffff') last -= 1;
  const high = last < 0 ? texts.high : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { low: prefix, high };
}

/** Characters beyond ASCII may combine with the next one and then sort elsewhere. */
function prefixInterval(prefix: string): FieldValueInterval {
  const [start] = asciiStart.exec(prefix) as unknown as readonly [string];
  if (start === '') return texts;
  // No ending such as U+FFFF would do, because a text can go on behind it.
  return { low: start, high: start.slice(0, -1) + characterAfter(start.at(-1)!) };
}

/** For an ASCII character. The collation has signs, then digits, then Latin letters whatever their case, then Greek ones. */
function characterAfter(character: string): string {
  if (/[0-8a-y]/i.test(character)) return String.fromCharCode(character.charCodeAt(0) + 1);
  if (character === '9') return 'a';
  return /z/i.test(character) ? '\u03b1' : '0';
}

function includedIn(list: readonly unknown[], order: CollationMode): FieldValueIntervals {
  if (list.length > pointsMax) return everything;
  const points = list.filter(isJsonPrimitive).map((value) => ({ low: value, high: value }));
  // An id is always a text.
  if (order === 'code_units') return mergeIntervals(points, order);
  return mergeIntervals([...points, arrays, ...(list.some(isJsonObject) ? [objects] : [])], order);
}

/** Sorts the fields of objects as stored documents have them. */
function asStored(value: unknown): unknown {
  return isJsonPrimitive(value) ? value : JSON.parse(canonicalJson(value, Number.POSITIVE_INFINITY));
}

function comparatorFor(order: CollationMode): (a: unknown, b: unknown) => number {
  if (order === 'collated') return compareCollated;
  return (a, b) =>
    typeof a === 'string' && typeof b === 'string' ? compareCodeUnits(a, b) : compareCollatedWithTieBreak(a, b);
}

function intersectIntervals(
  some: FieldValueIntervals,
  others: FieldValueIntervals,
  order: CollationMode,
): FieldValueIntervals {
  if (areIntervalsUnbounded(some)) return others;
  if (areIntervalsUnbounded(others)) return some;
  const compare = comparatorFor(order);
  const found: FieldValueInterval[] = [];
  for (let a = 0, b = 0; a < some.length && b < others.length;) {
    const one = some[a]!;
    const other = others[b]!;
    const low = compare(one.low, other.low) >= 0 ? one.low : other.low;
    const endsFirst = other.high === undefined || (one.high !== undefined && compare(one.high, other.high) <= 0);
    const { high } = endsFirst ? one : other;
    if (high === undefined || compare(low, high) <= 0) found.push({ low, high });
    if (endsFirst) a += 1;
    else b += 1;
  }
  return found;
}

function mergeIntervals(intervals: FieldValueIntervals, order: CollationMode): FieldValueIntervals {
  const compare = comparatorFor(order);
  const inOrder = withWholeTypes(intervals).toSorted((a, b) => compare(a.low, b.low));
  const found: FieldValueInterval[] = [];
  for (const interval of inOrder) {
    const before = found.at(-1);
    if (before === undefined || (before.high !== undefined && compare(before.high, interval.low) < 0)) {
      found.push(interval);
    } else if (before.high !== undefined && (interval.high === undefined || compare(before.high, interval.high) < 0)) {
      found[found.length - 1] = { low: before.low, high: interval.high };
    }
  }
  return found;
}

/** A single array or object is kept as it is. If there are other intervals, all values of its type are accepted. */
function withWholeTypes(intervals: FieldValueIntervals): FieldValueIntervals {
  if (intervals.length === 1) return intervals;
  return intervals.map((interval) => {
    if (!isPointInterval(interval) || isJsonPrimitive(interval.low)) return interval;
    return isJsonObject(interval.low) ? objects : arrays;
  });
}
