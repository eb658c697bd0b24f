/** The parameters of a list, from the URL and, for a POST, from its body. */

import { limits } from '../../config/config.ts';
import { withPlainNumbers } from '../../document/json/exact-number.ts';
import { failure } from '../../errors/errors.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import { asObject, member, short, shortBeside } from '../input/json-guard.ts';
import { type Query, queryOfBody, queryWith, queryWithKeys } from '../input/query.ts';
import { hasBody, readJsonObject } from './body.ts';
import type { Exchange } from './exchange.ts';

const queriesMax = 100;
/** CouchDB words this refusal in two ways. */
const keysRefusals = {
  view: '`keys` member must be an array.',
  list: '`keys` body member must be an array.',
};

/** Parameters of the URL win over those of the body. */
export async function requestedQuery(exchange: Exchange, of: 'view' | 'list'): Promise<Query> {
  if (exchange.method !== 'POST' || !hasBody(exchange.request)) return exchange.query;
  const body = await readJsonObject(exchange);
  if (!Array.isArray(member(body, 'keys') ?? [])) throw failure('bad_request', keysRefusals[of]);
  const { keys, query } = await parametersOf(exchange, body);
  const joined = queryWith(query, exchange.query);
  return keys === undefined || exchange.query.has('keys') ? joined : queryWithKeys(joined, keys);
}

/** For `…/queries`: each entry of the body's `queries` names its differences from the URL's parameters. */
export async function requestedQueries(exchange: Exchange): Promise<readonly Query[]> {
  const queries = member(await readJsonObject(exchange), 'queries');
  if (queries === undefined) throw failure('bad_request', 'POST body must include `queries` parameter.');
  if (!Array.isArray(queries)) throw failure('bad_request', '`queries` member must be an array.');
  if (queries.length > queriesMax) throw failure('bad_request', '`queries` has too many items.');
  const requested: Query[] = [];
  for (const item of queries) {
    const { keys, query } = await parametersOf(exchange, asObject(item, 'Each query must be a JSON object.'));
    const joined = queryWith(exchange.query, query);
    requested.push(keys === undefined ? joined : queryWithKeys(joined, keys));
    await yieldIfDue(exchange.tenant);
  }
  return requested;
}

/** Takes a list of keys apart from the other parameters, because only that list may be long. */
async function parametersOf(
  { tenant }: Exchange,
  body: JsonObject,
): Promise<{ readonly query: Query; readonly keys?: readonly unknown[] }> {
  const sent = member(body, 'keys');
  if (!Array.isArray(sent)) return { query: queryOfBody(shortBeside(body, [])) };
  const query = queryOfBody(shortBeside(body, ['keys']));
  const keys: unknown[] = [];
  // One key beyond the limit is enough for the list to refuse them.
  for (const key of sent.slice(0, limits.bulkDocumentsMax + 1)) {
    keys.push(withPlainNumbers(short(key)));
    const turn = yieldIfDue(tenant);
    if (turn !== undefined) await turn;
  }
  return { query, keys };
}
