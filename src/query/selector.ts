/** Compiles the Mango selector of a client, within the limits of a node. conditions.ts says what a selector means. */

import { limits } from '../config.ts';
import { withPlainNumbers } from '../document/exact-number.ts';
import { isJsonObject, isPlainValue, isWithinDepth } from '../document/json-values.ts';
import { badRequest } from '../errors.ts';
import { compileCondition, type Matcher } from './conditions.ts';
import { compileRegex } from './regex.ts';

const selectorDepthMax = 64;

/**
 * @throws TercetError `bad_request` when the selector is not an object, `invalid_operator`, `bad_arg`
 */
export function compileSelector(selector: unknown): Matcher {
  if (!isJsonObject(selector)) throw badRequest('Selector error: expected a JSON object');
  if (!isWithinDepth(selector, selectorDepthMax)) {
    throw badRequest(`Selector error: nested deeper than ${selectorDepthMax}`);
  }
  if (countConditions(selector) > limits.selectorConditionsMax) {
    throw badRequest(`Selector error: more than ${limits.selectorConditionsMax} conditions`);
  }
  // Documents are parsed by JavaScript, which rounds long numbers, so the selector's numbers are rounded too.
  return compileCondition(withPlainNumbers(selector), { path: [], negated: false, compileRegex });
}

/** Counts the comparisons that a document may need. Plain values of `$in` and `$nin` do not count, because a set finds them. */
function countConditions(value: unknown): number {
  if (Array.isArray(value)) return value.reduce((sum: number, item) => sum + countConditions(item), 1);
  if (!isJsonObject(value)) return 1;
  let count = 1;
  for (const name of Object.keys(value)) {
    const argument = value[name];
    const isLookup = (name === '$in' || name === '$nin') && Array.isArray(argument);
    count += countConditions(isLookup ? argument.filter((item) => !isPlainValue(item)) : argument);
  }
  return count;
}
