/** The operation that runs a Mango query, and writes one page of the matching documents as JSON. */

import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { documentFromIndexKey } from '../../../core/query/mango/covering-index.ts';
import type { QueryPlan } from '../../../core/query/mango/planner.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentReadOutcome, DocumentRevision } from '../../../storage/database/model.ts';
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
import {
  type MangoExecutionStats,
  type MangoQueryExecution,
  type QueryCandidate,
  scanQueryCandidates,
} from './scan-candidates.ts';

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
    const execution = { caller, database, request, counts, indexGaps: new Set<string>() };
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
    const readForEach = (counts.documents + counts.quorumDocuments) / Math.max(1, results);
    const warning = [...warningsOf(request, plan, readForEach), ...execution.indexGaps].join('\n');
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
  const { caller, database, request } = execution;
  const { fields, limit, selector } = request;
  const paths = fields?.map(parseFieldPath);
  let { skip } = request;
  let results = 0;
  let last: PaginationBookmark | undefined;
  if (limit === 0) return { results, last };
  // Where the keys decide, the skipped documents are not read.
  const covering = skip > 0 ? await coveringFieldsOf(request, plan) : undefined;
  for await (const candidates of scanQueryCandidates(execution, plan)) {
    // A scan may give many empty lists.
    await caller.yieldWhileConnected();
    caller.mustHaveClient();
    for (const candidate of candidates) {
      const pause = caller.yieldWhileConnected();
      if (pause !== undefined) await pause;
      caller.mustHaveClient();
      if (skip > 0 && covering !== undefined) {
        const outline = documentFromIndexKey(covering, candidate.id, candidate.row?.key ?? []);
        if (await selector.matches(JSON.stringify(outline))) skip -= 1;
        continue;
      }
      const reading = readCandidate(execution, candidate);
      const document = reading instanceof Promise ? await reading : reading;
      if (document === undefined) continue;
      const rendered = renderDocumentForReader(caller, database, document);
      const isMatch = selector.matchesIfCheap(rendered) ?? (await selector.matches(rendered));
      if (!isMatch) continue;
      if (skip > 0) {
        skip -= 1;
        continue;
      }
      sink.text(results === 0 ? '\n' : ',\n');
      if (paths === undefined) sink.bytes(rendered);
      else sink.text(await selector.project(rendered, paths));
      if (sink.isFull) await sink.flush();
      last = candidate;
      if (++results === limit) return { results, last };
    }
  }
  return { results, last };
}

function coveringFieldsOf({ selector }: MangoFindRequest, plan: QueryPlan) {
  if (plan.kind === 'index') return selector.covering(plan.index.fields);
  return plan.kind === 'documents' ? selector.covering([]) : undefined;
}

/** Reads the present state, even if the index has an older one. With `r` above 1, a leaderless database asks that many replicas. */
function readCandidate(
  { caller, counts, database, request: { conflicts, r } }: MangoQueryExecution,
  { document, id }: QueryCandidate,
): DocumentRevision | undefined | Promise<DocumentRevision | undefined> {
  const { leaderless } = caller.services;
  const local = document ?? foundDocument(database.read(id, { conflicts }));
  if (local === undefined) return undefined;
  if (r === 1 || leaderless?.placementOf(database.name) === undefined) {
    counts.documents += 1;
    return local;
  }
  counts.quorumDocuments += 1;
  return leaderless
    .read(database.name, id, { r })
    .then(({ reader }) => foundDocument((reader ?? database).read(id, { conflicts })));
}

function foundDocument(outcome: DocumentReadOutcome): DocumentRevision | undefined {
  return outcome.kind === 'found' ? outcome.document : undefined;
}

/** Clients compare these texts, so they are CouchDB's. */
function warningsOf({ wanted: { useIndex } }: MangoFindRequest, plan: QueryPlan, readForEach: number): string[] {
  if (plan.kind === 'nothing') return [];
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
  return warnings;
}
