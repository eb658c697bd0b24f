/**
 * Parses a patch and applies it to a document's body, for nodes and devices alike.
 *
 *     {"set": {"owner.name": "Anna"}, "unset": ["draft"], "increment": {"views": 1}}
 *     {"draft": true, "views": 2}   →   {"owner": {"name": "Anna"}, "views": 3}
 *
 * No path of a patch lies within another one, so the order of its changes does not matter. storage/database/writing/patch-queue.ts
 * makes a revision of the result.
 */

import { failure, type TercetError } from '../errors/errors.ts';
import { ExactNumber } from './json/exact-number.ts';
import { parseFieldPath, valueAtFieldPath } from './json/field-paths.ts';
import { isJsonObject, type JsonObject, keysInSourceOrder, rememberKeyOrder } from './json/json-values.ts';
import { amountOfValue, valueOfAmount } from './merge/counter-amounts.ts';

const pathsMax = 1_000;
const pathLengthMax = 1_000;

type JsonNumber = number | ExactNumber;
type Operation =
  | { readonly kind: 'set'; readonly value: unknown }
  | { readonly kind: 'unset' }
  | { readonly kind: 'increment'; readonly by: JsonNumber };

/** The changes of an object or array, by the names of its fields. `path` is the first path of the patch that leads there. */
export type ParsedPatch = Map<string, FieldChange>;
type FieldChange = { readonly path: string } & (Operation | { readonly kind: 'within'; readonly inner: ParsedPatch });

/** @param otherFields may stand beside the changes @throws TercetError `bad_request` */
export function parsePatch(given: unknown, otherFields: readonly string[] = []): ParsedPatch {
  const known = ['set', 'unset', 'increment', ...otherFields];
  if (!isJsonObject(given) || keysInSourceOrder(given).some((name) => !known.includes(name))) throw malformedError();
  const { increment = {}, set = {}, unset = [] } = given;
  if (!isJsonObject(set) || !Array.isArray(unset) || !isJsonObject(increment)) throw malformedError();
  if (keysInSourceOrder(set).length + unset.length + keysInSourceOrder(increment).length > pathsMax)
    throw failure('bad_request', `A patch has at most ${pathsMax} paths.`);
  const patch: ParsedPatch = new Map();
  for (const [path, value] of Object.entries(set)) addChange(patch, path, { kind: 'set', value });
  for (const [path, by] of Object.entries(increment)) {
    if (!isJsonNumber(by))
      throw failure('bad_request', `The increment of "${path.slice(0, pathLengthMax)}" is not a number.`);
    addChange(patch, path, { kind: 'increment', by });
  }
  for (const path of unset) addChange(patch, path, { kind: 'unset' });
  return patch;
}

function addChange(patch: ParsedPatch, path: unknown, operation: Operation): void {
  if (typeof path !== 'string' || path.length > pathLengthMax || path[0] === '_')
    throw failure('bad_request', `A path of a patch is a text of at most ${pathLengthMax} characters, and not "_…".`);
  const names = parseFieldPath(path);
  let level = patch;
  for (const [at, name] of names.entries()) {
    const [present, isLast] = [level.get(name), at === names.length - 1];
    if (present && (isLast || present.kind !== 'within'))
      throw failure('bad_request', `A patch cannot change both "${present.path}" and "${path}".`);
    const change = present ?? (isLast ? { ...operation, path } : { kind: 'within', inner: new Map(), path });
    level.set(name, change);
    if (change.kind === 'within') level = change.inner;
  }
}

/**
 * @param body was parsed for this call, which changes it: a copy of a million fields would take a second
 * @throws TercetError `wrong_type`
 */
export function applyPatch(body: JsonObject, patch: ParsedPatch): JsonObject {
  const names = keysInSourceOrder(body).filter((name) => patch.get(name)?.kind !== 'unset');
  for (const [name, change] of patch) {
    const before = valueAtFieldPath(body, [name]);
    const value = changedValue(before, change);
    if (value === undefined) Reflect.deleteProperty(body, name);
    // An assignment would not make a field of `__proto__`.
    else Object.defineProperty(body, name, { value, configurable: true, enumerable: true, writable: true });
    if (before === undefined && value !== undefined) names.push(name);
  }
  rememberKeyOrder(body, names);
  return body;
}

/** Undefined stands for a missing field. */
function changedValue(before: unknown, change: FieldChange): unknown {
  switch (change.kind) {
    case 'set':
      return change.value;
    case 'unset':
      return undefined;
    case 'increment': {
      if (before !== undefined && !isJsonNumber(before)) throw wrongTypeError(change, 'its value is not a number');
      const sum = sumOf(before ?? 0, change.by);
      if (!Number.isFinite(Number(sum))) throw wrongTypeError(change, 'the sum is too large');
      return sum;
    }
    case 'within': {
      if (isJsonObject(before)) return applyPatch(before, change.inner);
      if (Array.isArray(before)) return changeItems(before, change.inner);
      const made = applyPatch({}, change.inner);
      // The patch only unsets fields here, and these are missing already.
      if (Object.keys(made).length === 0) return before;
      if (before !== undefined) throw wrongTypeError(change, 'a value on its path is not an object');
      return made;
    }
  }
}

function changeItems(items: unknown[], patch: ParsedPatch): unknown[] {
  for (const [index, change] of patch) {
    const before = valueAtFieldPath(items, [index]);
    if (before === undefined || change.kind === 'unset')
      throw wrongTypeError(change, 'a patch neither adds nor removes items of an array');
    items[Number(index)] = changedValue(before, change);
  }
  return items;
}

/** Adds as counters do, so 0.1 and 0.2 make 0.3. Numbers that no counter can hold are added as JavaScript does. */
function sumOf(a: JsonNumber, b: JsonNumber): JsonNumber {
  const [first, second] = [a, b].map((number) => {
    const amount = amountOfValue(number);
    return amount !== undefined && Number(valueOfAmount(amount)) === Number(number) ? amount : undefined;
  });
  return first === undefined || second === undefined ? Number(a) + Number(b) : valueOfAmount(first + second);
}

function isJsonNumber(value: unknown): value is JsonNumber {
  return typeof value === 'number' || value instanceof ExactNumber;
}

function malformedError(): TercetError {
  return failure('bad_request', 'A patch is { set: { path: value }, unset: [path], increment: { path: number } }.');
}

function wrongTypeError({ path }: FieldChange, why: string): TercetError {
  return failure('wrong_type', `The patch cannot change "${path}": ${why}.`);
}
