/** `_find`: documents that match a selector, a page at a time. */

import type { Database } from '../../database/database.ts';
import { parseFieldPath } from '../../document/json/field-paths.ts';
import type { Plan } from '../../query/mango/planner.ts';
import { renderForReader } from '../documents/document-answer.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Headers } from '../exchange/respond.ts';
import { type StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import { type Bookmark, bookmarkText } from './bookmark.ts';
import { chosenPlan, missingCreations, shownName, usesNamed } from './chosen-plan.ts';
import { type FindRequest, readFindRequest } from './find-request.ts';
import { type FindCounts, type Finding, findDocuments } from './found-documents.ts';
import { indexesFor } from './index-documents.ts';

/** Above this number of documents read for each result, CouchDB adds a warning. */
const readForEachMax = 10;
/** Proxies refuse answers with long headers. */
const headerLengthMax = 1_000;

export async function find(exchange: Exchange, database: Database): Promise<void> {
  const request = await readFindRequest(exchange);
  const plan = await chosenPlan(database.name, request, await indexesFor(exchange, database));
  const missing = await missingCreations(database.name, request, plan);
  const answer = startStream(exchange, { headers: missingHeaders(missing) });
  if (answer === undefined) return;
  const counts: FindCounts = { keys: 0, documents: 0, quorumDocuments: 0 };
  answer.text('{"docs":[');
  const skipping = { left: request.skip };
  const finding = { exchange, database, request, counts, skipping };
  const { last, results } = await writeDocuments(answer, finding, plan);
  answer.text(`\n],\n"bookmark":${JSON.stringify(last === undefined ? request.bookmarkText : bookmarkText(last))}`);
  if (request.executionStats) {
    const stats = {
      total_keys_examined: counts.keys,
      total_docs_examined: counts.documents,
      total_quorum_docs_examined: counts.quorumDocuments,
      results_returned: results,
      execution_time_ms: exchange.services.clock.monotonic() - exchange.startedAtMs,
    };
    answer.text(`,\n"execution_stats":${JSON.stringify(stats)}`);
  }
  const warning = warningsOf(request, plan, (counts.documents + counts.quorumDocuments) / Math.max(1, results));
  if (warning !== '') answer.text(`,\n"warning":${JSON.stringify(warning)}`);
  if (missing.length > 0) answer.text(`,\n"missing_indexes":${JSON.stringify(missing)}`);
  answer.text('}\n');
  answer.end();
}

/** Clients that show only documents can still tell a developer which index is missing. */
function missingHeaders(missing: readonly string[]): Headers {
  const text = missing.join(', ').replace(/[^ -~]/g, escapedUnit);
  return text === '' || text.length > headerLengthMax ? [] : ['Tercet-Missing-Index', text];
}

/** Headers are ASCII, and in JSON each other character can be written as its code. */
function escapedUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

async function writeDocuments(
  answer: StreamedAnswer,
  finding: Finding,
  plan: Plan,
): Promise<{ readonly results: number; readonly last: Bookmark | undefined }> {
  const { database, exchange, request, skipping } = finding;
  const { fields, limit, selector } = request;
  const paths = fields?.map(parseFieldPath);
  let results = 0;
  let last: Bookmark | undefined;
  if (limit === 0) return { results, last };
  for await (const { bookmark, document } of findDocuments(finding, plan)) {
    const rendered = renderForReader(exchange, database, document);
    if (!(await selector.matches(rendered))) continue;
    if (skipping.left > 0) {
      skipping.left -= 1;
      continue;
    }
    answer.text(results === 0 ? '\n' : ',\n');
    if (paths === undefined) answer.bytes(rendered);
    else answer.text(await selector.shown(rendered, paths));
    if (answer.isFull) await answer.flush();
    last = bookmark;
    results += 1;
    if (results === limit) break;
  }
  return { results, last };
}

/** Clients compare these texts, so they are CouchDB's. */
function warningsOf({ wanted: { useIndex } }: FindRequest, plan: Plan, readForEach: number): string {
  if (plan.kind === 'nothing') return '';
  const warnings: string[] = [];
  if (useIndex !== undefined && !usesNamed(plan, useIndex)) {
    const why =
      useIndex.name === undefined
        ? 'it does not contain a valid index for this query'
        : 'it is not a valid index for this query';
    warnings.push(`${shownName(useIndex)} was not used because ${why}.`);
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
