/**
 * Writes the rows of an import file into a database in batches, for `tercet import` and the admin console. It keeps no
 * state between runs: the ids tell what is there already.
 *
 *     the database has                     the row is
 *     nothing under the id, or a deletion  created
 *     the same content                     unchanged
 *     another content                      bad; with `overwrite`, replaced
 *
 * A row with `_revisions` is joined with its history, as replication does it.
 */

import { attachmentContentTypeDefault } from '../document/attachment-input.ts';
import { canonicalJson } from '../document/json/canonical-json.ts';
import { valueAtFieldPath } from '../document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { stringifyLosslessJson } from '../document/json/lossless-json.ts';
import { sendBisectingOnRefusal } from './batch-bisection.ts';
import {
  type ImportDocumentOrDiagnostic,
  type ImportDocumentRow,
  ImportExportError,
  type ImportRowDiagnostic,
  quoteForImportMessage,
  rejectedImportRow,
} from './rows.ts';
import { type PostJsonToDatabase, readJsonResponseBody, streamDocumentsFromAllDocs } from './stored-documents.ts';

export type ImportCounts = Readonly<Record<'created' | 'unchanged' | 'replaced' | 'bad', number>>;

export interface ImportProgress {
  /** Since the beginning. */
  readonly counts: ImportCounts;
  /** Since the last step, in the order of their lines. */
  readonly remarks: readonly ImportRowDiagnostic[];
}

export interface ImportOptions {
  readonly overwrite?: boolean | undefined;
  readonly batchRowsMax?: number;
}

const batchLengthMax = 2_000_000;

type Outcome = 'created' | 'unchanged' | 'replaced' | ImportRowDiagnostic;

interface SerializedRow extends ImportDocumentRow {
  readonly json: string;
}

interface Refusal {
  readonly error: string;
  readonly reason: string;
}

/** Gives a step after each batch, and at least one. Leaving the loop stops the import. @throws ImportExportError, and what `post` throws */
export async function* importRows(
  rows: AsyncIterable<ImportDocumentOrDiagnostic>,
  post: PostJsonToDatabase,
  { batchRowsMax = 1_000, overwrite = false }: ImportOptions = {},
): AsyncGenerator<ImportProgress> {
  const counts = { created: 0, unchanged: 0, replaced: 0, bad: 0 };
  for await (const { documents, remarks } of batchesOf(rows, batchRowsMax)) {
    const revisions = documents.filter(hasHistory);
    const edits = documents.filter((row) => !hasHistory(row));
    const outcomes = [...(await writeAsRevisions(post, revisions)), ...(await writeAsEdits(post, edits, overwrite))];
    for (const outcome of outcomes) {
      if (typeof outcome === 'string') counts[outcome] += 1;
      else remarks.push(outcome);
    }
    counts.bad += remarks.filter(({ kind }) => kind === 'bad').length;
    yield { counts: { ...counts }, remarks: remarks.sort((one, other) => one.line - other.line) };
  }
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
  overwrite: boolean,
): Promise<Outcome[]> {
  const refusals = await write(post, rows, true);
  const conflicting = new Map(
    rows.flatMap((row) => (refusals.get(row.id)?.error === 'conflict' ? [[row.id, row]] : [])),
  );
  const outcomes = new Map<string, Outcome>();
  const replacing: SerializedRow[] = [];
  const attachments = [...conflicting.values()].some(({ document }) => '_attachments' in document);
  for await (const stored of streamDocumentsFromAllDocs(post, { attachments, keys: [...conflicting.keys()] })) {
    const row = conflicting.get(stored._id as string)!;
    const document = row.over?.(stored) ?? row.document;
    if (isSame(document, stored)) outcomes.set(row.id, 'unchanged');
    else if (overwrite) replacing.push({ ...row, json: stringifyLosslessJson(replacementFor(stored, document)) });
    else
      outcomes.set(
        row.id,
        rejectedImportRow(row.line, `Another document has the id ${quoteForImportMessage(row.id)}.`, 'overwrite'),
      );
  }
  const late = await write(post, replacing, true);
  for (const row of replacing) outcomes.set(row.id, refusalOf(row, late) ?? 'replaced');
  return rows.map((row) => outcomes.get(row.id) ?? refusalOf(row, refusals) ?? 'created');
}

