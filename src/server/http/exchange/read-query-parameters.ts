/** Joins the parameters in a request's URL with those in its POST body, for the endpoints of views and `_all_docs`. */

import { limits } from '../../../core/config/config.ts';
import { exactNumbersToDoubles } from '../../../core/document/json/exact-number.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import {
  checkRequestParameterSize,
  extractSmallBodyParameters,
  ownJsonField,
  requireJsonObject,
} from '../../operations/json-arguments.ts';
import {
  mergeQueryParameters,
  type QueryParameters,
  queryParametersOfBody,
  withKeysParameter,
} from '../input/query-parameters.ts';
import type { HttpExchange } from './exchange.ts';
import { hasRequestBody, readJsonObjectBody } from './request-body.ts';

const queriesMax = 100;
/** CouchDB words this refusal in two ways. */
const keysRefusals = { view: '`keys` member must be an array.', list: '`keys` body member must be an array.' };

/** Parameters of the URL win over those of the body. */
export async function readQueryParameters(exchange: HttpExchange, of: 'view' | 'list'): Promise<QueryParameters> {
  if (exchange.method !== 'POST' || !hasRequestBody(exchange.request)) return exchange.query;
  const body = await readJsonObjectBody(exchange);
  if (!Array.isArray(ownJsonField(body, 'keys') ?? [])) throw failure('bad_request', keysRefusals[of]);
  const { keys, query } = await parametersOf(exchange, body);
  const joined = mergeQueryParameters(query, exchange.query);
  return keys === undefined || exchange.query.has('keys') ? joined : withKeysParameter(joined, keys);
}

/** For `…/queries`: each entry of the body's `queries` names its differences from the URL's parameters. */
export async function readMultiQueryParameters(exchange: HttpExchange): Promise<readonly QueryParameters[]> {
  const queries = ownJsonField(await readJsonObjectBody(exchange), 'queries');
  if (queries === undefined) throw failure('bad_request', 'POST body must include `queries` parameter.');
  if (!Array.isArray(queries)) throw failure('bad_request', '`queries` member must be an array.');
  if (queries.length > queriesMax) throw failure('bad_request', '`queries` has too many items.');
  const requested: QueryParameters[] = [];
  for (const item of queries) {
    const { keys, query } = await parametersOf(exchange, requireJsonObject(item, 'Each query must be a JSON object.'));
    const joined = mergeQueryParameters(exchange.query, query);
    requested.push(keys === undefined ? joined : withKeysParameter(joined, keys));
    await yieldIfTimeSliceOver(exchange.tenant);
  }
  return requested;
}

/** Takes a list of keys apart from the other parameters, because only that list may be long. */
async function parametersOf(
  { tenant }: HttpExchange,
  body: JsonObject,
): Promise<{ readonly query: QueryParameters; readonly keys?: readonly unknown[] }> {
  const sent = ownJsonField(body, 'keys');
  if (!Array.isArray(sent)) return { query: queryParametersOfBody(extractSmallBodyParameters(body, [])) };
  const query = queryParametersOfBody(extractSmallBodyParameters(body, ['keys']));
  const keys: unknown[] = [];
  // One key beyond the limit is enough for the list to refuse them.
  for (const key of sent.slice(0, limits.bulkDocumentsMax + 1)) {
    keys.push(exactNumbersToDoubles(checkRequestParameterSize(key)));
    const pause = yieldIfTimeSliceOver(tenant);
    if (pause !== undefined) await pause;
  }
  return { query, keys };
}
