/**
 * Runs a plan: yields documents that may match, one by one, in the order of the answer. Each document is read in its present
 * state, even if the index has an older one, so the caller compares the selector with current data.
 */

import type { Database } from '../../database/database.ts';
import type { DocumentRevision } from '../../database/model.ts';
import { failure } from '../../errors/errors.ts';
import { documentOfKey } from '../../query/mango/covering.ts';
import type { Interval, Intervals } from '../../query/mango/intervals.ts';
import type { KeyRange } from '../../query/mango/key-ranges.ts';
import type { FieldIndex, IndexScan, Plan } from '../../query/mango/planner.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import type { OpenIndex } from '../../services/indexes.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { Bookmark } from './bookmark.ts';
import type { FindRequest } from './find-request.ts';
import { definitionOf, designIndexes } from './index-documents.ts';

/** Most ids that a union holds in memory. If there are more, all documents are read instead, which needs no such list. */
const unionIdsMax = 100_000;
/** Most rows that are read of an index at once. A page needs few, unless the selector is much narrower than the index. */
const rowsAtOnceMax = 4_000;
/** Ranges that are read at once: each is a question to another thread, and the answers need not wait for each other. */
const rangesAtOnce = 16;
const allIds: Intervals = [{ low: null, high: undefined }];

export interface FoundDocument {
  readonly document: DocumentRevision;
  readonly bookmark: Bookmark;
}

/** For `execution_stats`. */
export interface FindCounts {
  keys: number;
  documents: number;
  quorumDocuments: number;
}

export interface Finding {
  readonly exchange: Exchange;
  readonly database: Database;
  readonly request: FindRequest;
  readonly counts: FindCounts;
  /** Documents that the answer leaves out because of `skip`. Where an index decides, they are not read. */
  readonly skipping: { left: number };
}

export async function* findDocuments(finding: Finding, plan: Plan): AsyncGenerator<FoundDocument> {
  const { exchange } = finding;
  for await (const found of candidates(finding, plan)) {
    if (found !== undefined) yield found;
    const pause = yieldIfDue(exchange.tenant);
    if (pause !== undefined) await pause;
    exchange.mustHaveClient();
  }
}

/** Yields undefined for a row without a document, so that the caller can let other requests run. */
function candidates(finding: Finding, plan: Plan): AsyncIterable<FoundDocument | undefined> | [] {
  switch (plan.kind) {
    case 'nothing':
      return [];
    case 'index':
      return throughIndex(finding, plan);
    case 'documents':
      return byId(finding, plan.ids);
    case 'union':
      return throughUnion(finding, plan.scans);
  }
}

// --- by id

async function* byId(finding: Finding, ids: Intervals): AsyncGenerator<FoundDocument | undefined> {
  const { counts, database, request } = finding;
  const { descending } = request.wanted;
  const after = request.bookmark?.id;
  const isSkipped = await skippedByKey(finding, []);
  for (const interval of descending ? ids.toReversed() : ids) {
    const range = idRange(interval);
    if (range === undefined) continue;
    const [start, end] = descending ? [range.high, range.low] : [range.low, range.high];
    const isBehind = (id: string) => after === undefined || compareIds(id, after) * (descending ? -1 : 1) > 0;
    if (end !== undefined && !isBehind(end)) continue;
    const startKey = start === undefined || !isBehind(start) ? after : start;
    const query = {
      descending,
      conflicts: request.conflicts,
      includeDocuments: true,
      ...(startKey !== undefined && { startKey }),
      ...(end !== undefined && { endKey: end }),
    };
    for await (const rows of database.allDocuments(query)) {
      for (const { document, id } of rows) {
        const isWanted = document !== undefined && !id.startsWith('_design/') && isBehind(id);
        if (isWanted) counts.keys += 1;
        yield isWanted && !(await isSkipped(id, [])) ? await found(finding, document, { id }) : undefined;
      }
    }
  }
}

/** Undefined if the interval contains no text. */
function idRange({ high, low }: Interval): { readonly low?: string; readonly high?: string } | undefined {
  const isNone = (low !== null && typeof low === 'object') || (high !== undefined && isBelowTexts(high));
  if (isNone) return undefined;
  return {
    ...(typeof low === 'string' && { low: low.toWellFormed() }),
    ...(typeof high === 'string' && { high }),
  };
}

function isBelowTexts(value: unknown): boolean {
  return value === null || typeof value === 'boolean' || typeof value === 'number';
}

