/** The Mango operators that test one value (`$eq`, `$in`, `$mod` and others), for the selector compiler. */

import { failure, type TercetError } from '../errors/errors.ts';
import { compareCodeUnits } from './code-units.ts';
import { createCollatedSetLookup } from './collated-set.ts';
import { type CollationMode, compareCollated, compareCollatedWithTieBreak } from './collation.ts';

/** Called only for fields that exist. */
export type FieldValueMatcher = (value: unknown) => boolean;

/**
 * Compiles an operator with its argument. Undefined: there is no such operator.
 * @param order `code_units` for document ids, which the store keeps in that order
 * @throws TercetError `bad_arg`
 */
export function compileSelectorValueOperator(
  name: string,
  argument: unknown,
  order: CollationMode,
): FieldValueMatcher | undefined {
  const compare = order === 'collated' ? compareCollated : compareIds;
  switch (name) {
    case '$eq':
      return (value) => compare(value, argument) === 0;
    case '$ne':
      return (value) => compare(value, argument) !== 0;
    case '$lt':
      return (value) => compare(value, argument) < 0;
    case '$lte':
      return (value) => compare(value, argument) <= 0;
    case '$gt':
      return (value) => compare(value, argument) > 0;
    case '$gte':
      return (value) => compare(value, argument) >= 0;
    case '$in':
      return includedIn(listArgument(name, argument), order);
    case '$nin': {
      const isIncluded = includedIn(listArgument(name, argument), order);
      return (value) => !isIncluded(value);
    }
    case '$all':
      return containingAll(listArgument(name, argument));
    case '$type':
      if (typeof argument !== 'string') throw badOperatorArgumentError(name, argument);
      return (value) => typeOf(value) === argument;
    case '$size':
      if (!Number.isSafeInteger(argument) || (argument as number) < 0) throw badOperatorArgumentError(name, argument);
      return (value) => Array.isArray(value) && value.length === argument;
    case '$mod':
      return remainder(argument);
    case '$beginsWith': {
      if (typeof argument !== 'string') throw failure('invalid_operator', `Invalid operator: ${name} needs a text`);
      return (value) => typeof value === 'string' && value.startsWith(argument);
    }
    default:
      return undefined;
  }
}

export function badOperatorArgumentError(name: string, argument: unknown): TercetError {
  return failure('bad_arg', `Bad argument for operator ${name}: ${JSON.stringify(argument).slice(0, 200)}`);
}

/** In this comparison any other type comes before all ids. */
function compareIds(id: unknown, other: unknown): number {
  return typeof id === 'string' && typeof other === 'string' ? compareCodeUnits(id, other) : 1;
}

/** For an array, one of its elements has to be in the list. */
function includedIn(list: readonly unknown[], order: CollationMode): FieldValueMatcher {
  const isIncluded = order === 'collated' ? createCollatedSetLookup(list) : exactSet(list);
  return (value) => (Array.isArray(value) ? value.some(isIncluded) : isIncluded(value));
}

function exactSet(list: readonly unknown[]): FieldValueMatcher {
  const items = new Set(list);
  return (value) => items.has(value);
}

/** `[[1,2]]` also matches a value that is `[1,2]` itself. As in CouchDB, this operator alone compares texts exactly. */
function containingAll(list: readonly unknown[]): FieldValueMatcher {
  const whole = list.length === 1 && Array.isArray(list[0]) ? list[0] : undefined;
  return (value) => {
    if (!Array.isArray(value) || list.length === 0) return false;
    if (whole !== undefined && compareCollatedWithTieBreak(value, whole) === 0) return true;
    return list.every((item) => value.some((element) => compareCollatedWithTieBreak(element, item) === 0));
  };
}

function remainder(argument: unknown): FieldValueMatcher {
  const [divisor, rest] = Array.isArray(argument) && argument.length === 2 ? (argument as unknown[]) : [];
  if (!Number.isSafeInteger(divisor) || !Number.isSafeInteger(rest) || divisor === 0) {
    throw badOperatorArgumentError('$mod', argument);
  }
  return (value) => Number.isSafeInteger(value) && (value as number) % (divisor as number) === rest;
}

function listArgument(name: string, argument: unknown): readonly unknown[] {
  if (!Array.isArray(argument)) throw badOperatorArgumentError(name, argument);
  return argument;
}

function typeOf(value: unknown): string {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}
