/** Builds the filter for the HTTP handler of `_changes`: by ids, design documents, a selector or a user's function. */

import { limits } from '../../../core/config/config.ts';
import { renderDocument } from '../../../core/document/document.ts';
import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { runInTimeSlices } from '../../../core/runtime/time-slices.ts';
import type { ProjectedFieldPaths } from '../../../core/selectors/selector-evaluator.ts';
import { TimeLimitedSelector } from '../../../core/selectors/time-limited-selector.ts';
import { type ChangesFilterName, parseChangesFilterName } from '../../../replication/services/design-functions.ts';
import type { Database } from '../../../storage/database/database.ts';
import { buildFilterFunctionRequest } from '../../../storage/database/feed/filter-request.ts';
import type { ChangesFilter } from '../../../storage/database/model.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import {
  jsonQueryParameter,
  mergeQueryParameters,
  type QueryParameters,
  queryParametersOfBody,
} from '../input/query-parameters.ts';

const secretHeaders = /^(?:authorization|cookie|x-auth-couchdb-token|tercet-.*)$/;

export interface ChangesFilterAndProjection {
  readonly filter?: ChangesFilter;
  /** Leaves only the `fields` that are named beside a selector. Undefined: documents are shown whole. */
  readonly project?: (json: Uint8Array) => Promise<string>;
}

/** @throws TercetError for filters that do not exist */
export async function buildChangesFilter(
  exchange: HttpExchange,
  database: Database,
  { query, body }: { readonly query: QueryParameters; readonly body: JsonObject },
): Promise<ChangesFilterAndProjection> {
  const name = query.get('filter');
  switch (name) {
    case undefined:
    case '':
      return {};
    case '_doc_ids': {
      // The list in the body wins, because it may be too long for a URL.
      const ids = ownJsonField(body, 'doc_ids') ?? jsonQueryParameter(query, 'doc_ids');
      return { filter: { kind: 'ids', ids: await runInTimeSlices(exchange.tenant, setOf(ids)) } };
    }
    case '_design':
      return { filter: { kind: 'design' } };
    case '_selector':
      return selectorFilter(exchange, body);
    default: {
      const filterName = parseChangesFilterName(name, query.get('view'));
      return {
        filter: await functionFilter(exchange, database, { filterName, body: checkRequestParameterSize(body) }),
      };
    }
  }
}

async function functionFilter(
  exchange: HttpExchange,
  database: Database,
  { filterName, body }: { readonly filterName: ChangesFilterName; readonly body: JsonObject },
): Promise<ChangesFilter> {
  const { method, principal, query, request: incoming, segments } = exchange;
  const request = await buildFilterFunctionRequest(database, {
    author: principal,
    method,
    path: segments,
    rawPath: incoming.url ?? '',
    query: mergeQueryParameters(query, queryParametersOfBody({ doc_ids: ownJsonField(body, 'doc_ids') })),
    headers: headersForFunction(incoming.headers),
    body: method === 'POST' ? JSON.stringify(body) : undefined,
    peer: incoming.socket.remoteAddress ?? '',
  });
  const requester = principal.isAdmin ? undefined : exchange.tenant;
  return exchange.services.functions.filter(database, filterName, request, requester);
}

/** Headers with CouchDB's capitals (`User-Agent`), without credentials: other users may have written the filter function. */
function headersForFunction(headers: HttpExchange['request']['headers']): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers)
      .filter(([name]) => !secretHeaders.test(name))
      .map(([name, value]) => [name.replace(/(?:^|-)[a-z]/g, (start) => start.toUpperCase()), String(value)]),
  );
}

function* setOf(ids: unknown): Generator<void, ReadonlySet<string>> {
  if (Array.isArray(ids) && ids.length > limits.bulkDocumentsMax)
    throw failure('bad_request', '`doc_ids` has too many items.', { limit: 'bulkDocumentsMax' });
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string')) {
    throw failure('bad_request', '`doc_ids` filter parameter is not a list of doc ids.');
  }
  const set = new Set<string>();
  for (const id of ids) {
    if (id.length <= limits.documentIdBytesMax) set.add(id);
    yield;
  }
  return set;
}

async function selectorFilter({ tenant }: HttpExchange, body: JsonObject): Promise<ChangesFilterAndProjection> {
  const selector = requireJsonObject(ownJsonField(body, 'selector'), 'Selector error: expected a JSON object');
  const shared = await TimeLimitedSelector.compile(tenant, selector);
  const paths = fieldPaths(ownJsonField(body, 'fields') ?? []);
  return {
    // A selector may name underscore fields too, so it sees the document as clients do.
    filter: { kind: 'matcher', matches: (document) => shared.matches(renderDocument(document)) },
    ...(paths.length > 0 && { project: (document) => shared.project(document, paths) }),
  };
}

/** @throws TercetError `bad_request` */
function fieldPaths(fields: unknown): ProjectedFieldPaths {
  if (!Array.isArray(fields) || !fields.every((field) => typeof field === 'string')) {
    throw failure('bad_request', 'Selector error: fields must be JSON array');
  }
  if (fields.length > limits.shownFieldsMax) {
    const reason = `Selector error: fields has more than ${limits.shownFieldsMax} names (shownFieldsMax)`;
    throw failure('bad_request', reason, { limit: 'shownFieldsMax' });
  }
  return fields.map(parseFieldPath);
}
