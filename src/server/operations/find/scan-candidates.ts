/**
 * Runs the plan of a Mango query for find.ts: scans indexes or ids, and yields the documents that may
 * match, in the order of the response. Each is read in its present state, even if the index has an older one.
 */

import { failure } from '../../../core/errors/errors.ts';
import { compareCodeUnits } from '../../../core/query/code-units.ts';
import { documentFromIndexKey } from '../../../core/query/mango/covering-index.ts';
import type { FieldValueInterval, FieldValueIntervals } from '../../../core/query/mango/intervals.ts';
import { type IndexScan, idPlaceInIndex, type MangoIndex, type QueryPlan } from '../../../core/query/mango/planner.ts';
import type { IndexSnapshot } from '../../../replication/services/indexes.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentRevision } from '../../../storage/database/model.ts';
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

export interface QueryCandidateDocument {
  readonly document: DocumentRevision;
  readonly bookmark: PaginationBookmark;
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
  /** Documents that the answer leaves out because of `skip`. Where an index decides, they are not read. */
  readonly skipping: { left: number };
}

/** Yields undefined for a row without a document, so that the caller can let other requests run. */
type CandidateScan = AsyncIterable<QueryCandidateDocument | undefined>;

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
  const isSkipped = await skippedByKey(execution, []);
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
  for await (const rows of chunks()) {
    if (rows.length === 0) yield undefined;
    for (const { document, id } of rows) {
      const isWanted = document !== undefined && !id.startsWith('_design/') && id !== after;
      if (isWanted) counts.keys += 1;
      yield isWanted && !(isSkipped && (await isSkipped(id, [])))
        ? found(execution, document, { id, hasIdOrder })
        : undefined;
    }
  }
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
  const isSkipped = await skippedByKey(execution, index.fields);
  let excluded: ReadonlySet<string> | undefined;
  const onResumed = async () => {
    excluded = await idsToExcludeOnResume(execution, opened.sequence);
  };
  for await (const rows of opened.scan({ ranges, descending: wanted.descending, after, rowsAtFirst }, onResumed))
    for (const { id, key } of rows) {
      counts.keys += 1;
      yield excluded?.has(id) || (isSkipped && (await isSkipped(id, key)))
        ? undefined
        : readCandidateById(execution, id, { id, row: { design, name, key }, hasIdOrder });
    }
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

/**
 * Tells whether a key shows that its document is left out: it does not match, or it is one of those that are skipped.
 * Undefined: no key does.
 */
async function skippedByKey({ request: { selector }, skipping }: MangoQueryExecution, fields: readonly string[]) {
  const covering = skipping.left === 0 ? undefined : await selector.covering(fields);
  if (covering === undefined) return undefined;
  return async (id: string, key: readonly unknown[]): Promise<boolean> => {
    if (skipping.left === 0) return false;
    if (await selector.matches(JSON.stringify(documentFromIndexKey(covering, id, key)))) skipping.left -= 1;
    return true;
  };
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
    yield undefined;
  }
  const hasIdOrder = sortsIdsByCodeUnits(caller, request);
  const compare = hasIdOrder ? compareCodeUnits : compareStoredIds;
  const sign = descending ? -1 : 1;
  const inOrder = [...ids].sort((a, b) => sign * compare(a, b));
  for (const id of inOrder) {
    const isAfterBookmark = after === undefined || sign * compare(id, after) > 0;
    yield isAfterBookmark ? readCandidateById(execution, id, { id, hasIdOrder }) : undefined;
  }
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
function openIndex({ database, caller, request }: MangoQueryExecution, index: MangoIndex): Promise<IndexSnapshot> {
  const { indexes } = caller.services;
  if (indexes === undefined) throw failure('service_unavailable', 'This node has no indexes.');
  const design = cachedIndexDefinitionsOf(database, index.design);
  const requester = caller.principal.isAdmin ? undefined : caller.tenant;
  return indexes.open(database, mangoIndexDefinitionOf(index), request.update ? 'true' : 'false', {
    requester,
    design,
  });
}

// --- documents

function readCandidateById(
  execution: MangoQueryExecution,
  id: string,
  bookmark: PaginationBookmark,
): Promise<QueryCandidateDocument | undefined> | undefined {
  const { conflicts } = execution.request;
  const [row] = execution.database.allDocumentsByIds([id], { includeDocuments: true, conflicts });
  return row?.document === undefined ? undefined : found(execution, row.document, bookmark);
}

/** With `r` above 1 a document of a leaderless database is read from that many replicas. */
async function found(
  { counts, database, caller, request }: MangoQueryExecution,
  document: DocumentRevision,
  bookmark: PaginationBookmark,
): Promise<QueryCandidateDocument | undefined> {
  const { leaderless } = caller.services;
  if (request.r === 1 || leaderless?.placementOf(database.name) === undefined) {
    counts.documents += 1;
    return { document, bookmark };
  }
  counts.quorumDocuments += 1;
  const { reader } = await leaderless.read(database.name, document.id, { r: request.r });
  const outcome = (reader ?? database).read(document.id, { conflicts: request.conflicts });
  return outcome.kind === 'found' ? { document: outcome.document, bookmark } : undefined;
}
