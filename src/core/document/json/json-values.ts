/** Type guards, key order and UTF-8 length of parsed JSON values, for all code that inspects documents or requests. */

import { ExactNumber } from './exact-number.ts';

/** Matches text beyond ASCII. Only there do code units and UTF-8 bytes differ in number. */
const nonAscii = /[\u0080-\uffff]/;
const encoder = new TextEncoder();

export type JsonObject = Readonly<Record<string, unknown>>;

export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber);
}

export function ownFieldIfJsonObject(object: unknown, name: string): unknown {
  return isJsonObject(object) && Object.hasOwn(object, name) ? object[name] : undefined;
}

/** Whether `===` is enough to compare the value. */
export function isJsonPrimitive(value: unknown): boolean {
  return typeof value !== 'object' || value === null;
}

export function utf8Length(text: string): number {
  return nonAscii.test(text) ? encoder.encode(text).length : text.length;
}

/** The original order of names, for objects that were read in which JavaScript lists them in another order. */
const orders = new WeakMap<object, readonly string[]>();

/**
 * The names of an object's fields in the order of the text, if a `LosslessJsonParser` read it. The contents of
 * attachments follow a document in the order in which it names them, but JavaScript lists `2` before `10`, and both
 * before `a`.
 */
export function keysInSourceOrder(object: object): readonly string[] {
  return orders.get(object) ?? Object.keys(object);
}

/** Gives {@link keysInSourceOrder} the names of an object that was read in parts. */
export function rememberKeyOrder(object: object, names: readonly string[]): void {
  orders.set(object, names);
}
