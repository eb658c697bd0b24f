/** Runs the plan of a Mango query for find.ts: scans indexes or ids, and lists the documents that may match, in the order of the response. */

import { failure } from '../../../core/errors/errors.ts';
import { compareCodeUnits } from '../../../core/query/code-units.ts';
import type { FieldValueInterval, FieldValueIntervals } from '../../../core/query/mango/intervals.ts';
import { type IndexScan, idPlaceInIndex, type MangoIndex, type QueryPlan } from '../../../core/query/mango/planner.ts';
import type { IndexSnapshot, ScannedIndexRow } from '../../../replication/services/indexes.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AllDocumentsRow, DocumentRevision } from '../../../storage/database/model.ts';
import type { Caller } from '../caller.ts';
import { renderDocumentForReader } from '../document-access.ts';
import type { PaginationBookmark } from './bookmark.ts';
import { sortsIdsByCodeUnits } from './choose-plan.ts';
import type { MangoFindRequest } from './find-request.ts';
import { cachedIndexDefinitionsOf, mangoIndexDefinitionOf } from './index-documents.ts';
import { compareStoredIds, type IdScan, type StoredIdRange, scanIdsByBytes, scanIdsByCodeUnits } from './scan-ids.ts';

/** Most ids that a union holds in memory. If there are more, all documents are read instead, which needs no such list. */
const unionIdsMax = 100_000;
const allIds: FieldValueIntervals = [{ low: null, high: undefined }];

export interface QueryCandidate extends PaginationBookmark {
  /** Absent when the scan has not read it. */
  readonly document?: DocumentRevision;
}

/** For `execution_stats`. */
export interface MangoExecutionStats {
  keys: number;
  documents: number;
  quorumDocuments: number;
}

export interface MangoQueryExecution {
  readonly caller: Caller;
  readonly database: Database;
  readonly request: MangoFindRequest;
  readonly counts: MangoExecutionStats;
  /** A warning for each index in use that has left a document out. */
  readonly indexGaps: Set<string>;
}

/** A list may be empty, so that the caller can let other requests run. */
type CandidateScan = AsyncIterable<Iterable<QueryCandidate>>;

export function scanQueryCandidates(execution: MangoQueryExecution, plan: QueryPlan): CandidateScan | [] {
  switch (plan.kind) {
    case 'nothing':
      return [];
    case 'index':
      return scanIndex(execution, plan);
    case 'documents':
      return scanById(execution, plan.ids);
    case 'union':
      return scanUnion(execution, plan.scans);
  }
}

// --- by id

async function* scanById(execution: MangoQueryExecution, ids: FieldValueIntervals): CandidateScan {
  const { counts, database, caller, request } = execution;
  const { descending } = request.wanted;
  const after = request.bookmark?.id;
  const read = ({ from, to }: StoredIdRange) => {
    const [startKey, endKey] = descending ? [to, from] : [from, to];
    const ends = { ...(startKey !== undefined && { startKey }), ...(endKey !== undefined && { endKey }) };
    return database.allDocuments({ ...ends, descending, conflicts: request.conflicts, includeDocuments: true });
  };
  const hasIdOrder = sortsIdsByCodeUnits(caller, request);
  const scansFrom = (id?: string) =>
    (descending ? ids.toReversed() : ids).flatMap((interval) => idScanOf(interval, descending, id) ?? []);
  async function* chunks() {
    if (hasIdOrder) for (const scan of scansFrom(after)) yield* scanIdsByCodeUnits(read, scan);
    else yield* scanIdsByBytes(read, scansFrom(), after);
  }
  function* candidatesOf(rows: readonly AllDocumentsRow[]) {
    for (const { document, id } of rows) {
      if (document === undefined || id.startsWith('_design/') || id === after) continue;
      counts.keys += 1;
      yield { id, hasIdOrder, document };
    }
  }
  for await (const rows of chunks()) yield candidatesOf(rows);
}

/** The part of an interval from the bookmark on. Undefined if the interval contains no text. */
function idScanOf(interval: FieldValueInterval, descending: boolean, after: string | undefined): IdScan | undefined {
  const isAboveTexts = interval.low !== null && typeof interval.low === 'object';
  if (isAboveTexts || isBelowTexts(interval.high)) return undefined;
  const low = typeof interval.low === 'string' ? interval.low : '';
  const high = typeof interval.high === 'string' ? interval.high : undefined;
  if (after === undefined) return { low, high, descending };
  if (descending) return { low, high: high !== undefined && high < after ? high : after, descending };
  return { low: low > after ? low : after, high, descending };
}

function isBelowTexts(value: unknown): boolean {
  return value === null || typeof value === 'boolean' || typeof value === 'number';
}

