/** Finds the differences between several versions of a document, field by field. */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';

/** The value of a field in one version; `missing` when the version lacks the field. */
export type FieldValue = { readonly kind: 'value'; readonly value: unknown } | { readonly kind: 'missing' };

export interface Difference {
  readonly path: readonly string[];
  readonly before: FieldValue;
  /** The values in the order of the versions. */
  readonly values: readonly FieldValue[];
}

const missing: FieldValue = { kind: 'missing' };

/**
 * Compares objects member by member. Every other value, including an array, counts as one value.
 * @param before the common ancestor of the versions; empty when it is unknown
 */
export function* differences(
  before: JsonObject,
  versions: readonly JsonObject[],
  path: readonly string[] = [],
): Generator<Difference> {
  const names = new Set(versions.flatMap(Object.keys));
  for (const name of [...names].toSorted()) {
    const values = versions.map((version) => fieldOf(version, name));
    const base = fieldOf(before, name);
    const objects = values.map(objectIn);
    // Objects are not compared as texts first, because that would read a value again for each object around it.
    if (objects.every(isJsonObject)) yield* differences(objectIn(base) ?? {}, objects, [...path, name]);
    else if (new Set(values.map(textOf)).size > 1) yield { path: [...path, name], before: base, values };
  }
}

function objectIn(field: FieldValue): JsonObject | undefined {
  return field.kind === 'value' && isJsonObject(field.value) ? field.value : undefined;
}

function fieldOf(object: JsonObject, name: string): FieldValue {
  return Object.hasOwn(object, name) ? { kind: 'value', value: object[name] } : missing;
}

function textOf(field: FieldValue): string | undefined {
  return field.kind === 'missing' ? undefined : canonicalStoredJson(field.value);
}