/** Compares ids in the store's order. */
function compareIds(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

// --- through indexes

async function* throughIndex(
  finding: Finding,
  { index, ranges }: IndexScan,
): AsyncGenerator<FoundDocument | undefined> {
  const { counts, request } = finding;
  const { bookmark, wanted } = request;
  const { design, name } = index;
  const after = bookmark?.row && { key: bookmark.row.key, id: bookmark.id };
  const opened = await openIndex(finding, index);
  const first = Math.min(request.skip + request.limit, rowsAtOnceMax);
  const isSkipped = await skippedByKey(finding, index.fields);
  for await (const { id, key } of rowsOf(opened, { ranges, descending: wanted.descending, after, first })) {
    counts.keys += 1;
    yield (await isSkipped(id, key)) ? undefined : await foundById(finding, id, { id, row: { design, name, key } });
  }
}

/** Whether a key shows that its document is left out: it does not match, or it is one of those that are skipped. */
async function skippedByKey({ request: { selector }, skipping }: Finding, fields: readonly string[]) {
  const covering = skipping.left === 0 ? undefined : await selector.covering(fields);
  return async (id: string, key: readonly unknown[]): Promise<boolean> => {
    if (skipping.left === 0 || covering === undefined) return false;
    if (await selector.matches(JSON.stringify(documentOfKey(covering, id, key)))) skipping.left -= 1;
    return true;
  };
}

/** Yields documents by id, in the same order as a read of all documents. */
async function* throughUnion(finding: Finding, scans: readonly IndexScan[]): AsyncGenerator<FoundDocument | undefined> {
  const { counts, request } = finding;
  const { descending } = request.wanted;
  const after = request.bookmark?.id;
  const ids = new Set<string>();
  for (const { index, ranges } of scans) {
    const opened = await openIndex(finding, index);
    for await (const { id } of rowsOf(opened, {
      ranges,
      descending: false,
      after: undefined,
      first: rowsAtOnceMax,
    })) {
      counts.keys += 1;
      ids.add(id);
      if (ids.size > unionIdsMax) {
        yield* byId(finding, allIds);
        return;
      }
      yield undefined;
    }
  }
  const sign = descending ? -1 : 1;
  const inOrder = [...ids].sort((a, b) => sign * compareIds(a, b));
  for (const id of inOrder) {
    const isBehind = after === undefined || sign * compareIds(id, after) > 0;
    yield isBehind ? await foundById(finding, id, { id }) : undefined;
  }
}

/** @throws TercetError the error that keeps the index from being built */
function openIndex({ database, exchange, request }: Finding, index: FieldIndex): Promise<OpenIndex> {
  const { indexes } = exchange.services;
  if (indexes === undefined) throw failure('service_unavailable', 'This node has no indexes.');
  const design = designIndexes(database, index.design);
  const asker = exchange.principal.isAdmin ? undefined : exchange.tenant;
  return indexes.open(database, definitionOf(index), request.update ? 'true' : 'false', { asker, design });
}

interface Row {
  readonly id: string;
  readonly key: readonly unknown[];
}

interface RowsWanted {
  readonly ranges: readonly KeyRange[];
  readonly descending: boolean;
  readonly after: Row | undefined;
  /** Rows of a range that are read at first. If they are not enough, each further read asks for more. */
  readonly first: number;
}

async function* rowsOf(index: OpenIndex, { after, descending, first, ranges }: RowsWanted): AsyncGenerator<Row> {
  const waiting = descending ? ranges.toReversed() : [...ranges];
  const begun: { readonly range: KeyRange; readonly rows: Promise<readonly Row[]> }[] = [];
  for (;;) {
    for (const range of waiting.splice(0, rangesAtOnce - begun.length)) {
      const rows = readRows(index, range, { after, descending, limit: first });
      // The error reaches the caller when it awaits these rows. If it never does, the error does not matter.
      rows.catch(() => undefined);
      begun.push({ range, rows });
    }
    const next = begun.shift();
    if (next === undefined) return;
    let rows = await next.rows;
    yield* rows;
    for (let limit = first; rows.length === limit; ) {
      limit = Math.min(limit * 4, rowsAtOnceMax);
      rows = await readRows(index, next.range, { after: rows.at(-1), descending, limit });
      yield* rows;
    }
  }
}

async function readRows(
  index: OpenIndex,
  { high, low }: KeyRange,
  part: { readonly after: Row | undefined; readonly descending: boolean; readonly limit: number },
): Promise<readonly Row[]> {
  const [start, end] = part.descending ? [high, low] : [low, high];
  const bounds = { start: { key: start, isPrefix: true }, end: { key: end, isPrefix: true } };
  const rows: Row[] = [];
  for await (const texts of index.rows({ ...bounds, ...part, inclusiveEnd: true }))
    for (const text of texts) rows.push(JSON.parse(text) as Row);
  return rows;
}

// --- documents

async function foundById(finding: Finding, id: string, bookmark: Bookmark): Promise<FoundDocument | undefined> {
  const { conflicts } = finding.request;
  const [row] = finding.database.allDocumentsByIds([id], { includeDocuments: true, conflicts });
  return row?.document === undefined ? undefined : found(finding, row.document, bookmark);
}

/** With `r` above 1 a document of a leaderless database is read from that many replicas. */
async function found(
  { counts, database, exchange, request }: Finding,
  document: DocumentRevision,
  bookmark: Bookmark,
): Promise<FoundDocument | undefined> {
  const { leaderless } = exchange.services;
  if (request.r === 1 || leaderless?.place(database.name) === undefined) {
    counts.documents += 1;
    return { document, bookmark };
  }
  counts.quorumDocuments += 1;
  const { reader } = await leaderless.read(database.name, document.id, { r: request.r });
  const outcome = (reader ?? database).read(document.id, { conflicts: request.conflicts });
  return outcome.kind === 'found' ? { document: outcome.document, bookmark } : undefined;
}
