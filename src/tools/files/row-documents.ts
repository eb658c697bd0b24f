/**
 * Makes documents of the rows of an import file, for import-file.ts. Every document gets an id that the file alone
 * decides, so a second import finds the documents of the first one. A row without an id is named by its content, and
 * equal rows are counted:
 *
 *     {"n":1} → 2bfd14f4…     {"n":2} → 363379742…     {"n":1} → 2bfd14f4…-2
 */

import { bodyFieldNamesOf, ignoredUnderscoreFields } from '../../core/document/document.ts';
import type { DigestFunction } from '../../core/document/graph/revision.ts';
import { canonicalJson } from '../../core/document/json/canonical-json.ts';
import { valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { fromMongoExtendedJson } from './extended-json.ts';
import {
  type ImportDocumentOrDiagnostic,
  type ImportDocumentRow,
  type ImportFileOptions,
  type ImportRowDiagnostic,
  importIdOf,
  importRowWarning,
  keyOfRow,
  quoteForImportMessage,
  type RawImportRow,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
  withUnderscoresAtEnd,
} from './rows.ts';

/** Bounds the memory for counting equal rows. Later rows are told apart by their position in the file. */
const countedRowsMax = 1_000_000;
/** Bounds the memory for finding an id that two rows have. */
const comparedIdsMax = 1_000_000;
const digestLength = 32;
const renameWarningsMax = 20;
/** These describe a document in the database that it comes from. */
const sourceOnlyFields = ['_rev', '_revisions', '_deleted', ...ignoredUnderscoreFields];
const encoder = new TextEncoder();

export async function* toImportDocuments(
  values: AsyncIterable<RawImportRowOrDiagnostic>,
  options: ImportFileOptions,
  digestOf: DigestFunction,
): AsyncGenerator<ImportDocumentOrDiagnostic> {
  const idOfContent = createContentHashIdGenerator(digestOf, countedRowsMax);
  const withoutRepeats = createDuplicateIdDetector(digestOf, comparedIdsMax);
  const warned = new Set<string>();
  let isEmpty = true;
  for await (const read of values) {
    isEmpty &&= read.kind === 'note';
    if (read.kind !== 'value') {
      yield read;
      continue;
    }
    const converted = documentOf(read, options, idOfContent);
    for (const [name, text] of converted.renamed ?? []) {
      if (warned.has(name) || warned.size >= renameWarningsMax) continue;
      warned.add(name);
      yield importRowWarning(read.line, text);
    }
    if (converted.row.kind === 'document' && converted.row.hasId) yield* withoutRepeats(converted.row);
    else yield converted.row;
  }
  if (isEmpty) yield importRowWarning(1, 'The file has no rows.');
}

export function createContentHashIdGenerator(
  digestOf: DigestFunction,
  countedMax: number,
): (content: JsonObject) => string {
  const counts = new Map<number, number>();
  let rowNumber = 0;
  return (content) => {
    rowNumber += 1;
    const digest = digestOf(encoder.encode(canonicalJson(content, Number.POSITIVE_INFINITY)));
    // A number needs less memory than the digest. Two digests with one number only share their count.
    const key = Number.parseInt(digest.slice(0, 13), 16);
    const count = (counts.get(key) ?? 0) + 1;
    if (count === 1 && counts.size >= countedMax) return `${digest}-row-${rowNumber}`;
    counts.set(key, count);
    return count === 1 ? digest : `${digest}-${count}`;
  };
}

/** Makes a bad row of a row whose id an earlier one has. Revisions of one document share their id. */
export function createDuplicateIdDetector(
  digestOf: DigestFunction,
  comparedMax: number,
): (row: ImportDocumentRow) => readonly ImportDocumentOrDiagnostic[] {
  const lines = new Map<string, number>();
  let isFull = false;
  return (row) => {
    const { document, id, line } = row;
    if ('_revisions' in document) return [row];
    const key = id.length < digestLength ? id : digestOf(encoder.encode(id));
    const first = lines.get(key);
    if (first !== undefined)
      return [rejectedImportRow(line, `The row in line ${first} has the id ${quoteForImportMessage(id)} too.`)];
    if (isFull) return [row];
    isFull = lines.set(key, line).size >= comparedMax;
    const limit = 'The file has too many ids to remember. Two later rows with one id are not named as such.';
    return isFull ? [importRowWarning(line, limit), row] : [row];
  };
}

type RenamedField = readonly [name: string, text: string];

interface ConvertedRow {
  readonly row: ImportDocumentOrDiagnostic;
  readonly renamed?: readonly RenamedField[];
}

interface RowContent {
  readonly kind: 'content';
  readonly fields: Map<string, unknown>;
  readonly renamed: readonly RenamedField[];
}

interface Rejection {
  readonly kind: 'rejected';
  readonly text: string;
  readonly option?: ImportRowDiagnostic['option'];
}

/** The places besides `_id` that may hold the id of a row. */
interface IdSources {
  /** The field that the options name. */
  readonly idField: string | undefined;
  readonly key: RawImportRow['key'];
}

function documentOf(
  { editsTo, identity, key, learnTypesFrom, line, over, revision, value }: RawImportRow,
  options: ImportFileOptions,
  idOfContent: (content: JsonObject) => string,
): ConvertedRow {
  const bad = (...problem: [string, ImportRowDiagnostic['option']?]) => ({ row: rejectedImportRow(line, ...problem) });
  // A document with a revision does not come from MongoDB, so a field such as `$date` is its own.
  const given = isJsonObject(value) && '_rev' in value ? value : fromMongoExtendedJson(value);
  if (!isJsonObject(given)) return bad('The row is no JSON object.');
  const sources = { key, idField: key !== undefined && options.id === keyOfRow ? undefined : options.id };
  const content = contentOf(given, sources, options);
  if (content.kind === 'rejected') return bad(content.text, content.option);
  const chosen = chooseId(given, sources);
  if (chosen.kind === 'rejected') return bad(chosen.text);

  const { fields, renamed } = content;
  const body = Object.fromEntries(fields);
  const hasId = chosen.kind === 'named';
  const id = hasId ? chosen.id : idOfContent(identity?.() ?? body);
  const document = { _id: id, ...body };
  const documentOver = (stored: JsonObject) => {
    // The revision protects fields such as `$date`, where the stored document has them as its own.
    const own = fromMongoExtendedJson(stored) === stored ? {} : { _rev: stored._rev };
    const { row } = documentOf({ kind: 'value', line, value: { ...over!(stored), ...own } }, options, () => id);
    return row.kind === 'document' && row.id === id ? row.document : document;
  };
  const edited = {
    editsTo,
    learnTypesFrom,
    revision: revision ?? (typeof given._rev === 'string' ? given._rev : undefined),
  };
  return { row: { kind: 'document', line, id, hasId, document, over: over && documentOver, ...edited }, renamed };
}

/** The field that the options name comes first, then the key of the row, then its `_id`. */
function chooseId(
  given: JsonObject,
  { idField, key }: IdSources,
): { readonly kind: 'named'; readonly id: string } | { readonly kind: 'by_content' } | Rejection {
  const named =
    idField === undefined
      ? (key ?? given._id)
      : (valueAtFieldPath(given, [idField]) ?? valueAtFieldPath(given, idField.split('.')));
  if (named === undefined || named === null || named === '') {
    if (idField === undefined) return { kind: 'by_content' };
    return { kind: 'rejected', text: `The row has no ${quoteForImportMessage(idField)} for its id.` };
  }
  const id = importIdOf(named);
  if (id.startsWith('_') && !id.startsWith('_design/'))
    return { kind: 'rejected', text: `The id ${quoteForImportMessage(id)} begins with an underscore.` };
  return { kind: 'named', id };
}

/** The fields of the document, without its id. A row that gets another id keeps its former one as a field. */
function contentOf(
  given: JsonObject,
  { idField, key }: IdSources,
  { withoutAttachments }: ImportFileOptions,
): RowContent | Rejection {
  const { _attachments, _id, ...fields } = given;
  const attachments = withoutAttachments ? undefined : _attachments;
  if (hasStubs(attachments)) {
    const text = 'The file names attachments of this document, but lacks their content.';
    return { kind: 'rejected', text, option: 'withoutAttachments' };
  }
  // A revision stands for one content under one id, so a changed document cannot keep it.
  const keepsId = idField === undefined && (key === undefined || key === importIdOf(_id ?? key));
  const keepsHistory = '_revisions' in given && keepsId && attachments === _attachments;
  if (given._deleted === true && !keepsHistory)
    return { kind: 'rejected', text: 'The row is a deletion, and an import deletes nothing.' };

  const formerId = _id === undefined ? key : _id;
  const keepsFormerId = !keepsId && idField !== '_id' && formerId !== undefined;
  const content = withStorableNames(keepsFormerId ? { ...fields, _id: formerId } : fields, { keepsHistory });
  if (content.kind === 'content' && attachments !== undefined) content.fields.set('_attachments', attachments);
  return content;
}

function hasStubs(attachments: unknown): boolean {
  return (
    isJsonObject(attachments) && Object.values(attachments).some((one) => valueAtFieldPath(one, ['data']) === undefined)
  );
}

/** Fields such as `_rev` stay only with the history. Other reserved names get their underscores at the end. */
function withStorableNames(
  fields: JsonObject,
  { keepsHistory }: { readonly keepsHistory: boolean },
): RowContent | Rejection {
  const content = new Map(Object.entries(fields));
  const allowed = new Set(bodyFieldNamesOf(fields));
  const renamed: RenamedField[] = [];
  for (const [name, value] of [...content]) {
    if (allowed.has(name) || (keepsHistory && sourceOnlyFields.includes(name))) continue;
    content.delete(name);
    if (sourceOnlyFields.includes(name)) continue;
    const free = withUnderscoresAtEnd(name);
    const cause = `A field cannot begin with an underscore, so ${quoteForImportMessage(name)}`;
    if (content.has(free) || free.startsWith('_')) return { kind: 'rejected', text: `${cause} needs another name.` };
    content.set(free, value);
    renamed.push([name, `${cause} is stored as ${quoteForImportMessage(free)}.`]);
  }
  return { kind: 'content', fields: content, renamed };
}
