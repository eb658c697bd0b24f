/**
 * Refuses values that `JSON.stringify` would lose without a word, in the documents and selectors of the client and the device:
 * a Set or a Blob becomes `{}`, and NaN becomes null.
 *
 * Values with `toJSON` and instances of a program's classes count as their JSON. Undefined fields and functions are no data,
 * and are left out.
 */

import { ExactNumber } from '../../../core/document/json/exact-number.ts';
import { invalidCallError, SchemaError } from '../client-errors.ts';

type Issue = { readonly message: string; readonly path: string[] };

/** @throws SchemaError with the path of the field */
export function checkDocumentIsJson(document: unknown): void {
  const issue = issueIn(document, '', []);
  if (issue) throw new SchemaError([issue]);
}

/** @throws RequestError 400 with the path of the field */
export function checkSelectorIsJson(selector: unknown): void {
  const issue = issueIn({ selector }, '', []);
  if (issue) throw invalidCallError(new SchemaError([issue]).reason);
}

/** @param holders the objects around the value. A cycle ends the search, and `JSON.stringify` reports it. */
function issueIn(given: unknown, name: string, holders: unknown[]): Issue | undefined {
  if (typeof given === 'string' || Number.isFinite(given) || given instanceof ExactNumber) return;
  // Attachments have checks of their own, and a device takes their content as a Blob.
  if (holders.includes(given) || (name === '_attachments' && holders.length === 1)) return;
  // All numbers sort after null, so this bound keeps its meaning.
  if (given === -Infinity && name.startsWith('$gt')) return;
  const toJson = (given as Partial<Date> | undefined)?.toJSON;
  const value: unknown = typeof toJson === 'function' ? toJson.call(given, name) : given;
  const kind = Object.prototype.toString.call(value);
  if (kind === '[object Object]' || kind === '[object Array]') {
    holders.push(given);
    for (const field of Object.keys(value as object)) {
      const issue = issueIn((value as Record<string, unknown>)[field], field, holders);
      if (issue) return { ...issue, path: [field, ...issue.path] };
    }
    holders.pop();
    return;
  }
  const isNumber = kind === '[object Number]';
  if (isNumber ? Number.isFinite(Number(value)) : /t (Null|Undefined|Boolean|String|\w*Function)]/.test(kind)) return;
  return {
    message: `JSON cannot hold ${isNumber ? value : `this ${kind.slice(8, -1)}`}. Use a text, number, array or plain object, or attach a file.`,
    path: [],
  };
}
