/** Checks on values that readJsonText returns. */

import { ExactNumber } from './exact-number.ts';

/** Matches text beyond ASCII. Only there do code units and UTF-8 bytes differ in number. */
const nonAscii = /[\u0080-\uffff]/;
const encoder = new TextEncoder();

export type JsonObject = Readonly<Record<string, unknown>>;

export function isJsonObject(value: unknown): value is JsonObject {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber)
  );
}

/** Whether `===` is enough to compare the value. */
export function isPlainValue(value: unknown): boolean {
  return typeof value !== 'object' || value === null;
}

/** The length of a text in UTF-8 bytes. */
export function utf8Length(text: string): number {
  return nonAscii.test(text) ? encoder.encode(text).length : text.length;
}