async function writeAsRevisions(post: PostJsonToDatabase, rows: readonly SerializedRow[]): Promise<Outcome[]> {
  if (rows.length === 0) return [];
  const named = rows.filter(({ document }) => /^[1-9]\d*-./.test(String(document._rev)));
  const asked = Object.fromEntries(named.map(({ document, id }) => [id, [document._rev]]));
  const missing = await readJsonResponseBody<object>(await post('/_revs_diff', JSON.stringify(asked)));
  const isNew = ({ id }: SerializedRow) => Object.hasOwn(missing, id) || !Object.hasOwn(asked, id);
  const refusals = await write(post, rows.filter(isNew), false);
  return rows.map((row) => refusalOf(row, refusals) ?? (isNew(row) ? 'created' : 'unchanged'));
}

/** The refusals by id. When the node refuses the whole request for the sake of one row, halving finds that row. */
async function write(
  post: PostJsonToDatabase,
  rows: readonly SerializedRow[],
  newEdits: boolean,
): Promise<Map<string, Refusal>> {
  const send = async (some: readonly SerializedRow[]): Promise<[string, Refusal][]> => {
    const body = `{"new_edits":${newEdits},"docs":[${some.map(({ json }) => json).join(',')}]}`;
    const answer = await post('/_bulk_docs?bad_rows_alone=true', body);
    const results = await readJsonResponseBody<readonly (Partial<Refusal> & { readonly id: string })[]>(answer);
    // The answer to edits has a row for each one, in order. The answer to revisions has only the refused ones.
    const idAt = (at: number) => (newEdits ? some : results)[at]!.id;
    return results.flatMap(({ error, reason = '' }, at) => (error ? [[idAt(at), { error, reason }]] : []));
  };
  return new Map(
    await sendBisectingOnRefusal<SerializedRow, [string, Refusal]>(rows, {
      send,
      isCausedByRows: (error) => [400, 413].includes((error as { readonly status?: number }).status ?? 0),
      onRowRefused: ({ id }, { message }) => [[id, { error: 'bad_request', reason: message }]],
    }),
  );
}

function refusalOf(
  { id, line }: SerializedRow,
  refusals: ReadonlyMap<string, Refusal>,
): ImportRowDiagnostic | undefined {
  const refusal = refusals.get(id);
  return (
    refusal &&
    rejectedImportRow(line, `The node refuses ${quoteForImportMessage(id)}: ${refusal.reason.replace(/\.?$/, '.')}`)
  );
}

/** A row that names no attachments leaves those of the stored document alone: CSV cannot carry them. */
function isSame(document: JsonObject, stored: JsonObject): boolean {
  const comparable = ({ _attachments, _rev, ...fields }: JsonObject) => {
    const files = '_attachments' in document && isJsonObject(_attachments) ? _attachments : {};
    const contents = Object.entries(files).map(([name, file]) => [
      name,
      [
        valueAtFieldPath(file, ['content_type']) ?? attachmentContentTypeDefault,
        valueAtFieldPath(file, ['data']) ?? null,
      ],
    ]);
    return canonicalJson([fields, Object.fromEntries(contents)], Number.POSITIVE_INFINITY);
  };
  return comparable(document) === comparable(stored);
}

function replacementFor({ _attachments, _rev }: JsonObject, document: JsonObject): JsonObject {
  const kept = Object.keys(_attachments ?? {}).map((name) => [name, { stub: true }]);
  return { _rev, _attachments: Object.fromEntries(kept), ...document };
}
