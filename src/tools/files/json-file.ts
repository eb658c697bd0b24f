/** Detects and reads the JSON forms of an import file for import-file.ts: arrays, lines, and the dumps of other databases. */

import { valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { withLineFeeds } from './byte-streams.ts';
import { openDexieTable } from './dexie-export.ts';
import { importRowTooLongError, parseJsonImportRow, parseJsonItemStream } from './json-items.ts';
import { noteListsInFewRows, withKeysAsIds } from './json-lists.ts';
import {
  type ImportFileOptions,
  importRowBytesMax,
  importRowWarning,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

export type JsonImportFormat = 'json' | 'json-lines' | 'all-docs' | 'couchbackup' | 'pouchdb-dump' | 'dexie';
type Values = AsyncGenerator<RawImportRowOrDiagnostic>;

/** The answers of `_all_docs` and `_find`, and the body of `_bulk_docs`. */
const wrapped =
  /^\s*\{\s*(?:"(?:total_rows|offset|update_seq|new_edits|warning)"\s*:\s*(?:"(?:[^"\\]|\\.)*"|\w+)\s*,\s*)*"(rows|docs)"\s*:\s*\[\s*[{\]]/;
const wholeLine = /(?:^|\n)\{[^\n]*\}[ \t]*(?:\n|$)/;
const couchbackupHeader = /^\s*\{"name":"@cloudant\/couchbackup"/;
const pouchdbHeader = /^\s*\{(?!.*"_id")(?=.*"start_time")(?=.*"db_info"\s*:\s*\{)/;
const dexieHeader = /^\s*\{\s*"formatName"\s*:\s*"dexie"/;
/** couchbackup writes this behind the line at which it was interrupted, and then writes that line again. */
const resumeMarker = '{"marker":"@cloudant/couchbackup:resume"}';
const encoder = new TextEncoder();

interface DumpReader {
  readonly format: JsonImportFormat;
  readonly header: RegExp;
  /** The option `list` chooses one of its tables. For other dumps, that option makes the file plain JSON. */
  readonly hasTables?: boolean;
  readonly read: (text: AsyncIterable<string>, list: string | undefined) => Values | Promise<Values>;
}

/** The files that say at their beginning which program wrote them. json-lists.ts speaks up for those of other programs. */
const dumps: readonly DumpReader[] = [
  { format: 'couchbackup', header: couchbackupHeader, read: couchbackupValues },
  { format: 'pouchdb-dump', header: pouchdbHeader, read: pouchdbValues },
  {
    format: 'dexie',
    header: dexieHeader,
    hasTables: true,
    read: (text, list) => openDexieTable(encodeUtf8(text), list),
  },
];

/** It looks at several lines, so that JSON below a comment is not taken for a table. A title may begin with a bracket. */
export function looksLikeJson(head: string): boolean {
  const firstLines = head.trimStart().split('\n', 4).join('\n');
  return (
    /^(?:\{|\[\s*(?:[{[\]"]|(?:[\d.-]+|null)\s*,|$))/.test(firstLines) || /^[^"]*\n(?:\[?\{"|[[{]\n)/.test(firstLines)
  );
}

/** @param head the beginning of `text` @throws ImportExportError */
export async function readJsonImportFile(
  head: string,
  text: AsyncIterable<string>,
  options: ImportFileOptions,
): Promise<{ readonly format: JsonImportFormat; readonly values: Values }> {
  const { list } = options;
  const dump = dumps.find(({ hasTables, header }) => (list === undefined || hasTables) && header.test(head));
  if (dump !== undefined) return { format: dump.format, values: await dump.read(text, list) };
  const start = head.trimStart();
  // Rows may have a field `docs` too, but then another row follows the first one.
  const listField = list ?? (/^\{[^\n]*\}\s*\n\s*\{/.test(start) ? undefined : wrapped.exec(start)?.[1]);
  const opensList = /^\[|^\{[^\n]*\[ *\n/.test(start);
  const hasLines = wholeLine.test(start) || !start.includes('\n');
  if (listField === undefined && !opensList && hasLines)
    return { format: 'json-lines', values: noteListsInFewRows(lineValues(text)) };
  const items = parseJsonItemStream(encodeUtf8(text), listField);
  if (list === undefined && listField === 'rows') return { format: 'all-docs', values: documentsOfRows(items) };
  return { format: 'json', values: noteListsInFewRows(withKeysAsIds(items, options)) };
}

async function* encodeUtf8(text: AsyncIterable<string>): AsyncGenerator<Uint8Array> {
  for await (const part of text) yield encoder.encode(withLineFeeds(part));
}

/** The lines that are not empty, with their numbers. */
async function* linesOf(text: AsyncIterable<string>): AsyncGenerator<readonly [string, number]> {
  let begun = '';
  let line = 1;
  for await (const part of text) {
    const lines = withLineFeeds(part).split('\n');
    lines[0] = begun + lines[0];
    begun = lines.pop()!;
    for (const whole of lines) {
      if (/\S/.test(whole)) yield [whole, line];
      line += 1;
    }
    if (begun.length > importRowBytesMax) throw importRowTooLongError(line);
  }
  if (/\S/.test(begun)) yield [begun, line];
}

async function* lineValues(text: AsyncIterable<string>): Values {
  for await (const [whole, line] of linesOf(text)) yield parseJsonImportRow(encoder.encode(whole), line);
}

async function* couchbackupValues(text: AsyncIterable<string>): Values {
  for await (const [whole, line] of linesOf(text)) {
    if (couchbackupHeader.test(whole) || whole.endsWith(resumeMarker)) continue;
    const read = parseJsonImportRow(encoder.encode(whole), line);
    if (read.kind !== 'value' || !Array.isArray(read.value)) yield read;
    else for (const value of read.value) yield { kind: 'value', line, value };
  }
}

/** Between the batches stand lines with a sequence. Each part of a dump that was split repeats the header. */
async function* pouchdbValues(text: AsyncIterable<string>): Values {
  let announced: unknown;
  let present = 0;
  let lastLine = 1;
  for await (const [whole, line] of linesOf(text)) {
    const read = parseJsonImportRow(encoder.encode(whole), line);
    const { db_info, docs, seq } = read.kind === 'value' && isJsonObject(read.value) ? read.value : ({} as JsonObject);
    announced ??= valueAtFieldPath(db_info, ['doc_count']);
    lastLine = line;
    if (read.kind !== 'value') yield read;
    else if (Array.isArray(docs)) {
      // The count of the header has no deletions and no conflicts.
      present += new Set(docs.flatMap((one) => (isJsonObject(one) && !one._deleted ? [one._id] : []))).size;
      for (const one of docs) yield { kind: 'value', line, value: pouchdbRevision(one) };
    } else if ((seq ?? db_info) === undefined)
      yield rejectedImportRow(line, 'The line is no part of a dump of PouchDB.');
  }
  if (typeof announced === 'number' && present < announced)
    yield importRowWarning(
      lastLine,
      `The dump has only ${present} of the ${announced} documents that its header counts. Unless it was filtered or split, it is cut off.`,
    );
}

/** Some releases of PouchDB give a first revision no history, and some give attachments as the JSON of Node's `Buffer`. */
function pouchdbRevision(document: unknown): unknown {
  if (!isJsonObject(document)) return document;
  const [, start, digest] = /^(\d+)-(.+)/.exec(String(document._rev)) ?? [];
  const history = digest === undefined ? {} : { _revisions: { start: Number(start), ids: [digest] } };
  if (!isJsonObject(document._attachments)) return { ...history, ...document };
  const files = Object.entries(document._attachments).map(([name, file]) => {
    const bytes = valueAtFieldPath(file, ['data', 'data']);
    if (!Array.isArray(bytes)) return [name, file];
    const data = btoa(Array.from(Uint8Array.from(bytes), (byte) => String.fromCharCode(byte)).join(''));
    return [name, { ...(file as JsonObject), data }];
  });
  return { ...history, ...document, _attachments: Object.fromEntries(files) };
}

async function* documentsOfRows(rows: Values): Values {
  for await (const read of rows) {
    const row = read.kind === 'value' && isJsonObject(read.value) ? read.value : {};
    // Other programs call their lists `rows`, too.
    if (read.kind !== 'value' || !('key' in row && ('value' in row || 'error' in row || 'doc' in row))) yield read;
    else if (isJsonObject(row.doc)) yield { ...read, value: row.doc };
    else if ('error' in row || row.doc === null) yield rejectedImportRow(read.line, 'The row has no document.');
    else yield rejectedImportRow(read.line, 'The row has no document: ask _all_docs with include_docs=true.');
  }
}
