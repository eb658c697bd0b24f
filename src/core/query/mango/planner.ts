/**
 * The query planner of Mango's `_find` and `_explain`: chooses an index and the key ranges to scan.
 *
 *     {"year":{"$gt":2000}}                with an index of year      the index from 2000 on
 *     {"year":{"$in":[1999,2001]}}         with an index of year      two keys of it, not all between them
 *     {"$or":[{"year":1999},{"tag":"a"}]}  with an index of each      both, joined by id
 *     {"pages":{"$ne":3}}                  without one                all documents
 *
 * The rules for choosing an index are CouchDB's, so that results come in the same order. Among equals the index with the
 * narrower ranges wins. A plan may find too many documents but never too few, because each one is compared with the selector
 * again.
 *
 * 1. An index lacks the documents that lack one of its fields. So it serves only selectors and sorts that need all of them.
 * 2. An index with a filter is used only for queries that name it.
 */

import type { JsonObject } from '../../document/json/json-values.ts';
import {
  areIntervalsUnbounded,
  type FieldValueIntervals,
  isPointInterval,
  selectorIntervalsForField,
} from './intervals.ts';
import { buildIndexKeyRanges, type IndexKeyRange } from './key-ranges.ts';
import {
  fieldsReadBySelector,
  selectorConjuncts,
  selectorRequiresField,
  selectorRootConditionOf,
} from './normal-selector.ts';

export interface MangoIndex {
  /** `_design/…` */
  readonly design: string;
  readonly name: string;
  readonly fields: readonly string[];
  /** A normal selector. Undefined: the index has all documents that have its fields. */
  readonly filter: JsonObject | undefined;
  /** Reads the copy of the index that sorts `_id` like other texts, as views and releases before 0.6.0 do. */
  readonly collatesIds?: boolean;
}

/** The position of the field that an index sorts by code units, as selectors compare ids. Undefined: all fields are collated. */
export function idPlaceInIndex({ collatesIds, fields }: MangoIndex): number | undefined {
  return collatesIds || !fields.includes('_id') ? undefined : fields.indexOf('_id');
}

/** Names an index, or all indexes of a design document. */
export interface MangoIndexName {
  readonly design: string;
  readonly name?: string | undefined;
}

export interface QueryPlannerInput {
  /** In the form that normalizeSelector returns. */
  readonly selector: JsonObject;
  /** All fields have the same direction. */
  readonly sort: readonly string[];
  readonly descending: boolean;
  readonly useIndex: MangoIndexName | undefined;
}

export interface IndexScan {
  readonly index: MangoIndex;
  readonly ranges: readonly IndexKeyRange[];
}

export type QueryPlan =
  /** No document can match. */
  | { readonly kind: 'nothing' }
  | ({ readonly kind: 'index' } & IndexScan)
  /** Read documents by id, in these intervals. */
  | { readonly kind: 'documents'; readonly ids: FieldValueIntervals }
  /** All documents that any of the scans finds, by id. */
  | { readonly kind: 'union'; readonly scans: readonly IndexScan[] };

/** The reason why an index cannot be used for a query, in CouchDB's words. */
export type IndexUnusableReason = 'is_partial' | 'field_mismatch' | 'sort_order_mismatch';

/** Undefined: no index has the requested order. */
export function planQuery(query: QueryPlannerInput, indexes: readonly MangoIndex[]): QueryPlan | undefined {
  const { selector, sort, useIndex } = query;
  const ids = selectorIntervalsForField(selector, '_id', 'code_units');
  if (asksForNothing(selector) || ids.length === 0) return { kind: 'nothing' };
  const isByIdAnyway = sort.every((field) => field === '_id');
  // Documents with known ids are read directly.
  if (isByIdAnyway && useIndex === undefined && ids.every(isPointInterval)) return { kind: 'documents', ids };
  const fit = indexes.filter((index) => indexUnusableReasonOf(query, index) === undefined);
  const named = fit.filter((index) => matchesIndexName(index, useIndex));
  const [chosen] = rankCandidateIndexes(selector, named.length > 0 ? named : fit);
  if (chosen !== undefined) return scanOrNothing(chosen);
  if (!isByIdAnyway) return undefined;
  const scans = areIntervalsUnbounded(ids) ? unionOf(selector, indexes) : undefined;
  return scans === undefined ? { kind: 'documents', ids } : { kind: 'union', scans };
}

export function matchesIndexName({ design, name }: MangoIndex, indexName: MangoIndexName | undefined): boolean {
  return (
    indexName !== undefined && design === indexName.design && (indexName.name === undefined || name === indexName.name)
  );
}

export function indexUnusableReasonOf(
  { selector, sort, useIndex }: QueryPlannerInput,
  index: MangoIndex,
): IndexUnusableReason | undefined {
  if (index.filter !== undefined && !matchesIndexName(index, useIndex)) return 'is_partial';
  const hasAll = index.fields.every(
    (field) => sort.includes(field) || field === '_id' || field === '_rev' || selectorRequiresField(selector, field),
  );
  if (!hasAll) return 'field_mismatch';
  return isInOrder(selector, index.fields, sort) ? undefined : 'sort_order_mismatch';
}

/** A field that has only one value in the results does not affect their order. */
function isInOrder(selector: JsonObject, fields: readonly string[], sort: readonly string[]): boolean {
  const [first, ...others] = fields;
  if (sort.length === 0) return true;
  if (first === undefined) return false;
  if (first === sort[0]) return sort.every((field, at) => fields[at] === field);
  return fieldsWithOperator(selector, ['$eq']).includes(first) && isInOrder(selector, others, sort);
}

