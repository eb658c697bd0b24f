/** Names the differences between two JSON objects for the plan of `tercet push`, such as `fields.count: latest → counter`. */

import { isDeepStrictEqual } from 'node:util';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';

/** A longer value, such as a function, is only named. */
const shownLengthMax = 60;

export function describeDifferences(present: JsonObject, wanted: JsonObject, above = ''): readonly string[] {
  const [before, after] = [new Map(Object.entries(present)), new Map(Object.entries(wanted))];
  return [...new Set([...after.keys(), ...before.keys()])].flatMap((name) => {
    const values = [before.get(name), after.get(name)];
    const [from, to] = values;
    if (isDeepStrictEqual(from, to)) return [];
    if (isJsonObject(from) && isJsonObject(to)) return describeDifferences(from, to, `${above}${name}.`);
    const texts = values.map(
      (value) => (typeof value === 'string' ? value : JSON.stringify(value ?? undefined)) || 'none',
    );
    const isShort = texts.every((text) => text.length <= shownLengthMax);
    const verb = from === undefined ? 'added' : to === undefined ? 'removed' : 'changed';
    return `${above}${name}: ${isShort ? texts.join(' → ') : verb}`;
  });
}