// --- through indexes

async function* scanIndex(execution: MangoQueryExecution, { index, ranges }: IndexScan): CandidateScan {
  const { counts, request } = execution;
  const { bookmark, wanted } = request;
  const { design, name } = index;
  const hasIdOrder = idPlaceInIndex(index) !== undefined;
  const after = bookmark?.row && { key: bookmark.row.key, id: bookmark.id };
  const opened = await openIndex(execution, index);
  const rowsAtFirst = request.skip + request.limit;
  let excluded: ReadonlySet<string> | undefined;
  const onResumed = async () => {
    excluded = await idsToExcludeOnResume(execution, opened.sequence);
  };
  function* candidatesOf(rows: readonly ScannedIndexRow[]) {
    for (const { id, key } of rows) {
      counts.keys += 1;
      if (!excluded?.has(id)) yield { id, row: { design, name, key }, hasIdOrder };
    }
  }
  for await (const rows of opened.scan({ ranges, descending: wanted.descending, after, rowsAtFirst }, onResumed))
    yield candidatesOf(rows);
}

/**
 * A scan that resumes in a newer index may meet a changed document twice, or never. One that does not match can be left out.
 * @throws TercetError `service_unavailable` if one matches, because its place in the answer is unknown
 */
async function idsToExcludeOnResume(
  { database, caller, request: { conflicts, selector } }: MangoQueryExecution,
  since: string,
): Promise<ReadonlySet<string>> {
  const ids = new Set<string>();
  for await (const { rows } of database.changes({ since }))
    for (const { id } of rows.filter(({ id }) => !id.startsWith('_design/'))) {
      const [row] = database.allDocumentsByIds([id], { includeDocuments: true, conflicts });
      if (row?.document && (await selector.matches(renderDocumentForReader(caller, database, row.document))))
        throw failure(
          'service_unavailable',
          'The query was interrupted, and a matching document has changed: ask again.',
        );
      ids.add(id);
      await caller.yieldWhileConnected();
      caller.mustHaveClient();
    }
  return ids;
}

/** Yields documents by id, in the same order as a read of all documents. */
async function* scanUnion(execution: MangoQueryExecution, scans: readonly IndexScan[]): CandidateScan {
  const { caller, request } = execution;
  const { descending } = request.wanted;
  const after = request.bookmark?.id;
  const ids = new Set<string>();
  for await (const rows of rowsOfUnion(execution, scans)) {
    for (const { id } of rows) ids.add(id);
    if (ids.size > unionIdsMax) return yield* scanById(execution, allIds);
    yield [];
  }
  const hasIdOrder = sortsIdsByCodeUnits(caller, request);
  const compare = hasIdOrder ? compareCodeUnits : compareStoredIds;
  const sign = descending ? -1 : 1;
  const rest = [...ids].filter((id) => after === undefined || sign * compare(id, after) > 0);
  yield rest.sort((a, b) => sign * compare(a, b)).map((id) => ({ id, hasIdOrder }));
}

/** Each index shows a moment of its own. A document that moves between two of them may be in neither, so changed ones count too. */
async function* rowsOfUnion(
  execution: MangoQueryExecution,
  scans: readonly IndexScan[],
): AsyncGenerator<readonly { readonly id: string }[]> {
  const { counts, database } = execution;
  const since = database.currentSequence();
  for (const { index, ranges } of scans) {
    const opened = await openIndex(execution, index);
    for await (const rows of opened.scan({ ranges, descending: false, rowsAtFirst: unionIdsMax })) {
      counts.keys += rows.length;
      yield rows;
    }
  }
  if (database.currentSequence() === since) return;
  for await (const { rows } of database.changes({ since })) yield rows.filter(({ id }) => !id.startsWith('_design/'));
}

/** @throws TercetError the error that keeps the index from being built */
async function openIndex(execution: MangoQueryExecution, index: MangoIndex): Promise<IndexSnapshot> {
  const { caller, database, indexGaps, request } = execution;
  const { indexes } = caller.services;
  if (indexes === undefined) throw failure('service_unavailable', 'This node has no indexes.');
  const design = cachedIndexDefinitionsOf(database, index.design);
  const requester = caller.principal.isAdmin ? undefined : caller.tenant;
  const snapshot = await indexes.open(database, mangoIndexDefinitionOf(index), request.update ? 'true' : 'false', {
    requester,
    design,
  });
  if (snapshot.failures > 0) {
    const last = snapshot.lastFailedId === undefined ? '' : `, such as ${JSON.stringify(snapshot.lastFailedId)}`;
    indexGaps.add(`The index ${index.name} has left out documents whose indexed values are too long${last}.`);
  }
  return snapshot;
}
