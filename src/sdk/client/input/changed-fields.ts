/** Checks what the function of an `update` returns. A value that is no object has no fields, and would empty the document. */

import { invalidCallError } from '../client-errors.ts';
import { checkSpreadIsJson, type JsonStrictness } from './json-checks.ts';

/** Undefined when the document stays, as for `null` or `now.left > 0 && {…}`. @throws RequestError 400, SchemaError */
export function changedFieldsOf<Body>(returned: Body | undefined, strictness: JsonStrictness): Body | undefined {
  if (!returned) return undefined;
  if (typeof returned !== 'object')
    throw invalidCallError(
      `The function of \`update\` has returned a ${typeof returned}. Return the document, or undefined.`,
    );
  checkSpreadIsJson(returned, strictness);
  return returned;
}
