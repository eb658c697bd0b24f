/**
 * Writes the rows of an import file into a database in batches, for `tercet import` and the admin console. It keeps no
 * state between runs: the ids tell what is there already, and import-plans.ts decides what becomes of each row.
 * A row with `_revisions` is joined with its history, as replication does it. An update compares it if that revision is there.
 */

import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { sendBisectingOnRefusal } from './batch-bisection.ts';
import {
  type ImportPlan,
  type ImportPlanOptions,
  type ImportWriteOptions,
  type PlannedWrite,
  planImportRows,
  plannedCreation,
  plannedRejection,
} from './import-plans.ts';
import {
  type ImportDocumentOrDiagnostic,
  type ImportDocumentRow,
  ImportExportError,
  type ImportRowDiagnostic,
  importRowWarning,
  quoteForImportMessage,
  type RowEditNote,
} from './rows.ts';
import {
  idsOfUnknownRevisions,
  isDatabaseEmpty,
  type PostJsonToDatabase,
  readJsonResponseBody,
} from './stored-documents.ts';

export type ImportCounts = Readonly<Record<ImportPlan['kind'], number>>;

/** How many documents lost fields by a replacement, were newer than the rows that replaced them, or had been deleted. */
export type ImportLosses = Readonly<Record<'fields' | 'change' | 'deletion', number>>;

export interface ImportProgress {
  /** Since the beginning. */
  readonly counts: ImportCounts;
  /** Since the beginning. */
  readonly losses: ImportLosses;
  /** Since the last step, in the order of their lines. */
  readonly remarks: readonly ImportRowDiagnostic[];
  /** Since the last step. */
  readonly writes: readonly PlannedWrite[];
  /** Since the last step, each cell that an update does not write. The remarks of the last step count them by column. */
  readonly keptCells: readonly ImportRowDiagnostic[];
}

export interface ImportOptions extends ImportWriteOptions {
  /** Only reads, and tells what an import would do unless the node refuses it. */
  readonly dryRun?: boolean | undefined;
  readonly batchRowsMax?: number;
}

type BatchOptions = ImportOptions & ImportPlanOptions;

const batchLengthMax = 2_000_000;
const noteTopicsMax = 50;
/**
 * A counter would count an update twice if its repetition reached a node that lacks the first attempt. One key serves all
 * updates, because a revision's id also covers its parent and its content.
 */
const updateHeaders = { 'idempotency-key': 'import-update' };

interface SerializedRow extends ImportDocumentRow {
  readonly json: string;
}

/** The node's answer for one document. */
interface WriteResult {
  readonly rev?: string;
  readonly error?: string;
  readonly reason?: string;
  /** The whole request has failed, perhaps at a proxy. The reason says who has refused it. */
  readonly isOfRequest?: boolean;
}

