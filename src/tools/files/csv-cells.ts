/**
 * Converts between CSV cells and JSON values, for the import and export of documents. A column has one type, which all
 * its first cells must fit. So one postal code with a zero in front keeps the whole column text.
 */

import { ExactNumber, fitsDoubleExactly } from '../../core/document/json/exact-number.ts';
import { formatFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { withLineFeeds } from './byte-streams.ts';
import { parseJsonImportRow } from './json-items.ts';

export type DecimalSeparator = '.' | ',';
export type CsvColumnType = 'text' | 'number' | 'boolean' | 'json' | 'ObjectId';

export interface CsvColumn {
  readonly name: string;
  /** Of a list: the type of its items. */
  readonly type: CsvColumnType;
  /** The header repeats the name, and the filled cells below it are the items of one list. */
  readonly isList?: boolean;
}

/** These columns describe a document, and are none of its fields. */
export const reservedCsvColumnName = /^_(?:id|rev|revisions|deleted|attachments|conflicts)(?:\.|$)|^_+$/;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;
/** An exponent needs its sign, because `12E3` is more often the code of a product. */
const numbers: Readonly<Record<DecimalSeparator, RegExp>> = {
  '.': /^[-−]?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’\u00a0\u202f]\d{3})+)(?:\.\d+)?(?:e[+-]\d+)?$/i,
  ',': /^[-−]?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:[.'’\u00a0\u202f]\d{3})+)(?:,\d+)?(?:e[+-]\d+)?$/i,
};
/** People and programs write these for a missing value. They stay text, and do not decide the type of their column. */
export const missingValueWords = /^(?:[-–?]|n\/?a|nan|null|none|-?inf(?:inity)?|\\N|#[A-Z/0]+[!?]?)$/i;
/** A spreadsheet would run these as formulas. The apostrophes make the escape reversible. */
const formula = /^'*\s*[=+\-@＝＋－＠]|^'*[\t\r]/;
/** A spreadsheet would make a number, a date or a truth value of these. None has a quotation mark. */
const convertible =
  /^\s*(?:true|false|[-+($€£₩]*[.,]?\d[\d\s.,:/%)+e-]*(?:[ap]m)?|(?:\d+[ /-]?)?(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[\d ,/-]*\d|\d+[ /-]?(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*)\s*$/i;
/** As mongoexport writes it. */
export const objectIdCell = /^ObjectI[dD]\("?([\da-f]{24})"?\)$/;
/** Excel takes no longer text in a formula. */
const literalLengthMax = 255;
/** Excel rounds longer numbers. */
const digitsKept = 15;
const encoder = new TextEncoder();

/** Undefined when the text is no number of JSON. */
export function parseJsonNumberText(text: string): number | ExactNumber | undefined {
  if (!jsonNumber.test(text) || (!Number.isFinite(Number(text)) && /[.e]/i.test(text))) return undefined;
  return fitsDoubleExactly(text) ? Number(text) : new ExactNumber(text);
}

/** Undefined when the cell does not fit the type. */
export function parseCsvCell(cell: string, type: CsvColumnType, decimal: DecimalSeparator): unknown {
  if (type === 'text') return unescapeCsvCell(cell);
  const bare = cell.trim();
  if (type === 'ObjectId') return objectIdCell.exec(bare)?.[1] ?? unescapeCsvCell(cell);
  if (type === 'boolean') return /^(?:true|false)$/i.test(bare) ? /^t/i.test(bare) : undefined;
  if (type === 'json') {
    const read = /^[[{]/.test(bare) ? parseJsonImportRow(encoder.encode(bare), 1) : undefined;
    return read?.kind === 'value' ? read.value : undefined;
  }
  if (!numbers[decimal].test(bare)) return undefined;
  const digits = bare.replace(decimal === '.' ? /[,'’\s]/g : /[.'’\s]/g, '');
  return parseJsonNumberText(digits.replace(',', '.').replace('−', '-'));
}

/** @param cells none is empty */
export function inferCsvColumnType(cells: readonly string[], decimal: DecimalSeparator): CsvColumnType {
  const known = cells.filter((cell) => !missingValueWords.test(cell.trim()));
  const fits = (type: CsvColumnType) => known.every((cell) => parseCsvCell(cell, type, decimal) !== undefined);
  return (known.length > 0 && (['number', 'boolean', 'json'] as const).find(fits)) || 'text';
}

/**
 * Takes the numbers of a column, and gives one cell such as `1.10` when the column also has one such as `1.9`. These may be
 * versions, whose last zero counts. Prices all have the same number of places.
 */
export function createCsvVersionNumberDetector(decimal: DecimalSeparator): (cell: string) => string | undefined {
  let padded: { readonly cell: string; readonly places: number } | undefined;
  let placesMin = Number.POSITIVE_INFINITY;
  let isFound = false;
  return (cell) => {
    const point = isFound ? -1 : cell.indexOf(decimal);
    if (point < 0) return undefined;
    const fraction = cell.slice(point + 1).trim();
    placesMin = Math.min(placesMin, fraction.length);
    if (/^\d+0$/.test(fraction) && fraction.length > (padded?.places ?? 0)) padded = { cell, places: fraction.length };
    isFound = padded !== undefined && padded.places > placesMin;
    return isFound ? padded?.cell : undefined;
  };
}

/** Undoes {@link formatCsvCell}. */
export function unescapeCsvCell(cell: string): string {
  if (cell.startsWith("'") && formula.test(cell)) return cell.slice(1);
  return /^="([^"]*)"$/.exec(cell)?.[1] ?? cell;
}

/** Undefined unless the cell is marked as meant literally: as an export does it, or by an apostrophe before a number or date. */
export function textOfEscapedCsvCell(cell: string): string | undefined {
  const bare = cell.slice(1);
  if (cell.startsWith("'") && bare.length <= literalLengthMax && convertible.test(bare)) return bare;
  return unescapeCsvCell(cell) === cell ? undefined : unescapeCsvCell(cell);
}

/** @param plain for programs, which need no guard against the conversions of a spreadsheet */
export function formatCsvCell(value: unknown, plain: boolean): string {
  if (value === undefined || value === null) return '';
  const text = typeof value === 'string' ? value : stringifyLosslessJson(value);
  if (plain) return text;
  const isLongNumber =
    isNumberOrExactNumber(value) && /^-?\d+$/.test(text) && text.replace('-', '').length > digitsKept;
  if (typeof value !== 'string' && !isLongNumber) return text;
  if (text.length <= literalLengthMax && convertible.test(text)) return `="${text}"`;
  return formula.test(text) ? `'${text}` : text;
}

/** Whether an export writes the value as this cell. An editor may have changed its line ends. */
export function valueMatchesCsvCell(value: unknown, cell: string): boolean {
  return [false, true].some((plain) => withLineFeeds(formatCsvCell(value, plain)) === withLineFeeds(cell));
}

export function isNumberOrExactNumber(value: unknown): boolean {
  return typeof value === 'number' || value instanceof ExactNumber;
}

/** The name of a column has no spaces around it, unless they tell it from another one. */
export function csvColumnNameOf(path: readonly string[], columns: readonly { readonly name: string }[]): string {
  const exact = formatFieldPath(path);
  return exact === exact.trim() || columns.some(({ name }) => name === exact) ? exact : exact.trim();
}

/** The paths of the values that get a cell each. */
export function flattenedFieldPaths(object: JsonObject, above: readonly string[] = []): (readonly string[])[] {
  return Object.entries(object).flatMap(([name, value]) => {
    if (above.length === 0 && name === '_rev') return [];
    const isBranch = isJsonObject(value) && Object.keys(value).length > 0;
    return isBranch ? flattenedFieldPaths(value, [...above, name]) : [[...above, name]];
  });
}
