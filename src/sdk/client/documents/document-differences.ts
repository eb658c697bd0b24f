/** Compares the shapes of a document before and after an app's `upgrade`. */

import { canonicalStoredJson } from '../../../core/document/json/canonical-json.ts';
import { type JsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';

/** Undefined stands for a missing value. */
export function isSameValue(one: unknown, other: unknown): boolean {
  return one === undefined || other === undefined
    ? one === other
    : canonicalStoredJson(one) === canonicalStoredJson(other);
}

export function differingNames(one: JsonObject, other: JsonObject): string[] {
  const valuesOf = (name: string) => [ownFieldIfJsonObject(one, name), ownFieldIfJsonObject(other, name)] as const;
  return Object.keys({ ...one, ...other }).filter((name) => !isSameValue(...valuesOf(name)));
}
