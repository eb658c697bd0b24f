/** Parses a URL's query string and reads its boolean, integer and JSON parameters, for all HTTP endpoints. */

import { limits } from '../../../core/config/config.ts';
import { exactNumbersToDoubles } from '../../../core/document/json/exact-number.ts';
import { parseLosslessJson, stringifyLosslessJson } from '../../../core/document/json/lossless-json.ts';
import { JsonParseError } from '../../../core/document/json/lossless-json-parser.ts';
import { failure } from '../../../core/errors/errors.ts';

/** Every value as it would stand in a URL: JSON parameters as JSON text, all others as plain text. */
export type QueryParameters = ReadonlyMap<string, string>;

const emptyQuery: QueryParameters = new Map();

/** Parameters that set the ends of a range. */
export const keyRangeParameterNames: readonly string[] = ['key', 'startkey', 'start_key', 'endkey', 'end_key'];

/** Parameters whose value is JSON, so that a string is written with its quotes. */
const jsonParameterNames: ReadonlySet<string> = new Set([
  ...keyRangeParameterNames,
  'keys',
  'doc_ids',
  'open_revs',
  'atts_since',
]);

/** @throws TercetError `bad_request` for broken percent-encoding */
export function parseQueryString(text: string): QueryParameters {
  if (text === '') return emptyQuery;
  const query = new Map<string, string>();
  for (const pair of text.split('&')) {
    if (pair === '') continue;
    const equals = pair.indexOf('=');
    const name = equals < 0 ? pair : pair.slice(0, equals);
    const value = equals < 0 ? '' : pair.slice(equals + 1);
    query.set(decodeFormUrlEncoding(name), decodeFormUrlEncoding(value));
  }
  return query;
}

/** Converts a body such as `{"limit": 5, "startkey": "a"}` into a query. */
export function queryParametersOfBody(body: object): QueryParameters {
  const query = new Map<string, string>();
  for (const [name, value] of Object.entries(body)) {
    // Null is a key like any other. Elsewhere it stands for a field that is left out.
    if (value === undefined || (value === null && !keyRangeParameterNames.includes(name))) continue;
    query.set(name, typeof value === 'string' && !jsonParameterNames.has(name) ? value : stringifyLosslessJson(value));
  }
  return query;
}

/** Joins two queries. Parameters of the second one win. */
export function mergeQueryParameters(query: QueryParameters, other: QueryParameters): QueryParameters {
  return new Map([...[...query].filter(([name]) => !other.has(name)), ...other]);
}

/** A `%` that begins no escape stays, as in browsers and CouchDB. @throws TercetError `bad_request` */
export function decodePercentEncoding(text: string): string {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text.replace(/%(?![0-9a-f]{2})/gi, '%25'));
  } catch {
    throw failure('bad_request', 'The URL contains an invalid percent-encoding: escapes have to be UTF-8.');
  }
}

/** As decodePercentEncoding, but `+` becomes a space. @throws TercetError `bad_request` */
export function decodeFormUrlEncoding(text: string): string {
  return decodePercentEncoding(text.includes('+') ? text.replaceAll('+', ' ') : text);
}

export function booleanQueryParameter(query: QueryParameters, name: string): boolean {
  const value = query.get(name);
  if (value === undefined) return false;
  // Python clients write `True`.
  const word = value.toLowerCase();
  if (word === 'true') return true;
  if (word === 'false') return false;
  throw failure('query_parse_error', `Invalid boolean parameter: ${JSON.stringify(value)}`);
}

export function booleanQueryParameterDefaultTrue(query: QueryParameters, name: string): boolean {
  return !query.has(name) || booleanQueryParameter(query, name);
}

/** A whole number from 0 up. */
export function integerQueryParameter(query: QueryParameters, name: string): number | undefined {
  const value = query.get(name);
  if (value === undefined) return undefined;
  if (!/^-?\d+$/.test(value)) throw failure('query_parse_error', `Invalid value for integer: ${JSON.stringify(value)}`);
  const number = Number(value);
  if (number < 0 || !Number.isSafeInteger(number))
    throw failure('query_parse_error', `Invalid value for positive integer: ${JSON.stringify(value)}`);
  return number;
}

/** A year. It refuses a date that is sent in place of an age. */
const retryAgeMsMax = 365 * 86_400_000;

export function retryAgeQueryParameter(query: QueryParameters): number | undefined {
  const value = query.get('retry_age_ms');
  if (value === undefined) return undefined;
  if (query.get('retry') === 'true' && /^\d+(\.\d+)?$/.test(value) && Number(value) <= retryAgeMsMax)
    return Number(value);
  throw failure(
    'query_parse_error',
    '`retry_age_ms` needs `retry=true`, and is the milliseconds since the first attempt: 0 to a year.',
  );
}

const parsedKeys = new WeakMap<QueryParameters, readonly unknown[]>();

/** Adds `keys` that are parsed already: writing 100,000 of them as text and reading them again would hold up the node. */
export function withKeysParameter(query: QueryParameters, keys: readonly unknown[]): QueryParameters {
  const withKeys = new Map([...query, ['keys', '']]);
  parsedKeys.set(withKeys, keys);
  return withKeys;
}

/** A parameter whose value is JSON; undefined when it is absent. */
export function jsonQueryParameter(query: QueryParameters, name: string): unknown {
  if (name === 'keys' && parsedKeys.has(query)) return parsedKeys.get(query);
  const text = query.get(name);
  if (text === undefined) return undefined;
  try {
    return exactNumbersToDoubles(parseLosslessJson(Buffer.from(text), { depthMax: limits.jsonDepthMax }));
  } catch (cause) {
    if (!(cause instanceof JsonParseError)) throw cause;
    // The most frequent mistake is a string without quotes.
    throw failure('bad_request', `Invalid value for JSON parameter: ${name}: ${cause.message}`);
  }
}
