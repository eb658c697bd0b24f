/**
 * Chooses the index that a query on a device needs, and the ranges of it to read, for device/database/query-search.ts. A node picks
 * among the indexes that exist. A device makes the best one:
 *
 *     {type: 'card', col: {$in: ['a', 'b']}}, sorted by order      index    type, col, order, _id
 *                                                                  ranges   ['card', 'a'], ['card', 'b'], ['card', any array]
 *
 * Its fields are those with one value, then one with a list of values or a range, then the order. Invariants:
 * 1. Ranges may have too many rows, but never too few. Each row is compared with the selector again.
 * 2. An index leaves out the documents that lack one of its fields. So it has only fields that the selector or the order requires.
 */

import { parseFieldPath, valueAtFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonPrimitive, type JsonObject } from '../../../core/document/json/json-values.ts';
import { compareCodeUnits } from '../../../core/query/code-units.ts';
import { compareCollated } from '../../../core/query/collation.ts';
import {
  areIntervalsUnbounded,
  type FieldValueInterval,
  type FieldValueIntervals,
  isPointInterval,
  selectorIntervalsForField,
} from '../../../core/query/mango/intervals.ts';
import { buildIndexKeyRanges, type IndexKeyRange } from '../../../core/query/mango/key-ranges.ts';
import { fieldsReadBySelector } from '../../../core/query/mango/normal-selector.ts';

export interface DeviceSortField {
  readonly name: string;
  readonly path: readonly string[];
  /** -1 for descending. */
  readonly sign: number;
}

export type DeviceQueryPlan =
  | { readonly kind: 'ids'; readonly ids: readonly string[] }
  | {
      readonly kind: 'index';
      /** Has the fewest rows. */
      readonly narrow: DeviceIndexRead;
      /** Has the order of the query, if `narrow` may lack it. With a limit, it is the better one for a wide range. */
      readonly ordered: DeviceIndexRead | undefined;
    };

export interface DeviceIndexRead {
  /** The fields with one value. An index may have them in any order, before the others. */
  readonly equal: readonly DeviceSortField[];
  readonly others: readonly DeviceSortField[];
  /** The query wants the rows of a range from its end. */
  readonly isReversed: boolean;
  /** @param fields those of the index */
  rangesOf(fields: readonly DeviceSortField[]): readonly DeviceIndexRange[];
}

export interface DeviceIndexRange extends IndexKeyRange {
  /** Its rows are in the order of the query, so a reader can stop when it has enough. */
  readonly isOrdered: boolean;
}

/** The order of a query, which ends with the id. @throws TercetError `bad_request` */
export function deviceSortFieldsOf(sort: readonly (string | object)[]): readonly DeviceSortField[] {
  const named = sort.flatMap((field): [string, unknown][] =>
    typeof field === 'string' ? [[field, 'asc']] : Object.entries(field),
  );
  return [...named, ['_id', named.at(-1)?.[1]] as const].map(([name, direction]) =>
    fieldOf(name, direction === 'desc' ? -1 : 1),
  );
}

/** The fields of the index for an order. It serves the opposite order too, so its first field ascends. */
export function deviceIndexFieldsOf(order: readonly DeviceSortField[]): readonly DeviceSortField[] {
  return order
    .slice(0, order.findIndex(({ name }) => name === '_id') + 1)
    .map((field) => ({ ...field, sign: field.sign * order[0]!.sign }));
}

