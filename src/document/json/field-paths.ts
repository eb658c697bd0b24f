/** Paths to members of a document, as Mango writes them: `a.b` is member b of member a. */

import { badRequest } from '../../errors/errors.ts';
import { isJsonObject, type JsonObject } from './json-values.ts';

const arrayIndex = /^(?:0|[1-9][0-9]{0,8})$/;

/**
 * Splits a field name at its points. With a backslash before it, a point belongs to the name, and a `$` at the beginning
 * does not mean an operator. @throws TercetError `bad_request`
 */
export function parseFieldPath(field: string): readonly string[] {
  const parts = field.split(/(?<!\\)\./).map((part) => part.replace(/^\\\$/, '$').replaceAll('\\.', '.'));
  if (parts.includes('')) throw badRequest(`Invalid field name: ${field}`);
  return parts;
}

/** The text that {@link parseFieldPath} reads as this path. */
export function writeFieldPath(path: readonly string[]): string {
  return path.map((part) => part.replaceAll('.', '\\.')).join('.');
}

/** The member at the path; undefined when it is missing. A number selects an item of an array. */
export function valueAt(document: unknown, path: readonly string[]): unknown {
  let value = document;
  for (const part of path) {
    if (Array.isArray(value)) value = arrayIndex.test(part) ? value[Number(part)] : undefined;
    else if (isJsonObject(value)) value = Object.hasOwn(value, part) ? value[part] : undefined;
    else return undefined;
  }
  return value;
}

/** The document with only the fields at these paths. Fields that it lacks are left out. */
export function withFields(document: JsonObject, paths: readonly (readonly string[])[]): JsonObject {
  let selected: JsonObject = {};
  for (const path of paths) {
    const value = valueAt(document, path);
    if (value !== undefined) selected = withValue(selected, path, value);
  }
  return selected;
}

/** A document with these values at these paths. */
export function documentWith(
  members: Iterable<readonly [path: readonly string[], value: unknown]>,
): JsonObject {
  let document: JsonObject = {};
  for (const [path, value] of members) document = withValue(document, path, value);
  return document;
}

/** `fromEntries` makes the members, so that one called `__proto__` is like any other. */
function withValue(object: JsonObject, [name = '', ...below]: readonly string[], value: unknown): JsonObject {
  const present = Object.hasOwn(object, name) ? object[name] : undefined;
  const inner = isJsonObject(present) ? present : {};
  const member = below.length === 0 ? value : withValue(inner, below, value);
  return Object.fromEntries(new Map(Object.entries(object)).set(name, member));
}
