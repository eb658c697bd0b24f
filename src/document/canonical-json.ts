/**
 * Writes equal values as equal texts: members in code-unit order of their names, no spaces, numbers and strings as
 * JSON.stringify writes them. A number that JavaScript would change keeps its original text. Revision digests cover this
 * text, so two nodes that got the same edit must write the same bytes.
 *
 * Most documents are small, flat and already in order, and the engine's own JSON.stringify is many times faster than any
 * code here. So a value is first checked, and written by this code only when something is out of order. That includes
 * names such as `10`, which JavaScript objects list before all others, sorted as numbers.
 */

import { badRequest } from '../errors.ts';
import { ExactNumber } from './exact-number.ts';

/**
 * The canonical text of a value of readJsonText.
 * @param depthMax how many arrays and objects may be nested
 * @throws TercetError `bad_request` when there are more
 */
export function canonicalJson(value: unknown, depthMax: number): string {
  return isInOrder(value, depthMax) ? JSON.stringify(value) : written(value);
}

/**
 * Like {@link canonicalJson}, for an object with only the given members. `names` are names of its own members, in its
 * order.
 */
export function canonicalMembers(
  object: Readonly<Record<string, unknown>>,
  names: readonly string[],
  depthMax: number,
): string {
  const all = Object.keys(object);
  const left = all.length - names.length;
  const first = all.slice(0, left);
  // This writes the whole object and cuts the first members off again, which is only worth it when they are short.
  const areLast = all[left] === names[0] && first.every((name) => typeof object[name] !== 'object');
  if (names.length > 0 && areLast && areInOrder(object, names, depthMax)) return withoutFirst(object, first);
  let text = '';
  for (const name of sorted(names)) {
    const member = object[name];
    text += `${text === '' ? '' : ','}${JSON.stringify(name)}:${canonicalJson(member, depthMax - 1)}`;
  }
  return `{${text}}`;
}

/** The approximate number of characters that are written at once, which takes a few milliseconds. */
const partLength = 262_144;

/** Whether the canonical text of a value should be made in parts. */
export function isLong(value: unknown): boolean {
  return lengthLeft(value, partLength) < 0;
}

/**
 * The text of {@link canonicalMembers} in parts, so that other work can run in between.
 * @throws TercetError as canonicalJson, possibly after some parts
 */
export function* canonicalParts(
  object: Readonly<Record<string, unknown>>,
  names: readonly string[],
  depthMax: number,
): Generator<string, void, void> {
  let before = '{';
  for (const name of sorted(names)) {
    yield `${before}${JSON.stringify(name)}:`;
    yield* partsOf(object[name], depthMax - 1);
    before = ',';
  }
  yield before === '{' ? '{}' : '}';
}

function* partsOf(value: unknown, depthLeft: number): Generator<string, void, void> {
  if (typeof value !== 'object' || value === null || !isLong(value)) {
    yield canonicalJson(value, depthLeft);
  } else if (Array.isArray(value)) {
    if (depthLeft <= 0) throw nestedTooDeeply();
    let before = '[';
    for (const item of value) {
      yield before;
      yield* partsOf(item, depthLeft - 1);
      before = ',';
    }
    yield ']';
  } else {
    if (depthLeft <= 0) throw nestedTooDeeply();
    yield* canonicalParts(value as Readonly<Record<string, unknown>>, Object.keys(value), depthLeft);
  }
}

/** Subtracts the approximate length of a value's text from `length`. Stops early when nothing is left. */
function lengthLeft(value: unknown, length: number): number {
  if (typeof value === 'string') return length - value.length;
  if (typeof value !== 'object' || value === null) return length - 4;
  if (value instanceof ExactNumber) return length - value.text.length;
  let left = length;
  if (Array.isArray(value)) {
    for (const item of value) {
      left = lengthLeft(item, left - 1);
      if (left < 0) return left;
    }
    return left;
  }
  for (const name of Object.keys(value)) {
    left = lengthLeft((value as Record<string, unknown>)[name], left - name.length - 4);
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
    return areInOrder(value as Record<string, unknown>, Object.keys(value), depthLeft);
  }
  let inOrder = true;
  for (const item of value) {
    if (typeof item === 'object' && !isInOrder(item, depthLeft - 1)) inOrder = false;
  }
  return inOrder;
}

function areInOrder(
  object: Readonly<Record<string, unknown>>,
  names: readonly string[],
  depthLeft: number,
): boolean {
  let inOrder = true;
  let before: string | undefined;
  for (const name of names) {
    if (before !== undefined && name < before) inOrder = false;
    before = name;
    const member = object[name];
    if (typeof member === 'object' && !isInOrder(member, depthLeft - 1)) inOrder = false;
  }
  return inOrder;
}

/** Writes the whole object and cuts off its first members `first`: `{"_id":"a","n":1}` gives `{"n":1}`. */
function withoutFirst(object: Readonly<Record<string, unknown>>, first: readonly string[]): string {
  // The opening brace, and a colon and a comma for each member.
  let cut = 1;
  for (const name of first) cut += JSON.stringify(name).length + JSON.stringify(object[name]).length + 2;
  return `{${JSON.stringify(object).slice(cut)}`;
}

/** Writes the canonical text. The depth was checked before. */
function written(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof ExactNumber) return value.text;
  if (Array.isArray(value)) return `[${value.map(written).join(',')}]`;
  const object = value as Record<string, unknown>;
  const members = sorted(Object.keys(object)).map(
    (name) => `${JSON.stringify(name)}:${written(object[name])}`,
  );
  return `{${members.join(',')}}`;
}

function nestedTooDeeply(): Error {
  return badRequest('The JSON is nested too deeply.');
}

function sorted(names: readonly string[]): readonly string[] {
  return names.length < 2 ? names : names.toSorted();
}
