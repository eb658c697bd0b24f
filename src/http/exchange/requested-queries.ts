/** The parameters of a list, from the URL and, for a POST, from its body. */

import { failure } from '../../errors.ts';
import { asObject, member } from '../input/json-guard.ts';
import { type Query, queryOfBody, queryWith } from '../input/query.ts';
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
  return queryWith(queryOfBody(body), exchange.query);
}

/** For `…/queries`: each entry of the body's `queries` names its differences from the URL's parameters. */
export async function requestedQueries(exchange: Exchange): Promise<readonly Query[]> {
  const queries = member(await readJsonObject(exchange), 'queries');
  if (queries === undefined) throw failure('bad_request', 'POST body must include `queries` parameter.');
  if (!Array.isArray(queries)) throw failure('bad_request', '`queries` member must be an array.');
  if (queries.length > queriesMax) throw failure('bad_request', '`queries` has too many items.');
  return queries.map((item) =>
    queryWith(exchange.query, queryOfBody(asObject(item, 'Each query must be a JSON object.'))),
  );
}
