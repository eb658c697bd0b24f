/**
 * Exact arithmetic for the field rule `counter` (tallies.ts). An amount is a big integer with 18 decimal places, so
 * whole numbers of any size are exact, 0.1 and 0.2 make 0.3, and a sum does not depend on the order of its parts.
 */

import { ExactNumber, fitsDoubleExactly } from '../json/exact-number.ts';

const decimalPlaces = 18;
const one = 10n ** BigInt(decimalPlaces);
/** The limits on digits keep `1e999999999` from becoming a big integer. */
const numberPattern = /^(-?\d{1,200})(?:\.(\d{1,200}))?(?:e([+-]?\d{1,2}))?$/i;

/** Undefined for a value that is no number. */
export function amountOfValue(value: unknown): bigint | undefined {
  return typeof value === 'number' || value instanceof ExactNumber
    ? parseAmount(value instanceof ExactNumber ? value.text : value)
    : undefined;
}

export function parseAmount(stored: number | string): bigint | undefined {
  if (Number.isSafeInteger(stored)) return BigInt(stored) * one;
  const [, whole, fraction = '', exponent = 0] = numberPattern.exec(String(stored)) ?? [];
  if (whole === undefined) return undefined;
  const shift = BigInt(decimalPlaces + Number(exponent) - fraction.length);
  return shift < 0 ? BigInt(whole + fraction) / 10n ** -shift : BigInt(whole + fraction) * 10n ** shift;
}

/** The shortest form that {@link parseAmount} reads back. */
export function formatAmount(amount: bigint): number | string {
  const text = amount % one === 0n ? String(amount / one) : `${amount}e-${decimalPlaces}`;
  return parseAmount(Number(text)) === amount ? Number(text) : text;
}

/** A fraction is rounded to a JavaScript number, which every client can write back. */
export function valueOfAmount(amount: bigint): number | ExactNumber {
  const whole = String(amount / one);
  if (amount % one !== 0n) return Number(formatAmount(amount));
  return fitsDoubleExactly(whole) ? Number(whole) : new ExactNumber(whole);
}
