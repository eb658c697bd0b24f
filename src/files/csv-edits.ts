/**
 * Tells which cells of a CSV row a person has edited, for csv-file.ts and an import that updates. CSV has no types, and a
 * spreadsheet rewrites cells that nobody touched. So each cell is compared with the stored value, whose type it keeps.
 */

import { type FieldPathAndValue, formatFieldPath, valueAtFieldPath } from '../document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { stringifyLosslessJson } from '../document/json/lossless-json.ts';
import {
  type CsvColumnType,
  type DecimalSeparator,
  flattenedFieldPaths,
  isNumberOrExactNumber,
  missingValueWords,
  parseCsvCell,
  unescapeCsvCell,
  valueMatchesCsvCell,
} from './csv-cells.ts';
import { isItemOf, isSameFieldValue, withFieldEdits } from './field-edits.ts';
import { type ImportFileOptions, quoteForImportMessage, type RowEditNote, type RowEdits } from './rows.ts';

export interface EditedTable {
  readonly columns: readonly { readonly name: string; readonly type: CsvColumnType }[];
  /** Where each column lies in a new document. */
  readonly paths: readonly (readonly string[])[];
  readonly decimal: DecimalSeparator;
  readonly options: ImportFileOptions;
}

interface Cell {
  readonly name: string;
  readonly type: CsvColumnType;
  readonly path: readonly string[];
  readonly text: string;
  readonly before: unknown;
}

type CellResult =
  | { readonly kind: 'same' }
  | { readonly kind: 'edited'; readonly value: unknown }
  | { readonly kind: 'kept'; readonly note: RowEditNote }
  | { readonly kind: 'mistyped'; readonly expected: string };

/** Excel cuts a longer text. */
const cellLengthMax = 32_767;
/** Excel saves a number as it shows it. Other spreadsheets save all the digits that they keep. */
const spreadsheetDigits = { kept: 15, shown: 10, beforeExponent: 6 };
const isoDay = /^\d{4}-\d\d-\d\d$/;
const monthNames = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ');
const typeNames = { text: 'text', number: 'a number', boolean: 'true or false', json: 'JSON' };

export function editsOfCsvRow(texts: readonly string[], table: EditedTable, stored: JsonObject): RowEdits {
  const cells = cellsOf(texts, table, stored);
  const edits: FieldPathAndValue[] = [];
  const notes: RowEditNote[] = [];
  for (const cell of cells) {
    const result = cell.text.trim() === '' ? readEmptyCell(cell, cells, stored) : readFilledCell(cell, table);
    if (result.kind === 'kept') notes.push(result.note);
    if (result.kind === 'edited') edits.push([cell.path, result.value]);
    if (result.kind !== 'mistyped') continue;
    const text = `The field ${quoteForImportMessage(cell.name)} holds ${result.expected}, but its cell has ${quoteForImportMessage(cell.text)}.`;
    return { edits: [], notes: [], refusal: { text, option: 'text' } };
  }
  // Removals go first, so that an emptied `a` makes place for `a.b`.
  const removals = edits.filter(([, value]) => value === undefined);
  const writes = edits.filter(([, value]) => value !== undefined);
  let edited = withFieldEdits(stored, removals);
  for (const write of writes) {
    if (isBlocked(write[0], cells, edited)) {
      const text = `The field ${quoteForImportMessage(formatFieldPath(write[0]))} has no place beside the other values of the document.`;
      return { edits: [], notes: [], refusal: { text } };
    }
    edited = withFieldEdits(edited, [write]);
  }
  return { edits: [...removals, ...writes], notes };
}

/** Whether a write would replace a value that holds the field, or contradict another cell. */
function isBlocked(path: readonly string[], cells: readonly Cell[], document: JsonObject): boolean {
  const hasNoPlace = path.some((name, at) => {
    const parent = valueAtFieldPath(document, path.slice(0, at)) ?? {};
    return !isJsonObject(parent) && !isItemOf(parent, name);
  });
  const overlaps = (other: Cell) => isBelow(other.path, path) || isBelow(path, other.path);
  return hasNoPlace || cells.some((other) => overlaps(other) && other.text.trim() !== '');
}

function isBelow(path: readonly string[], above: readonly string[]): boolean {
  return path.length > above.length && above.every((name, at) => name === path[at]);
}

/** The name `a.b c` may be one field or two. The stored document decides, and an export always means two. */
function cellsOf(texts: readonly string[], { columns, paths }: EditedTable, stored: JsonObject): Cell[] {
  const leaves = new Map(flattenedFieldPaths(stored).map((path) => [formatFieldPath(path).trim(), path]));
  const isExport = columns.some(({ name }) => name === '_rev');
  return columns.flatMap(({ name, type }, at) => {
    // No field begins with an underscore: `_id` and `_rev` describe the document, and `__v` is stored as `v__`.
    if (/^_(?:id|rev|revisions|deleted|attachments|conflicts)(?:\.|$)|^_+$/.test(name)) return [];
    const [first = '', ...below] = paths[at]!;
    const given = [first.replace(/^(_+)(.*)$/s, '$2$1'), ...below];
    const split = name.split(/(?<!\\)\./).map((part) => part.replaceAll('\\.', '.'));
    const isNested =
      below.length === 0 &&
      !name.startsWith('_') &&
      valueAtFieldPath(stored, given) === undefined &&
      (isJsonObject(valueAtFieldPath(stored, split.slice(0, 1))) || (isExport && !/\.(?:\s|\.|$)|^\./.test(name)));
    const path = leaves.get(name) ?? (isNested ? split : given);
    return [{ name, type, path, text: texts[at] ?? '', before: valueAtFieldPath(stored, path) }];
  });
}

