/**
 * Widens the selector that a device syncs for a database with the option `upgrade`, for open-device-database.ts.
 *
 * A node matches the stored document, and a view matches the upgraded one. So each condition also lets through the documents that
 * lack its field: `{"archived":false}` becomes `{"archived":{"$or":[{"$eq":false},{"$exists":false}]}}`.
 *
 * Left out: a stored value that `upgrade` changes or removes. Only a sync of all documents would find those.
 */

import { isJsonObject } from '../../../core/document/json/json-values.ts';

/** A node with the default limit could refuse more, although it takes the given selector. */
const operatorsMax = 4_000;

/** Takes and gives JSON. An invalid selector stays invalid, so that the node refuses it. */
export function selectorTextWithMissingFields(text: string): string {
  const widened = text && JSON.stringify(widen(JSON.parse(text), { isInField: false, negated: false }));
  return widened.split('"$').length > operatorsMax ? text : widened;
}

/** As in conditions.ts, a negation is carried down to the operators. */
interface WideningContext {
  readonly isInField: boolean;
  readonly negated: boolean;
}

function widen(condition: unknown, context: WideningContext): unknown {
  const entries = isJsonObject(condition) ? Object.entries(condition) : [];
  if (entries.length === 0) return context.isInField ? orMissing({ $eq: condition }, context) : condition;
  const parts = entries.map(([name, argument]) => widenEntry(name, argument, context));
  return parts.length > 1 ? { $and: parts } : parts[0];
}

function widenEntry(name: string, argument: unknown, context: WideningContext): object {
  const given = { [name]: argument };
  // Fields such as `_id` and `_deleted` are not the app's to add.
  if (!context.isInField && name.startsWith('_')) return given;
  if (!name.startsWith('$')) return { [name]: widen(argument, { ...context, isInField: true }) };
  const inner = name === '$not' || name === '$nor' ? { ...context, negated: !context.negated } : context;
  if (name === '$not') return isJsonObject(argument) ? { $not: widen(argument, inner) } : given;
  if (!['$and', '$or', '$nor'].includes(name)) return orMissing(given, context);
  return Array.isArray(argument) ? { [name]: argument.map((each) => widen(each, inner)) } : given;
}

function orMissing(operator: object, { negated }: WideningContext): object {
  return { [negated ? '$and' : '$or']: [operator, { $exists: negated }] };
}