/** @param selector in its normal form */
export function planDeviceQuery(selector: JsonObject, order: readonly DeviceSortField[]): DeviceQueryPlan {
  const intervalsOf = (name: string) =>
    selectorIntervalsForField(selector, name, name === '_id' ? 'code_units' : 'collated');
  const bounded = new Map(
    fieldsReadBySelector(selector)
      .map((name) => [name, intervalsOf(name)] as const)
      .filter(([, intervals]) => !areIntervalsUnbounded(intervals)),
  );
  if ([...bounded.values()].some(({ length }) => length === 0)) return { kind: 'ids', ids: [] };
  const ids = bounded.get('_id');
  if (ids?.every(isPointInterval))
    return { kind: 'ids', ids: ids.map(({ low }) => low).filter((id) => typeof id === 'string') };

  const namesWith = (fits: (intervals: FieldValueIntervals) => boolean) =>
    [...bounded.keys()].filter((name) => fits(bounded.get(name)!));
  const equal = namesWith((intervals) => intervals.length === 1 && isPointInterval(intervals[0]!));
  const varying = order.filter(({ name }) => !equal.includes(name));
  const sorted = deviceIndexFieldsOf(varying);
  const first = sorted[0]!.name;
  const narrow = namesWith((intervals) => !intervals.every(isWholeTypes)).filter((name) => !equal.includes(name));
  const listed = narrow.find((name) => bounded.get(name)!.some(isPointInterval));
  /** @param fixed so many fields come before those of the order. Undefined: the index has another order. */
  const readOf = (others: readonly DeviceSortField[], fixed?: number): DeviceIndexRead => ({
    equal: equal.map((name) => fieldOf(name)),
    others,
    isReversed: varying[0]!.sign < 0,
    rangesOf: (fields) =>
      // Only the fields up to the first one of the order are sure to ascend.
      buildIndexKeyRanges(fields.slice(0, (fixed ?? equal.length) + 1).map(({ name }) => intervalsOf(name))).map(
        ({ high, low }) => ({ high, low, isOrdered: fixed !== undefined && isPrefixEqual(low, high, fixed) }),
      ),
  });
  const ordered = readOf(sorted, equal.length);
  const chosen = listed ?? (narrow.includes(first) ? first : narrow[0]) ?? first;
  if (chosen === first) return { kind: 'index', narrow: ordered, ordered: undefined };
  if (listed) return { kind: 'index', narrow: readOf([fieldOf(listed), ...sorted], equal.length + 1), ordered };
  return { kind: 'index', narrow: readOf(deviceIndexFieldsOf([fieldOf(chosen), fieldOf('_id')])), ordered };
}

/** Compares the fields of two documents that have them all. */
export function compareByDeviceSortFields(fields: readonly DeviceSortField[], a: JsonObject, b: JsonObject): number {
  for (const field of fields) {
    const order = compareValues(field, sortValueOf(a, field), sortValueOf(b, field));
    if (order !== 0) return order;
  }
  return 0;
}

/** Compares a document with the values of the first fields: an end of a range, or a bookmark. */
export function compareWithDeviceSortKey(
  fields: readonly DeviceSortField[],
  document: JsonObject,
  key: readonly unknown[],
): number {
  for (let at = 0; at < key.length && at < fields.length; at++) {
    const order = compareValues(fields[at]!, sortValueOf(document, fields[at]!), key[at]);
    if (order !== 0) return order;
  }
  return 0;
}

export function hasDeviceSortFields(fields: readonly DeviceSortField[], document: JsonObject): boolean {
  return fields.every(({ path }) => valueAtFieldPath(document, path) !== undefined);
}

function fieldOf(name: string, sign = 1): DeviceSortField {
  return { name, path: parseFieldPath(name), sign };
}

/** A sort spends its time here. The document has the field, so a plain name needs no checks. */
function sortValueOf(document: JsonObject, { path }: DeviceSortField): unknown {
  return path.length === 1 ? document[path[0]!] : valueAtFieldPath(document, path);
}

function compareValues({ name, sign }: DeviceSortField, a: unknown, b: unknown): number {
  if (a === b) return 0;
  if (name === '_id' && typeof b === 'string') return sign * compareCodeUnits(a as string, b);
  // An `upgrade` may compute NaN, which would spoil the order of the other rows. It comes before all numbers.
  return sign * (compareCollated(a, b) || Number(Number.isNaN(b)) - Number(Number.isNaN(a)));
}

/** Such as all texts for a `$regex`, or all arrays for an `$elemMatch`. An index would leave out too little. */
function isWholeTypes(interval: FieldValueInterval): boolean {
  const isBorder = (end: unknown) => end === undefined || end === null || end === true || end === '';
  return (
    !isPointInterval(interval) && [interval.low, interval.high].every((end) => isBorder(end) || !isJsonPrimitive(end))
  );
}

function isPrefixEqual(low: readonly unknown[], high: readonly unknown[], length: number): boolean {
  return high.length >= length && high.slice(0, length).every((value, at) => value === low[at]);
}
