/** Checks a value whose fields replace all fields of a document. One without fields, as from `(task) => (task.tags = [])`, would empty it. */

import { invalidCallError } from '../client-errors.ts';
import { checkSpreadIsJson, type JsonStrictness } from './json-checks.ts';

/** @param source names the value in the message @throws RequestError 400 */
export function checkIsDocument(value: unknown, source: string): void {
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  if (kind === 'Object') return;
  // A class may have a `Symbol.toStringTag` of its own.
  const hasFields = typeof value === 'object' && kind !== 'Array' && Object.keys(value ?? {}).length > 0;
  if (!hasFields) throw invalidCallError(`${source} must be a document, and not this ${kind}.`);
}

/** Undefined when the document stays, as for `null` or `now.left > 0 && {…}`. @throws RequestError 400, SchemaError */
export function changedFieldsOf<Body>(returned: Body | undefined, strictness: JsonStrictness): Body | undefined {
  if (!returned) return undefined;
  checkIsDocument(returned, "The result of `update`'s function");
  checkSpreadIsJson(returned, strictness);
  return returned;
}