/** Gives a step after each batch, and at least one. Leaving the loop stops the import. @throws ImportExportError, and what `post` throws */
export async function* importRows(
  rows: AsyncIterable<ImportDocumentOrDiagnostic>,
  post: PostJsonToDatabase,
  options: ImportOptions = {},
): AsyncGenerator<ImportProgress> {
  const counts = { created: 0, unchanged: 0, replaced: 0, updated: 0, bad: 0 };
  const losses = { fields: 0, change: 0, deletion: 0 };
  const topics = new Set<string>();
  const totals = new Map<string, { readonly line: number; readonly note: RowEditNote; count: number }>();
  const wasEmpty = options.update === true && (await isDatabaseEmpty(post));
  let hasIds = false;
  let hasRevisions = false;
  for await (const { documents, remarks } of batchesOf(rows, options.batchRowsMax ?? 1_000)) {
    const edits = documents.filter((row) => !hasHistory(row));
    hasRevisions ||= edits.some(({ revision }) => revision !== undefined);
    hasIds ||= hasRevisions || edits.some(({ hasId }) => hasId);
    const ofBatch = { ...options, hasIds, hasRevisions, wasEmpty };
    const plans = [
      ...(await writeAsRevisions(post, documents.filter(hasHistory), ofBatch)),
      ...(await writeAsEdits(post, edits, ofBatch)),
    ];
    counts.bad += remarks.filter(({ kind }) => kind === 'bad').length;
    const keptCells: ImportRowDiagnostic[] = [];
    for (const plan of plans) {
      counts[plan.kind] += 1;
      if (!isWrite(plan) && plan.remark) remarks.push(plan.remark);
      const { line } = plan.row;
      for (const note of plan.notes ?? []) {
        const { option, text, topic } = note;
        if (note.total !== undefined) {
          keptCells.push(importRowWarning(line, text));
          (totals.get(topic) ?? totals.set(topic, { line, note, count: 0 }).get(topic)!).count += 1;
        } else if (!topics.has(topic) && topics.size < noteTopicsMax) {
          topics.add(topic);
          remarks.push(importRowWarning(line, text, option));
        }
      }
    }
    const writes = plans.filter(isWrite);
    for (const { fields, kind, undoes } of writes) {
      if (undoes !== undefined) losses[undoes] += 1;
      if (kind === 'replaced' && fields.some(({ after }) => after === undefined)) losses.fields += 1;
    }
    remarks.sort((one, other) => one.line - other.line);
    yield { counts: { ...counts }, losses: { ...losses }, remarks, writes, keptCells };
  }
  const remarks = [...totals.values()].map(({ count, line, note }) =>
    importRowWarning(line, note.total!(count), note.option),
  );
  if (remarks.length > 0) yield { counts, losses, remarks, writes: [], keptCells: [] };
}

function isWrite(plan: ImportPlan): plan is PlannedWrite {
  return 'document' in plan;
}

function hasHistory({ document }: ImportDocumentRow): boolean {
  return '_revisions' in document;
}

interface Batch {
  readonly documents: SerializedRow[];
  readonly remarks: ImportRowDiagnostic[];
}

/** No id is twice in a batch, so rows with one id are written in the order of the file. */
async function* batchesOf(rows: AsyncIterable<ImportDocumentOrDiagnostic>, rowsMax: number): AsyncGenerator<Batch> {
  let batch: Batch = { documents: [], remarks: [] };
  let length = 0;
  const ids = new Set<string>();
  try {
    for await (const row of rows) {
      const isFull = batch.documents.length + batch.remarks.length >= rowsMax || length >= batchLengthMax;
      if (isFull || (row.kind === 'document' && ids.has(row.id))) {
        yield batch;
        batch = { documents: [], remarks: [] };
        length = 0;
        ids.clear();
      }
      if (row.kind === 'document') {
        const json = stringifyLosslessJson(row.document);
        batch.documents.push({ ...row, json });
        length += json.length;
        ids.add(row.id);
      } else batch.remarks.push(row);
    }
  } catch (error) {
    // The rows before a fault go in, wherever the batch began.
    if (error instanceof ImportExportError) yield batch;
    throw error;
  }
  yield batch;
}

async function writeAsEdits(
  post: PostJsonToDatabase,
  rows: readonly SerializedRow[],
  options: BatchOptions,
): Promise<ImportPlan[]> {
  if (options.dryRun) return planImportRows(post, rows, options);
  if (options.update) return carryOut(post, await planImportRows(post, rows, options), options);
  // Most imports bring new documents, so only the ids that are taken are read.
  const results = await write(post, rows, true);
  const isTaken = ({ id }: SerializedRow) => results.get(id)?.error === 'conflict';
  const others = rows.filter((row) => !isTaken(row)).map((row) => outcomeOf(plannedCreation(row), results));
  return [...others, ...(await carryOut(post, await planImportRows(post, rows.filter(isTaken), options), options))];
}

