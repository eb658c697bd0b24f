/**
 * Finds the values of a program that mean something else as JSON. json-checks.ts warns of them or refuses them.
 *
 * The law: a value without a loss means the same when its JSON is read again. These pairs mean the same:
 *
 *     an undefined field of a document, and no field        -0 and 0
 *     a value with `toJSON`, and the result of that         an instance of a class, and its public fields
 *
 * Fields that are not enumerable, or that a symbol names, are the notes of libraries and no data.
 */

import { ExactNumber } from '../../../core/document/json/exact-number.ts';

/** Decides what `undefined` means. An `argument` is any other value, such as a key of a range, or the result of a transaction. */
export type JsonRole = 'document' | 'patch' | 'selector' | 'argument';

export interface JsonLoss {
  readonly path: readonly string[];
  readonly message: string;
  /** JSON has nothing like this value, such as a Set or NaN. */
  readonly isTotal?: boolean;
}

const kindOf = (value: unknown) => Object.prototype.toString.call(value);

export function jsonLossesOf(root: unknown, role: JsonRole): JsonLoss[] {
  const losses: JsonLoss[] = [];
  /** The objects around a value, and their names. A cycle ends the search, and `JSON.stringify` reports it. */
  const holders: unknown[] = [];
  const names: string[] = [];

  function report(name: string, message: string, isTotal = false): void {
    losses.push({ path: [...names, name].slice(1), message, isTotal });
  }

  function visit(given: unknown, name: string, isItem: boolean): void {
    if (typeof given === 'string' || typeof given === 'boolean' || given === null || Number.isFinite(given)) return;
    // Attachments have checks of their own, and a device takes their content as a Blob.
    if (given instanceof ExactNumber || holders.includes(given) || (name === '_attachments' && holders.length === 1))
      return;
    const toJson = (given as Partial<Date> | undefined)?.toJSON;
    const value: unknown = typeof toJson === 'function' ? toJson.call(given, name) : given;
    const kind = kindOf(value);
    const isArray = kind === '[object Array]';
    if (!isArray && kind !== '[object Object]') {
      const message = value === undefined ? lossOfUndefined(role, holders.length, isItem) : lossOf(given, value, name);
      if (message) report(name, message);
      else if (!hasJsonOrIsNoData(value, kind)) report(name, totalLossOf(value, kind), true);
      return;
    }
    const fields = Object.keys(value as object);
    const message = isArray ? lossOfArray(value as unknown[], fields) : lossOfInstance(value as object, fields);
    if (message) report(name, message);
    else if (role === 'selector' && isArray && fields.length === 0 && /^\$(and|or|nor)$/.test(name))
      report(name, 'An empty list of conditions matches all documents or none, depending on its place. Leave it out.');
    holders.push(given);
    names.push(name);
    for (const field of fields) visit((value as Record<string, unknown>)[field], field, isArray);
    names.pop();
    holders.pop();
  }

  visit(root, '', false);
  return losses;
}

/** For a call that copies the fields of `given` into a document, as `{ ...given }` does. The copy shows no trace of this loss. */
export function spreadLossOf(given: unknown): string | undefined {
  if (typeof given !== 'object' || given === null) return;
  const kind = kindOf(given);
  if (kind !== '[object Object]') return totalLossOf(given, kind);
  return typeof (given as Partial<Date>).toJSON === 'function'
    ? 'This call takes the fields of an object, and not its `toJSON`. Give it the result of that.'
    : lossOfInstance(given, Object.keys(given));
}

function lossOfUndefined(role: JsonRole, depth: number, isItem: boolean): string | undefined {
  if (role === 'argument') return;
  if (isItem) return 'JSON turns undefined in an array into null.';
  // The outermost fields are `selector`, and the parts of a patch. A call may lack them.
  if (role === 'selector' && depth > 1)
    return 'JSON drops undefined, so this condition is not tested. Leave it out, or use { $exists: false }.';
  if (role === 'patch' && depth === 2)
    return 'JSON drops undefined, so this field stays. Leave it out, or use `unset`.';
  return;
}

function lossOf(given: unknown, value: unknown, name: string): string | undefined {
  if (typeof value === 'function' && name !== 'toJSON') return 'JSON drops a function.';
  // The invalid dates of libraries behave like those of JavaScript.
  if (value === null && Number.isNaN(given?.valueOf?.())) return 'JSON turns an invalid date into null.';
  // All numbers sort after null, so this bound keeps a part of its meaning.
  if (given === -Infinity && name.startsWith('$gt')) return 'JSON turns -Infinity into null. Use -Number.MAX_VALUE.';
  return;
}

function hasJsonOrIsNoData(value: unknown, kind: string): boolean {
  return kind === '[object Number]'
    ? Number.isFinite(Number(value))
    : /t (Null|Undefined|Boolean|String|\w*Function)]/.test(kind);
}

function totalLossOf(value: unknown, kind: string): string {
  const what = kind === '[object Number]' ? value : `this ${kind.slice(8, -1)}`;
  return `JSON cannot hold ${what}. Use a text, number, array or plain object, or attach a file.`;
}

function lossOfArray({ length }: readonly unknown[], fields: readonly string[]): string | undefined {
  // The indexes come first, in their order.
  if (length > 0 && fields[length - 1] !== `${length - 1}`) return 'JSON turns a hole in an array into null.';
  return fields.length > length ? `JSON drops the field "${fields[length]}" of an array.` : undefined;
}

/** No program can see private fields. Their signs are a getter, or the lack of public fields. */
function lossOfInstance(value: object, fields: readonly string[]): string | undefined {
  const advice = 'Use a plain object, or `toJSON`.';
  let isInstance = false;
  // The last prototype is that of `Object`, perhaps of another realm.
  for (let shared = Object.getPrototypeOf(value); shared && Object.getPrototypeOf(shared);) {
    isInstance = true;
    for (const name of Object.getOwnPropertyNames(shared)) {
      const member = Object.getOwnPropertyDescriptor(shared, name)!;
      const isData = member.get || (member.enumerable && typeof member.value !== 'function');
      if (isData && !fields.includes(name)) return `JSON drops "${name}", a getter or inherited field. ${advice}`;
    }
    shared = Object.getPrototypeOf(shared);
  }
  return isInstance && fields.length === 0
    ? `JSON turns an instance without public fields into {}. ${advice}`
    : undefined;
}
