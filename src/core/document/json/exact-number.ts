/**
 * Keeps the text of JSON numbers that a double cannot hold, so that a document is stored as it was written. The JSON
 * parsers of the node and of the client create an ExactNumber for them, and the serializers write its text back.
 *
 *     1.0   1E2   0.1   100000000000000000000      held: JavaScript prints the same value, perhaps in another form
 *     12345678901234567890   0.10000000000000001   not held: an ExactNumber stands in their place
 */

import { failure } from '../../errors/errors.ts';

const zero = 0x30;
const abbreviatedLengthMax = 40;
/** JavaScript represents every decimal number with this many digits exactly, if it has no exponent. */
export const doublePrecisionDigitsMax = 15;

/** A JSON number that JavaScript would round, kept as its text. A client with `exactNumbers` reads such numbers, and writes them back unchanged. */
export class ExactNumber {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  /** The nearest JavaScript number, so that comparisons and sums work. */
  valueOf(): number {
    return Number(this.text);
  }

  /** JSON.stringify cannot write the original text, and any other text would be another number. So it fails. */
  toJSON(): never {
    throw failure(
      'bad_request',
      `The number ${truncateNumberLiteral(this.text)} has more digits than can be kept here.`,
    );
  }
}

/** Whether JavaScript prints the same value, in whatever form. `text` is a JSON number. */
export function fitsDoubleExactly(text: string): boolean {
  const number = Number(text);
  const printed = String(number);
  return printed === text || (Number.isFinite(number) && normalizeDecimal(text) === normalizeDecimal(printed));
}

/** Replaces each exact number by the nearest JavaScript number. The result is for comparing, not for writing back. */
export function exactNumbersToDoubles(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof ExactNumber) return value.valueOf();
  if (Array.isArray(value)) return value.map(exactNumbersToDoubles);
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, exactNumbersToDoubles(inner)]));
}

export function truncateNumberLiteral(text: string): string {
  return text.length <= abbreviatedLengthMax ? text : `${text.slice(0, abbreviatedLengthMax)}…`;
}

/** One text for all spellings of a value: `-12.50e3` gives `-125e2`. */
function normalizeDecimal(text: string): string {
  const [mantissa = '', exponent = '0'] = text.split(/[eE]/);
  const isNegative = mantissa.startsWith('-');
  const [whole = '', fraction = ''] = mantissa.slice(isNegative ? 1 : 0).split('.');
  const all = whole + fraction;
  let start = 0;
  while (start < all.length && all.charCodeAt(start) === zero) start += 1;
  let end = all.length;
  while (end > start && all.charCodeAt(end - 1) === zero) end -= 1;
  // Zero is the same with any sign or exponent.
  if (start === end) return '0';
  return `${isNegative ? '-' : ''}${all.slice(start, end)}e${Number(exponent) - fraction.length + (all.length - end)}`;
}
