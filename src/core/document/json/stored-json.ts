/**
 * A small JSON parser that keeps long numbers exact, for text that Tercet itself has written. The client, devices and
 * field merges use it. Such text needs neither the limits nor the messages of the parser of requests (lossless-json.ts).
 */

import { ExactNumber, fitsDoubleExactly } from './exact-number.ts';
import type { JsonObject } from './json-values.ts';

/** JavaScript holds every number with fewer digits and without an exponent. */
const mayHaveLongNumber = /(?:^|[:,[])\s*-?(?:[\d.]{16}|[\d.]+[eE])/;

/** Reads a text with long numbers a second time, with those in quotes. The two results differ exactly there. */
export function parseStoredJson(text: string): JsonObject {
  const rounded = JSON.parse(text);
  if (!mayHaveLongNumber.test(text)) return rounded;
  let isInString = false;
  const quoted = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    return token === '"' || isInString || fitsDoubleExactly(token) ? token : `"${token}"`;
  });
  return quoted === text ? rounded : (withExact(rounded, JSON.parse(quoted)) as JsonObject);
}

function withExact(rounded: unknown, quoted: unknown): unknown {
  if (typeof rounded !== typeof quoted) return new ExactNumber(quoted as string);
  if (typeof rounded !== 'object' || rounded === null) return rounded;
  const fields = rounded as Record<string, unknown>;
  for (const name of Object.keys(fields)) fields[name] = withExact(fields[name], (quoted as JsonObject)[name]);
  return fields;
}
