/** The operation that runs a Mango query, and writes one page of the matching documents as JSON. */

import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import type { QueryPlan } from '../../../core/query/mango/planner.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Caller } from '../caller.ts';
import { renderDocumentForReader } from '../document-access.ts';
import { encodePaginationBookmark, type PaginationBookmark } from './bookmark.ts';
import {
  chooseQueryPlan,
  formatMangoIndexName,
  planUsesNamedIndex,
  suggestCreateMangoIndexRequests,
} from './choose-plan.ts';
import { type MangoFindRequest, parseMangoFindRequest } from './find-request.ts';
import { loadMangoIndexesWithinLimit } from './index-documents.ts';
import { beginLiveQuery } from './live-query-start.ts';
import { type MangoExecutionStats, type MangoQueryExecution, scanQueryCandidates } from './scan-candidates.ts';

/** Above this number of documents read for each result, CouchDB adds a warning. */
const readForEachMax = 10;

/** Takes an answer piece by piece. An error of the sink ends the query. */
export interface FindAnswerSink {
  text(text: string): void;
  bytes(bytes: Uint8Array): void;
  /** Whether the query has to await `flush` before it reads the next document. */
  readonly isFull: boolean;
  flush(): Promise<void>;
}

export interface PreparedFind {
  /** The requests that would create the indexes for a query that reads all documents. */
  readonly missingIndexes: readonly string[];
  /** Reads the documents, and writes the whole answer. */
  writeTo(sink: FindAnswerSink): Promise<void>;
}

/**
 * Checks and plans a query.
 * @param options.live adds the field from which a live query follows the changes
 */
export async function prepareFind(
  caller: Caller,
  database: Database,
  options: { readonly query: JsonObject; readonly live: boolean },
): Promise<PreparedFind> {
  const request = await parseMangoFindRequest(caller, options.query);
  const live = options.live ? beginLiveQuery(database, request) : undefined;
  const indexes = await loadMangoIndexesWithinLimit(caller, database);
  const plan = await chooseQueryPlan(caller, database.name, request, indexes);
  const missingIndexes = await suggestCreateMangoIndexRequests(database.name, request, plan);
  const writeTo = async (sink: FindAnswerSink) => {
    const counts: MangoExecutionStats = { keys: 0, documents: 0, quorumDocuments: 0 };
    const execution = { caller, database, request, counts, skipping: { left: request.skip } };
    sink.text('{"docs":[');
    const { last, results } = await writeResults(sink, execution, plan);
    const bookmark = last === undefined ? request.bookmarkText : encodePaginationBookmark(last);
    sink.text(`\n],\n"bookmark":${JSON.stringify(bookmark)}`);
    if (request.executionStats) {
      const stats = {
        total_keys_examined: counts.keys,
        total_docs_examined: counts.documents,
        total_quorum_docs_examined: counts.quorumDocuments,
        results_returned: results,
        execution_time_ms: caller.services.clock.monotonic() - caller.startedAtMs,
      };
      sink.text(`,\n"execution_stats":${JSON.stringify(stats)}`);
    }
    const warning = warningsOf(request, plan, (counts.documents + counts.quorumDocuments) / Math.max(1, results));
    if (warning !== '') sink.text(`,\n"warning":${JSON.stringify(warning)}`);
    if (missingIndexes.length > 0) sink.text(`,\n"missing_indexes":${JSON.stringify(missingIndexes)}`);
    if (live) sink.text(`,\n"live":${JSON.stringify(live(plan))}`);
    sink.text('}\n');
  };
  return { missingIndexes, writeTo };
}

async function writeResults(
  sink: FindAnswerSink,
  execution: MangoQueryExecution,
  plan: QueryPlan,
): Promise<{ readonly results: number; readonly last: PaginationBookmark | undefined }> {
  const { database, caller, request, skipping } = execution;
  const { fields, limit, selector } = request;
  const paths = fields?.map(parseFieldPath);
  let results = 0;
  let last: PaginationBookmark | undefined;
  if (limit === 0) return { results, last };
  for await (const candidate of scanQueryCandidates(execution, plan)) {
    const rendered = candidate && renderDocumentForReader(caller, database, candidate.document);
    const isMatch = rendered !== undefined && (await selector.matches(rendered));
    if (isMatch && skipping.left > 0) skipping.left -= 1;
    else if (isMatch) {
      sink.text(results === 0 ? '\n' : ',\n');
      if (paths === undefined) sink.bytes(rendered);
      else sink.text(await selector.project(rendered, paths));
      if (sink.isFull) await sink.flush();
      last = candidate?.bookmark;
      results += 1;
      if (results === limit) break;
    }
    const pause = caller.yieldWhileConnected();
    if (pause !== undefined) await pause;
    caller.mustHaveClient();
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
