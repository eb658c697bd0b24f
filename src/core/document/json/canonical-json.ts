/**
 * Serializes JSON canonically, for every stored document body and for code that compares values: fields in code-unit
 * order, no spaces, numbers and strings as JSON.stringify writes them. A number that JavaScript would change keeps its
 * text. Revision digests cover this form, so two nodes that got the same edit must write the same bytes.
 *
 * Most documents are small, flat and already in order, and the engine's own JSON.stringify is many times faster than any
 * code here. So a value is first checked, and written by this code only when something is out of order. That includes
 * names such as `10`, which JavaScript objects list before all others, sorted as numbers.
 */

import { failure } from '../../errors/errors.ts';
import { ExactNumber } from './exact-number.ts';
import { type JsonObject, keysInSourceOrder } from './json-values.ts';

/** @param depthMax how many arrays and objects may be nested. @throws TercetError `bad_request` for more */
export function canonicalJson(value: unknown, depthMax: number): string {
  return isInOrder(value, depthMax) ? JSON.stringify(value) : stringifyCanonical(value);
}

/** Like {@link canonicalJson}, for values from stored bodies. Their depth was checked when they arrived. */
export function canonicalStoredJson(value: unknown): string {
  return canonicalJson(value, Number.MAX_SAFE_INTEGER);
}

/** Like {@link canonicalJson}, with only the fields `names`. They are the object's own ones, in its order. */
export function canonicalJsonOfFields(object: JsonObject, names: readonly string[], depthMax: number): string {
  const all = Object.keys(object);
  const left = all.length - names.length;
  const first = all.slice(0, left);
  // This writes the whole object and cuts the first fields off again, which is only worth it when they are short.
  const areLast = all[left] === names[0] && first.every((name) => typeof object[name] !== 'object');
  if (names.length > 0 && areLast && areInOrder(object, names, depthMax)) return withoutFirst(object, first);
  let text = '';
  for (const name of sorted(names)) {
    const field = object[name];
    text += `${text === '' ? '' : ','}${JSON.stringify(name)}:${canonicalJson(field, depthMax - 1)}`;
  }
  return `{${text}}`;
}

/** The approximate number of characters that are written at once, which takes a few milliseconds. */
const partLength = 65_536;
const sortedAtOnce = 4_096;

/** Whether the canonical text of a value should be made in parts, or is longer than about `length`. */
export function isLargeJsonValue(value: unknown, length = partLength): boolean {
  return lengthLeft(value, length) < 0;
}

/**
 * The text of {@link canonicalJsonOfFields} in parts, so that other work can run in between. A part may be empty.
 * @throws TercetError as canonicalJson, possibly after some parts
 */
export function* canonicalJsonChunks(
  object: JsonObject,
  names: readonly string[],
  depthMax: number,
): Generator<string, void, void> {
  let text = '{';
  let before = '';
  for (const name of yield* sortInSteps(names)) {
    const field = object[name];
    if (name.length > partLength || isLargeJsonValue(field)) {
      yield text + before;
      yield* partsOf(name, 0);
      yield ':';
      yield* partsOf(field, depthMax - 1);
      text = '';
    } else text += `${before}${JSON.stringify(name)}:${canonicalJson(field, depthMax - 1)}`;
    before = ',';
    if (text.length < partLength) continue;
    yield text;
    text = '';
  }
  yield `${text}}`;
}

function* partsOf(value: unknown, depthLeft: number): Generator<string, void, void> {
  if (!isLargeJsonValue(value) || value instanceof ExactNumber) yield canonicalJson(value, depthLeft);
  else if (typeof value === 'string') yield* stringParts(value);
  else if (depthLeft <= 0) throw nestedTooDeeply();
  else if (Array.isArray(value)) yield* arrayParts(value, depthLeft);
  else yield* canonicalJsonChunks(value as JsonObject, keysInSourceOrder(value as object), depthLeft);
}

function* stringParts(text: string): Generator<string, void, void> {
  yield '"';
  for (let from = 0, until = 0; from < text.length; from = until) {
    until = from + partLength;
    // The halves of a surrogate pair would be written as escapes if they were parted.
    if ((text.codePointAt(until - 1) ?? 0) > 0xffff) until += 1;
    yield JSON.stringify(text.slice(from, until)).slice(1, -1);
  }
  yield '"';
}

