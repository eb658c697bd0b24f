/** Reads JSON with exact numbers. The nodes' reader also explains faults and encodings, which makes it too large for a page. */

import { ExactNumber, isHeld } from '../document/exact-number.ts';
import { randomHex } from './random-names.ts';

/** A number that JavaScript would change passes JSON.parse as a string, behind a mark that no document can foresee. */
export function parseExactly(text: string): unknown {
  let mark = '';
  let isInString = false;
  const marked = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    if (token === '"' || isInString || isHeld(token)) return token;
    mark ||= randomHex();
    return `"${mark}${token}"`;
  });
  if (mark === '') return JSON.parse(text);
  return JSON.parse(marked, (_, value) =>
    typeof value === 'string' && value.startsWith(mark) ? new ExactNumber(value.slice(mark.length)) : value,
  );
}
