/**
 * Compiles a Mango selector, such as `{"year":{"$gt":2000}}`, into a function that tests a document. Nodes call it
 * through selector.ts, and devices for their local queries.
 *
 * Two rules of CouchDB shape that function:
 *
 * - A field that is missing matches nothing but `{"$exists":false}`, under `$not` as well: `{"$not":{"a":1}}` finds the
 *   documents whose `a` is something else, not those without `a`. So negation is carried down to the operators.
 * - An object without operators goes a level down: `{"a":{"b":1}}` is `{"a.b":1}`.
 *
 * Left out: `$text`, which needs a text index. The operators themselves are in selector-operators.ts.
 */

import { parseFieldPath, valueAtFieldPath } from '../document/json/field-paths.ts';
import { isJsonObject } from '../document/json/json-values.ts';
import { failure } from '../errors/errors.ts';
import {
  badOperatorArgumentError,
  compileSelectorValueOperator,
  type FieldValueMatcher,
} from './selector-operators.ts';

export type DocumentMatcher = (document: unknown) => boolean;

/** The field that a condition tests, and whether the condition is negated. */
interface ConditionContext {
  readonly path: readonly string[];
  readonly negated: boolean;
  /** A node counts the steps of a pattern, and a device caches them. */
  readonly compileRegex: (pattern: string) => (text: string) => boolean;
}

export function compileSelectorCondition(condition: unknown, context: ConditionContext): DocumentMatcher {
  if (!isJsonObject(condition)) return compileOperator('$eq', condition, context);
  const names = Object.keys(condition);
  if (names.length === 0) {
    return context.path.length === 0 ? () => !context.negated : compileOperator('$eq', condition, context);
  }
  return combineMatchers(
    names.map((name) => compileField(name, condition[name], context)),
    context.negated ? 'any' : 'all',
  );
}

function compileField(name: string, argument: unknown, context: ConditionContext): DocumentMatcher {
  if (!name.startsWith('$'))
    return compileSelectorCondition(argument, { ...context, path: [...context.path, ...parseFieldPath(name)] });
  switch (name) {
    case '$and':
      return compileEach(name, argument, context, context.negated ? 'any' : 'all');
    case '$or':
      return compileEach(name, argument, context, context.negated ? 'all' : 'any');
    case '$nor':
      return compileEach(name, argument, { ...context, negated: !context.negated }, context.negated ? 'any' : 'all');
    case '$not':
      if (!isJsonObject(argument)) throw badOperatorArgumentError(name, argument);
      return compileSelectorCondition(argument, { ...context, negated: !context.negated });
    default:
      return compileOperator(name, argument, context);
  }
}

function compileEach(name: string, argument: unknown, context: ConditionContext, mode: 'all' | 'any'): DocumentMatcher {
  if (!Array.isArray(argument)) throw badOperatorArgumentError(name, argument);
  const matchers = argument.map((condition: unknown) => compileSelectorCondition(condition, context));
  // As in CouchDB, an empty list of conditions holds.
  return matchers.length === 0 ? () => true : combineMatchers(matchers, mode);
}

function combineMatchers(matchers: readonly DocumentMatcher[], mode: 'all' | 'any'): DocumentMatcher {
  if (matchers.length === 1) return matchers[0]!;
  return mode === 'all'
    ? (document) => matchers.every((matches) => matches(document))
    : (document) => matchers.some((matches) => matches(document));
}

function compileOperator(name: string, argument: unknown, context: ConditionContext): DocumentMatcher {
  const { path, negated } = context;
  if (name === '$exists') {
    if (typeof argument !== 'boolean') throw badOperatorArgumentError(name, argument);
    if (argument === negated) return (document) => isMissing(document, path);
    return (document) => valueAtFieldPath(document, path) !== undefined;
  }
  const isId = path.length === 1 && path[0] === '_id';
  const holds =
    quantifier(name, argument, context) ??
    pattern(name, argument, context) ??
    compileSelectorValueOperator(name, argument, isId ? 'code_units' : 'collated');
  if (holds === undefined) throw failure('invalid_operator', `Invalid operator: ${name}`);
  return (document) => {
    const value = valueAtFieldPath(document, path);
    return value !== undefined && holds(value) !== negated;
  };
}

/** As in CouchDB, only an object can lack a field: `a.b` is neither present nor missing where `a` is null, a text or a list. */
function isMissing(document: unknown, path: readonly string[]): boolean {
  let value = document;
  for (const part of path) {
    const inner = valueAtFieldPath(value, [part]);
    if (inner === undefined) return isJsonObject(value);
    value = inner;
  }
  return false;
}

/** Operators whose argument is a selector for the elements of the value. */
function quantifier(name: string, argument: unknown, context: ConditionContext): FieldValueMatcher | undefined {
  if (name !== '$elemMatch' && name !== '$allMatch' && name !== '$keyMapMatch') return undefined;
  if (!isJsonObject(argument)) throw badOperatorArgumentError(name, argument);
  const matches = compileSelectorCondition(argument, { ...context, path: [], negated: false });
  switch (name) {
    case '$elemMatch':
      return (value) => Array.isArray(value) && value.some(matches);
    case '$allMatch':
      return (value) => Array.isArray(value) && value.length > 0 && value.every(matches);
    case '$keyMapMatch':
      return (value) => isJsonObject(value) && Object.keys(value).some(matches);
  }
}

function pattern(name: string, argument: unknown, { compileRegex }: ConditionContext): FieldValueMatcher | undefined {
  if (name !== '$regex') return undefined;
  if (typeof argument !== 'string') throw badOperatorArgumentError(name, argument);
  const matches = compileRegex(argument);
  return (value) => typeof value === 'string' && matches(value);
}
