/** Detects and reads the JSON forms of an import file for import-file.ts: arrays, lines, `_all_docs`, couchbackup. */

import { isJsonObject } from '../document/json/json-values.ts';
import { importRowTooLongError, parseJsonImportRow, parseJsonItemStream } from './json-items.ts';
import { importRowBytesMax, type RawImportRowOrDiagnostic, rejectedImportRow } from './rows.ts';

export type JsonImportFormat = 'json' | 'json-lines' | 'all-docs' | 'couchbackup';
type Values = AsyncGenerator<RawImportRowOrDiagnostic>;

/** The answers of `_all_docs` and `_find`, and the body of `_bulk_docs`. */
const wrapped =
  /^\s*\{\s*(?:"(?:total_rows|offset|update_seq|new_edits|warning)"\s*:\s*(?:"(?:[^"\\]|\\.)*"|\w+)\s*,\s*)*"(rows|docs)"\s*:\s*\[\s*[{\]]/;
const wholeLine = /(?:^|\n)\{[^\n]*\}[ \t]*(?:\n|$)/;
const couchbackupHeader = /^\s*\{"name":"@cloudant\/couchbackup"/;
/** couchbackup writes this behind the line at which it was interrupted, and then writes that line again. */
const resumeMarker = '{"marker":"@cloudant/couchbackup:resume"}';
const encoder = new TextEncoder();

/** It looks at several lines, so that JSON below a comment is not taken for a table. A title may begin with a bracket. */
export function looksLikeJson(head: string): boolean {
  const firstLines = head.trimStart().split('\n', 4).join('\n');
  return /^(?:\{|\[\s*(?:[{[\]"]|[\d.-]+\s*,|$))/.test(firstLines) || /^[^"]*\n(?:\[?\{"|[[{]\n)/.test(firstLines);
}

/** @param head the beginning of `text` */
export function readJsonImportFile(
  head: string,
  text: AsyncIterable<string>,
  list: string | undefined,
): { readonly format: JsonImportFormat; readonly values: Values } {
  if (list !== undefined) return { format: 'json', values: parseJsonItemStream(encodeUtf8(text), list) };
  if (couchbackupHeader.test(head)) return { format: 'couchbackup', values: couchbackupValues(text) };
  const start = head.trimStart();
  // Rows may have a field `docs` too, but then another row follows the first one.
  const listField = /^\{[^\n]*\}\s*\n\s*\{/.test(start) ? undefined : wrapped.exec(start)?.[1];
  if (listField === 'rows')
    return { format: 'all-docs', values: documentsOfRows(parseJsonItemStream(encodeUtf8(text), listField)) };
  const opensList = /^\[|^\{[^\n]*\[ *\n/.test(start);
  const hasLines = wholeLine.test(start) || !start.includes('\n');
  if (listField === undefined && !opensList && hasLines) return { format: 'json-lines', values: lineValues(text) };
  return { format: 'json', values: parseJsonItemStream(encodeUtf8(text), listField) };
}

async function* encodeUtf8(text: AsyncIterable<string>): AsyncGenerator<Uint8Array> {
  for await (const part of text) yield encoder.encode(part);
}

/** The lines that are not empty, with their numbers. */
async function* linesOf(text: AsyncIterable<string>): AsyncGenerator<readonly [string, number]> {
  let begun = '';
  let line = 1;
  for await (const part of text) {
    const lines = part.split('\n');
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