/** Short items are written together, as many as make a part. */
function* arrayParts(items: readonly unknown[], depthLeft: number): Generator<string, void, void> {
  for (let from = 0, until = 0; from < items.length; from = until) {
    let left = partLength;
    for (; until < items.length; until += 1) {
      left = lengthLeft(items[until], left - 1);
      if (left < 0) break;
    }
    yield from === 0 ? '[' : ',';
    if (until > from) yield canonicalJson(items.slice(from, until), depthLeft).slice(1, -1);
    else yield* partsOf(items[until++], depthLeft - 1);
  }
  yield ']';
}

/** A merge sort that yields empty parts, because a million names take a second. */
function* sortInSteps(names: readonly string[]): Generator<string, readonly string[], void> {
  if (names.length <= sortedAtOnce) return sorted(names);
  const first = yield* sortInSteps(names.slice(0, names.length >> 1));
  yield '';
  const second = yield* sortInSteps(names.slice(first.length));
  const merged: string[] = [];
  for (let a = 0, b = 0; a + b < names.length;) {
    const isFirst = b === second.length || (a < first.length && first[a]! < second[b]!);
    merged.push(isFirst ? first[a++]! : second[b++]!);
    if (merged.length % sortedAtOnce === 0) yield '';
  }
  return merged;
}

/** Subtracts the approximate length of a value's text from `length`. Stops early when nothing is left. */
function lengthLeft(value: unknown, length: number): number {
  if (typeof value === 'string') return length - value.length;
  if (typeof value !== 'object' || value === null) return length - 4;
  if (value instanceof ExactNumber) return length - value.text.length;
  let left = length - 4;
  if (Array.isArray(value)) {
    for (const item of value) {
      left = lengthLeft(item, left - 1);
      if (left < 0) return left;
    }
    return left;
  }
  for (const name of keysInSourceOrder(value)) {
    left = lengthLeft((value as JsonObject)[name], left - name.length - 4);
    if (left < 0) return left;
  }
  return left;
}

/** Whether JSON.stringify would write the canonical text. It visits every value, because it also checks the depth. */
function isInOrder(value: unknown, depthLeft: number): boolean {
  if (typeof value !== 'object' || value === null) return true;
  if (value instanceof ExactNumber) return false;
  if (depthLeft <= 0) throw nestedTooDeeply();
  if (!Array.isArray(value)) {
    return areInOrder(value as JsonObject, Object.keys(value), depthLeft);
  }
  let inOrder = true;
  for (const item of value) {
    if (typeof item === 'object' && !isInOrder(item, depthLeft - 1)) inOrder = false;
  }
  return inOrder;
}

function areInOrder(object: JsonObject, names: readonly string[], depthLeft: number): boolean {
  let inOrder = true;
  let before: string | undefined;
  for (const name of names) {
    if (before !== undefined && name < before) inOrder = false;
    before = name;
    const field = object[name];
    if (typeof field === 'object' && !isInOrder(field, depthLeft - 1)) inOrder = false;
  }
  return inOrder;
}

/** Writes the whole object and cuts off its first fields `first`: `{"_id":"a","n":1}` gives `{"n":1}`. */
function withoutFirst(object: JsonObject, first: readonly string[]): string {
  // The opening brace, and a colon and a comma for each field.
  let cut = 1;
  for (const name of first) cut += JSON.stringify(name).length + JSON.stringify(object[name]).length + 2;
  return `{${JSON.stringify(object).slice(cut)}`;
}

/** The caller has checked the depth. */
function stringifyCanonical(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof ExactNumber) return value.text;
  if (Array.isArray(value)) return `[${value.map(stringifyCanonical).join(',')}]`;
  const object = value as JsonObject;
  const fields = sorted(Object.keys(object)).map(
    (name) => `${JSON.stringify(name)}:${stringifyCanonical(object[name])}`,
  );
  return `{${fields.join(',')}}`;
}

function nestedTooDeeply(): Error {
  return failure('bad_request', 'The JSON is nested too deeply.');
}

function sorted(names: readonly string[]): readonly string[] {
  return names.length < 2 ? names : names.toSorted();
}
