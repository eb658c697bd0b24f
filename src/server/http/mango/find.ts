/** HTTP handler (routes.ts) of `_find`: runs a Mango query, and streams one page of the matching documents. */

import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import type { QueryPlan } from '../../../core/query/mango/planner.ts';
import type { Database } from '../../../storage/database/database.ts';
import { renderDocumentForReader } from '../../operations/document-access.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import type { FlatHeaderList } from '../exchange/respond.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import { encodePaginationBookmark, type PaginationBookmark } from './bookmark.ts';
import {
  chooseQueryPlan,
  formatMangoIndexName,
  planUsesNamedIndex,
  suggestCreateMangoIndexRequests,
} from './choose-plan.ts';
import { type MangoFindRequest, readMangoFindRequest } from './find-request.ts';
import { loadMangoIndexesWithinLimit } from './index-documents.ts';
import { beginLiveQuery } from './live-query-start.ts';
import { type MangoExecutionStats, type MangoQueryExecution, scanQueryCandidates } from './scan-candidates.ts';

/** Above this number of documents read for each result, CouchDB adds a warning. */
const readForEachMax = 10;
/** Proxies refuse answers with long headers. */
const headerLengthMax = 1_000;

export async function handleMangoFind(exchange: HttpExchange, database: Database): Promise<void> {
  const request = await readMangoFindRequest(exchange);
  const live = booleanQueryParameter(exchange.query, 'live') ? beginLiveQuery(database, request) : undefined;
  const indexes = await loadMangoIndexesWithinLimit(exchange, database);
  const plan = await chooseQueryPlan(exchange, database.name, request, indexes);
  const missing = await suggestCreateMangoIndexRequests(database.name, request, plan);
  const stream = startStreamedResponse(exchange, { headers: missingHeaders(missing) });
  if (stream === undefined) return;
  const counts: MangoExecutionStats = { keys: 0, documents: 0, quorumDocuments: 0 };
  stream.text('{"docs":[');
  const skipping = { left: request.skip };
  const execution = { exchange, database, request, counts, skipping };
  const { last, results } = await streamResults(stream, execution, plan);
  stream.text(
    `\n],\n"bookmark":${JSON.stringify(last === undefined ? request.bookmarkText : encodePaginationBookmark(last))}`,
  );
  if (request.executionStats) {
    const stats = {
      total_keys_examined: counts.keys,
      total_docs_examined: counts.documents,
      total_quorum_docs_examined: counts.quorumDocuments,
      results_returned: results,
      execution_time_ms: exchange.services.clock.monotonic() - exchange.startedAtMs,
    };
    stream.text(`,\n"execution_stats":${JSON.stringify(stats)}`);
  }
  const warning = warningsOf(request, plan, (counts.documents + counts.quorumDocuments) / Math.max(1, results));
  if (warning !== '') stream.text(`,\n"warning":${JSON.stringify(warning)}`);
  if (missing.length > 0) stream.text(`,\n"missing_indexes":${JSON.stringify(missing)}`);
  if (live) stream.text(`,\n"live":${JSON.stringify(live(plan))}`);
  stream.text('}\n');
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

async function streamResults(
  stream: StreamedResponse,
  execution: MangoQueryExecution,
  plan: QueryPlan,
): Promise<{ readonly results: number; readonly last: PaginationBookmark | undefined }> {
  const { database, exchange, request, skipping } = execution;
  const { fields, limit, selector } = request;
  const paths = fields?.map(parseFieldPath);
  let results = 0;
  let last: PaginationBookmark | undefined;
  if (limit === 0) return { results, last };
  for await (const candidate of scanQueryCandidates(execution, plan)) {
    const rendered = candidate && renderDocumentForReader(exchange, database, candidate.document);
    const isMatch = rendered !== undefined && (await selector.matches(rendered));
    if (isMatch && skipping.left > 0) skipping.left -= 1;
    else if (isMatch) {
      stream.text(results === 0 ? '\n' : ',\n');
      if (paths === undefined) stream.bytes(rendered);
      else stream.text(await selector.project(rendered, paths));
      if (stream.isFull) await stream.flush();
      last = candidate?.bookmark;
      results += 1;
      if (results === limit) break;
    }
    const pause = exchange.yieldWhileConnected();
    if (pause !== undefined) await pause;
    exchange.mustHaveClient();
  }
  return { results, last };
}

/** Clients compare these texts, so they are CouchDB's. */
function warningsOf({ wanted: { useIndex } }: MangoFindRequest, plan: QueryPlan, readForEach: number): string {
  if (plan.kind === 'nothing') return '';
  const warnings: string[] = [];
  if (useIndex !== undefined && !planUsesNamedIndex(plan, useIndex)) {
    const why =
      useIndex.name === undefined
        ? 'it does not contain a valid index for this query'
        : 'it is not a valid index for this query';
    warnings.push(`${formatMangoIndexName(useIndex)} was not used because ${why}.`);
  }
  if (plan.kind === 'documents') {
    warnings.push('No matching index found, create an index to optimize query time.');
  }
  if (readForEach > readForEachMax) {
    warnings.push(
      'The number of documents examined is high in proportion to the number of results returned. ' +
        'Consider adding a more specific index to improve this.',
    );
  }
  return warnings.join('\n');
}