/** The fields of the conditions that must all hold and have one of these operators. */
function fieldsWithOperator(selector: JsonObject, operators: readonly string[]): readonly string[] {
  return selectorConjuncts(selector).flatMap((part) => {
    const condition = selectorRootConditionOf(part);
    return condition.kind === 'field' && operators.includes(condition.operator) ? [condition.field] : [];
  });
}

/** In CouchDB a selector that is only an empty list matches nothing. */
function asksForNothing(selector: JsonObject): boolean {
  const condition = selectorRootConditionOf(selector);
  return (condition.kind === 'all' || condition.kind === 'any') && condition.of.length === 0;
}

/** The fields that CouchDB considers when it chooses an index. */
export function indexableSelectorFields(selector: JsonObject): readonly string[] {
  return [...new Set(fieldsWithOperator(selector, ['$lt', '$lte', '$eq', '$gt', '$gte', '$beginsWith', '$exists']))];
}

/** Each alternative is planned like a separate query, so their number is limited. */
const alternativesMax = 100;

interface Candidate extends IndexScan {
  /** Number of the index's fields that CouchDB would use. */
  readonly used: number;
  /** Number of leading fields with limits on their values. */
  readonly bounded: number;
}

/** The best index comes first. */
export function rankCandidateIndexes(selector: JsonObject, indexes: readonly MangoIndex[]): readonly Candidate[] {
  const indexable = indexableSelectorFields(selector);
  const candidates = indexes.map((index) => {
    const idPlace = idPlaceInIndex(index);
    const intervals = index.fields.map((field, at) =>
      selectorIntervalsForField(selector, field, at === idPlace ? 'code_units' : 'collated'),
    );
    const used = lengthWhile(index.fields, (field) => indexable.includes(field));
    return {
      index,
      used,
      bounded: lengthWhile(intervals, (each) => !areIntervalsUnbounded(each)),
      ranges: buildIndexKeyRanges(intervals),
    };
  });
  return candidates.toSorted(
    (a, b) =>
      b.used - a.used ||
      b.bounded - a.bounded ||
      a.index.fields.length - b.index.fields.length ||
      byName(a.index, b.index),
  );
}

function byName(a: MangoIndex, b: MangoIndex): number {
  return a.design < b.design ? -1 : a.design > b.design ? 1 : a.name < b.name ? -1 : 1;
}

function lengthWhile<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  const end = items.findIndex((item) => !holds(item));
  return end < 0 ? items.length : end;
}

function scanOrNothing({ index, ranges }: IndexScan): QueryPlan {
  return ranges.length === 0 ? { kind: 'nothing' } : { kind: 'index', index, ranges };
}

/** Undefined: one of the alternatives would need all documents anyway. */
function unionOf(selector: JsonObject, indexes: readonly MangoIndex[]): readonly IndexScan[] | undefined {
  const parts = selectorConjuncts(selector);
  for (const part of parts) {
    const condition = selectorRootConditionOf(part);
    if (condition.kind !== 'any' || condition.of.length > alternativesMax) continue;
    const others = parts.filter((other) => other !== part);
    const scans = condition.of.map((side) => boundedScan({ $and: [side, ...others] }, indexes));
    if (scans.length > 0 && scans.every((scan) => scan !== undefined)) return scans;
  }
  return undefined;
}

function boundedScan(selector: JsonObject, indexes: readonly MangoIndex[]): IndexScan | undefined {
  const query = { selector, sort: [], descending: false, useIndex: undefined };
  const fit = indexes.filter((index) => indexUnusableReasonOf(query, index) === undefined);
  const [best] = rankCandidateIndexes(selector, fit).toSorted((a, b) => b.bounded - a.bounded);
  return best === undefined || best.bounded === 0 ? undefined : { index: best.index, ranges: best.ranges };
}

/** The fields of each index that would help: several if each alternative needs its own, none if no index helps. */
export function suggestIndexFieldsForQuery({
  selector,
  sort,
}: Pick<QueryPlannerInput, 'selector' | 'sort'>): readonly (readonly string[])[] {
  const constant = fieldsWithOperator(selector, ['$eq']).filter((field) => !sort.includes(field));
  const isRanged = ([field, parts]: readonly [string, readonly JsonObject[]]) =>
    !constant.includes(field) &&
    selectorRequiresField({ $and: parts }, field) &&
    !areIntervalsUnbounded(selectorIntervalsForField({ $and: parts }, field, 'collated'));
  const ranged = [...partsByField(selector)].find(isRanged);
  const behind = sort.length > 0 ? sort : ranged === undefined ? [] : [ranged[0]];
  const fields = [...new Set([...constant, ...behind])].filter((field) => field !== '_id');
  if (fields.length > 0) return [fields];
  const alternatives = selectorConjuncts(selector)
    .map(selectorRootConditionOf)
    .find(({ kind }) => kind === 'any');
  if (alternatives?.kind !== 'any') return [];
  const each = alternatives.of.map((side) => suggestIndexFieldsForQuery({ selector: side, sort }));
  return each.some((found) => found.length === 0) ? [] : each.flat();
}

/** For each field the conditions that read it, so that checking one field does not go through all others. */
function partsByField(selector: JsonObject): ReadonlyMap<string, readonly JsonObject[]> {
  const byField = new Map<string, JsonObject[]>();
  for (const part of selectorConjuncts(selector)) {
    for (const field of fieldsReadBySelector(part)) {
      const parts = byField.get(field) ?? [];
      parts.push(part);
      byField.set(field, parts);
    }
  }
  return byField;
}
