/** Reads typed parameters from a URL's query or a JSON body alike, for HTTP code that parses replication settings. */

import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { QueryParameters } from './query-parameters.ts';

export interface RequestParameterReader {
  read(name: string): unknown;
  /** `query_parse_error` for a URL, `bad_request` for a body. */
  invalid(reason: string): TercetError;
}

export function requestParameterReaderOfQuery(query: QueryParameters): RequestParameterReader {
  return { read: (name) => query.get(name), invalid: (reason) => failure('query_parse_error', reason) };
}

export function requestParameterReaderOfJson(object: JsonObject): RequestParameterReader {
  return {
    read: (name) => (Object.hasOwn(object, name) ? object[name] : undefined),
    invalid: (reason) => failure('bad_request', reason),
  };
}

export function readEnumParameter<Value extends string>(
  { invalid, read }: RequestParameterReader,
  name: string,
  allowed: readonly Value[],
): Value | undefined {
  const value = read(name);
  if (value === undefined) return undefined;
  const known = allowed.find((candidate) => candidate === value);
  if (known === undefined) throw invalid(`\`${name}\` must be one of ${allowed.join(', ')}.`);
  return known;
}

export function readIntegerParameter(
  { invalid, read }: RequestParameterReader,
  name: string,
  { min = 1, max }: { readonly min?: number; readonly max: number },
): number | undefined {
  const value = read(name);
  if (value === undefined) return undefined;
  const number = typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : value;
  if (typeof number !== 'number' || !Number.isInteger(number) || number < min || number > max)
    throw invalid(`\`${name}\` must be a whole number from ${min} to ${max}.`);
  return number;
}

export function readBooleanParameter({ invalid, read }: RequestParameterReader, name: string): boolean | undefined {
  const value = read(name);
  if (value === undefined) return undefined;
  if (value === true || value === 'true') return true;
  if (value === false || value === 'false') return false;
  throw invalid(`\`${name}\` must be true or false.`);
}
