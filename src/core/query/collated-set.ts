/** A fast lookup in the list of a Mango `$in` or `$nin` operator, where strings that collate alike count as equal. */

import { isJsonPrimitive } from '../document/json/json-values.ts';
import { compareCollated } from './collation.ts';

/** Two different texts of these characters never collate alike. */
const printableAscii = /^[ -~]*$/;

export function createCollatedSetLookup(list: readonly unknown[]): (value: unknown) => boolean {
  const plain = new Set(list.filter(isJsonPrimitive));
  const texts = [...plain].filter((item) => typeof item === 'string');
  const inAscii = searchOf(texts.filter((text) => printableAscii.test(text)));
  const inOtherTexts = searchOf(texts.filter((text) => !printableAscii.test(text)));
  const inNested = searchOf(list.filter((item) => !isJsonPrimitive(item)));
  return (value) => {
    if (!isJsonPrimitive(value)) return inNested(value);
    if (plain.has(value)) return true;
    if (typeof value !== 'string') return false;
    return inOtherTexts(value) || (!printableAscii.test(value) && inAscii(value));
  };
}

/** A binary search. The first call sorts the items, because most queries never make one. */
function searchOf(items: readonly unknown[]): (value: unknown) => boolean {
  let sorted: readonly unknown[] | undefined;
  return (value) => {
    sorted ??= items.toSorted(compareCollated);
    for (let low = 0, high = sorted.length; low < high;) {
      const middle = (low + high) >> 1;
      const order = compareCollated(sorted[middle], value);
      if (order === 0) return true;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return false;
  };
}
