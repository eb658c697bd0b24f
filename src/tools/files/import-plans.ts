/**
 * Decides what an import does with each row, from what the database has under its id. It only reads: import-rows.ts
 * carries the plans out, or shows them in a dry run.
 *
 *     the database has      create      overwrite   update
 *     nothing               created     created     created; bad if the file has no ids, or if the row has a `_rev`
 *                                                   and the database was not empty
 *     a deletion            created     created     left alone
 *     the row's values      unchanged   unchanged   unchanged
 *     other values          bad         replaced    updated; left alone if the row has another `_rev`
 *
 * A row that is left alone gets a note if it equals the revision that it names, or if the document has its edits already.
 * Otherwise the person's edits are not in the database, and the row is bad.
 */

import { formatFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { withLineFeeds } from './byte-streams.ts';
import { fromMongoExtendedJson } from './extended-json.ts';
import { changedFields, editsOfJsonRow, type ImportFieldChange, withFieldEdits } from './field-edits.ts';
import {
  type ImportDocumentRow,
  type ImportExportOptionName,
  type ImportRowDiagnostic,
  importRowWarning,
  quoteForImportMessage,
  type RowEditNote,
  type RowEdits,
  rejectedImportRow,
} from './rows.ts';
import {
  idsOfUnknownRevisions,
  type PostJsonToDatabase,
  streamDocumentsFromAllDocs,
  streamStoredRevisions,
} from './stored-documents.ts';

export interface ImportWriteOptions {
  /** Replaces a document that differs from its row. */
  readonly overwrite?: boolean | undefined;
  /** Changes the edited fields of a document. It goes before `overwrite`. */
  readonly update?: boolean | undefined;
  /** With `update`: a JSON row is a whole document, and an empty cell removes its field. */
  readonly removeMissing?: boolean | undefined;
}

export interface PlannedWrite {
  readonly kind: 'created' | 'replaced' | 'updated';
  readonly row: ImportDocumentRow;
  /** With the `_rev` that was compared, so the node refuses it after any other change. */
  readonly document: JsonObject;
  readonly fields: readonly ImportFieldChange[];
  /** What has happened to the document since the row was made. */
  readonly undoes?: 'change' | 'deletion' | undefined;
  readonly notes?: readonly RowEditNote[];
}

export interface PlannedSkip {
  readonly kind: 'unchanged' | 'bad';
  readonly row: ImportDocumentRow;
  readonly remark?: ImportRowDiagnostic;
  readonly notes?: readonly RowEditNote[];
}

export type ImportPlan = PlannedWrite | PlannedSkip;

/** With what the rows of the file have shown so far. */
export interface ImportPlanOptions extends ImportWriteOptions {
  /** Rows name their documents, so a row without an id was added as a new one. */
  readonly hasIds: boolean;
  /** Rows name their revisions, so a row without one was added as a new document. */
  readonly hasRevisions: boolean;
  /** The database had no documents at the start, so the revisions of the rows are those of another one. */
  readonly wasEmpty: boolean;
}

const namedFieldsMax = 8;

export async function planImportRows(
  post: PostJsonToDatabase,
  rows: readonly ImportDocumentRow[],
  options: ImportPlanOptions,
): Promise<ImportPlan[]> {
  const byId = new Map(rows.map((row) => [row.id, row]));
  const plans = new Map<string, ImportPlan>();
  const outdated = new Map<string, JsonObject>();
  const edited = new Map<ImportDocumentRow, JsonObject>();
  const attachments = rows.some(({ document }) => '_attachments' in document);
  for await (const stored of streamDocumentsFromAllDocs(post, { attachments, deleted: true, keys: [...byId.keys()] })) {
    const row = byId.get(stored._id as string)!;
    if (options.update) row.learnTypesFrom?.(stored);
    if (row.revision && row.revision !== stored._rev && (options.update || options.overwrite))
      outdated.set(row.id, stored);
    else {
      const plan = (options.update ? planUpdate : planWholeDocument)(row, stored, options);
      plans.set(row.id, plan);
      if (row.learnTypesFrom && options.update && plan.kind !== 'unchanged') edited.set(row, stored);
    }
  }
  // The type of a new field may show only in a later document of the batch.
  for (const [row, stored] of edited) plans.set(row.id, planUpdate(row, stored, options));
  const asked = [...outdated.keys()].map((id) => ({ id, rev: byId.get(id)!.revision! }));
  const unknown = await idsOfUnknownRevisions(post, asked);
  for await (const base of streamStoredRevisions(post, options.update ? asked : [])) {
    const row = byId.get(base._id as string)!;
    const stored = outdated.get(row.id)!;
    plans.set(row.id, planOutdatedRow(row, { stored, base: withContentsOf(stored, base) }, options));
  }
  for (const [id, stored] of outdated) {
    const row = byId.get(id)!;
    if (!options.update) plans.set(id, planWholeDocument(row, stored, options, unknown.has(id) ? undefined : 'change'));
    else if (!plans.has(id)) plans.set(id, planRowWithoutBase(row, { stored, isUnknown: unknown.has(id) }, options));
  }
  return rows.map((row) => plans.get(row.id) ?? planMissing(row, options));
}

export function plannedCreation(row: ImportDocumentRow): PlannedWrite {
  return { kind: 'created', row, document: row.document, fields: [] };
}

export function plannedRejection(row: ImportDocumentRow, text: string, option?: ImportExportOptionName): PlannedSkip {
  return { kind: 'bad', row, remark: rejectedImportRow(row.line, text, option) };
}

function planMissing(row: ImportDocumentRow, { hasIds, update, wasEmpty }: ImportPlanOptions): ImportPlan {
  if (update && !hasIds)
    return plannedRejection(row, 'The row has no id, so an update cannot find its document.', 'id');
  // A purge leaves no trace, so only the `_rev` tells an erased document from a new one.
  if (!update || wasEmpty) return plannedCreation(row);
  if (!row.revision) return planAddedRow(row);
  return plannedRejection(
    row,
    `The row has a _rev, but the database has no document ${quoteForImportMessage(row.id)}. An import that does not update creates it.`,
  );
}

/** A row that was added to a table edits an empty document, so its fields get the types of the other documents. */
function planAddedRow(row: ImportDocumentRow): ImportPlan {
  if (row.editsTo === undefined) return plannedCreation(row);
  const { edits, refusal } = row.editsTo({});
  if (refusal !== undefined) return plannedRejection(row, refusal.text, refusal.option);
  const document = withFieldEdits({ _id: row.id }, edits);
  // A table without revisions may come from MongoDB.
  const plain = row.revision === undefined ? (fromMongoExtendedJson(document) as JsonObject) : document;
  return { ...plannedCreation(row), document: plain };
}

function planWholeDocument(
  row: ImportDocumentRow,
  stored: JsonObject,
  { overwrite }: ImportWriteOptions,
  undoes?: 'change',
): ImportPlan {
  if (stored._deleted) return { ...plannedCreation(row), undoes: 'deletion' };
  const replacement = replacementOf(row, stored);
  const fields = changedFields(stored, replacement);
  // Releases up to 0.4.0 have stored the line ends in a cell as line feeds.
  const isOfLineEnds = ({ after, before }: ImportFieldChange) =>
    !overwrite && row.editsTo !== undefined && typeof after === 'string' && withLineFeeds(after) === before;
  if (fields.every(isOfLineEnds)) return { kind: 'unchanged', row };
  if (!overwrite)
    return plannedRejection(row, `Another document has the id ${quoteForImportMessage(row.id)}.`, 'update');
  return { kind: 'replaced', row, document: writeOver(stored, replacement), fields, undoes };
}

/** A row that names no attachments leaves those of the stored document alone: CSV cannot carry them. */
function replacementOf(row: ImportDocumentRow, stored: JsonObject): JsonObject {
  return { _attachments: stored._attachments, ...(row.over?.(stored) ?? row.document) };
}

function writeOver(stored: JsonObject, { _attachments = {}, ...fields }: JsonObject): JsonObject {
  const own = new Set(Object.values(stored._attachments ?? {}));
  const stubbed = isJsonObject(_attachments)
    ? Object.fromEntries(
        Object.entries(_attachments).map(([name, one]) => [name, own.has(one!) ? { stub: true } : one]),
      )
    : _attachments;
  return { ...fields, _rev: stored._rev, _attachments: stubbed };
}

function editsOf(row: ImportDocumentRow, stored: JsonObject, { removeMissing }: ImportWriteOptions): RowEdits {
  if (row.editsTo !== undefined) return row.editsTo(stored, removeMissing);
  return editsOfJsonRow(row.document, stored, removeMissing === true);
}

function planUpdate(row: ImportDocumentRow, stored: JsonObject, options: ImportPlanOptions): ImportPlan {
  if (stored._deleted) return rejectionOfDeleted(row);
  const { edits, notes, refusal } = editsOf(row, stored, options);
  if (refusal !== undefined) return plannedRejection(row, refusal.text, refusal.option);
  const edited = withFieldEdits(stored, edits);
  const fields = changedFields(stored, edited);
  if (fields.length === 0) return { kind: 'unchanged', row, notes };
  if (!row.revision && options.hasRevisions)
    return plannedRejection(
      row,
      `The row has no _rev, but the document ${quoteForImportMessage(row.id)} exists, and differs in ${namesOf(fields)}.`,
    );
  const all = row.revision ? notes : [unknownAgeNote, ...notes];
  return { kind: 'updated', row, document: writeOver(stored, edited), fields, notes: all };
}

const unknownAgeNote: RowEditNote = {
  topic: 'age',
  text: 'The file has no _rev, so the import cannot tell whether a document has changed since the file was made: its values replace newer ones. To have that checked, export _rev as a field too.',
};

function rejectionOfDeleted(row: ImportDocumentRow): PlannedSkip {
  return plannedRejection(
    row,
    `The document ${quoteForImportMessage(row.id)} has been deleted. Only an import that does not update creates it again.`,
  );
}

/** @param isUnknown the database has no trace of the row's revision. Otherwise compaction has removed its content */
function planRowWithoutBase(
  row: ImportDocumentRow,
  { isUnknown, stored }: { readonly stored: JsonObject; readonly isUnknown: boolean },
  options: ImportWriteOptions,
): PlannedSkip {
  if (stored._deleted) return rejectionOfDeleted(row);
  const subject = `The document ${quoteForImportMessage(row.id)}`;
  const { edits, notes, refusal } = editsOf(row, stored, options);
  if (edits.length === 0 && refusal === undefined)
    return isUnknown
      ? { kind: 'unchanged', row, notes }
      : { ...notedSkip(row, `${subject} has changed since the export, and has the values of the row.`), notes };
  const differing = refusal ? '' : ` They differ in ${namesOf(changedFields(stored, withFieldEdits(stored, edits)))}.`;
  return plannedRejection(
    row,
    isUnknown
      ? `${subject} does not have the row's _rev in its history.${differing} If the file comes from another database, remove the _rev.`
      : `${subject} has changed since the export. The database lacks the exported revision, so the import cannot tell whether the row was edited.${differing}`,
  );
}

function notedSkip(row: ImportDocumentRow, text: string): PlannedSkip {
  return { kind: 'unchanged', row, remark: importRowWarning(row.line, text) };
}

/** @param base the revision that the row names */
function planOutdatedRow(
  row: ImportDocumentRow,
  { base, stored }: { readonly stored: JsonObject; readonly base: JsonObject },
  options: ImportWriteOptions,
): PlannedSkip {
  const subject = `The document ${quoteForImportMessage(row.id)}`;
  const own = editsOf(row, base, options);
  if (own.refusal !== undefined) return plannedRejection(row, own.refusal.text, own.refusal.option);
  if (stored._deleted)
    return own.edits.length === 0
      ? notedSkip(row, `${subject} has been deleted since the export. The row has no edits.`)
      : rejectionOfDeleted(row);
  const wanted = withFieldEdits(base, own.edits);
  const theirs = changedFields(wanted, stored);
  // This may be a second run. But if a colleague has also raised a count from 3 to 4, the person must learn of it.
  if (changedFields(stored, withFieldEdits(stored, own.edits)).length === 0) {
    const text = `${subject} has changed${theirs.length === 0 ? '' : ` in ${namesOf(theirs)}`} since the export. ${own.edits.length === 0 ? 'The row has no edits.' : 'It has the edits of the row already, from an earlier import or from somebody else.'}`;
    return { ...notedSkip(row, text), notes: own.notes };
  }
  const since = changedFields(base, stored);
  return plannedRejection(
    row,
    `${subject} has changed${since.length === 0 ? '' : ` in ${namesOf(since)}`} since the export, so the row's edit of ${namesOf(changedFields(base, wanted))} is not written. Export it again.`,
  );
}

/** An old revision is read without its attachments, which may have left the disk. Most of them are still the present ones. */
function withContentsOf({ _attachments: present }: JsonObject, base: JsonObject): JsonObject {
  if (!isJsonObject(present) || !isJsonObject(base._attachments)) return base;
  const differing = new Set(changedFields(base, { ...base, _attachments: present }).map(({ path }) => path[1]));
  const files = Object.entries(base._attachments).map(([name, one]) => [
    name,
    differing.has(name) ? one : present[name],
  ]);
  return { ...base, _attachments: Object.fromEntries(files) };
}

function namesOf(fields: readonly ImportFieldChange[]): string {
  const names = fields.slice(0, namedFieldsMax).map(({ path }) => quoteForImportMessage(formatFieldPath(path)));
  return names.join(', ') + (fields.length > namedFieldsMax ? ` and ${fields.length - namedFieldsMax} more` : '');
}
