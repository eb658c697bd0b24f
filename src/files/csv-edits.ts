/**
 * Tells which cells of a CSV row a person has edited, for csv-file.ts and an import that updates. CSV has no types, and a
 * spreadsheet rewrites cells that nobody touched. So each cell is compared with the stored value, whose type it keeps.
 */

import { type FieldPathAndValue, formatFieldPath, valueAtFieldPath } from '../document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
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
import { type DateOrder, isRespelledBySpreadsheet, ordersOfLocalDate } from './csv-respellings.ts';
import { isItemOf, isSameFieldValue, withFieldEdits } from './field-edits.ts';
import { type ImportFileOptions, quoteForImportMessage, type RowEditNote, type RowEdits } from './rows.ts';

export interface EditedTable {
  readonly columns: readonly { readonly name: string; readonly type: CsvColumnType }[];
  /** Where each column lies in a new document. */
  readonly paths: readonly (readonly string[])[];
  readonly decimal: DecimalSeparator;
  readonly options: ImportFileOptions;
  /** For each column, the orders that fit all its local dates so far. The rows fill it. */
  readonly dateOrders: Map<string, readonly DateOrder[]>;
}

interface Cell {
  readonly name: string;
  readonly type: CsvColumnType;
  readonly path: readonly string[];
  readonly text: string;
  readonly before: unknown;
}

/** Tells whether some cells have a path above or below a given one. */
type Nesting = Readonly<Record<'hasAbove' | 'hasBelow', (path: readonly string[]) => boolean>>;

type CellResult =
  | { readonly kind: 'same' }
  | { readonly kind: 'edited'; readonly value: unknown; readonly note?: RowEditNote }
  | { readonly kind: 'kept'; readonly note: RowEditNote }
  | { readonly kind: 'mistyped'; readonly expected: string };

const typeNames = { text: 'text', number: 'a number', boolean: 'true or false', json: 'JSON' };

export function editsOfCsvRow(texts: readonly string[], table: EditedTable, stored: JsonObject): RowEdits {
  const cells = cellsOf(texts, table, stored);
  const nesting = nestingOf(cells);
  // An export has the ids, and points in its numbers. In another file `1.234` may be 1234, which an earlier import misread.
  const mayHavePoints = table.options.decimal !== ',' || table.columns.some(({ name }) => name === '_id');
  const edits: FieldPathAndValue[] = [];
  const notes: RowEditNote[] = [];
  for (const cell of cells) {
    const result =
      cell.text.trim() === '' ? readEmptyCell(cell, nesting, stored) : readFilledCell(cell, table, mayHavePoints);
    if ('note' in result) notes.push(result.note);
    if (result.kind === 'edited') edits.push([cell.path, result.value]);
    if (result.kind !== 'mistyped') continue;
    const text = `The field ${quoteForImportMessage(cell.name)} holds ${result.expected}, but its cell has ${quoteForImportMessage(cell.text)}.`;
    return { edits: [], notes: [], refusal: { text, option: 'text' } };
  }
  // Removals go first, so that an emptied `a` makes place for `a.b`.
  const removals = edits.filter(([, value]) => value === undefined);
  const writes = edits.filter(([, value]) => value !== undefined);
  const blocked = firstBlocked(writes, cells, withFieldEdits(stored, removals));
  if (blocked === undefined) return { edits: [...removals, ...writes], notes };
  const text = `The field ${quoteForImportMessage(formatFieldPath(blocked[0]))} has no place beside the other values of the document.`;
  return { edits: [], notes: [], refusal: { text } };
}

