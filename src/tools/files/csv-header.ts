/** Judges whether the first row of a table names its columns or is data, for csv-file.ts. It compares it with the rows below. */

import { missingValueWords } from './csv-cells.ts';
import type { CsvRecord } from './csv-records.ts';
import {
  ImportExportError,
  type ImportFileOptions,
  type ImportRowDiagnostic,
  importRowWarning,
  quoteForImportMessage,
} from './rows.ts';

const comparedRowsMax = 100;
const comparedLengthMax = 200;
/** The values that a cell shows by its form. A year or a date may still name a column, if its cells have other forms. */
const valueForms: readonly RegExp[] = [
  /^[^\s@]+@[^\s@.]+\.[^\s@]+$/,
  /^[a-z]+:\/\/\S+$/i,
  /^(?:true|false)$/i,
  /^(?:1[89]|20)\d\d$/,
  /^(?:\d{4}(?:[-/.] ?\d\d?){2}|(?:\d\d?[-/.]){2}\d{4})(?:$|[T .])/,
  /^(?:[\da-f-]{24,}|ObjectId\(.*\))$/i,
  /^[[{].*[\]}]$/s,
];
const figures = /^[-+(]?[$€£₩]?\d[\d\s.,:()-]*[%$€£원]?$/;
const usualName = /^(?:_?id|name|title|이름)$/i;

/**
 * @returns a note, unless the table shows that the row names its columns
 * @throws ImportExportError if the table shows that it does not
 */
export function checkCsvHeader(
  { cells, line }: CsvRecord,
  body: readonly CsvRecord[],
  { id, text }: ImportFileOptions,
): ImportRowDiagnostic | undefined {
  // The person has named columns, and the header has these names.
  if (id !== undefined || text !== undefined) return undefined;
  const sample = body.slice(0, comparedRowsMax);
  let value: string | undefined;
  let hasName = false;
  for (const [at, cell] of cells.entries()) {
    if (!isGiven(cell)) continue;
    const form = formOf(cell);
    const below = sample
      .map((record) => record.cells[at] ?? '')
      .filter(isGiven)
      .map(formOf);
    const alike = below.filter((other) => other === form).length;
    if (form === undefined) hasName ||= usualName.test(cell.trim()) || 2 * alike < below.length;
    else if (2 * alike > below.length) value ??= cell;
  }
  if (value !== undefined && !hasName)
    throw new ImportExportError(
      `Line ${line} has the value ${quoteForImportMessage(value)}, so it may be no header.`,
      'header',
    );
  if (value === undefined && hasName) return undefined;
  return importRowWarning(line, 'The line is taken as the header, but it may be a row of data.', 'header');
}

/** The form of figures is their signs, because `2024-01`, `09:00` and `25%` name columns of plain numbers. */
function formOf(cell: string): RegExp | string | undefined {
  const bare = cell.trim().replace(/^="(.*)"$/, '$1');
  if (bare.length > comparedLengthMax) return undefined;
  const signs = figures.test(bare) ? bare.replace(/^-|[\d.,]/g, '') : undefined;
  return valueForms.find((form) => form.test(bare)) ?? signs;
}

function isGiven(cell: string): boolean {
  return cell.trim() !== '' && !missingValueWords.test(cell.trim());
}