/** An export also leaves the cell `a` empty if the document has `a.b`, and the cell `a.0` if `a` is an array. */
function readEmptyCell({ before, name, path }: Cell, cells: readonly Cell[], stored: JsonObject): CellResult {
  if (before === undefined || before === null || (typeof before === 'string' && before.trim() === ''))
    return { kind: 'same' };
  const isBranch = isJsonObject(before) && Object.keys(before).length > 0;
  const isInArray = path.some((_, at) => Array.isArray(valueAtFieldPath(stored, path.slice(0, at))));
  if (!isBranch && !isInArray) return { kind: 'edited', value: undefined };
  if (cells.some((other) => (isBranch && isBelow(other.path, path)) || (isInArray && isBelow(path, other.path))))
    return { kind: 'same' };
  const text = `An empty cell removes no ${isBranch ? 'object' : 'part of an array'}, so ${quoteForImportMessage(name)} stays.`;
  return { kind: 'kept', note: { topic: text, text } };
}

function readFilledCell({ before, name, text, type }: Cell, { columns, decimal, options }: EditedTable): CellResult {
  // An export has the ids, and points in its numbers. In another file `1.234` may be 1234, which an earlier import misread.
  const mayMatch =
    options.decimal !== ',' || !isNumberOrExactNumber(before) || columns.some((one) => one.name === '_id');
  if (mayMatch && valueMatchesCsvCell(before, text)) return { kind: 'same' };
  const isNamedAsText = options.text?.includes(name) === true;
  const ownType = isNamedAsText ? 'text' : type === 'ObjectId' ? undefined : typeOf(before);
  const value = ownType ? readAs(ownType, text, decimal) : (parseCsvCell(text, type, decimal) ?? unescapeCsvCell(text));
  if (value !== undefined && isSameFieldValue(value, before)) return { kind: 'same' };
  if (!isNamedAsText && isRewrittenBySpreadsheet(before, text, decimal)) {
    const said = `${quoteForImportMessage(text)} in the column ${quoteForImportMessage(name)} is how a spreadsheet saves the stored value, so such values stay.`;
    const option = typeof before === 'string' ? 'text' : undefined;
    return { kind: 'kept', note: { topic: `rewritten ${name}`, text: said, option } };
  }
  return value === undefined ? { kind: 'mistyped', expected: typeNames[ownType!] } : { kind: 'edited', value };
}

function readAs(type: CsvColumnType, text: string, decimal: DecimalSeparator): unknown {
  // An export guards a long number like a text.
  return parseCsvCell(type === 'number' ? unescapeCsvCell(text) : text, type, decimal);
}

/** Undefined: the value tells no type. */
function typeOf(value: unknown): keyof typeof typeNames | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'string') return value.trim() === '' || missingValueWords.test(value) ? undefined : 'text';
  return isNumberOrExactNumber(value) ? 'number' : typeof value === 'boolean' ? 'boolean' : 'json';
}

/** A spreadsheet saves `007` as `7`, `true` as `TRUE`, and 1700000000123 as `1.7E+12`. */
function isRewrittenBySpreadsheet(before: unknown, cell: string, decimal: DecimalSeparator): boolean {
  if (before === undefined) return false;
  const stored = typeof before === 'string' ? before : stringifyLosslessJson(before);
  if (cell.length === cellLengthMax && stored.startsWith(cell)) return true;
  if (stored === before && (stored.normalize() === cell.normalize() || isSameDay(stored, cell))) return true;
  if (/^(?:TRUE|FALSE)$/.test(cell)) return stored.toUpperCase() === cell;
  if (decimal === ',' && cell.includes('.')) return false;
  const shown = /^-?((?:0|[1-9]\d*)(?:\.\d*[1-9])?)(E[+-]\d+)?$/.exec(cell.replace(decimal, '.'));
  if (shown === null || !/^[+-]?[\d.]+(?:e[+-]?\d+)?$/i.test(stored)) return false;
  const [whole, digits = '', exponent] = shown;
  const number = Number(stored);
  if (number === 0 || Number(whole) === 0) return number === Number(whole);
  if (digits.replace('.', '').replace(/^0+|0+$/g, '').length > spreadsheetDigits.kept) return false;
  const places = Math.max(0, spreadsheetDigits.shown - String(Math.trunc(Math.abs(number))).length);
  const short = exponent ? number.toPrecision(spreadsheetDigits.beforeExponent) : number.toFixed(places);
  return [short, number.toPrecision(spreadsheetDigits.kept)].some((rounded) => Number(rounded) === Number(whole));
}

/** Whether the cell has a day such as `2024-03-11` in a local form, or as a spreadsheet's count of days. */
function isSameDay(stored: string, cell: string): boolean {
  if (!isoDay.test(stored) || isoDay.test(cell)) return false;
  const [year = 0, month = 0, day = 0] = stored.split('-').map(Number);
  if (Number(cell) === (Date.UTC(year, month - 1, day) - Date.UTC(1899, 11, 30)) / 86_400_000) return true;
  const numeric = cell.replace(/[a-z]+/i, (name) => ` ${monthNames.indexOf(name.slice(0, 3).toLowerCase()) + 1} `);
  const parts = (numeric.match(/\d+/g) ?? []).map(Number).join();
  return [year, year % 100].some((shown) =>
    [`${day},${month},${shown}`, `${month},${day},${shown}`, `${shown},${month},${day}`].includes(parts),
  );
}
