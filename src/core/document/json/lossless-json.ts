/**
 * Parses and serializes JSON without rounding long numbers, for HTTP bodies, stored documents, imports and the
 * replicator. A quick scan of the bytes looks for such numbers. Without any, JSON.parse reads the text. Otherwise, or
 * when JSON.parse fails, lossless-json-parser.ts reads it.
 */

import { decodeTextWithCharset } from '../charsets.ts';
import { doublePrecisionDigitsMax, ExactNumber, fitsDoubleExactly } from './exact-number.ts';
import { isJsonObject } from './json-values.ts';
import { isArrayIndexKey, JsonParseError, LosslessJsonParser } from './lossless-json-parser.ts';

const quote = 0x22;
const backslash = 0x5c;
const zero = 0x30;
const nine = 0x39;
const point = 0x2e;
/** The letter `e`. The same bit turns `E` into it. */
const exponentSign = 0x65;
/** Longer numbers are always left to lossless-json-parser.ts. */
const scannedDigitsMax = 64;
/** In a longer string, the engine's search for a quote is many times faster than a loop. */
const scannedStringBytesMax = 64;
const encoder = new TextEncoder();

export interface JsonParseOptions {
  /** How many arrays and objects may be nested. */
  readonly depthMax?: number;
  /** The name that the sender gives the encoding, if it is not UTF-8. */
  readonly charset?: string | undefined;
  /** The name of a field, an object, whose names {@link keysInSourceOrder} must give in their original order. */
  readonly ordered?: string;
  /** Describes a position for error messages, when the text is a part of a longer one. */
  readonly place?: (index: number) => string;
}

/** Long numbers become {@link ExactNumber}. @throws JsonParseError, CharsetDecodingError with cause and position */
export function parseLosslessJson(
  bytes: Uint8Array,
  { charset, depthMax, ordered, place }: JsonParseOptions = {},
): unknown {
  const { isUtf8, text } = decodeTextWithCharset(bytes, charset, place);
  if (needsLosslessParser(isUtf8 ? bytes : encoder.encode(text), text, depthMax))
    return new LosslessJsonParser(text, place).read();
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Only some versions of JSON.parse report the position of a fault, and none the cause.
    return new LosslessJsonParser(text, place).read();
  }
  return ordered !== undefined && isReordered(value, ordered) ? new LosslessJsonParser(text, place).read() : value;
}

function isReordered(value: unknown, field: string): boolean {
  if (!isJsonObject(value) || !Object.hasOwn(value, field)) return false;
  const inner = value[field];
  return isJsonObject(inner) && Object.keys(inner).some(isArrayIndexKey);
}

/** Like JSON.stringify, for values of {@link parseLosslessJson}. */
export function stringifyLosslessJson(value: unknown): string {
  return hasExactInside(value) ? stringifyExact(value)! : JSON.stringify(value);
}

/**
 * Whether there may be a number that JavaScript would change. It scans everything outside of strings, and checks the
 * depth before any recursive function reads the text. All bytes of multi-byte characters are above 0x7f, so they are
 * never mistaken for syntax.
 * @throws JsonParseError when the text is nested too deeply
 */
function needsLosslessParser(bytes: Uint8Array, text: string, depthMax = Number.POSITIVE_INFINITY): boolean {
  let depth = 0;
  let found = false;
  for (let index = 0; index < bytes.length; index += 1) {
    const byte = bytes[index]!;
    if (byte === quote) {
      index = findJsonStringEnd(bytes, index + 1);
    } else if (byte >= zero && byte <= nine) {
      let end = endOfDigits(bytes, index + 1);
      const hasExponent = (bytes[end]! | 0x20) === exponentSign;
      if (hasExponent) end = endOfDigits(bytes, end + 2);
      if (!found && (hasExponent || end - index > doublePrecisionDigitsMax))
        found = mayChange(numberIn(bytes, text, index, end));
      index = end - 1;
    } else if (byte === 0x7b || byte === 0x5b) {
      depth += 1;
      if (depth > depthMax) {
        throw new JsonParseError('limit', `The JSON is nested deeper than ${depthMax} levels.`);
      }
    } else if (byte === 0x7d || byte === 0x5d) {
      depth -= 1;
    }
  }
  return found;
}

/** The closing quote of the string that begins at `from`; at or behind the end of the bytes if there is none. */
export function findJsonStringEnd(bytes: Uint8Array, from: number): number {
  const near = Math.min(bytes.length, from + scannedStringBytesMax);
  let index = from;
  while (index < near && bytes[index] !== quote) index += bytes[index] === backslash ? 2 : 1;
  return index < near || index >= bytes.length ? index : endOfLongString(bytes, index);
}

/** @param from must not be a character that a backslash before it escapes */
function endOfLongString(bytes: Uint8Array, from: number): number {
  for (let end = bytes.indexOf(quote, from); end >= 0; end = bytes.indexOf(quote, end + 1)) {
    let before = end;
    while (before > from && bytes[before - 1] === backslash) before -= 1;
    if ((end - before) % 2 === 0) return end;
  }
  return bytes.length;
}

function endOfDigits(bytes: Uint8Array, from: number): number {
  let index = from;
  for (let byte = bytes[index]!; (byte >= zero && byte <= nine) || byte === point; byte = bytes[index]!) index += 1;
  return index;
}

/** Cuts the number out of the text when every character is one byte, which is much cheaper than decoding bytes. */
function numberIn(bytes: Uint8Array, text: string, start: number, end: number): string {
  if (text.length === bytes.length) return text.slice(start, end);
  return String.fromCharCode(...bytes.subarray(start, Math.min(end, start + scannedDigitsMax + 1)));
}

function mayChange(number: string): boolean {
  return number.length > scannedDigitsMax || !fitsDoubleExactly(number);
}

function hasExactInside(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (value instanceof ExactNumber) return true;
  return Object.values(value).some(hasExactInside);
}

/** Undefined for a value that `JSON.stringify` leaves out, such as a function. */
function stringifyExact(value: unknown): string | undefined {
  if (value instanceof ExactNumber) return value.text;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if ('toJSON' in value && typeof value.toJSON === 'function') return stringifyExact(value.toJSON());
  if (Array.isArray(value)) return `[${Array.from(value, (item) => stringifyExact(item) ?? 'null').join(',')}]`;
  if (value instanceof String || value instanceof Number || value instanceof Boolean) return JSON.stringify(value);
  const fields = Object.entries(value).flatMap(([name, field]) => {
    const text = stringifyExact(field);
    return text === undefined ? [] : `${JSON.stringify(name)}:${text}`;
  });
  return `{${fields.join(',')}}`;
}
