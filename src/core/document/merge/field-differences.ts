/** Compares versions of a document field by field, to show conflicts in the HTTP API, on devices and in the console. */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';

export type FieldValueOrMissing = { readonly kind: 'value'; readonly value: unknown } | { readonly kind: 'missing' };

export interface FieldDifference {
  readonly path: readonly string[];
  readonly before: FieldValueOrMissing;
  /** The values in the order of the versions. */
  readonly values: readonly FieldValueOrMissing[];
}

const missing: FieldValueOrMissing = { kind: 'missing' };

/**
 * Compares objects field by field. Every other value, including an array, counts as one value.
 * @param before the common ancestor of the versions; empty when it is unknown
 */
export function* diffDocumentFields(
  before: JsonObject,
  versions: readonly JsonObject[],
  path: readonly string[] = [],
): Generator<FieldDifference> {
  const names = new Set(versions.flatMap(Object.keys));
  for (const name of [...names].toSorted()) {
    const values = versions.map((version) => fieldOf(version, name));
    const base = fieldOf(before, name);
    const objects = values.map(objectIn);
    // Objects are not compared as texts first, because that would read a value again for each object around it.
    if (objects.every(isJsonObject)) yield* diffDocumentFields(objectIn(base) ?? {}, objects, [...path, name]);
    else if (new Set(values.map(textOf)).size > 1) yield { path: [...path, name], before: base, values };
  }
}

function objectIn(field: FieldValueOrMissing): JsonObject | undefined {
  return field.kind === 'value' && isJsonObject(field.value) ? field.value : undefined;
}

function fieldOf(object: JsonObject, name: string): FieldValueOrMissing {
  return Object.hasOwn(object, name) ? { kind: 'value', value: object[name] } : missing;
}

function textOf(field: FieldValueOrMissing): string | undefined {
  return field.kind === 'missing' ? undefined : canonicalStoredJson(field.value);
}
