/** Streams a database's documents as JSON, JSON Lines or CSV text, for `tercet export` and the admin console. */

import { stringify } from 'csv-stringify/browser/esm/sync';
import {
  formatFieldPath,
  parseFieldPath,
  projectDocumentFields,
  valueAtFieldPath,
} from '../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { flattenedFieldPaths, formatCsvCell } from './csv-cells.ts';
import { ImportExportError, quoteForImportMessage } from './rows.ts';
import { type PostJsonToDatabase, parseJsonResponseItems, streamDocumentsFromAllDocs } from './stored-documents.ts';

export type ExportFormat = 'json-lines' | 'json' | 'csv';

export interface ExportOptions {
  readonly format: ExportFormat;
  /** Of CSV. Default: a comma. */
  readonly delimiter?: ',' | '\t';
  readonly selector?: JsonObject | undefined;
  /** Paths such as `address.city`. */
  readonly fields?: readonly string[] | undefined;
  readonly withoutAttachments?: boolean | undefined;
  /** CSV for programs: no byte-order mark, and nothing that keeps a spreadsheet from changing a cell. */
  readonly plain?: boolean | undefined;
}

export interface ExportedTextChunk {
  readonly text: string;
  /** How many documents this part and the earlier ones have. */
  readonly documents: number;
}

interface ExportWriter {
  readonly start: string;
  row(document: JsonObject, index: number): string;
  readonly end: string;
}

const chunkLength = 65_536;
/** Excel has no more. */
const columnsMax = 16_384;

/** Gives at least one part. @throws ImportExportError, and what `post` throws */
export async function* exportDocuments(
  post: PostJsonToDatabase,
  options: ExportOptions,
): AsyncGenerator<ExportedTextChunk> {
  const writer = options.format === 'csv' ? await csvWriter(post, options) : jsonWriter(options);
  let text = writer.start;
  let documents = 0;
  for await (const document of selectDocuments(post, options)) {
    text += writer.row(document, documents);
    documents += 1;
    if (text.length < chunkLength) continue;
    yield { text, documents };
    text = '';
  }
  yield { text: text + writer.end, documents };
}

async function* selectDocuments(post: PostJsonToDatabase, options: ExportOptions): AsyncGenerator<JsonObject> {
  const { fields, format, selector, withoutAttachments } = options;
  const isWhole = format !== 'csv' && fields === undefined;
  const attachments = isWhole && !withoutAttachments;
  const found =
    selector === undefined
      ? streamDocumentsFromAllDocs(post, { attachments })
      : parseJsonResponseItems(
          await post('/_find', stringifyLosslessJson({ selector, limit: Number.MAX_SAFE_INTEGER })),
          'docs',
        );
  for await (const document of found) {
    const { _attachments, ...bare } = document;
    const id = document._id as string;
    if (!isWhole && id.startsWith('_design/')) continue;
    if (!attachments) yield bare;
    // `_find` does not give the contents of attachments.
    else if (selector !== undefined && _attachments)
      yield* streamDocumentsFromAllDocs(post, { attachments, keys: [id] });
    else yield document;
  }
}

function jsonWriter({ fields, format }: ExportOptions): ExportWriter {
  const paths = fields?.map(pathOf);
  const json = (document: JsonObject) =>
    stringifyLosslessJson(paths ? projectDocumentFields(document, paths) : document);
  if (format === 'json-lines') return { start: '', row: (document) => `${json(document)}\n`, end: '' };
  return { start: '[', row: (document, index) => `${index === 0 ? '' : ','}\n${json(document)}`, end: '\n]\n' };
}

/** The header comes first, so without `fields` the documents are read twice. */
async function csvWriter(post: PostJsonToDatabase, options: ExportOptions): Promise<ExportWriter> {
  const { delimiter = ',', fields, plain = false } = options;
  const columns = new Map((fields ?? ['_id']).map((field) => [field, pathOf(field)]));
  for await (const document of fields === undefined ? selectDocuments(post, options) : []) {
    for (const path of flattenedFieldPaths(document)) columns.set(formatFieldPath(path), path);
    if (columns.size > columnsMax)
      throw new ImportExportError(`The documents have more than ${columnsMax} different fields.`, 'fields');
  }
  // By the revision, an import tells whether a document has changed since. As the last column, it moves no other one.
  if (fields === undefined) columns.set('_rev', ['_rev']);
  const names = [...columns.keys()];
  const line = (values: readonly unknown[]) =>
    // Where Excel expects semicolons, it would begin a cell, and perhaps a formula, behind one that is not in quotes.
    stringify([values.map((value) => formatCsvCell(value, plain))], {
      delimiter,
      record_delimiter: 'windows',
      quoted_match: /[,;\t\r\n]/,
    });
  const row = (document: JsonObject) => {
    if (fields !== undefined) return line([...columns.values()].map((path) => valueAtFieldPath(document, path)));
    // Only leaves get a cell. The column of another document's field may name an object of this one, or an item of its array.
    const leaves = new Map(
      flattenedFieldPaths(document).map((path) => [formatFieldPath(path), valueAtFieldPath(document, path)]),
    );
    const late = [...leaves.keys()].find((name) => !columns.has(name));
    if (late !== undefined)
      throw new ImportExportError(
        `A document got the new field ${quoteForImportMessage(late)} during the export.`,
        'fields',
      );
    leaves.set('_rev', document._rev);
    return line(names.map((name) => leaves.get(name)));
  };
  // Excel takes a file without the byte-order mark for the local encoding.
  return { start: (plain ? '' : '\ufeff') + line(names), row, end: '' };
}

function pathOf(field: string): readonly string[] {
  if (/^$|^\.|(?<!\\)\.(?:\.|$)/.test(field))
    throw new ImportExportError(`${quoteForImportMessage(field)} is no name of a field.`, 'fields');
  return parseFieldPath(field);
}
