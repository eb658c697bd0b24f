/**
 * Makes the keys by which an app lets people reorder a list. `tercet/client` and `tercet/device` export it.
 *
 * A key is a fraction between 0 and 1, written as its octal digits after the point, with a letter for each digit. No key ends
 * with a zero, so the order of the texts is that of the fractions, and another key fits between any two.
 *
 * A new key lies near the middle of its gap. Halving alone would cost a bit for each appended item. So where the gap is far
 * narrower than the shorter neighbour needed, a run is approaching that neighbour, and the key takes only a small step from the
 * longer one. The steps shrink with the square of the gap, and the length grows with the logarithm of the run.
 */

import { randomHex } from './random-ids.ts';

/**
 * No more than eight letters sort alike by code unit and in all languages of ICU. Others move, as the Estonian `z`, or
 * pair up, as the Czech `ch`. Digits would sort as numbers in some tables, and vowels would spell words.
 */
const letters = 'bcjmptvw';
const keyPattern = /^[bcjmptvw]*[cjmptvw]$/;
/** With these further digits, two calls for the same place choose among at least a billion keys. */
const randomDigits = 11;

/**
 * A key that sorts between two others, for a field by which a list is sorted. A missing neighbour is an end of the list. People who
 * choose the same place get different keys. Equal neighbours, as of a copied item, give a key right after both, and swapped ones a
 * key between them.
 * @throws TypeError for a neighbour that this function has not made
 * @example await cards.update(id, (card) => ({ ...card, order: orderBetween(above?.order, below?.order) }));
 */
export function orderBetween(before?: string | null, after?: string | null): string {
  const [low, high] = [checkedKey(before), checkedKey(after)];
  if (high && low > high) return orderBetween(high, low);
  if (high && low === high) return low + orderBetween();

  const digits = 2 * Math.max(low.length, high.length) + randomDigits + 1;
  const from = fractionOf(low, digits);
  const to = high ? fractionOf(high, digits) : powerOf8(digits);
  const gapDigits = digits - (to - from - 1n).toString(8).length;
  const shorterDigits = Math.max(0, Math.min(low.length, high.length) - randomDigits);
  const runDigits = Math.max(0, gapDigits - shorterDigits);
  const span = (to - from) / powerOf8(runDigits);
  // Between three and five eighths of the span.
  const step = (span * ((3n << 47n) + BigInt(`0x${randomHex(6)}`))) >> 50n;
  const fraction = high.length > low.length ? to - step : from + step;
  const length = gapDigits + runDigits + randomDigits + 1;
  const octal = ((fraction / powerOf8(digits - length)) | 1n).toString(8).padStart(length, '0');
  return octal.replace(/./g, (digit) => letters[Number(digit)]!);
}

/** Empty for an end of the list. */
function checkedKey(key: unknown): string {
  if (key === undefined || key === null) return '';
  if (typeof key === 'string' && keyPattern.test(key)) return key;
  const shown = typeof key === 'string' ? `"${key}"` : `a value of the type ${typeof key}`;
  throw new TypeError(
    `orderBetween takes its own keys, not ${shown}. Give each item of the list a new key once, in order: key = orderBetween(key).`,
  );
}

/** In units of the last of `digits` digits. */
function fractionOf(key: string, digits: number): bigint {
  return BigInt(`0o${key.replace(/./g, (letter) => String(letters.indexOf(letter))).padEnd(digits, '0')}`);
}

function powerOf8(exponent: number): bigint {
  return 1n << BigInt(3 * exponent);
}
