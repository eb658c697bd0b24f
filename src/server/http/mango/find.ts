/** HTTP handler (routes.ts) of `_find`: streams the answer of a Mango query. */

import type { Database } from '../../../storage/database/database.ts';
import { prepareFind } from '../../operations/find/find.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import type { FlatHeaderList } from '../exchange/respond.ts';
import { startStreamedResponse } from '../exchange/streamed-response.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';

/** Proxies refuse answers with long headers. */
const headerLengthMax = 1_000;

export async function handleMangoFind(exchange: HttpExchange, database: Database): Promise<void> {
  const { missingIndexes, writeTo } = await prepareFind(exchange, database, {
    query: await readJsonObjectBody(exchange),
    live: booleanQueryParameter(exchange.query, 'live'),
  });
  const stream = startStreamedResponse(exchange, { headers: missingHeaders(missingIndexes) });
  if (stream === undefined) return;
  await writeTo(stream);
  stream.end();
}

/** Clients that show only documents can still tell a developer which index is missing. */
function missingHeaders(missing: readonly string[]): FlatHeaderList {
  const text = missing.join(', ').replace(/[^ -~]/g, escapedUnit);
  return text === '' || text.length > headerLengthMax ? [] : ['Tercet-Missing-Index', text];
}

/** Headers are ASCII, and in JSON each other character can be written as its code. */
function escapedUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
}