/** A conflict comes from another writer, or from this write itself if it was repeated for a lost answer. A second look tells. */
async function carryOut(
  post: PostJsonToDatabase,
  plans: readonly ImportPlan[],
  options: BatchOptions,
): Promise<ImportPlan[]> {
  const writes = plans.filter(isWrite);
  const sent = writes.map(({ document, row }) => ({ id: row.id, json: stringifyLosslessJson(document) }));
  const results = await write(options.update ? (path, json) => post(path, json, updateHeaders) : post, sent, true);
  const conflicting = writes.map(({ row }) => row).filter(({ id }) => results.get(id)?.error === 'conflict');
  const again = new Map((await planImportRows(post, conflicting, options)).map((plan) => [plan.row, plan]));
  return plans.map((plan) => {
    if (!isWrite(plan)) return plan;
    const second = again.get(plan.row);
    if (second === undefined) return outcomeOf(plan, results);
    if (!isWrite(second)) return second.kind === 'unchanged' ? plan : second;
    return plannedRejection(
      plan.row,
      `The document ${quoteForImportMessage(plan.row.id)} has changed during the import.`,
    );
  });
}

async function writeAsRevisions(
  post: PostJsonToDatabase,
  rows: readonly SerializedRow[],
  options: BatchOptions,
): Promise<ImportPlan[]> {
  const unknown = await idsOfUnknownRevisions(
    post,
    rows.map(({ document, id }) => ({ id, rev: String(document._rev) })),
  );
  const added = rows.filter(({ id }) => unknown.has(id));
  const results = await write(post, options.dryRun ? [] : added, false);
  const known = rows.filter(({ id }) => !unknown.has(id));
  const mayBeEdited = ({ document }: SerializedRow) => options.update && !document._deleted;
  const edits = known.filter(mayBeEdited).map(withoutHistory);
  return [
    ...added.map((row) => outcomeOf(plannedCreation(row), results)),
    ...known.filter((row) => !mayBeEdited(row)).map((row) => ({ kind: 'unchanged' as const, row })),
    ...(await writeAsEdits(post, edits, { ...options, hasIds: true })),
  ];
}

function withoutHistory(row: SerializedRow): SerializedRow {
  const fields = Object.entries(row.document).filter(([name]) => /^(?:_id|_attachments)$|^(?!_)/.test(name));
  return { ...row, document: Object.fromEntries(fields) };
}

/** The results by id. When the node refuses the whole request for the sake of one row, halving finds that row. */
async function write(
  post: PostJsonToDatabase,
  rows: readonly Pick<SerializedRow, 'id' | 'json'>[],
  newEdits: boolean,
): Promise<Map<string, WriteResult>> {
  const send = async (some: typeof rows): Promise<[string, WriteResult][]> => {
    const body = `{"new_edits":${newEdits},"docs":[${some.map(({ json }) => json).join(',')}]}`;
    const answer = await post('/_bulk_docs?bad_rows_alone=true', body);
    const results = await readJsonResponseBody<readonly (WriteResult & { readonly id: string })[]>(answer);
    // The answer to edits has a row for each one, in order. The answer to revisions has only the refused ones.
    return results.map((result, at) => [(newEdits ? some : results)[at]!.id, result]);
  };
  return new Map(
    await sendBisectingOnRefusal<(typeof rows)[number], [string, WriteResult]>(rows, {
      send,
      isCausedByRows: (error) => [400, 413].includes((error as { readonly status?: number }).status ?? 0),
      onRowRefused: ({ id }, { message }) => [[id, { error: 'bad_request', reason: message, isOfRequest: true }]],
    }),
  );
}

function outcomeOf(plan: PlannedWrite, results: ReadonlyMap<string, WriteResult>): ImportPlan {
  const { id } = plan.row;
  const { error, isOfRequest, reason = '', rev = '1-' } = results.get(id) ?? {};
  if (error) {
    const named = quoteForImportMessage(id);
    const refusal = isOfRequest ? `The document ${named} is not written` : `The node refuses ${named}`;
    return plannedRejection(plan.row, `${refusal}: ${reason.replace(/\.?$/, '.')}`);
  }
  // A new document that does not begin with the first generation continues a deleted one.
  return plan.kind === 'created' && !rev.startsWith('1-') ? { ...plan, undoes: 'deletion' } : plan;
}
