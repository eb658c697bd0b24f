/**
 * Normalizes Mango selectors for the query planner, to the form that CouchDB stores in indexes and shows in `_explain`.
 * Every object has one field, and negation is moved into the operators:
 *
 *     {"author":{"name":"Ann"},"$not":{"year":{"$lt":2000}}}
 *     {"$and":[{"author.name":{"$eq":"Ann"}},{"year":{"$gte":2000}}]}
 */

import { isJsonObject, type JsonObject } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';

/** Pairs of operators that are each other's negation if the field exists. */
const opposites: Readonly<Record<string, string>> = {
  $eq: '$ne',
  $ne: '$eq',
  $in: '$nin',
  $nin: '$in',
  $lt: '$gte',
  $gte: '$lt',
  $gt: '$lte',
  $lte: '$gt',
};

/** Matches no document, since every document has an id. */
const nothing: JsonObject = { _id: { $exists: false } };

interface FieldContext {
  /** Path in the form `author.name`. Empty for the document itself. */
  readonly field: string;
  readonly negated: boolean;
}

/**
 * @param selector one that compileSelector accepts
 * @throws TercetError `invalid_selector` for an operator without a field
 */
export function normalizeSelector(selector: JsonObject): JsonObject {
  return normalizeCondition(selector, { field: '', negated: false });
}

function normalizeCondition(condition: unknown, context: FieldContext): JsonObject {
  if (!isJsonObject(condition)) return operation('$eq', condition, context);
  const names = Object.keys(condition);
  if (names.length === 0 && context.field === '') return context.negated ? nothing : {};
  if (names.length === 0) return operation('$eq', condition, context);
  const parts = names.map((name) => normalizeField(name, condition[name], context));
  if (parts.length === 1) return parts[0]!;
  return context.negated ? { $or: parts } : { $and: parts };
}

function normalizeField(name: string, argument: unknown, context: FieldContext): JsonObject {
  const { field, negated } = context;
  if (!name.startsWith('$')) {
    return normalizeCondition(argument, { ...context, field: field === '' ? name : `${field}.${name}` });
  }
  const each = (inside: FieldContext) =>
    (argument as readonly unknown[]).map((item) => normalizeCondition(item, inside));
  switch (name) {
    case '$and':
      return negated ? { $or: each(context) } : { $and: each(context) };
    case '$or':
      return negated ? { $and: each(context) } : { $or: each(context) };
    case '$nor':
      return negated ? { $or: each({ field, negated: false }) } : { $and: each({ field, negated: true }) };
    case '$not':
      return normalizeCondition(argument, { field, negated: !negated });
    default:
      return operation(name, argument, context);
  }
}

function operation(name: string, argument: unknown, { field, negated }: FieldContext): JsonObject {
  if (field === '') throw failure('invalid_selector', 'One or more conditions is missing a field name.');
  if (!negated) return { [field]: { [name]: argument } };
  if (name === '$exists') return { [field]: { $exists: argument !== true } };
  const opposite = opposites[name];
  return { [field]: opposite === undefined ? { $not: { [name]: argument } } : { [opposite]: argument } };
}

export type SelectorCondition =
  | { readonly kind: 'anything' }
  | { readonly kind: 'all' | 'any'; readonly of: readonly JsonObject[] }
  | { readonly kind: 'field'; readonly field: string; readonly operator: string; readonly argument: unknown };

export function selectorRootConditionOf(normal: JsonObject): SelectorCondition {
  const [entry] = Object.entries(normal);
  if (entry === undefined) return { kind: 'anything' };
  const [name, inner] = entry;
  if (name === '$and' || name === '$or') {
    return { kind: name === '$and' ? 'all' : 'any', of: inner as readonly JsonObject[] };
  }
  const [[operator, argument] = ['', undefined]] = Object.entries(inner as JsonObject);
  return { kind: 'field', field: name, operator, argument };
}

/** The conditions that must all hold. */
export function selectorConjuncts(normal: JsonObject): readonly JsonObject[] {
  const condition = selectorRootConditionOf(normal);
  return condition.kind === 'all' ? condition.of.flatMap(selectorConjuncts) : [normal];
}

export function fieldsReadBySelector(normal: JsonObject): readonly string[] {
  const condition = selectorRootConditionOf(normal);
  switch (condition.kind) {
    case 'anything':
      return [];
    case 'field':
      return [condition.field];
    default:
      return [...new Set(condition.of.flatMap(fieldsReadBySelector))];
  }
}

/** Whether only documents with this field can match. */
export function selectorRequiresField(normal: JsonObject, field: string): boolean {
  const condition = selectorRootConditionOf(normal);
  switch (condition.kind) {
    case 'anything':
      return false;
    case 'all':
      return condition.of.some((part) => selectorRequiresField(part, field));
    case 'any':
      return condition.of.length > 0 && condition.of.every((part) => selectorRequiresField(part, field));
    case 'field':
      return condition.field === field && !(condition.operator === '$exists' && condition.argument === false);
  }
}
