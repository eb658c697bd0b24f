/** The `filter` of a changes feed, in CouchDB's words. */

import { limits } from '../../config.ts';
import type { Database } from '../../database/database.ts';
import { functionRequest } from '../../database/feed/function-request.ts';
import type { ChangesFilter } from '../../database/model.ts';
import { renderDocument } from '../../document/document.ts';
import { parseFieldPath } from '../../document/json/field-paths.ts';
import { failure } from '../../errors.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import { type FilterWish, filterWish } from '../../services/functions.ts';
import type { JsonObject } from '../../services/services.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { asObject, member } from '../input/json-guard.ts';
import { json, type Query } from '../input/query.ts';

const secretHeaders = /^(?:authorization|cookie|x-auth-couchdb-token|tercet-.*)$/;

/** @throws TercetError for filters that do not exist */
export function changesFilter(
  exchange: Exchange,
  database: Database,
  { query, body }: { readonly query: Query; readonly body: JsonObject },
): ChangesFilter | undefined | Promise<ChangesFilter> {
  const name = query.get('filter');
  switch (name) {
    case undefined:
    case '':
      return undefined;
    case '_doc_ids':
      return idsFilter(json(query, 'doc_ids'));
    case '_design':
      return { kind: 'design' };
    case '_selector':
      return selectorFilter(exchange, body);
    default:
      return functionFilter(exchange, database, { wish: filterWish(name, query.get('view')), body });
  }
}

async function functionFilter(
  exchange: Exchange,
  database: Database,
  { wish, body }: { readonly wish: FilterWish; readonly body: JsonObject },
): Promise<ChangesFilter> {
  const { method, principal, query, request: incoming, segments } = exchange;
  const request = await functionRequest(database, {
    author: principal,
    method,
    path: segments,
    rawPath: incoming.url ?? '',
    query,
    headers: shownHeaders(incoming.headers),
    body: method === 'POST' ? JSON.stringify(body) : undefined,
    peer: incoming.socket.remoteAddress ?? '',
  });
  return exchange.services.functions.filter(
    database,
    wish,
    request,
    principal.isAdmin ? undefined : exchange.tenant,
  );
}

/** Headers with CouchDB's capitals (`User-Agent`), without credentials: other users may have written the filter function. */
function shownHeaders(headers: Exchange['request']['headers']): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers)
      .filter(([name]) => !secretHeaders.test(name))
      .map(([name, value]) => [name.replace(/(?:^|-)[a-z]/g, (start) => start.toUpperCase()), String(value)]),
  );
}

function idsFilter(ids: unknown): ChangesFilter {
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string')) {
    throw failure('bad_request', '`doc_ids` filter parameter is not a list of doc ids.');
  }
  if (ids.length > limits.bulkDocumentsMax)
    throw failure('bad_request', '`doc_ids` has too many items.', { limit: 'bulkDocumentsMax' });
  return { kind: 'ids', ids: new Set(ids) };
}

async function selectorFilter({ tenant }: Exchange, body: JsonObject): Promise<ChangesFilter> {
  const selector = asObject(member(body, 'selector'), 'Selector error: expected a JSON object');
  const shared = await SharedSelector.compile(tenant, selector);
  // A selector may name underscore members too, so it sees the document as clients do.
  return {
    kind: 'matcher',
    matches: (document) => shared.matches(renderDocument(document)),
  };
}

/**
 * The members of documents that are shown, from `fields` beside a selector. Undefined: all of them.
 * @throws TercetError `bad_request`
 */
export function shownFields(query: Query, body: JsonObject): readonly (readonly string[])[] | undefined {
  const fields = member(body, 'fields') ?? undefined;
  if (query.get('filter') !== '_selector' || fields === undefined) return undefined;
  if (!Array.isArray(fields) || !fields.every((field) => typeof field === 'string')) {
    throw failure('bad_request', 'Selector error: fields must be JSON array');
  }
  if (fields.length > limits.shownFieldsMax) {
    const reason = `Selector error: fields has more than ${limits.shownFieldsMax} names (shownFieldsMax)`;
    throw failure('bad_request', reason, { limit: 'shownFieldsMax' });
  }
  return fields.length === 0 ? undefined : fields.map(parseFieldPath);
}
