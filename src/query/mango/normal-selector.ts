/**
 * Normalises selectors to the form that CouchDB stores in indexes and shows in `_explain`. Every object has one member, and
 * negation is moved into the operators:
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

interface Place {
  /** Path in the form `author.name`. Empty for the document itself. */
  readonly field: string;
  readonly negated: boolean;
}

/**
 * @param selector one that compileSelector accepts
 * @throws TercetError `invalid_selector` for an operator without a field
 */
export function normalSelector(selector: JsonObject): JsonObject {
  return normalCondition(selector, { field: '', negated: false });
}

function normalCondition(condition: unknown, place: Place): JsonObject {
  if (!isJsonObject(condition)) return operation('$eq', condition, place);
  const names = Object.keys(condition);
  if (names.length === 0 && place.field === '') return place.negated ? nothing : {};
  if (names.length === 0) return operation('$eq', condition, place);
  const members = names.map((name) => normalMember(name, condition[name], place));
  if (members.length === 1) return members[0]!;
  return place.negated ? { $or: members } : { $and: members };
}

function normalMember(name: string, argument: unknown, place: Place): JsonObject {
  const { field, negated } = place;
  if (!name.startsWith('$')) {
    return normalCondition(argument, { ...place, field: field === '' ? name : `${field}.${name}` });
  }
  const each = (inside: Place) => (argument as readonly unknown[]).map((item) => normalCondition(item, inside));
  switch (name) {
    case '$and':
      return negated ? { $or: each(place) } : { $and: each(place) };
    case '$or':
      return negated ? { $and: each(place) } : { $or: each(place) };
    case '$nor':
      return negated ? { $or: each({ field, negated: false }) } : { $and: each({ field, negated: true }) };
    case '$not':
      return normalCondition(argument, { field, negated: !negated });
    default:
      return operation(name, argument, place);
  }
}

function operation(name: string, argument: unknown, { field, negated }: Place): JsonObject {
  if (field === '') throw failure('invalid_selector', 'One or more conditions is missing a field name.');
  if (!negated) return { [field]: { [name]: argument } };
  if (name === '$exists') return { [field]: { $exists: argument !== true } };
  const opposite = opposites[name];
  return { [field]: opposite === undefined ? { $not: { [name]: argument } } : { [opposite]: argument } };
}

/** A parsed normal selector. */
export type Condition =
  | { readonly kind: 'anything' }
  | { readonly kind: 'all' | 'any'; readonly of: readonly JsonObject[] }
  | {
      readonly kind: 'field';
      readonly field: string;
      readonly operator: string;
      readonly argument: unknown;
    };

export function conditionOf(normal: JsonObject): Condition {
  const [member] = Object.entries(normal);
  if (member === undefined) return { kind: 'anything' };
  const [name, inner] = member;
  if (name === '$and' || name === '$or') {
    return { kind: name === '$and' ? 'all' : 'any', of: inner as readonly JsonObject[] };
  }
  const [[operator, argument] = ['', undefined]] = Object.entries(inner as JsonObject);
  return { kind: 'field', field: name, operator, argument };
}

/** The conditions that must all hold. */
export function conjunction(normal: JsonObject): readonly JsonObject[] {
  const condition = conditionOf(normal);
  return condition.kind === 'all' ? condition.of.flatMap(conjunction) : [normal];
}

/** All fields that a selector reads. */
export function fieldsOf(normal: JsonObject): readonly string[] {
  const condition = conditionOf(normal);
  switch (condition.kind) {
    case 'anything':
      return [];
    case 'field':
      return [condition.field];
    default:
      return [...new Set(condition.of.flatMap(fieldsOf))];
  }
}

/** Whether only documents with this field can match. */
export function requiresField(normal: JsonObject, field: string): boolean {
  const condition = conditionOf(normal);
  switch (condition.kind) {
    case 'anything':
      return false;
    case 'all':
      return condition.of.some((part) => requiresField(part, field));
    case 'any':
      return condition.of.length > 0 && condition.of.every((part) => requiresField(part, field));
    case 'field':
      return condition.field === field && !(condition.operator === '$exists' && condition.argument === false);
  }
}