/** The first write that would replace a value which holds its field, leave a gap in an array, or contradict another cell. */
function firstBlocked(writes: readonly FieldPathAndValue[], cells: readonly Cell[], document: JsonObject) {
  if (writes.length === 0) return undefined;
  const filled = nestingOf(cells.filter(({ text }) => text.trim() !== ''));
  const grown = new Map<unknown, unknown[]>();
  const takesPlace = (parent: unknown, name: string) => {
    if (!Array.isArray(parent)) return isJsonObject(parent ?? {});
    const items = grown.get(parent) ?? grown.set(parent, [...parent]).get(parent)!;
    if (!isItemOf(items, name)) return false;
    items[Number(name)] = null;
    return true;
  };
  return writes.find(
    ([path]) =>
      filled.hasAbove(path) ||
      filled.hasBelow(path) ||
      !path.every((name, at) => takesPlace(valueAtFieldPath(document, path.slice(0, at)), name)),
  );
}

function nestingOf(cells: readonly Cell[]): Nesting {
  const parentsOf = (path: readonly string[]) => path.slice(1).map((_, at) => formatFieldPath(path.slice(0, at + 1)));
  const names = new Set(cells.map(({ path }) => formatFieldPath(path)));
  const parents = new Set(cells.flatMap(({ path }) => parentsOf(path)));
  return {
    hasAbove: (path) => parentsOf(path).some((name) => names.has(name)),
    hasBelow: (path) => parents.has(formatFieldPath(path)),
  };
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
function readEmptyCell({ before, name, path }: Cell, { hasAbove, hasBelow }: Nesting, stored: JsonObject): CellResult {
  if (before === undefined || before === null || (typeof before === 'string' && before.trim() === ''))
    return { kind: 'same' };
  const isBranch = isJsonObject(before) && Object.keys(before).length > 0;
  const isInArray = path.some((_, at) => Array.isArray(valueAtFieldPath(stored, path.slice(0, at))));
  if (!isBranch && !isInArray) {
    // The person may have added the column, and filled it for a few rows.
    const text = `Empty cells remove the field ${quoteForImportMessage(name)} from their documents.`;
    return { kind: 'edited', value: undefined, note: { topic: text, text } };
  }
  if ((isBranch && hasBelow(path)) || (isInArray && hasAbove(path))) return { kind: 'same' };
  const text = `An empty cell removes no ${isBranch ? 'object' : 'part of an array'}, so ${quoteForImportMessage(name)} stays.`;
  return { kind: 'kept', note: { topic: text, text } };
}

function readFilledCell(cell: Cell, table: EditedTable, mayHavePoints: boolean): CellResult {
  const { before, name, text, type } = cell;
  const { decimal, options } = table;
  if ((mayHavePoints || !isNumberOrExactNumber(before)) && valueMatchesCsvCell(before, text)) return { kind: 'same' };
  const isNamedAsText = options.text?.includes(name) === true;
  const ownType = isNamedAsText ? 'text' : type === 'ObjectId' ? undefined : typeOf(before);
  const value = ownType ? readAs(ownType, text, decimal) : (parseCsvCell(text, type, decimal) ?? unescapeCsvCell(text));
  if (value !== undefined && isSameFieldValue(value, before)) return { kind: 'same' };
  const respelled = isNamedAsText ? undefined : readRespelledCell(cell, table);
  if (respelled !== undefined) return respelled;
  return value === undefined ? { kind: 'mistyped', expected: typeNames[ownType!] } : { kind: 'edited', value };
}

/** Undefined: the cell is not in a spreadsheet's spelling. */
function readRespelledCell({ before, name, text }: Cell, { dateOrders, decimal }: EditedTable): CellResult | undefined {
  // A spreadsheet writes all dates of a column in one order, so another order is a swap of day and month.
  const orders = ordersOfLocalDate(before, text)?.filter((order) => dateOrders.get(name)?.includes(order) ?? true);
  if (orders?.length === 0) return { kind: 'mistyped', expected: 'a date in the form YYYY-MM-DD' };
  if (orders !== undefined) dateOrders.set(name, orders);
  else if (!isRespelledBySpreadsheet(before, text, decimal)) return undefined;
  const said = `${quoteForImportMessage(text)} in the column ${quoteForImportMessage(name)} is how a spreadsheet saves the stored value, so such values stay.`;
  const option = typeof before === 'string' ? 'text' : undefined;
  return { kind: 'kept', note: { topic: `rewritten ${name}`, text: said, option } };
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
