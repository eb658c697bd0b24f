/** Parses dotted field paths (`a.b`) and reads or projects their values, for Mango queries, indexes and imports. */

import { failure } from '../../errors/errors.ts';
import { isJsonObject, type JsonObject } from './json-values.ts';

const arrayIndex = /^(?:0|[1-9][0-9]{0,8})$/;

/**
 * Splits a field name at its dots. With a backslash before it, a dot belongs to the name, and a `$` at the beginning
 * does not mean an operator.
 */
export function splitFieldPath(field: string): readonly string[] {
  return field.split(/(?<!\\)\./).map((part) => part.replace(/^\\\$/, '$').replaceAll('\\.', '.'));
}

/** @throws TercetError `bad_request` for an empty part */
export function parseFieldPath(field: string): readonly string[] {
  const parts = splitFieldPath(field);
  if (parts.includes('')) throw failure('bad_request', `Invalid field name: ${field}`);
  return parts;
}

export function formatFieldPath(path: readonly string[]): string {
  return path.map((part) => part.replaceAll('.', '\\.')).join('.');
}

/** The field at the path; undefined when it is missing. A number selects an item of an array. */
export function valueAtFieldPath(document: unknown, path: readonly string[]): unknown {
  let value = document;
  for (const part of path) {
    if (Array.isArray(value)) value = arrayIndex.test(part) ? value[Number(part)] : undefined;
    else if (isJsonObject(value)) value = Object.hasOwn(value, part) ? value[part] : undefined;
    else return undefined;
  }
  return value;
}

/** Fields that the document lacks are left out. */
export function projectDocumentFields(document: JsonObject, paths: readonly (readonly string[])[]): JsonObject {
  const fields = paths.map((path) => [path, valueAtFieldPath(document, path)] as const);
  return buildDocumentFromFieldPaths(fields.filter(([, value]) => value !== undefined));
}

export type FieldPathAndValue = readonly [path: readonly string[], value: unknown];

/** A copy of `base` with these values at these paths. `fromEntries` makes the fields, so `__proto__` is like any other. */
export function buildDocumentFromFieldPaths(fields: Iterable<FieldPathAndValue>, base: JsonObject = {}): JsonObject {
  const values = new Map(Object.entries(base));
  const nested = new Map<string, FieldPathAndValue[]>();
  for (const [[name = '', ...below], value] of fields) {
    // A path below an earlier value adds to that value, and a value replaces all that was below its path.
    values.set(name, below.length === 0 ? value : values.get(name));
    if (below.length === 0) nested.delete(name);
    else (nested.get(name) ?? nested.set(name, []).get(name)!).push([below, value]);
  }
  for (const [name, inner] of nested) {
    const earlier = values.get(name);
    values.set(name, buildDocumentFromFieldPaths(inner, isJsonObject(earlier) ? earlier : {}));
  }
  return Object.fromEntries(values);
}
